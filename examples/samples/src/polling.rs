//! Polling: starts a job in another service, and asks for its result with growing pauses.

pub use workflow::*;

#[jointlambda::workflow_mod]
mod workflow {
    use std::time::Duration;

    use anyhow::{Result, bail};
    use jointlambda::prelude::*;
    use tracing::info;

    const HOME: Cloud = Cloud::server("home");

    /// The client of that service. This one has each job ready at a fixed poll.
    pub struct Reports {
        pub ready_at: u32,
    }

    #[init]
    async fn reports() -> Result<Reports> {
        Ok(Reports { ready_at: 3 })
    }

    /// Exports a report, and returns its URL.
    #[workflow]
    pub async fn export(report: String) -> Result<String> {
        let job = submit(&report).await;
        let mut pause = Duration::from_secs(30);
        for attempt in 1..=6 {
            sleep(pause).await;
            if let Some(url) = poll(&job, attempt).await? {
                return Ok(url);
            }
            pause *= 2;
        }
        abort(&job).await;
        bail!("{job} took too long")
    }

    #[function]
    async fn submit(report: &str) -> String {
        format!("job-{report}")
    }

    #[function(retry(attempts = 3))]
    async fn poll(job: &str, attempt: u32) -> Result<Option<String>> {
        let is_ready = attempt >= jointlambda::state::<Reports>().await?.ready_at;
        info!(job, attempt, is_ready, "polled");
        Ok(is_ready.then(|| format!("https://reports.example/{job}.csv")))
    }

    #[function]
    async fn abort(job: &str) {
        info!(job, "aborted");
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::{Conditions, calls};

    use super::*;

    #[test]
    fn polling_stops_when_the_job_is_ready() {
        Conditions::default().same_calls().every_fault::<Export>("sales".into(), |ended| {
            assert_eq!(ended.unwrap().unwrap(), "https://reports.example/job-sales.csv");
            assert_eq!(calls().len(), 4);
        });
    }

    #[test]
    fn a_job_that_takes_too_long_is_aborted() {
        let slow = Conditions::default().init(Reports { ready_at: 7 });
        assert!(slow.run::<Export>("sales".into()).unwrap().is_err());
        assert_eq!(calls()[7..], [r#"abort("job-sales")"#]);
    }
}
