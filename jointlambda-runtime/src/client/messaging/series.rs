//! Series: runs that follow each other under one key.
//!
//! A sender records for its message id the run at which it begins. From there it tries each run in turn, and leaves one only
//! when that can never take the message: its log is closed. So every repetition of the send ends at the same run. A run is
//! started only when the one before it has ended, or by that run itself, and begins with that run's unread messages.
//!
//! `docs/internals/features.md` has the protocol and its common races. These are the rarer cases:
//!
//! - A send is repeated after its recorded run was removed. That run had ended long before, so the sender looks for its message
//!   in the next one.
//! - A send is repeated after the series was purged. A cell names the run at which the series began anew, and the id gets a
//!   second row. So does the same id on another topic.
//! - A run is redriven just after a sender has found it ended. The sender tries that run again.
//! - A sender closes a run's log and crashes, and the run is redriven. The cell has advanced first, so later senders skip that run.
//! - A repair is repeated after a handover. A cell for the repair names the run that has its record.
//!
//! `detach(Successor)` starts the next run, and then advances the cell.

mod hold;
mod pursuit;

use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio::time::Instant;

pub use self::hold::ResetError;
pub(super) use self::pursuit::Pursuit;
use super::send::{Accepted, Message};
use crate::{
    backend::Measured,
    backoff::Backoff,
    client::{Asking, Client, Core, MAX_SERIES_BYTES, PurgeError, RunError, SendError, StartError},
    codec,
    error::Fault,
    lang::{
        machine::{Travel, Workflow},
        topic::Topic,
        untyped::{AnyInput, Untyped},
    },
    protocol::start::{self, Extras},
    store::{
        runs::Run,
        series::{Hold, Member, SeriesRows},
        topics,
    },
};

/// How long a sender waits for the end of a run that takes no more messages.
const PATIENCE: Duration = Duration::from_secs(5);
const READS: Backoff =
    Backoff { first: Duration::from_millis(5), longest: Duration::from_millis(500), jitter_percent: 50 };

/// Makes the input of a new run.
type MakeInput = Arc<dyn Fn() -> Result<AnyInput, Fault> + Send + Sync>;

/// The runs of the workflow `W` that follow each other under one key: see [`Client::series`].
pub struct Series<W = Untyped> {
    of: AnySeries,
    workflow: PhantomData<fn() -> W>,
}

#[derive(Clone)]
struct AnySeries {
    core: Core,
    key: String,
    input: Option<MakeInput>,
}

/// The key of the series that the run with this key belongs to.
#[doc(hidden)]
pub fn series_of(key: &str) -> Option<&str> {
    Member::of(key).map(|(series, _)| series)
}

impl<W> Client<W> {
    /// The series with this key: at most one open run at a time, and a new one when a message finds none. So one key serves a
    /// customer for years. Its runs have keys such as `ada@5f3a9c01.7`, and a run with the key `ada` is not one of them.
    ///
    /// The key of a series has up to 236 bytes. Run keys of the form `ada@5f3a9c01.7` are reserved: any text, `@`, eight
    /// lower-case hex digits, a dot and a number. If a workflow has topics, you cannot start a run with such a key yourself.
    ///
    /// # How long a series is kept
    /// A series remembers a message id for as long as it stores a run, or with `series = "restart"` for the `retention`. If a
    /// redrive postpones the expiry of a run, the ids of its unread messages are remembered for longer too. The series is kept
    /// for as long as its newest run, even while no worker runs.
    ///
    /// The time between a run's deadline and its expiry is a margin in which you can still redrive the run. A redrive gives the
    /// run its full deadline again, which shortens the margin. So the redrive postpones the expiry if the margin would fall below
    /// half of its original length, or below the `retention`. For example, a run with a deadline of 400 days expires after about
    /// 800 days. A redrive on day 100 leaves that expiry as it is, and a redrive on day 300 postpones it. The large values of a
    /// branch that has already failed keep their old expiry, so redrive such a branch before they expire.
    pub fn series(&self, key: impl Into<String>) -> Series<W> {
        Series {
            of: AnySeries { core: self.core.clone(), key: key.into(), input: None },
            workflow: PhantomData,
        }
    }
}

