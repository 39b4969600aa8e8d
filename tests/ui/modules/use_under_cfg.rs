mod billing {
    #[jointlambda::function]
    pub async fn charge(cents: u64) -> u64 {
        cents
    }
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    #[cfg(any())]
    #[function(timeout = "5s")]
    use super::billing::charge;
    #[cfg(not(any()))]
    #[function(timeout = "9s")]
    use super::billing::charge;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        charge(cents).await
    }
}

fn main() {}
