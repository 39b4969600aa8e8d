//! Functions and clouds of other modules. `examples/shop` has those of another crate.

use std::time::Duration;

use jointlambda::Workflow;
use jointlambda_testing::{Conditions, calls};

#[jointlambda::workflow_mod]
mod clouds {
    use jointlambda::prelude::*;

    pub(crate) const HOME: Cloud = Cloud::server("home");
    pub(crate) const AWS: Cloud = Cloud::aws("us-east-1");

    #[function(on = AWS, failover = [HOME])]
    pub(crate) async fn far(number: u64) -> u64 {
        number + 1_000
    }
}

mod billing {
    use std::{path::Path, time::Duration};

    use jointlambda::{Limit, call, prelude::*};

    const SLOW: Duration = Duration::from_secs(90);
    const ATTEMPTS: u32 = 3;
    const PER_CARD: Limit = Limit::named("card").at_once(1);

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub(crate) struct Receipt {
        pub(crate) cents: u64,
        pub(crate) attempt: u32,
    }

    /// Takes the money.
    #[function(timeout = SLOW, retry(attempts = ATTEMPTS, unless = is_final), limit = PER_CARD.of(card))]
    pub(crate) async fn charge(card: &str, cents: u64) -> Result<Receipt, String> {
        match (card, call().attempt()) {
            ("stolen", attempt) => Err(format!("stolen at attempt {attempt}")),
            ("busy", ..ATTEMPTS) => Err("busy".to_owned()),
            (_, attempt) => Ok(Receipt { cents, attempt }),
        }
    }

    #[expect(clippy::ptr_arg, reason = "`unless` takes a reference to the error's type")]
    fn is_final(error: &String) -> bool {
        error.starts_with("stolen")
    }

    #[function(pure)]
    pub(crate) async fn double(number: u64) -> u64 {
        2 * number
    }

    #[function(batch(size = 4, wait = "10ms"))]
    pub(crate) async fn square(numbers: Vec<u64>) -> Vec<u64> {
        numbers.into_iter().map(|number| number * number).collect()
    }

    #[function]
    pub(crate) async fn describe(
        receipts: &[Receipt],
        last: Option<&Receipt>,
        file: &Path,
        note: &str,
        error: &anyhow::Error,
    ) -> anyhow::Result<String> {
        Ok(format!(
            "{} {:?} {} {note} {error:#}",
            receipts.len(),
            last.map(|last| last.cents),
            file.display()
        ))
    }

    pub(super) mod inner {
        #[jointlambda::function]
        pub(in super::super) async fn check(number: u64) -> Result<u64, String> {
            if number < 100 { Ok(number) } else { Err(format!("{number} is too large")) }
        }
    }
}

mod legacy {
    #[derive(serde::Serialize, serde::Deserialize)]
    pub(crate) struct Receipt(pub(crate) String);

    #[jointlambda::function]
    pub(crate) async fn charge(card: &str, cents: u64) -> Result<Receipt, String> {
        Ok(Receipt(format!("{cents} from {card}")))
    }
}

mod facade {
    pub(super) use super::billing::{double as twice, inner::check};
}

#[jointlambda::workflow_mod]
mod forms {
    use std::path::Path;

    use futures_util::{StreamExt as _, future::try_join_all, stream};
    use jointlambda::{prelude::*, select};

    use super::{
        billing::{self, double, square},
        clouds::HOME,
        facade::*,
    };

    #[workflow]
    pub(crate) async fn pay(card: String) -> Result<(u64, u32), String> {
        let charge = billing::charge(&card, 5).await?;
        Ok((charge.cents, charge.attempt))
    }