impl<W: Workflow> Series<W> {
    /// Lets a message start a run with this input, if none is open. That run finds the message before its first step.
    #[must_use]
    pub fn or_start(self, input: W::Input) -> Self {
        let encoded = codec::lossless::encode(&input, "the input").map_err(Fault::of_new_value);
        self.or_start_with(move || {
            Ok(AnyInput::of::<W::Input>(codec::decode(&encoded.clone()?, "the input")?))
        })
    }
}

impl<W> Series<W> {
    /// Like [`or_start`](Self::or_start), for a workflow whose type is not known.
    #[doc(hidden)]
    #[must_use]
    pub fn or_start_with(
        mut self,
        input: impl Fn() -> Result<AnyInput, Fault> + Send + Sync + 'static,
    ) -> Self {
        self.of.input = Some(Arc::new(input));
        self
    }

    /// The key of its newest run, which may have ended. `None` if it has none.
    ///
    /// # Errors
    /// [`RunError::Fault`] if the stores failed.
    pub async fn current(&self) -> Result<Option<String>, RunError> {
        Ok(self.of.core.located().await?.newest_of(&self.of.key).await?)
    }

    /// [Purges](Client::purge) all its runs, and ends its hold. The next message begins it anew, with any id. Returns the number of runs,
    /// which is 1 if only the hold of an expired run was left.
    ///
    /// # Errors
    /// See [`PurgeError`]. If one run is refused, none is purged.
    pub async fn purge(&self) -> Result<usize, PurgeError> {
        self.of.core.located().await?.purge_series(&self.of.key).await
    }

    /// Like [`Client::send`], to the open run. Returns its key. If that run ends without reading the message, the next run reads it.
    /// A repetition of the id is ignored for at least the `retention`.
    ///
    /// # Errors
    /// See [`SendError`]. After [`SendError::Closing`] or [`SendError::Fault`], send it again with the same id.
    pub async fn send<T: Travel>(
        &self,
        topic: &Topic<T, impl Sized>,
        id: &str,
        message: T,
    ) -> Result<String, SendError> {
        let message = Message::of(topic, id, &message).map_err(SendError::from);
        Ok(self.of.send(message).await?.key)
    }

    /// Like [`send`](Self::send), with the name of a topic, and a message as JSON.
    ///
    /// # Errors
    /// Those of [`send`](Self::send), and [`SendError::NotOfItsType`].
    pub async fn send_json(&self, topic: &str, id: &str, json: &str) -> Result<String, SendError> {
        Ok(self.of.send(self.of.core.message_of(topic, id, json)).await?.key)
    }

    /// Like [`Client::ask`], to the open run. The reply comes from the run that reads the message.
    pub fn ask<'a, T: Travel, R: Travel>(
        &'a self,
        topic: &Topic<T, R>,
        id: &'a str,
        message: T,
    ) -> Asking<'a, R> {
        let message = Message::of(topic, id, &message).map_err(SendError::from);
        let pursuit = Pursuit::new(&self.of, &message);
        Asking::typed(&self.of.core, topic.name(), self.of.send(message)).pursuing(pursuit)
    }

    /// Like [`Client::ask_json`], to the open run.
    pub fn ask_json<'a>(&'a self, topic: &'a str, id: &'a str, json: &str) -> Asking<'a, String> {
        let message = self.of.core.message_of(topic, id, json);
        let pursuit = Pursuit::new(&self.of, &message);
        Asking::json(&self.of.core, topic, self.of.send(message)).pursuing(pursuit)
    }
}

impl<W> Clone for Series<W> {
    fn clone(&self) -> Self {
        Series { of: self.of.clone(), workflow: PhantomData }
    }
}

impl<W> fmt::Debug for Series<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Series").field("key", &self.of.key).finish_non_exhaustive()
    }
}

impl AnySeries {
    fn send<'a>(
        &'a self,
        message: Result<Message<'a>, SendError>,
    ) -> BoxFuture<'a, Result<Accepted, SendError>> {
        Box::pin(async move {
            let (message, bytes) = (message?, self.key.len());
            message.check()?;
            if !(1..=MAX_SERIES_BYTES).contains(&bytes) {
                return Err(SendError::BadSeries { bytes });
            }
            let core = self.core.signing().await?;
            let rows = SeriesRows { runtime: &core.runtime, key: &self.key };
            Sender { core: &core, rows, input: self.input.as_ref(), message }.send().await
        })
    }
}

