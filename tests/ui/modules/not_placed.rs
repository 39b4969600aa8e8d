mod billing {
    #[jointlambda::function]
    pub async fn charge(cents: u64) -> u64 {
        cents
    }
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    use super::billing::charge;

    const AWS: Cloud = Cloud::aws("us-east-1");
    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        charge(cents).await
    }
}

fn main() {}
