//! A deprecated function warns only where the user calls it.
#![deny(warnings)]

pub mod steps {
    #[jointlambda::function]
    #[deprecated]
    pub async fn uncalled(number: u32) -> u32 {
        number
    }

    #[jointlambda::function(retry(attempts = 2))]
    #[deprecated]
    pub async fn old(number: u32) -> u32 {
        number + 1
    }
}

#[jointlambda::workflow_mod]
pub mod importer {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    #[expect(deprecated, reason = "as in plain Rust")]
    pub async fn run(number: u32) -> u32 {
        super::steps::old(number).await
    }
}

#[jointlambda::workflow_mod]
pub mod owner {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    #[expect(deprecated, reason = "as in plain Rust")]
    pub async fn run(number: u32) -> u32 {
        old(number).await
    }

    #[function]
    #[deprecated]
    async fn old(number: u32) -> u32 {
        number + 2
    }
}

#[tokio::test]
async fn runs() {
    assert_eq!(jointlambda::Embedded::<importer::Run>::in_memory().run("key", 1).await.unwrap(), 2);
    assert_eq!(jointlambda::Embedded::<owner::Run>::in_memory().run("key", 1).await.unwrap(), 3);
}
