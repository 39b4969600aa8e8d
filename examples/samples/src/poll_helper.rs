//! A helper that polls: the loop is written once, as a generic subroutine that takes the call as a closure.
//!
//! All workflows of this module can use the subroutine. `polling.rs` shows a loop with growing pauses.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Waits for the file of an export job.
    #[workflow]
    pub async fn export(job: u32) -> Option<String> {
        poll(10, async || file_of(job).await).await
    }

    /// Calls `probe` until it returns a value, and sleeps for 30 seconds after each miss.
    async fn poll<T>(times: u32, probe: impl AsyncFn() -> Option<T>) -> Option<T> {
        for _ in 0..times {
            if let Some(value) = probe().await {
                return Some(value);
            }
            sleep("30s").await;
        }
        None
    }

    #[function]
    pub(crate) async fn file_of(_job: u32) -> Option<String> {
        None
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::Conditions;

    use super::*;

    #[test]
    fn the_third_poll_finds_the_file() {
        let mut polls = 0;
        let slow = Conditions::default().mock_mut(file_of, move |job| {
            polls += 1;
            (polls == 3).then(|| format!("{job}.csv"))
        });
        assert_eq!(slow.run::<Export>(7).unwrap().unwrap(), "7.csv");
    }
}
