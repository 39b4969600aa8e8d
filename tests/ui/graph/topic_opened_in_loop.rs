use jointlambda::prelude::*;

jointlambda::workflow! {
    use jointlambda::Topic;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    #[topic]
    const WORDS: Topic<u32> = Topic::named("words");

    #[workflow]
    async fn run(x: u32) -> u32 {
        for _ in 0..x {
            let mut words = WORDS.open();
            words.next().await;
        }
        x
    }
}

fn main() {}
