//! A function may be named like a common macro that its file imports.
#![deny(warnings)]

pub mod by_name {
    use tracing::{debug, info};

    #[jointlambda::function]
    pub async fn info(number: u32) -> u32 {
        info!(number);
        number + 1
    }

    #[jointlambda::function]
    pub async fn debug(number: u32) -> u32 {
        log(number);
        number + 10
    }

    fn log(number: u32) {
        debug!(number);
    }
}

pub mod by_glob {
    use tracing::*;

    #[jointlambda::function]
    pub async fn trace(number: u32) -> u32 {
        trace!(number);
        number + 100
    }
}

pub mod facade {
    mod database {
        #[jointlambda::function]
        pub async fn query(number: u32) -> u32 {
            number + 1000
        }
    }

    pub use database::query;
}

#[jointlambda::workflow_mod]
pub mod flow {
    use jointlambda::prelude::*;

    use super::{
        by_glob,
        by_name::{debug, info},
        facade::query,
    };

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub async fn run() -> u32 {
        query(by_glob::trace(debug(info(0).await).await).await).await
    }
}

#[tokio::test]
async fn runs() {
    assert_eq!(jointlambda::Embedded::<flow::Run>::in_memory().run("key", ()).await.unwrap(), 1111);
}
