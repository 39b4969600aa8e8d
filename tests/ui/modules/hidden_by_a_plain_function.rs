mod billing {
    #[jointlambda::function]
    pub async fn charge(cents: u64) -> u64 {
        cents
    }
}

mod legacy {
    pub async fn charge(cents: u64) -> u64 {
        cents
    }
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    #[expect(unused_imports, reason = "the name hides all that the glob brings")]
    use super::{billing::*, legacy::charge};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        charge(cents).await
    }
}

fn main() {}
