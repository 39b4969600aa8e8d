mod billing {
    #[jointlambda::function]
    pub async fn charge(cents: u64) -> u64 {
        cents
    }
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[function(retry(attempts = 3))]
    use super::billing::charge;

    #[workflow]
    async fn run(cents: u64) -> u64 {
        charge(cents).await
    }
}

fn main() {}
