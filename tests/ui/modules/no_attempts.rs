#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        charge(cents).await
    }

    const ATTEMPTS: u32 = 0;

    #[function(retry(attempts = ATTEMPTS))]
    async fn charge(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
