#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        let mut sum = 0;
        _ = catch(async { join!(async { sum += charge(cents).await }, sleep("1h")) }).await;
        sum
    }

    #[function]
    async fn charge(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
