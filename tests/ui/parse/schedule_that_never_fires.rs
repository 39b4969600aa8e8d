use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(schedule(cron = "0 0 30 2 *"))]
    async fn run() {
        work().await
    }

    #[function]
    async fn work() {}
}

fn main() {}
