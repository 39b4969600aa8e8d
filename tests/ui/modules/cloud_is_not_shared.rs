const HOME: jointlambda::Cloud = jointlambda::Cloud::server("home");

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = super::HOME;

    #[workflow]
    async fn run(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
