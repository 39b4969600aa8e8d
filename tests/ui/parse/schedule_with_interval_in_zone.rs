use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(schedule(every = "1d", zone = "Asia/Tokyo"))]
    async fn run() {
        work().await
    }

    #[function]
    async fn work() {}
}

fn main() {}
