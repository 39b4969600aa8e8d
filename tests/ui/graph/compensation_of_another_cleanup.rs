use jointlambda::{Aborted, add_compensation, prelude::*};

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(cleanup = Refund)]
    async fn order() {
        add_compensation::<Order>(1).await;
    }

    #[workflow(child)]
    async fn refund(_aborted: Aborted<u32>) {}
}

fn main() {}
