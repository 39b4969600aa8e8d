use jointlambda::prelude::*;

async fn transaction() {}

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run() {
        work().await
    }

    #[function(transaction)]
    async fn work() { transaction().await; println!("done") }
}

fn main() {}
