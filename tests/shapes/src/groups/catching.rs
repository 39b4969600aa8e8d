//! Workflows that catch the failures of their calls.

shape! {
    /// A saga: when a later step fails, the earlier ones are undone.
    a_saga: Saga(0, 1) {
        #[workflow]
        async fn saga(x: u64) -> Result<String> {
            let seat = add(x, 1).await;
            match catch(pay(x)).await {
                Ok(paid) => Ok(format!("seat {seat}, paid {}", paid?)),
                Err(_) => Ok(format!("released {}", double(seat).await)),
            }
        }

        #[function(on = ALI)]
        async fn pay(x: u64) -> Result<u64> {
            assert!(x != 1, "the card of {x} burns");
            Ok(x)
        }
    }
}

shape! {
    /// In branches, beside other calls, and as the last call.
    wherever_a_call_is: Wherever(2) {
        #[workflow]
        async fn wherever(n: u64) -> Option<u64> {
            let kept = fan_out(0..n, async |x| catch(even(x)).await.unwrap_or(100)).await;
            let (one, other) = join!(catch(even(1)), even(kept[0]));
            let sum = kept.iter().sum::<u64>() + one.unwrap_or(200);
            catch(even(sum + other)).await.ok()
        }

        #[function(on = AWS, retry(attempts = 2, backoff = "1s"))]
        async fn even(x: u64) -> u64 {
            if x % 2 == 1 { panic!("odd") }
            x
        }
    }
}
