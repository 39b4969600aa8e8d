use jointlambda::prelude::*;

jointlambda::workflow! {
    use jointlambda::{Topic, select};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    #[topic]
    const WORDS: Topic<u32> = Topic::named("words");

    #[workflow]
    async fn run(x: u32) -> u32 {
        let mut words = WORDS.open();
        select! {
            1 = words.next() => x,
            () = sleep("1h") => 0,
        }
    }
}

fn main() {}
