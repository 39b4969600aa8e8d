use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(schedule(cron = "0 9 */2 * MON"))]
    async fn run() {
        work().await
    }

    #[function]
    async fn work() {}
}

fn main() {}
