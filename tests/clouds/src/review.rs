//! A workflow before and after an edit, for `cargo jointlambda dev`: an upload starts a run, which crosses the clouds and waits.

macro_rules! release {
    ($name:ident, $text:ident: $($added:tt)*) => {
        /// A release.
        pub mod $name {
            use jointlambda::{Object, prelude::*};
            use tracing::info;

            jointlambda::workflow! {
                const AWS: Cloud = Cloud::aws("ap-northeast-1");
                const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

                /// Publishes an upload when somebody has approved it.
                #[workflow(lock = "src/review.lock", home = AWS, events, callbacks = public)]
                pub async fn review(upload: Object) -> String {
                    let $text = scan(upload.key).await;
                    let (ticket, approval) = callback::<bool>();
                    ask($text.clone(), ticket).await;
                    let is_approved = approval.await;
                    $($added)*
                    publish($text, is_approved).await
                }

                #[function(on = ALI, failover = [AWS])]
                async fn scan(name: String) -> String {
                    info!("scanned {name}");
                    name
                }

                #[function(on = AWS)]
                async fn ask(name: String, ticket: Ticket) {
                    info!("approve {name} at {}", ticket.url().unwrap_or_else(|error| error.to_string()));
                }

                #[function(on = AWS)]
                async fn publish(text: String, is_approved: bool) -> String {
                    info!(is_approved, "published {text}");
                    text
                }
            }
        }
    };
}

release!(first, text:);
release!(edited, text: let text = scan(text + " again").await;);
release!(paused, text: sleep("1 day").await;);