    #[workflow]
    pub(crate) async fn all(numbers: Vec<u64>) -> Result<Vec<u64>, String> {
        let (one, two) = join!(double(1), billing::double(2));
        let early = twice(3);
        let late = square(4);
        let (three, four) = join!(early, late);
        let five = catch(double(5)).within("1m").await.unwrap_or(0);
        let six = select! { () = sleep("1h") => 0, six = super::billing::double(6) => six };
        let seven = twice_by(7, billing::double).await + twice_by(1, |number| square(number + 1)).await;

        let mut all = vec![one, two, three, four, five, six, seven];
        all.extend(try_join_all(numbers.iter().map(|number| check(*number))).await?);
        let later = numbers.iter().map(|&number| billing::square(number)).collect::<Vec<_>>();
        let squares = futures_util::future::join_all(later).await;
        all.extend(squares);
        all.extend(stream::iter(numbers).map(double).buffered(2).collect::<Vec<_>>().await);
        Ok(all)
    }

    async fn twice_by(number: u64, step: impl AsyncFn(u64) -> u64) -> u64 {
        let once = step(number).await;
        step(once).await
    }

    #[derive(Serialize, Deserialize)]
    struct Ledger {
        receipts: Vec<billing::Receipt>,
    }

    impl Ledger {
        async fn add(&mut self, cfg: u64) {
            self.receipts.extend(billing::charge("card", cfg).await);
        }
    }

    #[workflow]
    pub(crate) async fn borrows(note: String) -> anyhow::Result<String> {
        let mut ledger = Ledger { receipts: Vec::new() };
        ledger.add(7).await;

        let error = anyhow::anyhow!("inner").context("outer");
        let Ledger { receipts } = ledger;
        billing::describe(&receipts, receipts.last(), Path::new("a/b"), &note, &error).await
    }

    /// It stands beside workflows, and others call it, too.
    #[function(shared)]
    pub(crate) async fn negate(number: i64) -> i64 {
        -number
    }

    #[cfg_attr(test, function(timeout = "5s"))]
    #[cfg_attr(not(test), function(timeout = "50s"))]
    async fn configured() {}

    #[workflow]
    pub(crate) async fn local() -> i64 {
        configured().await;
        negate(1).await
    }
}

mod placed {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        use super::{clouds::{AWS, far}, forms::negate};

        const HOME: Cloud = super::clouds::HOME;

        #[function(on = HOME, memory = 1024, timeout = "7s")]
        use super::billing::charge;

        #[function(on = AWS)]
        use super::legacy::charge as charge_as_before;

        #[function(on = HOME)]
        use super::forms::negate as flip;

        #[workflow]
        pub(crate) async fn both(cents: u64) -> Result<(u64, String, i64), String> {
            let new = charge("card", far(cents).await).await?;
            let old = charge_as_before("card", cents).await?;
            Ok((new.cents, old.0, flip(negate(3).await).await))
        }
    }
}

/// Names that look like imported functions, beside a glob.
#[jointlambda::workflow_mod]
mod namesakes {
    use futures_util::future::join_all;
    use jointlambda::prelude::*;
    use serde_json::json;

    use super::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(crate) async fn run(count: u64) -> u64 {
        let numbers: Vec<u64> = {
            let mut last = 0;
            let mut next = || {
                last += Duration::from_secs(1).as_secs();
                last
            };
            (0..count).map(|_| next()).collect()
        };
        let mut sum = join_all(numbers.iter().map(|&number| same(number))).await.iter().sum();
        if let Some(json) = Some(json!(2).as_u64().unwrap_or(0)) {
            sum += apply(json, same).await;
        }
        plain(sum)
    }

    async fn apply(number: u64, step: impl AsyncFn(u64) -> u64) -> u64 {
        step(number).await
    }

    #[cfg_attr(any(), other(function = "plain"))]
    fn plain(number: u64) -> u64 {
        number
    }

    #[function]
    async fn same(number: u64) -> u64 {
        number
    }
}

#[test]
fn variables_and_closures_are_not_taken_for_imports() {
    assert_eq!(same().run::<namesakes::Run>(3).unwrap(), 8);
}

fn same() -> Conditions {
    Conditions::default().same_calls()
}

