//! A fan-out that is too wide for a race and fails fast, and a branch that changes a shown variable.

use jointlambda_test_features as _;
pub use workflow::Tidy;

/// The workflow and its function.
#[jointlambda::workflow_mod]
pub mod workflow {
    use futures::future::try_join_all;
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    /// Checks 129 files. The check of one may return an `Err`, and another may be invalid before any call.
    #[workflow(show(stage))]
    pub async fn tidy(refused: Option<u32>, invalid: Option<u32>) -> Result<usize, String> {
        let mut stage = 0_u32;
        let (prepared, ()) = join!(check(0, None), async {
            stage = 1;
            check(0, None).await.ok();
            stage = 2;
        });
        prepared?;

        let checked = try_join_all((0..129).map(|file| async move {
            if Some(file) == invalid {
                return Err(format!("{file} is invalid"));
            }
            check(file, refused).await
        }))
        .await?;
        Ok(checked.len())
    }

    #[function]
    async fn check(file: u32, refused: Option<u32>) -> Result<(), String> {
        if Some(file) == refused { Err(format!("{file} is refused")) } else { Ok(()) }
    }
}
