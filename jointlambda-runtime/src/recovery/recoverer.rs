//! Resumes a stalled run, by sending its open calls again, or stops a run, by cancelling everything
//! that is open.
//!
//! A cancellation also stops late branches. Its walk skips a committed part only if nothing can be open behind it
//! (`walk/loops.rs`). So the walk also visits these parts:
//!
//! - the earlier iterations of a loop that contains a `first_ok`;
//! - branches that have arrived, if they contain a `first_ok` or have failed;
//! - the branches of a fan-in that ends its branch or run, if the slot of that fan-in says that a part has failed.
//!
//! A branch of a `first_ok` is ended as cancelled before the walk goes into it, because anything that fails in the branch fills
//! the branch's slot. A fan-out with over 256 open branches loses its queued events, where the backend can remove them.
//!
//! A call whose event has waited reads its row before it begins. So after a cancellation on PostgreSQL, only the calls that a
//! worker already holds can begin. On the clouds, a function whose event was sent in the last 4 s may still begin, and so may one
//! in 700 older ones (`EventId::has_waited`).
//!
//! A cancelled run leaves the run index by a second arrival in the slot of its end, once the cancellation is finished. No other
//! run makes this write.

use std::time::Duration;

use futures_util::{StreamExt, future::BoxFuture, stream};
use tokio::time::Instant;

use crate::{
    backoff::{self, CONCURRENCY, is_past},
    error::Fault,
    id::RowKey,
    protocol::{
        end,
        extensions::limits::Limits,
        failover::{Outgoing, SendMode, Sender},
    },
    recovery::walk::{LookTimes, OpenCall, Purpose, Waits, Walker},
    runtime::{Runtime, actor::Actor},
    store::runs::Run,
    time::Timestamp,
    waits::signal::Watchers,
    wire::{
        envelope::{self, Envelope, Failure, Task, Term},
        wait::WaitFor,
    },
};

/// How long to search an overdue run for the call that it waited for.
const LONGEST_SEARCH: Duration = Duration::from_secs(30);

/// The result of a walk that sends calls again.
#[derive(Debug)]
pub(crate) struct Resumed {
    /// How many calls were sent.
    pub(crate) sent: usize,
    /// Whether the walk has read the whole run, and sent all calls that it found.
    pub(crate) is_whole: bool,
    /// The fault of a store or cloud that prevented that.
    pub(crate) done: Result<(), Fault>,
    /// How many parts of the run were read.
    pub(crate) parts: usize,
    /// The waits that the walk found.
    pub(crate) waits: Waits,
}

/// Why a run fails at its deadline.
pub(super) fn not_ended(term: &Term) -> String {
    // The term of such a run begins with its last move or redrive.
    if term.origin.is_some() {
        return "the run had not ended by its deadline".to_owned();
    }

    let after_s = term.deadline.saturating_sub(term.started_at) / 1000;
    format!("the run had not ended {} after its start", duration_text(after_s))
}

/// A duration such as `7 days`, `2 h` or `90 s`, in the largest unit that divides it.
fn duration_text(seconds: u64) -> String {
    match seconds {
        0 => "0 s".to_owned(),
        day if day.is_multiple_of(86_400) && day > 86_400 => format!("{} days", day / 86_400),
        hours if hours.is_multiple_of(3_600) => format!("{} h", hours / 3_600),
        minutes if minutes.is_multiple_of(60) => format!("{} min", minutes / 60),
        seconds => format!("{seconds} s"),
    }
}

/// Resumes and stops runs.
#[derive(Clone, Copy)]
pub(crate) struct Recoverer<'r> {
    runtime: &'r Runtime,
    sender: Sender<'r>,
}