#[test]
fn an_imported_function_works_in_each_form_of_the_language() {
    assert_eq!(
        same().run::<forms::All>(vec![8, 9]).unwrap(),
        Ok(vec![2, 4, 6, 16, 10, 12, 53, 8, 9, 64, 81, 16, 18])
    );
    assert_eq!(same().run::<forms::All>(vec![100]).unwrap(), Err("100 is too large".to_owned()));

    let names: Vec<_> = forms::All::definition().functions.iter().map(|function| function.name).collect();
    assert_eq!(names, ["check", "double", "square"], "several paths to one function count once");
}

#[test]
fn it_borrows_types_that_the_workflow_does_not_name() {
    let described = same().run::<forms::Borrows>("note".to_owned()).unwrap().unwrap();
    assert_eq!(described, "1 Some(7) a/b note outer: inner");
}

#[test]
fn it_keeps_its_policies_although_their_constants_are_private() {
    let charge = &forms::Pay::definition().functions[0];
    assert_eq!((charge.doc, charge.timeout_ms, charge.is_limited), ("Takes the money.", 90_000, true));

    let pay = |card: &str| {
        jointlambda_local::virtual_time(0, async {
            jointlambda::Embedded::<forms::Pay>::in_memory().run("key", card.to_owned()).await.unwrap()
        })
    };
    assert_eq!(pay("busy"), Ok((5, 3)));
    assert_eq!(pay("stolen"), Err("stolen at attempt 1".to_owned()));
}

#[test]
fn an_attribute_under_cfg_counts() {
    assert_eq!(same().run::<forms::Local>(()).unwrap(), -1);
    let timeouts: Vec<_> =
        forms::Local::definition().functions.iter().map(|function| function.timeout_ms).collect();
    assert_eq!(timeouts, [60_000, 5_000]);
}

#[test]
fn the_importer_places_and_renames_functions() {
    assert_eq!(same().run::<placed::Both>(1).unwrap(), Ok((1_001, "1 from card".to_owned(), 3)));

    let definition = placed::Both::definition();
    let place = |function: &jointlambda_runtime::definition::FunctionDef| {
        let clouds: Vec<_> =
            function.placements().map(|cloud| definition.clouds[usize::from(cloud)].name).collect();
        format!("{} on {}", function.name, clouds.join(", "))
    };
    let places: Vec<_> = definition.functions.iter().map(place).collect();
    assert_eq!(places, ["charge on HOME", "charge_as_before on AWS", "flip on HOME", "far on AWS, HOME"]);

    let charge = &definition.functions[0];
    assert_eq!((charge.memory_mb, charge.timeout_ms, charge.retry.attempts), (1_024, 7_000, 3));
}

#[test]
fn a_mock_replaces_only_the_function_of_its_path() {
    let mocked = same().mock(legacy::charge, |_: &str, _| Ok(legacy::Receipt("mocked".to_owned())));
    assert_eq!(mocked.run::<placed::Both>(1).unwrap(), Ok((1_001, "mocked".to_owned(), 3)));

    let names: Vec<_> = calls().iter().map(|call| call.function).collect();
    assert_eq!(names, ["far", "charge", "charge_as_before", "flip", "flip"]);
}

#[test]
fn a_fixture_may_mock_functions_that_this_workflow_does_not_call() {
    let fixture = same().mock(billing::double, |_| 0).mock(forms::negate, |_| 7);
    assert_eq!(fixture.run::<forms::Local>(()).unwrap(), 7);
}

/// One workflow, with its function and its cloud in these places.
macro_rules! versions {
    ($($name:ident { $($items:tt)* })*) => {$(
        #[jointlambda::workflow_mod]
        mod $name {
            use jointlambda::prelude::*;

            $($items)*

            #[function]
            async fn count(receipt: super::billing::Receipt) -> u64 {
                receipt.cents
            }

            #[workflow]
            pub(crate) async fn order(cents: u64) -> Result<u64, String> {
                sleep("1 day").await;
                Ok(count(bill("card", cents).await?).await)
            }
        }
    )*};
}

mod moved {
    use super::billing::Receipt;

    #[jointlambda::function(retry(attempts = 5))]
    pub(crate) async fn bill(_card: &str, cents: u64) -> Result<Receipt, String> {
        Ok(Receipt { cents, attempt: 1 })
    }
}

