//! An application of two workflows. One is also a program of its own, `answer`.

use jointlambda::{Cloud, Error, Result};

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Doubles a number, or refuses 0.
    #[workflow]
    async fn invoice(amount: u64) -> Result<u64> {
        double(amount).await
    }

    /// Doubles 21.
    #[workflow]
    async fn answer() -> u64 {
        double(21).await.unwrap_or(0)
    }

    #[function]
    async fn double(x: u64) -> Result<u64> {
        tracing::info!(x, "doubling");
        if x == 0 { Err(Error::new("nothing to bill")) } else { Ok(2 * x) }
    }
}

jointlambda::app!(Office = [Invoice, Answer]);
jointlambda::main!(Office);

pub(crate) const MAIN: crate::Main = main;
