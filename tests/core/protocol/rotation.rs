//! Replaces the secret of a workflow while runs with a deadline of a week are open.

use std::{cell::RefCell, time::Duration};

use jointlambda::{Client, Options, Status};
use jointlambda_local::{LocalClouds, Profile, virtual_time};
use jointlambda_runtime::{Runtime, Ticket, keys::Keys};
use jointlambda_testing::harness::deploy;
use jointlambda_trials::unfused;

const HOUR: Duration = Duration::from_secs(3600);

thread_local! {
    /// The tickets without an answer so far. Virtual time runs on one thread.
    static SENT: RefCell<Vec<Ticket>> = const { RefCell::new(Vec::new()) };
    /// The numbers that the service was asked for.
    static ASKED: RefCell<Vec<u64>> = const { RefCell::new(Vec::new()) };
}

/// A service that refuses each number once.
fn ask(x: u64) -> jointlambda::Result<u64> {
    ASKED.with_borrow_mut(|asked| {
        asked.push(x);
        if asked.iter().filter(|known| **known == x).count() > 1 {
            Ok(x)
        } else {
            Err(jointlambda::Error::new("later"))
        }
    })
}

mod week {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// For many hours, this run has a timer, a ticket, a retry, branches that wait for their turn, and
        /// members of batches.
        #[workflow]
        pub(crate) async fn week(x: u64) -> Result<Vec<u64>> {
            let x = begin(x).await;
            sleep("1 day").await;
            let (ticket, answer) = callback::<u64>();
            send(ticket).await;
            let answered = answer.await;
            let asked = place(10 * x + answered).await?;
            let ended = fan_out(vec![1, 2, 3], async |part| {
                sleep("12h").await;
                together(asked + part).await
            })
            .at_most(1)
            .await;
            Ok(ended)
        }

        #[function(on = AWS)]
        async fn begin(x: u64) -> u64 { x }

        #[function(on = ALI)]
        async fn send(ticket: Ticket) { super::SENT.with_borrow_mut(|sent| sent.push(ticket)); }

        #[function(on = ALI, retry(attempts = 3, backoff = "20h", longest = "20h"))]
        async fn place(x: u64) -> Result<u64> { super::ask(x) }

        #[function(on = AWS, batch(size = 4, wait = "30s"))]
        async fn together(items: Vec<u64>) -> Vec<u64> { items.into_iter().map(|x| 2 * x).collect() }
    }
}
use week::Week;

/// A deployment on two clouds. They may have different secrets.
struct Deployed {
    clouds: LocalClouds,
    options: Vec<Options>,
}

impl Deployed {
    /// Gives these secrets to the functions and the sweeper of a cloud, and to new clients.
    fn apply(&mut self, cloud: usize, secrets: &str) {
        self.options[cloud] = unfused::options().keys(secrets.parse().unwrap());
        let runtime = Runtime::new::<Week>(self.clouds.backends_from(cloud), self.options[cloud].clone());
        self.clouds.serve(cloud, std::sync::Arc::new(runtime.on(cloud)));
    }

    fn client(&self) -> Client<Week> {
        Client::new(self.clouds.backends_for_client(), self.options[0].clone())
    }

    /// Sweeps for an hour.
    async fn hour(&self) {
        let sweepers: Vec<_> = (0..2)
            .map(|cloud| Runtime::new::<Week>(self.clouds.backends_from(cloud), self.options[cloud].clone()))
            .collect();
        for _ in 0..6 {
            for sweeper in &sweepers {
                sweeper.sweep_for(HOUR / 12).await.unwrap();
            }
            tokio::time::sleep(HOUR / 6).await;
        }
    }
}

/// Makes the README's three changes. Each reaches the second cloud two hours after the first. The last change
/// comes when all runs have ended that began before the second one.
#[test]
fn a_secret_is_replaced_while_runs_of_a_week_are_open() {
    let [old, new] = ["old", "new"].map(|name| Keys::secret_from(name.as_bytes()));
    let changes = [format!("{old},{new}"), format!("{new},{old}"), new];
    virtual_time(0, async {
        let mut config = jointlambda::Embedded::<Week>::config();
        config.profile = Profile::TOKYO;
        let clouds = LocalClouds::new(config).unwrap();
        let options = unfused::options().keys(old.parse().unwrap());
        deploy::<Week>(&clouds, &options, |backends| backends);
        let mut deployed = Deployed { clouds, options: vec![options; 2] };
        let (mut open, mut begun, mut next, mut changed_h) = (Vec::new(), 0, 0, 0);
        let mut open_at_last_change = 0;
        for hour in 0.. {
            let client = deployed.client();
            if hour % 10 == 0 && next < changes.len() {
                open.push((client.start(&begun.to_string(), begun).await.unwrap(), begun, hour));
                begun += 1;
            }
            if hour % 30 == 29 {
                for ticket in SENT.take() {
                    client.signal(&ticket, 5_u64).await.unwrap();
                }
            }
            // The rows of ended runs expire, so check their results now.
            for (run, x, began) in std::mem::take(&mut open) {
                if client.status(&run).await.unwrap() == Status::Running {
                    open.push((run, x, began));
                    continue;
                }
                let ended =
                    client.result(&run).await.unwrap_or_else(|error| panic!("after {began} h: {error}"));
                assert_eq!(ended.unwrap(), [1, 2, 3].map(|part| 2 * (10 * x + 5 + part)), "after {began} h");
            }
            let is_due = match next {
                0 | 1 => hour == 36 * (next as u64 + 1),
                2 => open.iter().all(|(_, _, began)| *began > changed_h),
                _ if open.is_empty() => break,
                _ => false,
            };
            if is_due {
                deployed.apply(0, &changes[next]);
                deployed.hour().await;
                deployed.hour().await;
                deployed.apply(1, &changes[next]);
                (next, changed_h, open_at_last_change) = (next + 1, hour, open.len());
            }
            deployed.hour().await;
        }
        assert!(open_at_last_change > 2, "{open_at_last_change} runs were open at the last change");
    });
}
