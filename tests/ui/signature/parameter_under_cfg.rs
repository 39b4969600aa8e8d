#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        charge(cents).await
    }

    #[function]
    async fn charge(cents: u64, #[cfg(any())] card: String) -> u64 {
        cents
    }
}

fn main() {}
