use jointlambda::prelude::*;

jointlambda::workflow! {
    use jointlambda::Topic;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    #[topic]
    const WORDS: Topic<u32> = Topic::named("words");

    fn reopen() -> jointlambda::Messages<u32> {
        WORDS.open()
    }

    #[workflow]
    async fn run(x: u32) -> u32 {
        let mut words = WORDS.open();
        let mut again = reopen();
        x + words.next().await + again.next().await
    }
}

fn main() {}