impl<'r> Recoverer<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Recoverer { runtime, sender: Sender::new(runtime) }
    }

    /// Sends the open calls of a run again. A sweep passes `look`, and then only calls are sent that have
    /// been open long enough to be due.
    ///
    /// # Errors
    /// Faults of the run's own code or data, which prevent it from continuing.
    pub(crate) fn resume(
        self,
        Run { actor, record, .. }: &'r Run,
        look: Option<LookTimes>,
        until: Option<Instant>,
    ) -> BoxFuture<'r, Result<Resumed, Fault>> {
        Box::pin(async move {
            // Half of the time is for reading, and the other half for sending.
            let now = Instant::now();
            let half = until.map(|until| now + until.saturating_duration_since(now) / 2);
            let mut walk = Walker::new(self.runtime, actor, Purpose::Resume { look }, half);
            if look.is_some() {
                walk.outages = self.runtime.recent_outages().await;
            }

            let mut walking = walk.begin(record).await;
            let (mut sent, mut left, mut sending) = (0, 0, Ok(()));
            loop {
                let lost = walk.next_open_calls(&mut walking).await;
                if lost.is_empty() {
                    break;
                }
                let found = lost.len();
                let (some, done) = self.send_again(actor, lost, look, until).await;
                (sent, left, sending) = (sent + some, left + found - some, sending.and(done));
            }
            let is_whole = walking.is_whole() && left == 0 && !walk.has_spared_calls();
            let parts = walking.looked_at();
            // A fault of the code ends the run, so it counts before any other fault.
            let done = match (sending, walking.done) {
                (Err(sending), Err(walked)) if walked.is_of_the_code() && !sending.is_of_the_code() => {
                    Err(walked)
                }
                (sending, walked) => sending.and(walked),
            };
            match end::tidy_after_event(self.runtime, actor, done).await {
                Err(fault) if fault.is_of_the_code() => Err(fault),
                done => Ok(Resumed { sent, is_whole, done, parts, waits: walk.waits() }),
            }
        })
    }

    /// Sends calls again, if possible not first to the first of their clouds. If a sweep has found a call of
    /// a batch function at a `look`, the call goes alone. Otherwise it gathers again, which also helps the
    /// other calls of its batch. Returns how many calls were sent before `until`, and the first fault.
    async fn send_again(
        self,
        actor: &Actor,
        calls: Vec<OpenCall>,
        look: Option<LookTimes>,
        until: Option<Instant>,
    ) -> (usize, Result<(), Fault>) {
        let Recoverer { runtime, sender, .. } = self;
        let outgoing = calls.into_iter().map(|OpenCall { frames, call, objects, since, is_unsent }| {
            let function = runtime.callee(call.node)?.1;
            let mode = match function.batch {
                Some(_) if look.is_none() || is_unsent => SendMode::Gather { since, again: !is_unsent },
                _ if is_unsent => SendMode::Alone,
                _ => SendMode::Again,
            };
            let envelope = sender.envelope(actor, frames, objects, Task::Call(call));
            // A batch reads the rows of its members before it begins, and has every member that was sent.
            let again = matches!(mode, SendMode::Again);
            Ok(Outgoing { function, envelope: Envelope { again, ..envelope }, mode })
        });
        let outgoing: Vec<Result<Outgoing, Fault>> = outgoing.collect();
        let sends = outgoing.into_iter().map(|one| async move {
            match is_past(until) {
                true => Ok(false),
                false => sender.send(&one?).await.map(|()| true),
            }
        });
        let sends: Vec<_> = sends.collect();
        let count = async |(sent, done): (usize, Result<(), Fault>), one: Result<bool, Fault>| match one {
            Ok(is_sent) => (sent + usize::from(is_sent), done),
            Err(fault) => (sent, done.and(Err(fault))),
        };
        let sending = stream::iter(sends).buffer_unordered(CONCURRENCY).fold((0, Ok(())), count);

        // Without a look the calls stay due, and the next sweep would send those that this one still waits for.
        let ends = until.filter(|_| look.is_some()).unwrap_or_else(backoff::throttled_until);
        backoff::outlast_throttles(Some(ends), sending).await
    }

    /// Continues from the wait that watches the row of an answered ticket, if one is open.
    pub(crate) fn wake_watcher(
        self,
        Run { actor, record, .. }: &'r Run,
        (ticket, watchers): (RowKey, Watchers),
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let find = Purpose::Find { now: self.runtime.now() };
            let walk = Walker::new(self.runtime, actor, find, None).answering(ticket, watchers);
            let mut walking = walk.begin(record).await;
            while !walk.next_open_calls(&mut walking).await.is_empty() {}
            walking.done
        })
    }

    /// Stops every open part of a run that is being cancelled, and then ends the run, unless it ends
    /// differently in the meantime. A run that is too large for this continues until its deadline. Returns
    /// whether the run has ended.
    pub(crate) fn stop(
        self,
        run @ Run { actor, .. }: &'r Run,
        until: Option<Instant>,
    ) -> BoxFuture<'r, Result<bool, Fault>> {
        Box::pin(async move {
            let stopped = self.close(run, until).await;
            if stopped.is_err() && end::has_ended(self.runtime, actor).await? {
                return Ok(true);
            }
            // A damaged part will never be read. After the deadline the run ends, even if other parts cannot be read.
            if stopped.as_ref().map_or_else(Fault::is_damage, |is_whole| *is_whole)
                || self.runtime.is_past(&actor.term).await
            {
                return end::end_cancelled(self.runtime, run).await.map(|()| true);
            }
            stopped?;
            tracing::warn!(run = %actor.run, "not stopped completely: the next sweep tries again, and the deadline ends it");
            Ok(false)
        })
    }

    /// Decides every open part of a run as cancelled, so that nothing more is decided in it. Returns whether
    /// that was all of it.
    pub(crate) fn close(
        self,
        Run { actor, record, .. }: &'r Run,
        until: Option<Instant>,
    ) -> BoxFuture<'r, Result<bool, Fault>> {
        Box::pin(async move {
            let mut walk = Walker::new(self.runtime, actor, Purpose::Stop, until);
            walk.cancels_children = !self.runtime.code.links.children.is_empty()
                && self.runtime.home_rows().state_of(actor).await?.is_cancelled();
            let mut walking = walk.begin(record).await;
            walk.next_open_calls(&mut walking).await;
            Limits::of(self.runtime).withdraw(actor).await;
            let is_whole = walking.is_whole();
            walking.done.map(|()| is_whole)
        })
    }

    /// The failure of a run that is past its deadline. If a call was sent again and again without an outcome,
    /// the failure names that call.
    pub(crate) fn overdue(
        self,
        Run { actor, record, .. }: &'r Run,
        now: Timestamp,
    ) -> BoxFuture<'r, Failure> {
        Box::pin(async move {
            let cause = not_ended(&record.term);
            let walk = Walker::new(self.runtime, actor, Purpose::Find { now }, None);
            let found = async { walk.next_open_calls(&mut walk.begin(record).await).await };
            // The run ends even if its rows cannot be read now.
            let lost = tokio::time::timeout(LONGEST_SEARCH, found).await.unwrap_or_default();
            let Some(OpenCall { frames, call, since, .. }) = lost.first() else {
                let Some((wait, path, kind)) = walk.waits().open else {
                    return Failure::new("the run", Vec::new(), cause, 1);
                };
                let at = self.runtime.definition.node(wait).map_or("the run", |node| node.name);
                let missing = match kind {
                    WaitFor::Child(_) | WaitFor::Detached => "this child run had not ended",
                    WaitFor::Send(_) => "this message had not been sent",
                    WaitFor::Message(_) => "no message had come",
                    _ => "no signal had come",
                };
                return Failure::new(at, path, format!("{cause}, and {missing}"), 1);
            };
            let open_s = now.saturating_sub(*since) / 1000;
            let cause = format!("{cause}, and this call had no outcome for {open_s} s");
            let at = self.runtime.definition.node(call.node).map_or("the run", |node| node.name);
            Failure::new(at, envelope::path(frames, &call.turns), cause, 1)
        })
    }
}
