use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(schedule(cron = "0 3 * * *", zone = "Tokyo"))]
    async fn run() {
        work().await
    }

    #[function]
    async fn work() {}
}

fn main() {}
