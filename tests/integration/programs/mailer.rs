//! A workflow with a limit and a context. Only its first call of a day begins at once.

use jointlambda::{Cloud, Limit};

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");
    const MAILS: Limit = Limit::named("mails").rate(1, "1 day");

    /// Returns the sender in its context.
    #[workflow(context)]
    async fn mailer() -> Option<String> {
        send_mail().await
    }

    #[function(limit = MAILS)]
    async fn send_mail() -> Option<String> {
        jointlambda::context("sender")
    }
}

jointlambda::main!(Mailer);

pub(crate) const MAIN: crate::Main = main;
