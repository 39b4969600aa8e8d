use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(schedule(cron = "*/90 * * * *"))]
    async fn run() {
        work().await
    }

    #[function]
    async fn work() {}
}

fn main() {}
