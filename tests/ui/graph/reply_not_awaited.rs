use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[topic]
    const NEWS: Topic<u32, u32> = Topic::with_replies("news");

    #[workflow]
    async fn run() {
        let mut news = NEWS.open();
        let number = news.next().await;
        _ = news.reply(number);
    }
}

fn main() {}
