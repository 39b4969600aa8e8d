//! A function may be named like a module or a crate.
#![deny(warnings)]

mod pay {
    const ATTEMPTS: u32 = 2;

    #[derive(serde::Serialize, serde::Deserialize)]
    pub struct Receipt(pub u32);

    #[jointlambda::function(retry(attempts = ATTEMPTS, unless = is_final))]
    pub async fn pay(number: u32) -> Result<Receipt, u32> {
        if number > 0 { Ok(Receipt(number + 1)) } else { Err(jointlambda::call().attempt()) }
    }

    fn is_final(attempt: &u32) -> bool {
        *attempt == 1
    }
}

pub use pay::pay;

pub mod logs {
    #[jointlambda::function]
    pub async fn tracing(number: u32) -> u32 {
        tracing::info!(number);
        number + 10
    }
}

#[jointlambda::workflow_mod]
pub mod flow {
    use jointlambda::prelude::*;

    use super::{logs::tracing, pay};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub async fn run(number: u32) -> Result<u32, u32> {
        let first = super::pay(number).await?;
        let second = pay(first.0).await?;
        tracing::info!(number);
        Ok(tracing(first.0 + second.0).await)
    }
}

#[tokio::test]
async fn runs() {
    let clouds = jointlambda::Embedded::<flow::Run>::in_memory();
    assert_eq!(clouds.run("paid", 1).await.unwrap(), Ok(15));
    assert_eq!(clouds.run("refused", 0).await.unwrap(), Err(1));
}
