#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    pub async fn settle(cents: u64) -> u64 {
        sleep("1 day").await;
        charge(cents).await
    }

    #[function]
    pub async fn charge(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
