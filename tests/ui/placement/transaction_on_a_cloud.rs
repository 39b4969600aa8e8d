use jointlambda::prelude::*;

async fn transaction() {}

jointlambda::workflow! {
    const HOME: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    async fn run() {
        work().await
    }

    #[function(transaction)]
    async fn work() { transaction().await }
}

fn main() {}
