use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow(show(stage))]
    async fn run(x: u32) -> u32 {
        let stage = x.to_string();
        drop(stage);
        sleep("1h").await;
        x
    }
}

fn main() {}
