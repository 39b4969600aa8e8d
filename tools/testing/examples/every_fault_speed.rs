//! Measures `every_fault` in a debug build, as a user's test runs it:
//! `JOINTLAMBDA_FAULTS=all cargo run -p jointlambda-testing --example every_fault_speed`. It uses one core, so its time is that of the CPU.

use std::time::Instant;

use jointlambda::{Workflow, testing::Conditions};

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{prelude::*, select};

    const HOME: Cloud = Cloud::server("home");

    #[topic]
    pub(crate) const USER: Topic<String> = Topic::named("user");

    #[workflow]
    pub(crate) async fn chat(opening: String) -> usize {
        let (mut conversation, mut user) = (vec![opening], USER.open());
        while conversation.len() < 5 {
            let question = think(&conversation).await;
            say(&question).await;
            select! {
                text = user.next() => conversation.extend([question, text]),
                () = sleep("1 day") => return 0,
            }
        }
        think(&conversation).await.len()
    }

    #[workflow]
    pub(crate) async fn polls(job: String) -> usize {
        let mut polls = 1;
        while !is_done(polls).await {
            polls += 1;
            sleep("30s").await;
        }
        think(&[job]).await.len()
    }

    #[function]
    async fn think(conversation: &[String]) -> String {
        format!("question {}", conversation.len())
    }

    #[function]
    async fn say(_text: &str) {}

    #[function]
    async fn is_done(polls: u32) -> bool {
        polls == 12
    }
}

fn measure<W: Workflow<Input = String, Output = usize>>(name: &str, conditions: &Conditions) {
    let [small, large] = [10, 500_000].map(|bytes| {
        let began = Instant::now();
        let faults = conditions.every_fault::<W>("x".repeat(bytes), |ended| assert_eq!(ended.unwrap(), 10));
        (faults, began.elapsed().as_secs_f64())
    });
    println!(
        "{name}: {} faults in {:.1} s; with a `String` of 500 KB, {} in {:.1} s, which is {:.1} times as long",
        small.0,
        small.1,
        large.0,
        large.1,
        large.1 / small.1
    );
}

fn main() {
    let user = Conditions::default().send("1m", &workflows::USER, "We are 4".to_owned());
    measure::<workflows::Chat>(
        "a chat of two messages",
        &user.send("5m", &workflows::USER, "Friday".to_owned()),
    );
    measure::<workflows::Polls>("12 polls", &Conditions::default());
}
