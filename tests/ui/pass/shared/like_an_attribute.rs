//! A function may be named like a built-in attribute, and its body may give that name another meaning.
#![deny(warnings)]

pub mod steps {
    #[jointlambda::function]
    pub async fn warn(number: u32) -> u32 {
        tracing::warn!(number);
        number + 1
    }

    #[jointlambda::function]
    pub async fn link(link: u32) -> u32 {
        link + 10
    }

    #[jointlambda::function]
    pub async fn test(number: u32) -> u32 {
        fn test() -> u32 {
            100
        }
        number + test()
    }
}

#[jointlambda::workflow_mod]
pub mod flow {
    use jointlambda::prelude::*;

    use super::steps::{self, link, warn};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub async fn run() -> u32 {
        steps::test(link(warn(0).await).await).await
    }
}

#[tokio::test]
async fn runs() {
    assert_eq!(jointlambda::Embedded::<flow::Run>::in_memory().run("key", ()).await.unwrap(), 111);
}
