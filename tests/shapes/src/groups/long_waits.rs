//! Waits in every place where `.await` is allowed, and time limits of calls and branches. A distributed run
//! must give the result of the plain one. No answers come here.
//!
//! The times must be longer than a fault can delay a call, so these shapes run only in virtual time.

shape! {
    /// Between calls, in branches, loops, conditions and operands, and at the end.
    a_pause_anywhere: Pauses(0, 3) {
        #[workflow]
        async fn pauses(n: u64) {
            let (mut x, some) = (double(n).await, std::time::Duration::from_secs(300));
            sleep("20m").await;
            for turn in 0..2 {
                sleep(some * turn).await;
                x = (x, sleep("1s").await, add(x, 1).await).2;
            }
            if x > 5 {
                sleep_until(now() + some).await;
            }
            let (all, ()) = join!(
                fan_out(0..n, async |i| {
                    sleep(some).await;
                    add(i, x).await
                }),
                async { sleep("10m").precise().await },
            );
            assert_eq!(all.len() as u64, n);
            sleep_until(std::time::SystemTime::UNIX_EPOCH).await
        }
    }
}

shape! {
    /// Several tickets in each turn that never get an answer.
    nobody_answers: Ignored(2) {
        #[workflow]
        async fn ignored(turns: u64) -> (u64, Vec<u64>) {
            let mut asked = 0;
            while asked < turns {
                let (ticket, answer) = callback::<u64>();
                let reminder = Reminder { answer, before: asked };
                asked = add(reminder.before, send(vec![ticket]).await).await;
                match reminder.answer.within("10m").await {
                    Ok(number) => return (number, Vec::new()),
                    Err(TimedOut) => continue,
                }
            }
            let (tickets, answers) = callbacks::<u64>(3);
            asked = asked + send(tickets).await;
            (asked, answers.first(2).within("20m").await.unwrap_or_default())
        }

        #[derive(Serialize, Deserialize)]
        struct Reminder {
            answer: Answer<u64>,
            before: u64,
        }

        #[function(on = AWS)]
        async fn send(tickets: Vec<Ticket>) -> u64 {
            tickets.iter().map(Ticket::as_str).collect::<std::collections::BTreeSet<_>>().len() as u64
        }
    }
}

shape! {
    /// Calls that end within their time limit, and one that does not. Also beside other calls, and in
    /// fan-outs with a limit.
    in_time_or_not: InTime(4) {
        #[workflow]
        async fn in_time(n: u64) -> (Vec<u64>, bool, Option<u64>) {
            let mut count = n;
            let kept = fan_out(0..n, async |x| catch(add(x, n)).within("1h").await.unwrap_or(0)).at_most(2).await;
            let (late, halves) = join!(
                catch(slow(n)).within("10s"),
                async {
                    let twice = kept.iter().map(|x| 2 * x);
                    try_fan_out(twice, async |x| halve(x).await).at_most(kept.len()).await.is_ok()
                },
            );
            // The arguments are evaluated before the time limit. The limit is longer than a fault can delay
            // the call.
            let last = catch(double({ count += 1; count })).within(std::time::Duration::from_secs(600 * count)).await;
            (kept, halves && late.is_err(), last.ok())
        }

        #[function(on = AWS, timeout = "14m")]
        async fn slow(x: u64) -> u64 {
            tokio::time::sleep(std::time::Duration::from_secs(600)).await;
            x
        }
    }
}

shape! {
    /// Tickets and answers in pairs, lists and user-defined types, which are used one part at a time. Also
    /// times in variables.
    kept_in_whatever_holds_them: Kept(1) {
        #[workflow]
        async fn kept(people: u64) -> (u64, bool) {
            let mut asked = Vec::new();
            for person in 0..people {
                let pair = callback::<u64>();
                let number = ask(pair.0, person).await;
                asked.push(Asked { answer: Some(pair.1), number });
            }
            let mut ignored = 0;
            for one in asked {
                if one.answer.unwrap().within("10m").await == Err(TimedOut) {
                    ignored += one.number;
                }
            }
            let several = callbacks::<u64>(2);
            let numbers = fan_out(several.0, async |ticket| ask(ticket, 1).await).await;
            for pause in ["5m", "10m"].map(str::to_owned) {
                sleep(&pause).await;
                sleep(pause).await;
            }
            let end = now() + std::time::Duration::from_secs(3_600);
            while now() < end {
                sleep("25m").await;
            }
            (ignored + numbers[0], several.1.within("1m".to_owned()).await.is_err())
        }

        #[derive(Debug, Serialize, Deserialize)]
        struct Asked {
            answer: Option<Answer<u64>>,
            number: u64,
        }

        #[function(on = ALI)]
        async fn ask(ticket: Ticket, person: u64) -> u64 {
            person + u64::from(!ticket.as_str().is_empty())
        }
    }
}

shape! {
    /// Each branch gives only a part of the type that all branches share.
    a_race_with_the_clock: Raced(3) {
        #[workflow]
        async fn raced(x: u64) -> Result<u64> {
            let (ticket, answer) = callback::<u64>();
            ask(ticket).await;
            race!(
                async {
                    sleep("2h").await;
                    Err(Error::new("nobody was in time"))
                },
                async { Ok(answer.within("1h").await?) },
                async {
                    sleep("10m").await;
                    Ok(halve(2 * x).await? + 1)
                },
            )
        }

        #[function(on = AWS)]
        async fn ask(ticket: Ticket) -> bool {
            ticket.as_str().is_empty()
        }
    }
}
