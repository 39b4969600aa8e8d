#[jointlambda::workflow_mod]
mod clouds {
    use jointlambda::prelude::*;

    pub const AWS: Cloud = Cloud::aws("us-east-1");
    pub const HOME: Cloud = Cloud::server("home");
}

#[jointlambda::workflow_mod]
mod flow {
    use super::clouds::{AWS, HOME};

    #[workflow]
    async fn run(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
