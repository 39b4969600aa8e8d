//! Waits that are short enough for real time. No result depends on how long anything takes.

shape! {
    pauses_between_calls_and_in_branches: Pauses(2) {
        #[workflow]
        async fn pauses(n: u64) -> Vec<u64> {
            let x = double(n).await;
            sleep("1s").await;
            fan_out(0..n, async |i| {
                sleep("1s").await;
                add(i, x).await
            })
            .await
        }
    }
}

shape! {
    nobody_answers: Ignored(2) {
        #[workflow]
        async fn ignored(x: u64) -> u64 {
            let (ticket, answer) = callback::<u64>();
            let sent = ask(ticket).await;
            match answer.within("1s").await {
                Ok(number) => number,
                Err(TimedOut) => add(x, sent).await,
            }
        }

        #[function(on = AWS)]
        async fn ask(ticket: Ticket) -> u64 {
            u64::from(!ticket.as_str().is_empty())
        }
    }
}
