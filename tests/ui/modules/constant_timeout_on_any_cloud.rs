#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        charge(cents).await
    }

    #[function(on = any, timeout = std::time::Duration::from_secs(5))]
    async fn charge(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
