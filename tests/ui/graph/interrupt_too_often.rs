use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn order() {
        plan().await;
    }

    #[function(interrupt = "10ms")]
    async fn plan() {}
}

fn main() {}
