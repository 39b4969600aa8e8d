#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    use futures_util::{StreamExt as _, stream::FuturesUnordered};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        let mut open = FuturesUnordered::new();
        open.push(std::future::ready(cents));
        open.next().await.unwrap_or(0)
    }
}

fn main() {}
