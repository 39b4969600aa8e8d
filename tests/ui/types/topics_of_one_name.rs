use jointlambda::prelude::*;

jointlambda::workflow! {
    use jointlambda::Topic;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    #[topic]
    const WORDS: Topic<u32> = Topic::named("words");
    #[topic]
    const MORE: Topic<u32> = Topic::named("words");

    #[workflow]
    async fn run(x: u32) -> u32 {
        let mut words = WORDS.open();
        let mut more = MORE.open();
        x + words.next().await + more.next().await
    }
}

fn main() {}
