//! Timeouts and retries from the settings, and a dependency from `main`.

use std::{cell::RefCell, time::Duration};

use jointlambda::{Embedded, Status, Workflow};
use jointlambda_deploy::{Deployed, check_app};
use jointlambda_local::virtual_time;
use jointlambda_runtime::{app::AnyApp, definition::Definition, untyped::AnyWorkflow};
use jointlambda_settings::File;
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

mod billing {
    #[jointlambda::function(retry(attempts = 2))]
    pub(crate) async fn charge() -> Result<(), u32> {
        Err(jointlambda::call().attempt())
    }
}

mod mail {
    #[jointlambda::function(retry(attempts = 1))]
    pub(crate) async fn charge() -> Result<(), u32> {
        Err(jointlambda::call().attempt())
    }
}

#[jointlambda::workflow_mod]
mod renaming {
    use jointlambda::prelude::*;

    #[function]
    use super::billing::charge as charge_card;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn renewal() -> Result<(), u32> {
        charge_card().await
    }
}

#[jointlambda::workflow_mod]
mod namesakes {
    use jointlambda::prelude::*;

    #[function]
    use super::billing::charge as charge_card;

    #[function]
    use super::mail::charge;

    const AWS: Cloud = Cloud::aws("us-east-1");

    /// Returns how many attempts the card and the letter have had.
    #[workflow]
    pub(crate) async fn dunning() -> [Option<u32>; 2] {
        [charge_card().await.err(), charge().await.err()]
    }
}

#[test]
fn a_policy_follows_its_function_under_another_name() {
    let attempts = |settings| {
        Conditions::default().settings(settings).run::<renaming::Renewal>(()).unwrap().unwrap_err()
    };

    assert_eq!(attempts("functions.charge.attempts = 5"), 5);
    assert_eq!(attempts("functions.'billing::charge'.attempts = 4\nfunctions.charge.attempts = 5"), 4);
    assert_eq!(attempts("functions.charge_card.attempts = 3\nfunctions.'billing::charge'.attempts = 4"), 3);
    assert_eq!(attempts("functions.charge_card.timeout = '9s'\nfunctions.charge.attempts = 5"), 5);

    let app = AnyApp::from(AnyWorkflow::of::<renaming::Renewal>());
    check_app(&app, "functions.charge.attempts = 5").unwrap();
    assert!(check_app(&app, "functions.'mail::charge'.attempts = 5").is_err());
}

#[test]
fn an_ambiguous_name_keeps_its_function_and_gets_a_warning() {
    let attempts = |settings| Conditions::default().settings(settings).run::<namesakes::Dunning>(()).unwrap();
    let warnings = |settings| {
        let called = [("dunning".to_owned(), namesakes::Dunning::definition().called())].into();
        File::read(settings).unwrap().ambiguous_functions(&called)
    };

    let by_name = "functions.charge.attempts = 5";
    assert_eq!(attempts(by_name), [Some(2), Some(5)]);
    assert!(
        matches!(&warnings(by_name)[..], [one] if one.contains("billing::charge") && one.contains("mail::charge"))
    );

    let by_path = "functions.'billing::charge'.attempts = 5";
    assert_eq!(attempts(by_path), [Some(5), Some(1)]);
    assert_eq!(warnings(by_path), [""; 0]);
}

thread_local! {
    static EFFECTS: RefCell<Vec<&'static str>> = const { RefCell::new(Vec::new()) };
}

#[jointlambda::workflow_mod]
mod booking {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow(child)]
    pub(crate) async fn booking() {
        reserve().await;
    }

    #[function(timeout = "5s")]
    async fn reserve() {
        tokio::time::sleep(std::time::Duration::from_secs(200)).await;
        super::EFFECTS.with_borrow_mut(|effects| effects.push("booked"));
    }
}

#[jointlambda::workflow_mod]
mod saga {
    use jointlambda::{Aborted, add_compensation, child, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    #[workflow(cleanup = Untrip)]
    pub(crate) async fn trip() {
        add_compensation::<Untrip>(1).await;
        child::<super::booking::Booking>(()).await;
    }

    #[workflow(child)]
    pub(crate) async fn untrip(_aborted: Aborted<u32>) {
        release().await;
    }

    #[function(timeout = "5s")]
    async fn release() {
        super::EFFECTS.with_borrow_mut(|effects| effects.push("undone"));
    }
}

#[tokio::test(start_paused = true)]
async fn an_undo_waits_for_the_timeout_that_the_settings_give_a_child() {
    let settings = "clouds.HOME.database = 'postgres://localhost/runs'\nfunctions.reserve.timeout = '5m'";
    let options = Deployed::by_settings(settings, AnyWorkflow::of::<saga::Trip>()).unwrap().options;

    let clouds = Embedded::<saga::Trip>::new(Embedded::<saga::Trip>::config(), options).unwrap();
    let run = clouds.client().start("trip", ()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    clouds.client().cancel(&run).await.unwrap();

    tokio::time::sleep(Duration::from_hours(1)).await;
    assert_eq!(clouds.client().status(&run).await.unwrap(), Status::Cancelled);
    assert_eq!(EFFECTS.take(), ["booked", "undone"]);
}

#[jointlambda::workflow_mod]
mod banking {
    use std::sync::Arc;

    use jointlambda::{prelude::*, state};

    const HOME: Cloud = Cloud::server("home");

    pub(crate) trait Bank: Send + Sync {}
    pub(crate) struct Sandbox;
    impl Bank for Sandbox {}

    #[workflow]
    pub(crate) async fn transfer() -> Result<()> {
        debit().await
    }

    #[function]
    async fn debit() -> Result<()> {
        state::<Arc<dyn Bank>>().await.map(drop)
    }
}

#[tokio::test(start_paused = true)]
async fn a_process_without_a_dependency_leaves_the_call_open_and_names_the_type_that_it_has() {
    use std::sync::Arc;

    jointlambda::provide(Arc::new(banking::Sandbox));
    let clouds = Embedded::<banking::Transfer>::in_memory();
    let run = clouds.client().start("transfer", ()).await.unwrap();

    tokio::time::sleep(Duration::from_hours(1)).await;
    let report = clouds.client().inspect(&run, jointlambda::runs::ValuesOf::Nothing).await.unwrap();
    let why = &report.instances[0].stalls[0].why;
    assert!(why.contains("dyn ") && why.contains("banking::Sandbox>"), "{why}");

    jointlambda::provide::<Arc<dyn banking::Bank>>(Arc::new(banking::Sandbox));
    clouds.follow(&run).await.unwrap().unwrap();
}