/// One attempt to send a message to a series.
struct Sender<'a> {
    core: &'a Core,
    rows: SeriesRows<'a>,
    input: Option<&'a MakeInput>,
    message: Message<'a>,
}

impl Sender<'_> {
    async fn send(&self) -> Result<Accepted, SendError> {
        let earlier = self.core.member_in_old_tables(self.rows.key).await?;
        let now = match earlier.or(self.input.map(|_| Member::first(self.rows.runtime))) {
            Some(member) => self.rows.advance(member).await?,
            None => self.rows.current().await?.ok_or_else(|| self.no_open_run())?,
        };
        let Message { topic, id, .. } = self.message;
        let first = self.rows.first_try(topic, id, now).await?;

        let sent = self.send_from(first).await;
        if matches!(sent, Err(SendError::Purged))
            && let Some(first) = self.rows.first_try_anew(topic, id, first, now).await?
        {
            return self.send_from(first).await;
        }
        sent
    }

    /// Tries each run from this one on.
    async fn send_from(&self, mut member: Member) -> Result<Accepted, SendError> {
        let until = Instant::now() + PATIENCE;
        loop {
            let key = member.key(self.rows.key);
            let sent = self.core.send(&key, self.message.clone()).await;
            let was_ended = matches!(sent, Err(SendError::Ended(_)));
            let refusal = match sent {
                Err(SendError::NoSuchRun(_)) if Instant::now() < until => match self.start(member).await {
                    Ok(()) => continue,
                    Err(SendError::Purged) => return self.find_after(member).await,
                    Err(error) => return Err(error),
                },
                Err(SendError::NoSuchRun(_)) => return Err(SendError::Closing),
                Err(refusal @ (SendError::NoSuchTopic { .. } | SendError::OtherType)) => Some(refusal),
                Err(SendError::Ended(_) | SendError::Closed | SendError::Full { .. }) => None,
                sent => return sent,
            };
            // An earlier version may not have had the topic.
            let run = self.core.run_with(&key).await?.ok_or(SendError::Purged)?;
            if let Some(refusal) = refusal.filter(|_| !run.has_ended()) {
                return Err(refusal);
            }
            if !self.wait_for_end(member, was_ended, until).await? {
                continue;
            }
            if self.input.is_none() && self.core.run_with(&member.next().key(self.rows.key)).await?.is_none()
            {
                return Err(self.no_open_run());
            }
            // The cell comes first. Otherwise senders would wait at the closed log of a run that is redriven.
            self.rows.advance(member.next()).await?;
            self.close(&run).await?;
            match self.core.send(&key, self.message.clone()).await {
                sent @ (Ok(_) | Err(SendError::Fault(_) | SendError::OtherMessage)) => return sent,
                Err(_) => member = member.next(),
            }
        }
    }

    /// Looks for the message in the run after one that is gone. An id names the run that was current when it was first sent. That run
    /// may have ended long before, and so is removed while the id still counts.
    async fn find_after(&self, gone: Member) -> Result<Accepted, SendError> {
        let key = gone.next().key(self.rows.key);
        let core = self.core.holding(&self.core.run_id(&key)).await?;
        core.find_message(&key, &self.message).await?.ok_or(SendError::Purged)
    }

    /// Starts a missing run, with the message. If another sender is faster, its input counts.
    async fn start(&self, member: Member) -> Result<(), SendError> {
        let (key, runtime) = (member.key(self.rows.key), &self.core.runtime);
        if self.rows.advance(member).await? != member {
            return self.core.run_with(&key).await?.map(drop).ok_or(SendError::Purged);
        }
        if let Some(holder) = self.lost_holder(member).await? {
            return Err(self.held_by(holder));
        }
        let (input, topic) =
            (self.input.ok_or_else(|| self.no_open_run())?, self.core.topic(self.message.topic)?);
        if (topic.message)().id() != self.message.of_type.id() {
            return Err(SendError::OtherType);
        }
        start::check_tags(&self.core.tags).map_err(SendError::NotStarted)?;
        let context = start::context_of(runtime, &self.core.context).map_err(SendError::NotStarted)?;
        let ((request, input), (entry, content)) = (start::Request::of(input()?)?, self.message.entry());
        let extras = Extras {
            context,
            tags: &self.core.tags,
            message: Some((topic.name, &entry, content)),
            ..Extras::default()
        };
        match start::start(runtime, &key, input, &request, extras).await {
            Ok(_) => Ok(self.rows.note_state(member).await?),
            Err(StartError::Fault(fault)) => Err(fault.into()),
            Err(error) => Err(SendError::NotStarted(error)),
        }
    }

    /// The run that held the series when it expired. Once the series has had a state here, the old tables do not count.
    async fn lost_holder(&self, missing: Member) -> Result<Option<Member>, Fault> {
        let runtime = &self.core.runtime;
        for table in runtime.old_tables.iter() {
            let old = SeriesRows { runtime: &runtime.on_old_table(table), key: self.rows.key };
            let holder =
                old.lost_holder(missing).await?.filter(|holder| [*holder, holder.next()].contains(&missing));
            if holder.is_some() && self.rows.holder().await?.is_none() {
                return Ok(holder);
            }
        }
        self.rows.lost_holder(missing).await
    }

    /// Waits until the next run may begin. A run that has closed its topic may still be about to start it, with its state.
    /// Returns `false` if a run that `was_ended` has been redriven, and so may take the message after all.
    async fn wait_for_end(&self, member: Member, was_ended: bool, until: Instant) -> Result<bool, SendError> {
        let run = async |member: Member| self.core.run_with(&member.key(self.rows.key)).await;
        for reads in 1.. {
            let own = run(member).await?;
            if let Some(hold) = own.as_ref().and_then(|own| Hold::of(&self.core.runtime, own))
                && hold.is_in_force().await?
            {
                return Err(self.held_by(member));
            }
            if own.as_ref().is_none_or(Run::has_ended)
                || run(member.next()).await?.is_some()
                || self.rows.current().await? != Some(member)
            {
                return Ok(true);
            }
            if Instant::now() >= until {
                break;
            }
            READS.pause(reads).await;
            if was_ended && own.is_some_and(|run| run.is_open()) {
                return Ok(false);
            }
        }
        Err(SendError::Closing)
    }

    /// Closes the topic, so that a slow sender with the same id cannot store the message there.
    async fn close(&self, run: &Run) -> Result<(), Fault> {
        let core = self.core.holding(&run.actor.run).await?;
        let mut known = run.record.relations.topics.iter();
        let Some(topic) = known.find(|known| core.runtime.is_one_topic(&known.name, self.message.topic))
        else {
            return Ok(());
        };
        topics::messages(&core.runtime, &run.actor, &topic.name).close().await.map(drop)
    }

    fn held_by(&self, member: Member) -> SendError {
        self.core.runtime.record(Measured::SeriesHeld);
        SendError::Held { key: member.key(self.rows.key) }
    }

    fn no_open_run(&self) -> SendError {
        SendError::NoOpenRun(self.rows.key.to_owned())
    }
}

