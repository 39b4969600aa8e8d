//! The user's own items, with names that also mean something to the macros.

use jointlambda::Workflow;
use jointlambda_testing::run;

mod util {
    pub(super) fn try_join_all(parts: impl Iterator<Item = u32>) -> u32 {
        parts.sum()
    }

    macro_rules! joined {
        ($($part:expr),*) => {
            [$($part.to_string()),*].join("/")
        };
    }

    macro_rules! selected {
        ($field:tt from $row:expr) => {
            $row.$field
        };
    }

    pub(super) use {joined as join, selected as select};
}

#[jointlambda::workflow_mod]
mod own {
    use jointlambda::Cloud;

    use super::util::{self, join, select, try_join_all};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn job(n: u32) -> String {
        let by_path = util::try_join_all((0..n).map(|n| n + 1));
        let imported = keep(try_join_all(0..n)).await;
        let closure = {
            let try_join_all = |n: u32| n + 100;
            try_join_all(n)
        };

        let first = select!(0 from (n, ()));
        join!(by_path, imported, closure, first, util::join!("a", "b"))
    }

    #[function]
    async fn keep(n: u32) -> u32 {
        n
    }
}

#[test]
fn a_function_a_closure_and_a_macro_may_have_the_name_of_a_construct() {
    assert_eq!(run::<own::Job>(3).unwrap(), "6/3/103/3/a/b");
}

mod audit {
    use tracing::{Level, event};

    #[jointlambda::function]
    pub(super) async fn event(n: u32) -> u32 {
        event!(Level::INFO, n);
        n + 1
    }

    #[jointlambda::workflow_mod]
    pub(super) mod inner {
        use jointlambda::prelude::*;

        use super::event;

        const HOME: Cloud = Cloud::server("home");

        #[workflow]
        pub(in super::super) async fn beside(n: u32) -> u32 {
            event(n).await
        }
    }
}

#[jointlambda::workflow_mod]
mod auditing {
    use jointlambda::prelude::*;
    use tracing::{Level, event};

    use super::audit::{self, event};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn job(n: u32) -> u32 {
        event!(Level::INFO, n);
        event(n).await + audit::event(n).await
    }
}

#[test]
fn a_shared_function_may_have_the_name_of_an_imported_macro() {
    assert_eq!(run::<audit::inner::Beside>(1).unwrap(), 2);
    assert_eq!(run::<auditing::Job>(1).unwrap(), 4);
}

mod billing {
    use jointlambda::Cloud;

    pub(super) const HOME: Cloud = Cloud::server("home");

    #[jointlambda::function(on = HOME)]
    pub(super) async fn charge(cents: u32) -> u32 {
        cents
    }
}

macro_rules! aliased {
    ($module:ident, $cloud:ident) => {
        #[jointlambda::workflow_mod]
        mod $module {
            use jointlambda::prelude::*;

            use super::billing::charge;
            #[function(on = $cloud)]
            use super::billing::charge as charge_card;

            const HOME: Cloud = Cloud::server("home");
            pub(super) const AWAY: Cloud = Cloud::aws("us-east-1");

            #[workflow]
            pub(super) async fn pay(cents: u32) -> u32 {
                charge(cents).await + charge_card(cents).await
            }
        }
    };
}

aliased!(away, AWAY);
aliased!(at_home, HOME);

#[test]
fn an_alias_moves_only_the_calls_by_its_own_name() {
    let places = |definition: &'static jointlambda::private::Definition| {
        let functions = definition.functions.iter();
        Vec::from_iter(
            functions.map(|function| (function.name, definition.clouds[usize::from(function.on)].name)),
        )
    };

    assert_eq!(places(away::Pay::definition()), [("charge_card", "AWAY"), ("charge", "HOME")]);
    assert_eq!(run::<away::Pay>(2).unwrap(), 4);

    // This alias changes nothing, so the definition and its hash are those of earlier releases.
    assert_eq!(places(at_home::Pay::definition()), [("charge_card", "HOME")]);
    assert_eq!(at_home::AWAY, away::AWAY);
}

#[test]
fn a_workflow_may_stand_inside_a_function_and_name_what_is_no_item_of_the_module() {
    use jointlambda::prelude::*;

    fn outside(n: u32) -> u32 {
        n + 1
    }

    jointlambda::workflow! {
        use self::{billing::charge, util::*};

        const HOME: Cloud = Cloud::server("home");

        #[workflow]
        async fn job(n: u32) -> u32 {
            let first = apply(n, outside, async |n| charge(n).await).await;
            Counter(first).add().await + try_join_all(0..1)
        }

        async fn apply(n: u32, before: impl Fn(u32) -> u32, step: impl AsyncFn(u32) -> u32) -> u32 {
            step(before(n)).await
        }

        #[derive(Serialize, Deserialize)]
        struct Counter(u32);

        impl Counter {
            async fn add(self) -> u32 {
                with(self, async |n| charge(n).await).await
            }
        }

        async fn with(counter: Counter, step: impl AsyncFn(u32) -> u32) -> u32 {
            step(counter.0).await + 1
        }
    }

    assert_eq!(run::<Job>(1).unwrap(), 3);
}

#[jointlambda::workflow_mod]
mod conditional {
    #![allow(clippy::non_minimal_cfg, reason = "the conditions hold in every build")]

    use jointlambda::prelude::*;

    #[cfg(all())]
    #[function(timeout = "5s")]
    use super::billing::charge;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn job(n: u32) -> u32 {
        add(charge(n).await, 1).await
    }

    #[function]
    async fn add(n: u32, #[cfg(all())] more: u32) -> u32 {
        n + more
    }
}

#[test]
fn a_cfg_that_holds_changes_nothing() {
    assert_eq!(run::<conditional::Job>(1).unwrap(), 2);
}
