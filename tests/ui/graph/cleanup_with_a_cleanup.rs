use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(child, cleanup = Refund)]
    async fn refund(_aborted: jointlambda::Aborted) {}
}

fn main() {}
