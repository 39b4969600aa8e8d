mod billing {
    #[jointlambda::function]
    pub async fn charge(cents: u64) -> u64 {
        cents
    }
}

mod legacy {
    #[jointlambda::function]
    pub async fn charge(cents: u64) -> u64 {
        cents
    }
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        super::billing::charge(cents).await + super::legacy::charge(cents).await
    }
}

fn main() {}
