//! The releases of an application that `cargo jointlambda deploy` makes. Its calls cannot fail over, so a missing key or
//! permission stops a run.

macro_rules! release {
    ($name:ident, $lock:tt, $key:ident, $total:ident: $($added:tt)*) => {
        /// A release.
        pub mod $name {
            use jointlambda::{Tick, prelude::*};

            use crate::executions::note;

            jointlambda::workflow! {
                const AWS: Cloud = Cloud::aws("ap-northeast-1");
                const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

                /// Returns a price with its fees. If the key begins with `waits`, the price comes as a signal.
                #[workflow(lock = $lock, home = AWS, http, callbacks = public)]
                pub async fn order($key: String) -> u64 {
                    let fee = reserve($key.clone()).await;
                    let (ticket, signal) = callback::<u64>();
                    let price = if $key.starts_with("waits") {
                        ask($key.clone(), ticket).await;
                        signal.await
                    } else {
                        100
                    };
                    let $total = fee + price;
                    $($added)*
                    charge($key, $total).await
                }

                /// Has its first tick in 2070.
                #[workflow(home = AWS, schedule(every = "36525d"))]
                pub async fn report(_tick: Tick) -> u64 {
                    let $key = "report".to_owned();
                    let $total = reserve($key.clone()).await;
                    $($added)*
                    charge($key, $total).await
                }

                #[function(on = ALI, memory = 256, timeout = "15s")]
                async fn reserve(key: String) -> u64 {
                    note(format_args!("{key} reserve"));
                    1
                }

                #[function(on = ALI, memory = 256, timeout = "15s")]
                async fn ask(key: String, ticket: Ticket) {
                    note(format_args!("{key}: {}", ticket.url().unwrap_or_else(|error| error.to_string())));
                }

                #[function(on = AWS, memory = 256, timeout = "15s")]
                async fn charge(key: String, total: u64) -> u64 {
                    note(format_args!("{key} charge"));
                    total
                }
            }

            jointlambda::app!(pub Desk = [Order, Report]);
        }
    };
}

release!(first, "src/desk/first.lock", key, total:);
release!(second, "src/desk/second.lock", key, total: let total = total + reserve(key.clone() + " again").await;);
release!(reverted, "src/desk/reverted.lock", key, total:);
