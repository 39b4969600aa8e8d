//! Workflows with calls of `pure` functions in every possible place.

shape! {
    a_chain: Chained(0, 7) {
        #[workflow]
        async fn chained(x: u64) -> u64 {
            let y = next(x).await;
            let z = times(y, next(y).await).await;
            next(z + x).await
        }

        #[function(on = AWS, pure)]
        async fn next(x: u64) -> u64 { x + 1 }
        #[function(on = AWS, pure)]
        async fn times(x: u64, y: u64) -> u64 { x * y }
    }
}

shape! {
    /// A function with an effect in the middle, and one at the end.
    beside_effects: Effects(0, 3) {
        #[workflow]
        async fn effects(x: u64) -> u64 {
            let y = double(next(next(x).await).await).await;
            let z = next(next(y).await).await;
            add(z, x).await
        }

        #[function(on = AWS, pure)]
        async fn next(x: u64) -> u64 { x + 1 }
    }
}

shape! {
    /// The results of the functions decide whether the calls end early.
    a_question_mark_in_the_middle: Asked(1, 2, 8, 12) {
        #[workflow]
        async fn asked(x: u64) -> Result<u64> {
            let y = half(half(x).await?).await?;
            let z = match half(y).await {
                Ok(z) => next(z).await,
                Err(_) => double(y).await,
            };
            Ok(next(z).await)
        }

        #[function(on = ALI, failover = [AWS], pure)]
        async fn half(x: u64) -> Result<u64> {
            if x % 2 == 0 { Ok(x / 2) } else { Err(Error::new(format!("{x} is odd"))) }
        }
        #[function(on = ALI, failover = [AWS], pure)]
        async fn next(x: u64) -> u64 { x + 1 }
    }
}

shape! {
    arms_that_meet: Arms(0, 1, 2, 3) {
        #[workflow]
        async fn arms(x: u64) -> u64 {
            let y = next(x).await;
            let z = if y % 2 == 0 { next(y).await } else if y > 2 { add(y, 1).await } else { y };
            next(z).await
        }

        #[function(on = AWS, pure)]
        async fn next(x: u64) -> u64 { x + 1 }
    }
}

shape! {
    /// Each turn is an instance, and the last one also includes the calls after the loop.
    turns_of_loops: Turned(0, 1, 4) {
        #[workflow]
        async fn turned(n: u64) -> u64 {
            let mut x = n;
            for i in 0..n {
                x = next(next(x).await + i).await;
                while x % 3 != 0 {
                    x = next(x).await;
                }
            }
            next(next(x).await).await
        }

        #[function(on = AWS, pure)]
        async fn next(x: u64) -> u64 { x + 1 }
    }
}

shape! {
    /// The turns call one function or the other.
    turns_with_arms: Either(0, 5) {
        #[workflow]
        async fn either(n: u64) -> u64 {
            let mut x = n;
            for i in 0..n {
                if i == 3 { continue; }
                x = if i % 2 == 0 { next(x).await } else { twice(x).await };
            }
            x
        }

        #[function(on = AWS, pure)]
        async fn next(x: u64) -> u64 { x + 1 }
        #[function(on = AWS, pure)]
        async fn twice(x: u64) -> u64 { 2 * x }
    }
}

shape! {
    /// `pure` calls after a fan-in without its own row, and after one that has a row.
    branches: Branches(0, 1, 3) {
        #[workflow]
        async fn branches(n: u64) -> Vec<u64> {
            let first = next(next(n).await).await;
            let all = fan_out(0..n, async |x| {
                let y = next(x + first).await;
                if y % 2 == 0 { next(y).await } else { next(next(y).await).await }
            })
            .await;
            let last = sorted(sorted(all).await).await;
            let (a, b) = join!(next(first), async { double(next(next(1).await).await).await });
            sorted(vec![next(a + b).await, last.len() as u64]).await
        }

        #[function(on = AWS, pure)]
        async fn next(x: u64) -> u64 { x + 1 }
        #[function(on = AWS, pure)]
        async fn sorted(mut all: Vec<u64>) -> Vec<u64> { all.sort(); all }
    }
}

shape! {
    /// Calls that run alone: in `catch`, in `isolate`, and on another cloud.
    apart: Apart(0, 3) {
        #[workflow]
        async fn apart(x: u64) -> u64 {
            let y = next(x).await;
            let z = catch(next(y)).await.unwrap_or(0);
            let z = there(next(alone(next(z).await).await).await).await;
            match catch(next(z)).within("1h").await {
                Ok(z) => next(z).await,
                Err(_) => 0,
            }
        }

        #[function(on = AWS, pure)]
        async fn next(x: u64) -> u64 { x + 1 }
        #[function(on = AWS, pure, isolate)]
        async fn alone(x: u64) -> u64 { x + 1 }
        #[function(on = ALI, pure)]
        async fn there(x: u64) -> u64 { x + 1 }
    }
}

shape! {
    /// Values that are stored before the `pure` calls, and are read in them and after them.
    large_values: Stored(2) {
        #[workflow]
        async fn stored(x: u64) -> (usize, u64) {
            let text = filled(x).await;
            let more = filled(x + 1).await;
            let both = joined(text.clone(), more).await;
            let sum = double(both.len() as u64).await;
            let again = joined(both, text).await;
            (joined(again, String::new()).await.len(), sum)
        }

        #[function(on = AWS, pure)]
        async fn filled(x: u64) -> String { "x".repeat(60_000 * x as usize) }
        #[function(on = AWS, pure)]
        async fn joined(x: String, y: String) -> String { x + &y }
    }
}
