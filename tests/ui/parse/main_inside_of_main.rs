#[jointlambda::workflow_mod]
pub mod numbers {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    pub async fn run(x: u64) -> u64 {
        double(x).await
    }

    #[function]
    async fn double(x: u64) -> u64 {
        2 * x
    }
}

fn main() {
    jointlambda::main!(numbers::Run);
}
