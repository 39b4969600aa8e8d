use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[topic]
    const NEWS: Topic<u32, u32> = Topic::with_replies("news");

    #[workflow]
    async fn run() {
        let mut news = NEWS.open();
        let number = news.next().await;
        jointlambda::select! { () = news.reply(number) => {}, () = sleep("1s") => {} }
    }
}

fn main() {}
