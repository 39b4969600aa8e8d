//! Workflows whose fan-outs go in chunks.

shape! {
    lists_of_many_lengths: Lengths(0, 1, 5, 60) {
        #[workflow]
        async fn lengths(n: u64) -> Vec<u64> {
            fan_out(0..n, async |x| double(x).await).chunks(4).await
        }
    }
}

shape! {
    /// Each branch continues alone after its first call. The next turn does the same.
    branches_of_several_steps: Steps((5, 2), (6, 9)) {
        #[workflow]
        async fn steps(input: (u64, usize)) -> u64 {
            let (n, size) = input;
            let mut sum = 0;
            for turn in 0..2 {
                let all = fan_out(0..n, async |x| {
                    let y = double(x + turn).await;
                    if y % 4 == 0 { add(y, sum).await } else { double(y).await }
                })
                .chunks(size)
                .await;
                sum += all.iter().sum::<u64>();
            }
            add(sum, n).await
        }
    }
}

shape! {
    /// Branches begin with calls of two functions, or end at once.
    unlike_beginnings: Unlike(11) {
        #[workflow]
        async fn unlike(n: u64) -> Vec<u64> {
            fan_out(0..n, async |x| {
                if x % 5 == 4 { return x; }
                if x < 6 { add(x, 1).await } else { double(x).await }
            })
            .chunks(4)
            .await
        }
    }
}

shape! {
    /// Branches that consist of `pure` calls. Some continue after them, where a process may run the next call
    /// too.
    lines_of_pure_calls: Lines(7) {
        #[workflow]
        async fn lines(n: u64) -> Vec<u64> {
            let all = fan_out(0..n, async |x| next(next(x).await).await).chunks(3).await;
            fan_out(all, async |x| {
                let y = next(next(x).await).await;
                if y % 3 == 0 { y } else { double(double(y).await).await }
            })
            .chunks(4)
            .await
        }

        #[function(on = AWS, pure)]
        async fn next(x: u64) -> u64 { x + 1 }
    }
}

shape! {
    chunks_in_fan_outs: Nested(4) {
        #[workflow]
        async fn nested(n: u64) -> Vec<Vec<u64>> {
            fan_out(0..n, async |x| fan_out(0..x, async |y| add(x, y).await).chunks(2).await).await
        }
    }
}

shape! {
    failures_and_errors: Fallible((vec![2, 4, 6], 5), (vec![2, 3, 5, 6], 2)) {
        #[workflow]
        async fn fallible(input: (Vec<u64>, u64)) -> Result<Vec<u64>> {
            let (list, n) = input;
            let kept = fan_out(0..n, async |x| catch(even(x)).await.unwrap_or(100)).chunks(3).await;
            let halves = try_fan_out(list, async |x| halve(x).await).chunks(3).await?;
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
    /// Two branches fit into one event of Alibaba Cloud.
    large_arguments_and_outputs: Large(5) {
        #[workflow]
        async fn large(n: usize) -> usize {
            let texts = fan_out(0..n, async |x| twice("x".repeat(15_000 + x)).await).chunks(5).await;
            texts.iter().map(String::len).sum()
        }

        #[function(on = ALI)]
        async fn twice(text: String) -> String { text.repeat(2) }
    }
}
