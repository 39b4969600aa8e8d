//! Timeouts and retries from the settings, and a dependency from `main`.

use jointlambda::{Embedded, Workflow};
use jointlambda_deploy::{Deployed, check_app};
use jointlambda_local::virtual_time;
use jointlambda_runtime::{app::AnyApp, definition::Definition, untyped::AnyWorkflow};
use jointlambda_testing::Conditions;

use self::workflow::{Greeting, Order, Refund, Welcome};

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::{call, prelude::*, state};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn order() -> Result<u32, u32> {
        ship().await;
        book().await;
        charge().await
    }

    #[workflow]
    pub(crate) async fn refund() -> Result<u32, u32> {
        charge().await
    }

    #[function(retry(attempts = 1, longest = "1m"))]
    async fn charge() -> Result<u32, u32> {
        Err(call().attempt())
    }

    #[function]
    async fn ship() {}

    #[function(at_most_once, retry(attempts = 1))]
    async fn book() {}

    pub(crate) struct Greeting(pub(crate) &'static str);

    #[workflow]
    pub(crate) async fn welcome() -> Result<String> {
        greet().await
    }

    #[function]
    async fn greet() -> Result<String> {
        Ok(state::<Greeting>().await?.0.to_owned())
    }
}

const CLOUDS: &str = "[clouds.AWS]\nregion = \"us-east-1\"\ntable = \"runs\"\nbucket = \"runs\"\n";

fn deployed<W: Workflow>(settings: &str) -> Result<&'static Definition, String> {
    let text = format!("{CLOUDS}{settings}");
    let app = AnyApp::new(Some("shop"), vec![AnyWorkflow::of::<Order>(), AnyWorkflow::of::<Refund>()]);
    check_app(&app, &text).map_err(|mistake| mistake.to_string())?;

    let deployed = Deployed::by_settings(&text, AnyWorkflow::of::<W>());
    deployed.map(|deployed| deployed.definition).map_err(|error| error.to_string())
}

#[test]
fn the_settings_replace_policies_and_keep_the_hash() {
    let settings = r#"
        [functions.charge]
        attempts = 4
        timeout = "30s"
        [functions.ship]
        timeout = "2m"
        [workflows.refund.functions.charge]
        attempts = 8
    "#;

    let order = deployed::<Order>(settings).unwrap();
    let policies: Vec<_> =
        order.functions.iter().map(|one| (one.name, one.timeout_ms, one.retry.attempts)).collect();
    assert_eq!(policies, [("charge", 30_000, 4), ("ship", 120_000, 1), ("book", 60_000, 1)]);
    assert_eq!(order.hash, Order::definition().hash);

    let refund = deployed::<Refund>(settings).unwrap();
    assert_eq!((refund.functions[0].timeout_ms, refund.functions[0].retry.attempts), (30_000, 8));

    let ended = virtual_time(0, async {
        let options = jointlambda::Options::default().placed(refund);
        Embedded::<Refund>::new(Embedded::<Refund>::config(), options).unwrap().run("key", ()).await
    });
    assert_eq!(ended.unwrap(), Err(8));
}

#[test]
fn a_setting_that_would_do_nothing_or_harm_is_refused() {
    let mistakes = [
        ("[functions.chrage]\nattempts = 2", "no workflow of this program calls such a function"),
        ("[workflows.refund.functions.ship]\ntimeout = \"1s\"", "that workflow calls no such function"),
        ("[functions.charge]\nmemory = 1024", "unknown field `memory`"),
        ("[functions.ship]\nattempts = 2", "`ship` has no `retry(…)` in the source"),
        ("[functions.book]\nattempts = 2", "`book` is `at_most_once`"),
        ("[functions.charge]\nattempts = 101", "1 to 100 `attempts`"),
        ("[functions.charge]\ntimeout = \"901s\"", "jointlambda limits a function on AWS Lambda (`AWS`) to"),
        ("[functions.charge]\nper_attempt = \"61s\"", "longer than its `timeout`"),
        ("[functions.charge]\nbackoff = \"61s\"", "shorter than its `backoff`"),
        ("[placement.policies.charge]\nattempts = 2", "write `[functions.NAME]`"),
    ];
    for (settings, words) in mistakes {
        let why = deployed::<Order>(settings).unwrap_err();
        assert!(why.contains(words), "{settings}: {why}");
    }
}

#[test]
fn main_provides_a_dependency_once_and_a_test_replaces_it() {
    jointlambda::provide(Greeting("hello"));
    assert_eq!(Conditions::default().run::<Welcome>(()).unwrap().unwrap(), "hello");
    assert_eq!(Conditions::default().init(Greeting("mocked")).run::<Welcome>(()).unwrap().unwrap(), "mocked");

    assert!(std::panic::catch_unwind(|| jointlambda::provide(Greeting("again"))).is_err());
}
