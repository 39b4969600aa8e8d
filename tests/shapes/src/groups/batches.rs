//! Workflows that call batch functions.

shape! {
    batch_in_a_fan_out: Gathering(vec![], vec![1], vec![1, 2, 3, 4, 5]) {
        #[workflow]
        async fn gathering(list: Vec<u64>) -> (Vec<u64>, u64) {
            let all = fan_out(list, async |x| square(double(x).await).await).await;
            let sum = all.iter().sum();
            (all, square(sum).await)
        }

        #[function(on = ALI, failover = [AWS], batch(size = 2, wait = "50ms"))]
        async fn square(items: Vec<u64>) -> Vec<u64> {
            assert!(items.len() <= 2);
            items.iter().map(|x| x * x).collect()
        }
    }
}

shape! {
    batch_in_loops_and_joins: Circling(0, 1, 3) {
        #[workflow]
        async fn circling(n: u64) -> Result<Vec<u64>> {
            let mut all = vec![n];
            for i in 0..n {
                let (a, b) = try_join!(third(3 * i), async { Ok(third(6 * i).await? + double(i).await) })?;
                all.push(if third(a + b).await.is_ok() { a } else { b });
            }
            third(all.len() as u64 - 1).await?;
            Ok(all)
        }

        #[function(on = AWS, batch(size = 3, wait = "10ms"))]
        async fn third(items: Vec<u64>) -> Vec<Result<u64>> {
            assert!(items.len() <= 3);
            items.iter().map(|x| if x % 3 == 0 { Ok(x / 3) } else { Err(Error::new(format!("{x}"))) }).collect()
        }
    }
}
