use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(schedule(every = "1h"))]
    async fn run(_day: u32) {
        work().await
    }

    #[function]
    async fn work() {}
}

fn main() {}
