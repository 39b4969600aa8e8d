//! Code that the release a99bd8b compiled, and that its program in `tests/compat` does not have.

use std::time::Duration;

use jointlambda::{CloudConfig, Config, Embedded, FunctionConfig, Options, Profile, Storage};

/// A user's type whose methods have the names of ours.
struct Adder;

impl Adder {
    fn send<T: From<u8>>(&self, a: u8, b: u8) -> T {
        T::from(a + b)
    }

    fn reply(&self, a: u32) -> u32 {
        a + 1
    }
}

const OUTSIDE: Adder = Adder;

#[jointlambda::workflow_mod]
mod sums {
    use jointlambda::{Topic, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");
    const INSIDE: super::Adder = super::Adder;

    #[topic]
    const NEWS: Topic<u32> = Topic::named("news");

    #[workflow]
    pub(super) async fn sum() -> u32 {
        let mut news = NEWS.open();
        let first = INSIDE.send::<u32>(1, 2);
        let second = double(super::OUTSIDE.send::<u32>(3, 4)).await;
        let third = news.next().within("1s").await.unwrap_or_else(|_| INSIDE.send::<u32>(5, 6));
        INSIDE.reply(first + second + third)
    }

    #[workflow]
    pub(super) async fn shadowed() -> u32 {
        let mut news = NEWS.open();
        let mut count = news.next().within("1s").await.unwrap_or(0);
        if let Some(news) = [INSIDE].first() {
            count = news.reply(count);
        }
        for news in [INSIDE, INSIDE] {
            count = news.reply(count);
        }
        count = [INSIDE].iter().map(|news| news.reply(count)).sum();
        double(count).await
    }

    #[function]
    async fn double(x: u32) -> u32 {
        2 * x
    }
}

#[test]
fn a_users_own_send_is_no_message() {
    assert_eq!(jointlambda::testing::run::<sums::Sum>(()).unwrap(), 29);
}

#[test]
fn a_variable_that_shadows_a_cursor_has_its_own_reply() {
    assert_eq!(jointlambda::testing::run::<sums::Shadowed>(()).unwrap(), 8);
}

#[tokio::test(start_paused = true)]
async fn a_literal_may_list_every_field_of_a_configuration() {
    let usual = Embedded::<sums::Sum>::config().clouds.remove(0);
    let functions = usual.functions.into_iter().flatten().map(|function| FunctionConfig {
        name: function.name,
        memory_mb: 128,
        gpu_gb: 0,
        cpu_milli: 0,
        timeout: None,
    });
    let cloud = CloudConfig {
        name: usual.name,
        provider: usual.provider,
        region: usual.region,
        concurrency: 2,
        queue_length: 10,
        keep_warm: Duration::ZERO,
        redeliveries: None,
        row_writes_per_s: None,
        object_lifetime: usual.object_lifetime,
        expiry_lag: Duration::ZERO,
        duplicate_percent: 0,
        functions: Some(functions.collect()),
        profile: None,
        distances: Default::default(),
    };
    let config = Config {
        clouds: vec![cloud],
        storage: Storage::Memory,
        owner: None,
        seed: 0,
        profile: Profile::NONE,
        epoch_ms: None,
        skips_waits: false,
        timeline_spans: 0,
    };

    let clouds = Embedded::<sums::Sum>::new(config, Options::default()).unwrap();
    assert_eq!(clouds.run("key", ()).await.unwrap(), 29);
}
