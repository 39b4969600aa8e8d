macro_rules! race {
    ($($branch:expr),+) => {
        [$($branch.await),+][0]
    };
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::Cloud;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> Result<u64, ()> {
        race!(charge(cents), charge(cents + 1))
    }

    #[function]
    async fn charge(cents: u64) -> Result<u64, ()> {
        Ok(cents)
    }
}

fn main() {}
