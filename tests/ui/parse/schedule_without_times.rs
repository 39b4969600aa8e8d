use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(schedule(overlap = wait))]
    async fn run() {
        work().await
    }

    #[function]
    async fn work() {}
}

fn main() {}
