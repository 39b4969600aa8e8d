use jointlambda::prelude::*;

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn order() -> u8 {
        score(1).await
    }

    #[function(batch(size = 2, wait = "1s"), interrupt = "2s")]
    async fn score(all: Vec<u8>) -> Vec<u8> {
        all
    }
}

fn main() {}
