use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    async fn run(x: u32) -> u32 {
        sleep("1h").await;
        x
    }

    #[upgrade(from = "3f2a91c0", var = x)]
    fn old(x: u32) -> u32 {
        x
    }
}

fn main() {}
