macro_rules! check {
    ($cents:expr) => {
        $cents.checked_sub(1).ok_or("nothing to pay".to_owned())?;
    };
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(cents: u64) -> Result<u64, String> {
        check!(cents);
        Ok(charge(cents).await)
    }

    #[function]
    async fn charge(cents: u64) -> u64 {
        cents
    }
}

fn main() {}
