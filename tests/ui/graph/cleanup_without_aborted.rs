use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(cleanup = Refund)]
    async fn order() {}

    #[workflow(child)]
    async fn refund(_key: String) {}
}

fn main() {}
