//! Releases of the example `shop`. Each lock file is that of the release before it, after `lock`.
#![expect(clippy::duplicate_mod, reason = "each release has the example's service")]

/// The example's service, for the `Shop` of the module that this is in.
macro_rules! service {
    () => {
        #[path = "../../../../examples/shop/src/service.rs"]
        mod service;

        #[tokio::main]
        pub(crate) async fn serve() -> std::process::ExitCode {
            service::serve().await.expect("it serves");
            std::process::ExitCode::SUCCESS
        }
    };
}

/// The shop with another workflow `order`.
macro_rules! release {
    ($($order:tt)*) => {
        use jointlambda::prelude::*;
        use shop::{Mailing, Reminder};

        jointlambda::workflow! {
            const HOME: Cloud = Cloud::server("home");

            $($order)*

            #[function]
            use shop_functions::mail::send;

            /// Leaves a file for each call id.
            #[function]
            async fn ship(id: u64, cents: u64) -> String {
                shop_functions::mail::send(format!("shipped-{id}-{}", jointlambda::call().id()), String::new()).await.expect("there is room");
                format!("order {id} shipped for {cents} cents")
            }
        }

        jointlambda::app!(Shop = [Order, Mailing, Reminder]);
        jointlambda::main!(Shop);
        service!();

        /// Runs the release's command if there are arguments, and otherwise its service.
        pub(crate) fn run() -> std::process::ExitCode {
            if std::env::args().any(|word| word == "--open-runs") {
                jointlambda::serve!(Shop, server);
                return main();
            }
            if std::env::args().len() > 1 { main() } else { serve() }
        }
    };
}

pub(crate) mod first;
pub(crate) mod fourth;
pub(crate) mod next;
pub(crate) mod rollback;
pub(crate) mod second;
pub(crate) mod third;
