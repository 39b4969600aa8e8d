#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;
    use futures_util::future::join_all;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(prices: Vec<u64>) -> Vec<u64> {
        let join_all = |all| join_all(all);
        join_all(prices.into_iter().map(|cents| charge(cents))).await
    }

    #[function]
    async fn charge(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
