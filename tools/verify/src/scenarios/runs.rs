//! Starts runs on one cloud, and waits for their ends.

use std::time::Duration;

use jointlambda::{Client, Failure, RunError, RunId, Status};

use super::{request, until};
use crate::{Case, JlVerify, On, WORDS};

/// How often a request is made before its failure counts.
const TRIES: u32 = 5;
/// How long a run may take. All deliveries of a failing event take an assumed 7 minutes.
const PATIENCE: Duration = Duration::from_secs(12 * 60);

/// Repeats a request a few times while it may have been lost. One lost request breaks no assumption.
pub async fn retried<T, F: Future<Output = T>>(
    request: impl Fn() -> F,
    may_be_lost: impl Fn(&T) -> bool,
) -> T {
    for tried in 1..TRIES {
        let (began, response) = (tokio::time::Instant::now(), request().await);
        if !may_be_lost(&response) {
            return response;
        }
        // A slow service gets a rest. Wrong credentials fail at once, and are reported at once.
        tokio::time::sleep((began.elapsed() * tried).min(Duration::from_secs(10))).await;
    }
    request().await
}

/// The runs of the main workflow that make their calls on one cloud.
#[derive(Clone, Copy, Debug)]
pub struct Runs<'c> {
    /// The client.
    pub client: &'c Client<JlVerify>,
    /// The cloud.
    pub on: On,
}

impl Runs<'_> {
    /// The id of the run with this key.
    pub fn id(&self, key: &str) -> RunId {
        self.client.run_id(&self.key(key))
    }

    pub(super) fn key(&self, key: &str) -> String {
        format!("{:?} {key}", self.on)
    }

    /// Starts a run. Its key makes it safe to try again after a timeout.
    pub async fn start(&self, key: &str, case: Case) -> Result<RunId, String> {
        let key = self.key(key);
        let start = || self.client.start(&key, (self.on, case.clone()));
        let started = retried(start, |started| started.is_err()).await;
        started.map_err(|error| format!("the run did not start: {error}"))
    }

    /// Sends a run its only message.
    pub async fn send(&self, key: &str, word: &str) -> Result<(), String> {
        let key = self.key(key);
        let sent = retried(|| self.client.send(&key, &WORDS, "only", word.to_owned()), Result::is_err).await;
        sent.map_err(|error| format!("the message was not sent: {error}"))
    }

    /// Cancels a run, and waits until it has ended.
    pub(super) async fn cancel(&self, run: &RunId) -> super::Result {
        request(async || self.client.cancel(run).await).await?;
        until("a cancellation", async || {
            (self.client.status(run).await.ok()? == Status::Cancelled).then_some(())
        })
        .await
    }

    /// What a run returns, or why it fails.
    pub async fn end(&self, key: &str, case: Case) -> Result<Result<String, Failure>, String> {
        let run = self.start(key, case).await?;
        match retried(
            || self.client.result_within(&run, PATIENCE),
            |ended| matches!(ended, Err(RunError::Fault(_))),
        )
        .await
        {
            Ok(Some(returned)) => Ok(Ok(returned)),
            Ok(None) => Err(format!("the run is still open after {} minutes", PATIENCE.as_secs() / 60)),
            Err(RunError::Failed(failure)) => Ok(Err(failure)),
            Err(error) => Err(error.to_string()),
        }
    }

    /// What a run returns.
    pub async fn result(&self, key: &str, case: Case) -> Result<String, String> {
        self.end(key, case).await?.map_err(|failure| format!("the run failed: {failure}"))
    }

    /// Checks that a run returns this.
    pub async fn returns(&self, key: &str, case: Case, expected: &str) -> Result<(), String> {
        let returned = self.result(key, case).await?;
        if returned == expected {
            Ok(())
        } else {
            Err(format!("the run returned `{returned}`, not `{expected}`"))
        }
    }

    /// Why a run fails that must fail.
    pub async fn failure(&self, key: &str, case: Case) -> Result<Failure, String> {
        self.end(key, case).await?.err().ok_or_else(|| "the run did not fail".to_owned())
    }
}
