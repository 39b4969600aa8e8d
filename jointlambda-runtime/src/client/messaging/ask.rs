//! Sends a message, and waits for its reply.
//!
//! The sender reads the row of the reply, and then the run. If the run has ended, it reads that row once more. The row is named
//! after the position of the message, under the run's first incarnation.

use std::{pin::pin, time::Duration};

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, pending, select};
use tokio::time::Instant;

use super::{
    send::{Accepted, Message},
    series::Pursuit,
};
use crate::client::{Client, Core, SendError, Status};
use crate::{
    backoff::{self, Backoff},
    codec,
    lang::{
        machine::Travel,
        reply::{ReplyType, TOO_LARGE},
        topic::Topic,
        wait::Span,
    },
    store::topics,
};

/// Most replies come soon, so the first reads do not wait for the table to report one.
const FIRST_READS: Backoff =
    Backoff { first: Duration::from_millis(2), longest: Duration::from_millis(32), jitter_percent: 0 };
const EARLY_READS: u32 = 5;

/// A message that gets a reply: see [`Client::ask`].
#[must_use = "it does nothing unless you `.await` it"]
pub struct Asking<'a, R> {
    core: &'a Core,
    topic: &'a str,
    sending: BoxFuture<'a, Result<Accepted, SendError>>,
    read: fn(ReplyType, &[u8]) -> Result<R, String>,
    /// Set for a message to a series.
    pursuit: Option<Pursuit<'a>>,
}

impl<W> Client<W> {
    /// [Sends](Self::send) a message, and waits for the run's [reply](crate::topic::Messages::reply) to it. The reply comes from
    /// committed state, and never changes: asking again with the same id returns the same reply.
    ///
    /// That holds for as long as the run is stored, also for a client of another version. In a series, it holds only while the
    /// series remembers the message id.
    ///
    /// If a restore of the database has lost the message, this fails. Ask again with the same id.
    ///
    /// # Errors
    /// Those of [`send`](Self::send), and [`SendError::NoReply`] if the run ends without a reply.
    pub fn ask<'a, T: Travel, R: Travel>(
        &'a self,
        key: &'a str,
        topic: &Topic<T, R>,
        id: &'a str,
        message: T,
    ) -> Asking<'a, R> {
        let message = Message::of(topic, id, &message);
        let sending = async move { self.core.signing().await?.send(key, message?).await };
        Asking::typed(&self.core, topic.name(), Box::pin(sending))
    }

    /// Like [`ask`](Self::ask), with the name of a topic, and with the message and the reply as JSON.
    pub fn ask_json<'a>(
        &'a self,
        key: &'a str,
        topic: &'a str,
        id: &'a str,
        json: &'a str,
    ) -> Asking<'a, String> {
        let sending =
            async move { self.core.signing().await?.send(key, self.core.message_of(topic, id, json)?).await };
        Asking::json(&self.core, topic, Box::pin(sending))
    }
}

impl<'a> Asking<'a, String> {
    pub(in crate::client) fn json(
        core: &'a Core,
        topic: &'a str,
        sending: BoxFuture<'a, Result<Accepted, SendError>>,
    ) -> Self {
        let read = |of: ReplyType, reply: &[u8]| of.json(reply).ok_or_else(|| "it is damaged".to_owned());
        Asking { core, topic, sending, read, pursuit: None }
    }
}

impl<'a, R: Travel> Asking<'a, R> {
    pub(in crate::client) fn typed(
        core: &'a Core,
        topic: &'a str,
        sending: BoxFuture<'a, Result<Accepted, SendError>>,
    ) -> Self {
        let read = |_, reply: &[u8]| codec::decode(reply, "the reply").map_err(|fault| fault.to_string());
        Asking { core, topic, sending, read, pursuit: None }
    }

    pub(in crate::client) fn pursuing(self, pursuit: Option<Pursuit<'a>>) -> Self {
        Asking { pursuit, ..self }
    }

