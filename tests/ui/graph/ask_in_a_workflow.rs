#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    const ADD: Topic<u64, u64> = Topic::with_replies("add");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        ADD.ask::<Run>("key", cents).await
    }
}

fn main() {}
