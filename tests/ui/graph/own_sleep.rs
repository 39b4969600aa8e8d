mod util {
    pub fn sleep(hours: u64) -> u64 {
        hours / 3
    }
}

#[jointlambda::workflow_mod]
mod flow {
    use jointlambda::Cloud;

    use super::util::sleep;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn run(hours: u64) -> u64 {
        sleep(hours)
    }
}

fn main() {}
