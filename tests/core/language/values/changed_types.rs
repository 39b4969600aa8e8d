//! Open runs meet code with the same hash that cannot read or keep their values. They wait until it is corrected.

use std::{convert::Infallible, sync::Arc, time::Duration};

use jointlambda::{Client, Embedded, Options, RunId, Status, Workflow};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::{
    Runtime, ValuesOf,
    backend::{Backend, Created, Invocation, NewRow, Sent, StoreError},
    id::RowKey,
};
use jointlambda_testkit::layer::{self, Layer};

/// One release of the same workflows, with these types.
macro_rules! release {
    ($name:ident, $discount:ident, $map:ident, $($skipped:tt)+) => {
        mod $name {
            use std::{cell::Cell, collections::$map};

            use jointlambda::prelude::*;

            thread_local! {
                pub(super) static CHARGES: Cell<u32> = const { Cell::new(0) };
            }

            #[derive(Debug, Serialize, Deserialize)]
            #[serde(tag = "type")]
            pub(super) enum Price {
                Card { cents: u64, $discount: Option<u64> },
            }

            fn price() -> Price {
                Price::Card { cents: 1000, $discount: Some(300) }
            }

            fn due(Price::Card { cents, $discount }: &Price) -> u64 {
                cents - $discount.unwrap_or(0)
            }

            #[derive(Debug, Serialize, Deserialize)]
            struct Cart {
                cents: u64,
                #[serde($($skipped)+)]
                cached: u64,
            }

            #[derive(Serialize, Deserialize)]
            struct Payroll {
                salaries: $map<u64, u64>,
            }

            jointlambda::workflow! {
                const HOME: Cloud = Cloud::server("home");

                #[workflow]
                pub(super) async fn variable() -> u64 {
                    let price = price();
                    charge().await;
                    due(&price)
                }

                #[workflow]
                pub(super) async fn sleeping() -> u64 {
                    let price = price();
                    sleep("1m").await;
                    step(due(&price)).await
                }

                #[workflow]
                pub(super) async fn argument() -> u64 {
                    bill(price()).await
                }

                #[workflow]
                pub(super) async fn skipping() -> u64 {
                    let cart = Cart { cents: step(700).await, cached: 1 };
                    step(cart.cached).await;
                    cart.cents
                }

                #[workflow]
                pub(super) async fn paying() -> u64 {
                    let payroll = Payroll { salaries: [(7, 100)].into() };
                    let people: Vec<u64> = payroll.salaries.keys().copied().collect();
                    step(1).await;
                    people.iter().zip(payroll.salaries.values()).map(|(person, salary)| person * salary).sum()
                }

                #[function(at_most_once)]
                async fn charge() {
                    CHARGES.set(CHARGES.get() + 1);
                }

                #[function(at_most_once)]
                async fn bill(price: Price) -> u64 {
                    due(&price)
                }

                #[function]
                async fn step(number: u64) -> u64 {
                    number
                }
            }
        }
    };
}

release!(sound, discount, BTreeMap, skip, default = "jointlambda::cache");
release!(faulty, rebate, HashMap, skip);

/// Writes run rows as releases did that had no checks of values: without the note that says so.
struct EarlierRelease;

impl Layer for EarlierRelease {
    async fn create(
        &self,
        beneath: &Backend,
        key: &RowKey,
        mut row: NewRow,
        events: &[Invocation],
    ) -> Result<(Created, Sent), StoreError> {
        if row.run.is_some() {
            row.body =
                row.body.slice(..row.body.strip_suffix(b"\xc0\x81\xa1z\xc3").unwrap_or(&row.body).len());
        }
        layer::create(beneath, key, row, events).await
    }
}

/// Serves the clouds with a release, and sweeps for ever.
async fn serve<W: Workflow>(clouds: &LocalClouds) -> Infallible {
    let runtime = Arc::new(Runtime::new::<W>(clouds.backends_from(0), Options::default()));
    clouds.serve(0, runtime.clone());

    loop {
        tokio::time::sleep(Duration::from_secs(61)).await;
        runtime.sweep(10).await.unwrap();
    }
}

async fn stalls<W: Workflow>(client: &Client<W>, run: &RunId) -> String {
    let report = client.inspect(run, ValuesOf::Nothing).await.unwrap();
    assert!(matches!(report.status, Status::Running), "{:?}", report.status);

    report.instances.iter().flat_map(|step| &step.stalls).map(|stall| stall.why.clone()).collect()
}

/// Checks that a run waits under the faulty release with this advice, and returns 700 under the sound one.
fn waits<Sound, Faulty>(is_of_earlier_release: bool, advice: &str)
where
    Sound: Workflow<Input = (), Output = u64>,
    Faulty: Workflow,
{
    assert_eq!(Sound::definition().hash, Faulty::definition().hash);

    virtual_time(0, async {
        let clouds = LocalClouds::new(Embedded::<Sound>::config()).unwrap();
        clouds.serve(0, Arc::new(Runtime::new::<Faulty>(clouds.backends_from(0), Options::default())));

        let mut backends = clouds.backends_for_client();
        if is_of_earlier_release {
            backends = layer::over_all(backends, |_| EarlierRelease);
        }
        let client = Client::<Sound>::new(backends, Options::default());
        let run = client.start("key", ()).await.unwrap();

        _ = tokio::time::timeout(Duration::from_secs(3600), serve::<Faulty>(&clouds)).await;
        let stalls = stalls(&client, &run).await;
        assert!(stalls.contains(advice), "{stalls}");

        tokio::select! {
            result = client.result(&run) => assert_eq!(result.unwrap(), 700),
            never = serve::<Sound>(&clouds) => match never {},
        }
    });
}

#[test]
fn a_run_waits_while_a_variable_would_lose_a_stored_field() {
    waits::<sound::Variable, faulty::Variable>(false, "would lose the field `discount`");
    assert_eq!((sound::CHARGES.get(), faulty::CHARGES.get()), (1, 0));
}

#[test]
fn a_run_waits_after_a_sleep_too() {
    waits::<sound::Sleeping, faulty::Sleeping>(false, "would lose the field `discount`");
}

#[test]
fn a_run_waits_while_an_argument_would_lose_a_stored_field() {
    waits::<sound::Argument, faulty::Argument>(false, "the arguments of `bill`");
}

#[test]
fn a_run_of_an_earlier_release_waits_where_a_new_one_fails() {
    waits::<sound::Skipping, faulty::Skipping>(true, "jointlambda::cache");
}

#[test]
fn an_open_run_waits_where_a_start_is_refused() {
    waits::<sound::Paying, faulty::Paying>(true, "`BTreeMap`");
}