impl Core {
    /// The key of the newest run of a series.
    pub(in crate::client) fn newest_of<'a>(
        &'a self,
        series: &'a str,
    ) -> BoxFuture<'a, Result<Option<String>, Fault>> {
        Box::pin(async move {
            let Some(named) = self.member_of(series).await? else { return Ok(None) };
            // The cell moves before a sender starts a run, and after a run has started its successor.
            for member in [Some(named.next()), Some(named), named.previous()].into_iter().flatten() {
                if self.run_with(&member.key(series)).await?.is_some() {
                    return Ok(Some(member.key(series)));
                }
            }
            Ok(None)
        })
    }

    /// The run that the cell of a series names.
    pub(in crate::client) async fn member_of(&self, key: &str) -> Result<Option<Member>, Fault> {
        let own = SeriesRows { runtime: &self.runtime, key }.current().await?;
        let old = self.member_in_old_tables(key).await?;
        Ok(own.filter(|own| old.is_none_or(|old| own.is_after(old))).or(old))
    }

    /// The run that counts for a key, in any table.
    pub(in crate::client) async fn run_with(&self, key: &str) -> Result<Option<Run>, Fault> {
        let run = self.run_id(key);
        self.holding(&run).await?.rows().latest(&run).await
    }

    /// Where a series is in a table of `moved_from`. It may still continue itself there.
    async fn member_in_old_tables(&self, key: &str) -> Result<Option<Member>, Fault> {
        for table in self.runtime.old_tables.iter() {
            let member = SeriesRows { runtime: &self.runtime.on_old_table(table), key }.current().await?;
            if member.is_some() {
                return Ok(member);
            }
        }
        Ok(None)
    }
}
