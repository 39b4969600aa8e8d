use jointlambda::prelude::*;

async fn transaction() {}

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run() {
        fan_out(0..9, async |_| work().await).chunks(3).await;
    }

    #[function(transaction)]
    async fn work() { transaction().await }
}

fn main() {}