    /// Sends the message, and then waits for at most `time`. `None` if no reply has come by then. Prefer this to a timeout
    /// around the whole request: one that is dropped while it sends may delay the run by a minute.
    ///
    /// # Errors
    /// Those of [`Client::ask`].
    pub fn within(self, time: impl Span) -> impl Future<Output = Result<Option<R>, SendError>> + Send + 'a {
        let time = time.span();
        async move { Ok(self.until(Box::pin(async move { backoff::pause(time).await })).await?.1) }
    }

    /// Sends the message, and waits for its reply until `stop` ends. Also returns the key of the run that has the message.
    #[doc(hidden)]
    pub async fn until(self, mut stop: BoxFuture<'a, ()>) -> Result<(String, Option<R>), SendError> {
        let Asking { core, topic, sending, read, mut pursuit } = self;
        let of_type = (core.topic(topic)?.reply)().ok_or_else(|| SendError::NoReplies(topic.to_owned()))?;
        let mut accepted = sending.await?;
        let core = core.located().await?;

        let reply = loop {
            let reply = core.reply(&accepted, &mut stop).await;
            let passed_on = match (&reply, &mut pursuit) {
                (Err(SendError::NoReply(_)), Some(pursuit)) => pursuit.next(&accepted).await?,
                _ => None,
            };
            let Some(passed_on) = passed_on else { break reply? };
            accepted = passed_on;
        };
        if reply.as_deref() == Some(TOO_LARGE) {
            return Err(SendError::ReplyTooLarge);
        }

        let reply = reply.map(|reply| read(of_type, &reply)).transpose();
        Ok((accepted.key, reply.map_err(|why| SendError::OtherReply { why })?))
    }
}

impl<'a, R: Travel> IntoFuture for Asking<'a, R> {
    type Output = Result<R, SendError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let (_, reply) = self.until(Box::pin(pending())).await?;
            Ok(reply.expect("only a reply ends the wait"))
        })
    }
}

/// The replies of a run on a topic, each with the position of its message.
///
/// # Errors
/// The store fails.
#[cfg(feature = "testing")]
pub async fn replies_of(
    client: &Client,
    key: &str,
    topic: &str,
) -> Result<Vec<(u32, Bytes)>, crate::error::Fault> {
    let (core, mut all) = (&client.core, Vec::new());
    let Some(run) = core.run_with(key).await? else { return Ok(all) };
    let topic = topics::stored_name(&core.runtime, &run.actor, topic).await?;
    for position in 0..topics::messages(&core.runtime, &run.actor, &topic).end().await?.0 {
        let reply = topics::replies(&core.runtime, &run.actor, &topic).get(position).await?;
        all.extend(reply.filter(|reply| reply != TOO_LARGE).map(|reply| (position, reply)));
    }
    Ok(all)
}

/// The key of the next run of a series, if the run with this key has passed unread messages on to it.
///
/// # Errors
/// The store fails.
#[cfg(feature = "testing")]
pub async fn heir_of(client: &Client, key: &str) -> Result<Option<String>, crate::error::Fault> {
    let core = &client.core;
    let Some(((series, member), run)) = crate::store::series::Member::of(key).zip(core.run_with(key).await?)
    else {
        return Ok(None);
    };

    for topic in &run.record.relations.topics {
        let (_, last) = topics::readers(&core.runtime, &run.actor, &topic.name).end().await?;
        if last.is_some_and(|last| last.is_fence()) {
            return Ok(core.run_with(&member.next().key(series)).await?.map(|heir| heir.record.key));
        }
    }
    Ok(None)
}

impl Core {
    fn reply<'a>(
        &'a self,
        accepted: &'a Accepted,
        stop: &'a mut BoxFuture<'_, ()>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, SendError>> {
        Box::pin(async move {
            let Accepted { key, actor, topic, position, .. } = accepted;
            let core = self.holding(&actor.run).await?;
            let (rows, replies) = (core.rows(), topics::replies(&core.runtime, actor, topic));
            let read = async || {
                let reply = replies.get(*position).await?;
                accepted.check_is_kept(&core).await.map(|()| reply)
            };

            let began = Instant::now();
            let mut reads = 0;
            loop {
                if let Some(reply) = read().await? {
                    return Ok(Some(reply));
                }
                let run = rows.latest(&actor.run).await?.ok_or_else(|| SendError::NoSuchRun(key.clone()))?;
                if run.has_ended() {
                    // It may have replied since the read above.
                    return read().await?.map(Some).ok_or(SendError::NoReply(Status::of(&run)));
                }
                // The wait does not end for a restart that the last read has noticed.
                accepted.check_is_kept(&core).await?;

                reads += 1;
                let row = replies.at(*position);
                let early = pin!(async {
                    if reads > EARLY_READS { pending().await } else { FIRST_READS.pause(reads).await }
                });
                let changed = pin!(rows.until_row_or_end(&row, &run.actor.run, began.elapsed()));
                if let Either::Left(_) = select(stop.as_mut(), select(changed, early)).await {
                    return Ok(None);
                }
            }
        })
    }
}