mod retyped {
    pub(crate) use super::legacy::Receipt;

    #[jointlambda::function]
    pub(crate) async fn note(cents: u64) -> Receipt {
        Receipt(cents.to_string())
    }
}

versions! {
    before {
        use super::billing::Receipt;

        const HOME: Cloud = Cloud::server("home");

        #[function]
        async fn bill(_card: &str, cents: u64) -> Result<Receipt, String> {
            Ok(Receipt { cents, attempt: 1 })
        }
    }
    after {
        use super::clouds::HOME;

        #[function]
        use super::moved::bill;
    }
}

#[test]
fn a_function_and_a_cloud_move_to_other_modules_without_a_new_hash() {
    assert_eq!(before::Order::definition().hash, after::Order::definition().hash);
    assert_eq!(same().run::<after::Order>(3).unwrap(), Ok(3));
}

/// A workflow whose own `Receipt` has the text of the one that an imported function returns.
macro_rules! with_receipt {
    ($name:ident, $note:path) => {
        #[jointlambda::workflow_mod]
        mod $name {
            use jointlambda::prelude::*;
            use $note;

            use super::billing::Receipt;

            const HOME: Cloud = Cloud::server("home");

            #[workflow]
            pub(crate) async fn run(receipt: Receipt) {
                note(receipt.cents).await;
            }
        }
    };
}

mod typed {
    use super::billing::Receipt;

    #[jointlambda::function]
    pub(crate) async fn note(cents: u64) -> Receipt {
        Receipt { cents, attempt: 1 }
    }
}

with_receipt!(one_type, super::typed::note);
with_receipt!(two_types, super::retyped::note);

#[test]
fn two_types_with_one_name_are_both_in_the_hash() {
    assert_ne!(one_type::Run::definition().hash, two_types::Run::definition().hash);
}

const LONG: Duration = Duration::from_secs(500);

#[jointlambda::workflow_mod]
mod constants {
    use jointlambda::prelude::*;

    use super::LONG;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn fits() {
        quick().await;
        slow().await;
    }

    #[workflow]
    pub(crate) async fn too_long() {
        slow().await;
        slow().await;
    }

    #[function(pure, retry(attempts = 1 + 1, backoff = LONG, per_attempt = Duration::from_secs(2)))]
    async fn quick() {}

    #[function(pure, timeout = LONG)]
    async fn slow() {}

    use std::time::Duration;
}

#[test]
fn constants_count_in_the_time_of_a_line() {
    let quick = &constants::Fits::definition().functions[0];
    assert_eq!(quick.delivery_ms(), 560_000);
    assert_eq!(
        (quick.retry.attempts, quick.retry.longest_ms, quick.retry.per_attempt_ms),
        (2, 500_000, Some(2_000))
    );
}

#[test]
#[should_panic = "`slow` may take 1000s with the `pure` calls after it"]
fn constants_that_no_cloud_offers_are_refused() {
    constants::TooLong::definition();
}

/// The hook for mocks uses each parameter.
#[deny(unfulfilled_lint_expectations)]
#[jointlambda::function]
async fn keep(number: u32, #[expect(unused_variables, reason = "as in plain Rust")] spare: u32) -> u32 {
    number
}

#[tokio::test]
async fn a_parameter_may_expect_to_be_unused() {
    assert_eq!(keep(1, 2).await, 1);
}

/// Has the hidden macro of one function, and another function of the same name.
mod mixed {
    pub(super) use super::billing::*;

    pub(super) async fn double(number: u64) -> u64 {
        number
    }
}

#[jointlambda::workflow_mod]
mod mistaken {
    use super::clouds::HOME;

    #[workflow]
    pub(crate) async fn run() -> u64 {
        super::mixed::double(1).await
    }
}

#[test]
#[should_panic = "mixed::double` hides the `#[function]` of the same name"]
fn a_plain_function_does_not_get_the_keys_of_one_that_it_hides() {
    mistaken::Run::definition();
}
