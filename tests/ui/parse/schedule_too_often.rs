use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(schedule(every = "10s"))]
    async fn run() {
        work().await
    }

    #[function]
    async fn work() {}
}

fn main() {}
