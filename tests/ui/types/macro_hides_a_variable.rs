macro_rules! cap {
    ($name:ident, $most:expr) => {
        let $name = $name.min($most);
    };
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> u64 {
        if cents > 500 {
            cap!(cents, 100);
            charge(cents).await;
            charge(cents).await;
        }
        charge(cents).await
    }

    #[function]
    async fn charge(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
