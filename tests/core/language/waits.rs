//! Waits in direct calls, and on clouds that skip time.

/// Answers that come, awaited as operands and from a list.
mod answered {
    use jointlambda::prelude::*;
    use jointlambda_testing::Conditions;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        async fn answered() -> String {
            let (more, several) = callbacks::<u64>(1);
            let pairs: Vec<_> = (0..3).map(|_| callback::<u64>()).collect();
            let (mut tickets, mut answers): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
            tickets.extend(more);
            let sent = send(tickets).await;
            let held = Held { first: answers.remove(0).await, last: answers.pop().unwrap().await };
            format!("{sent} {} {} {:?} {:?}", held.first, held.last, answers.remove(0).await, several.await)
        }

        #[derive(Serialize, Deserialize)]
        struct Held {
            first: u64,
            last: u64,
        }

        #[function]
        async fn send(tickets: Vec<Ticket>) -> usize {
            tickets.len()
        }
    }

    #[test]
    fn agrees() {
        let conditions = Conditions::default().answer("1h", 7_u64);
        let expected = "4 7 7 7 [7]";
        assert_eq!(conditions.plain::<Answered>(()), expected);
        assert_eq!(conditions.run::<Answered>(()).unwrap(), expected);
    }
}

/// Clouds that skip the time while runs wait. Otherwise their clock runs normally.
mod skipped {
    use std::time::Duration;

    use jointlambda::{Embedded, EmbeddedError, Options, RunError, prelude::*};
    use jointlambda_local::Config;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Returns how many hours it has waited, and whether an answer came.
        #[workflow]
        async fn skipped() -> (u64, bool) {
            let began = now();
            sleep("3 days").await;
            sleep("1h").precise().await;
            let (ticket, answer) = callback::<bool>();
            send(ticket).await;
            let is_answered = answer.within("2h").await.is_ok();
            (now().duration_since(began).unwrap_or_default().as_secs() / 3_600, is_answered)
        }

        #[function]
        async fn send(_ticket: Ticket) {}
    }

    mod failing {
        use jointlambda::prelude::*;

        jointlambda::workflow! {
            const AWS: Cloud = Cloud::aws("ap-northeast-1");

            #[workflow]
            pub(super) async fn failing() -> ((), ()) { join!(async { sleep("30 days").await }, breaks()) }

            #[function]
            async fn breaks() { panic!("it is broken") }
        }
    }

    #[test]
    fn a_wait_that_outlives_its_run_is_not_skipped() {
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let config = Config { skips_waits: true, ..Embedded::<failing::Failing>::config() };
            let clouds = Embedded::<failing::Failing>::new(config, Options::default()).unwrap();
            let ended = clouds.run("key", ()).await;
            assert!(matches!(ended, Err(EmbeddedError::Run(RunError::Failed(_)))), "{ended:?}");
            let skipped = tokio::time::timeout(Duration::from_millis(300), clouds.clouds().skip_wait()).await;
            assert!(skipped.is_err(), "no run is open");
        });
    }

    #[test]
    fn takes_no_time() {
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let config = Config { skips_waits: true, ..Embedded::<Skipped>::config() };
            let clouds = Embedded::<Skipped>::new(config, Options::default()).unwrap();
            assert_eq!(clouds.run("key", ()).await.unwrap(), (75, false));
            // The rest of the time passed normally.
            assert!(clouds.clouds().clock().skipped() > Duration::from_secs(74 * 3_600));
        });
    }
}
