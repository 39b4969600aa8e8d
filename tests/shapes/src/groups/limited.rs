//! Workflows whose fan-outs have a limit.

shape! {
    lists_of_many_lengths: Lengths(0, 1, 4, 300) {
        #[workflow]
        async fn lengths(n: u64) -> Vec<u64> {
            fan_out(0..n, async |x| double(x).await).at_most(3).await
        }
    }
}

shape! {
    /// Some branches end on one cloud, and some on the other. The next turn does the same.
    branches_of_several_steps: Steps((5, 2), (6, 9)) {
        #[workflow]
        async fn steps(input: (u64, usize)) -> u64 {
            let (n, at_once) = input;
            let mut sum = 0;
            for turn in 0..2 {
                let all = fan_out(0..n, async |x| {
                    let y = double(x + turn).await;
                    if y % 4 == 0 { add(y, sum).await } else { double(y).await }
                })
                .at_most(at_once)
                .await;
                sum += all.iter().sum::<u64>();
            }
            add(sum, n).await
        }
    }
}

shape! {
    branches_that_call_nothing: Cached((0, 1), (2, 1), (9, 2)) {
        #[workflow]
        async fn cached(input: (u64, u64)) -> Vec<u64> {
            let (n, each) = input;
            fan_out(0..n, async |x| if x % 3 < each { add(x, 1).await } else { x }).at_most(1).await
        }
    }
}

shape! {
    /// One of the fan-outs has no branches, and ends at once.
    limits_in_limits: Nested(4) {
        #[workflow]
        async fn nested(n: u64) -> Vec<Vec<u64>> {
            fan_out(0..n, async |x| fan_out(0..x, async |y| add(x, y).await).at_most(2).await).at_most(1).await
        }
    }
}

shape! {
    failures_and_errors: Fallible((vec![2, 4, 6], 5), (vec![2, 3, 5, 6], 2)) {
        #[workflow]
        async fn fallible(input: (Vec<u64>, u64)) -> Result<Vec<u64>> {
            let (list, n) = input;
            let kept = fan_out(0..n, async |x| catch(even(x)).await.unwrap_or(100)).at_most(2).await;
            let halves = try_fan_out(list, async |x| halve(x).await).at_most(2).await?;
            Ok(kept.into_iter().chain(halves).collect())
        }

        #[function(on = ALI, retry(attempts = 2, backoff = "1s"))]
        async fn even(x: u64) -> u64 {
            if x % 2 == 1 { panic!("odd") }
            x
        }
    }
}

shape! {
    /// The arguments of the later branches are stored as objects.
    large_arguments: Large(4) {
        #[workflow]
        async fn large(n: usize) -> usize {
            let lengths = fan_out(0..n, async |x| length("x".repeat(9_000 + x)).await).at_most(1).await;
            lengths.iter().sum()
        }

        #[function(on = AWS)]
        async fn length(text: String) -> usize { text.len() }
    }
}
