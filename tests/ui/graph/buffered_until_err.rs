#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    use futures_util::{StreamExt as _, TryStreamExt as _, stream};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(all: Vec<u64>) -> Result<Vec<u64>> {
        stream::iter(all).map(charge).buffered(4).try_collect().await
    }

    #[function]
    async fn charge(cents: u64) -> Result<u64> {
        Ok(cents)
    }
}

fn main() {}
