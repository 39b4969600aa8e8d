use jointlambda::prelude::*;

async fn transaction() {}

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run() {
        let _ = catch(work()).within("1s").await;
    }

    #[function(transaction)]
    async fn work() { transaction().await }
}

fn main() {}
