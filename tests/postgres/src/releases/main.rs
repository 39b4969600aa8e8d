//! Later releases of the example `shop`. Each lock file is that of the release before it, after `lock`.
#![expect(clippy::duplicate_mod, reason = "each release has the example's service")]

use std::process::ExitCode;

/// The shop with another workflow `order`.
macro_rules! release {
    ($($order:tt)*) => {
        #[path = "../../../../examples/shop/src/service.rs"]
        mod service;

        use jointlambda::prelude::*;
        use shop::{Mailing, Reminder};

        jointlambda::workflow! {
            const HOME: Cloud = Cloud::server("home");

            $($order)*

            #[function(retry(attempts = 3))]
            async fn send(name: String, text: String) -> Result<()> {
                shop::workflows::send(name, text).await
            }

            /// Leaves a file for each call id.
            #[function]
            async fn ship(id: u64, cents: u64) -> String {
                shop::workflows::send(format!("shipped-{id}-{}", jointlambda::call().id()), String::new()).await.expect("there is room");
                format!("order {id} shipped for {cents} cents")
            }
        }

        jointlambda::app!(Shop = [Order, Mailing, Reminder]);
        jointlambda::main!(Shop);

        pub(super) fn run() -> std::process::ExitCode {
            if std::env::args().any(|word| word == "--open-runs") {
                jointlambda::serve!(Shop, server);
                return main();
            }
            if std::env::args().len() > 1 {
                return main();
            }
            tokio::runtime::Runtime::new().expect("threads start").block_on(service::serve()).expect("it serves");
            std::process::ExitCode::SUCCESS
        }
    };
}

mod fourth;
mod rollback;
mod second;
mod third;

/// Runs the release `$SHOP_RELEASE`: its command if there are arguments, and otherwise its service.
fn main() -> ExitCode {
    match &*std::env::var("SHOP_RELEASE").unwrap_or_default() {
        "second" => second::run(),
        "third" => third::run(),
        "fourth" => fourth::run(),
        _ => rollback::run(),
    }
}
