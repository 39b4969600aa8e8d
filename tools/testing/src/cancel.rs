//! Cancels the run of a test: after a time, or at each of its points.

use std::{
    borrow::Cow,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda_runtime::{backend::Backend, client::RunError, id::RunId, machine::Workflow, wait::Span};
use jointlambda_testkit::{
    fault::Operation,
    layer::{self, Layer},
};
use tokio::sync::{Notify, watch};

use crate::{
    Conditions,
    harness::{CLIENT_TRIES, Harness},
    trial::{Trials, decoded},
};

/// When a test cancels its run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum When {
    After(Duration),
    /// Before this request of a function or a sweep.
    At(u64),
}

/// The cancellation of one run. At its point, it holds up all functions and sweeps until it is done.
#[derive(Clone)]
pub(crate) struct Canceller {
    when: When,
    requests: Arc<AtomicU64>,
    reached: Arc<Notify>,
    is_done: watch::Sender<bool>,
}

/// Runs `W` once to its end, and then once for each point at which it can be cancelled: before each request that its functions and
/// sweeps make. `check` gets the result of each run. Returns how many runs were cancelled in time.
///
/// When `check` runs, the cleanup has ended too, and [`calls`](crate::calls()) has its calls. A cancellation near the end may
/// come too late, and then the run has its value.
///
/// # Panics
/// If `check` panics. The point is printed before that, for [`Conditions::cancel_at`]. Also in the cases of [`run`](crate::run()).
pub fn every_cancel<W: Workflow>(input: W::Input, check: impl Fn(Result<W::Output, RunError>)) -> usize
where
    W::Input: Clone,
{
    Conditions::default().every_cancel::<W>(input, check)
}

impl Conditions {
    /// Cancels the run this long after its start. The direct call is not cancelled.
    ///
    /// # Panics
    /// If the text is no duration.
    #[must_use]
    pub fn cancel_after(self, time: impl Span) -> Self {
        Conditions { cancel: Some(When::After(time.span())), ..self }
    }

    /// Cancels the run at a point that [`every_cancel`] has printed.
    #[must_use]
    pub fn cancel_at(self, point: u64) -> Self {
        Conditions { cancel: Some(When::At(point)), ..self }
    }

    /// Like [`every_cancel`], under these conditions.
    ///
    /// # Panics
    /// In the same cases, and with [`series`](Self::series).
    pub fn every_cancel<W: Workflow>(
        &self,
        input: W::Input,
        check: impl Fn(Result<W::Output, RunError>),
    ) -> usize
    where
        W::Input: Clone,
    {
        // A point that never comes, so that the first run counts them.
        let counting = self.clone().cancel_at(u64::MAX);
        Trials::of::<W>(&counting, input, |output| check(Ok(output)))
            .every_cancel(&|ended| check(decoded(ended)))
    }
}

impl Canceller {
    pub(crate) fn new(when: When) -> Self {
        Canceller {
            when,
            requests: Arc::default(),
            reached: Arc::default(),
            is_done: watch::Sender::new(false),
        }
    }

    /// How many points have passed.
    pub(crate) fn points(&self) -> u64 {
        self.requests.load(Relaxed)
    }

    /// Cancels a run that has just been started, when its time comes.
    pub(crate) fn spawn(self, harness: &Harness, run: RunId) {
        let (faults, client) = (harness.faults.clone(), harness.stopper.clone());
        tokio::spawn(async move {
            match self.when {
                When::After(time) => tokio::time::sleep(time).await,
                When::At(_) => self.reached.notified().await,
            }
            for _ in 0..CLIENT_TRIES {
                if let Some(Ok(_)) = faults.client(client.cancel(&run)).await {
                    break;
                }
            }
            self.is_done.send_replace(true);
        });
    }
}

impl Layer for Canceller {
    async fn reach<'b>(&self, _: Operation, beneath: &'b Backend) -> layer::Result<Cow<'b, Backend>> {
        if matches!(self.when, When::At(point) if self.requests.fetch_add(1, Relaxed) >= point) {
            self.reached.notify_one();
            _ = self.is_done.subscribe().wait_for(|is_done| *is_done).await.is_ok();
        }
        Ok(Cow::Borrowed(beneath))
    }
}
