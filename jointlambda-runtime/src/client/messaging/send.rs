//! Sends messages to a run by its key.
//!
//! The sender checks the type against the run row, which lists the topics. It never appends behind the entry that closes the log.
//! `docs/internals/features.md` says why no message is lost.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use thiserror::Error;

use crate::client::{Core, MAX_KEY_BYTES, MAX_SERIES_BYTES, OtherDeployment, StartError, Status};
use crate::{
    codec::{self, from_json::Misfit},
    error::{Fault, StoreError, chain},
    id::Digest,
    lang::{
        answers::{self, AnswerType},
        machine::Travel,
        topic::{AnyTopic, Topic},
    },
    runtime::actor::Actor,
    store::{
        log::{Appended, Content, Identified as _},
        runs::Run,
        topics::{self, Entry},
    },
    waits::wake::{NOT_RESUMED, Waker},
    wire::record::TopicRecord,
    wire::value::ROW_INLINE_MAX,
};

/// The reason why a message was not accepted.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SendError {
    /// No run has this key.
    #[error("there is no run with the key `{}`: start it first", .0.escape_debug())]
    NoSuchRun(String),
    /// The run has ended, or is being cancelled.
    #[error(
        "the run {0}: only an open run accepts a message, so redrive it if it has failed, or start another run"
    )]
    Ended(Status),
    /// The workflow does not open this topic, in the version of the run.
    #[error("the run has no topic `{}`: {}", .topic.escape_debug(), options(.known))]
    NoSuchTopic {
        /// The name that was given.
        topic: String,
        /// The topics that the run has.
        known: Vec<String>,
    },
    /// The run reads another type from this topic.
    #[error(
        "the run reads another type from this topic: send the type of its `Topic`, as the run's version has it"
    )]
    OtherType,
    /// The JSON does not fit the topic's type.
    #[error("the message does not have the type of its topic: {why}")]
    NotOfItsType {
        /// The error of serde.
        why: String,
    },
    /// The message does not fit into a row.
    #[error(
        "the message has {bytes} bytes, over the limit of {limit}: store the data elsewhere, and send its URL"
    )]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit: 48 KB.
        limit: usize,
    },
    /// The id is empty or too long.
    #[error("a message id has 1 to {MAX_KEY_BYTES} bytes, not {bytes}")]
    BadId {
        /// Its length.
        bytes: usize,
    },
    /// The id was used for another message.
    #[error("this id already names another message: give each message its own id")]
    OtherMessage,
    /// The run has closed the topic.
    #[error(
        "the run has closed this topic, and reads no more of its messages: start another run, or send to a series"
    )]
    Closed,
    /// The topic has as many messages as one loop can read.
    #[error(
        "the topic is full with {limit} messages: start another run, or raise `#[workflow(max_turns = …)]`"
    )]
    Full {
        /// The `max_turns` of the run.
        limit: u32,
    },
    /// The topic was asked, and its type names no reply.
    #[error("the topic `{}` has no replies: only send to it, or declare it as `Topic<Message, Reply>`", .0.escape_debug())]
    NoReplies(String),
    /// The message is stored, and the run has ended without a reply to it. A redrive may still give one.
    ///
    /// The run has not read the message, or has not called `reply`. To reply to every message, let the workflow call
    /// `next_or_close` until it returns `None`, and reply to each message before the workflow returns.
    #[error("the run {0}, and has not replied")]
    NoReply(Status),
    /// The reply has another type than this client reads.
    #[error("the run has replied with another type: {why}")]
    OtherReply {
        /// The error of serde.
        why: String,
    },
    /// The run has read the message, and its reply does not fit into a row.
    #[error(
        "the run has read the message, and its reply has over {ROW_INLINE_MAX} bytes: let it store the data elsewhere, and reply with a URL"
    )]
    ReplyTooLarge,
    /// The key of a series is empty or too long.
    #[error("the key of a series has 1 to {MAX_SERIES_BYTES} bytes, not {bytes}")]
    BadSeries {
        /// Its length.
        bytes: usize,
    },
    /// The current run of the series takes no more messages, and has not ended yet. Send the message again with the same id.
    ///
    /// Either the run has closed the topic and is still working, or no worker is running to finish the run.
    #[error(
        "the run of the series takes no more messages, and has not ended yet: send it again, with the same id"
    )]
    Closing,
    /// The newest run of the series has ended without a value, and still has the state. The message is not stored.
    #[error(
        "the series is held, because its run `{}` has ended without a value: send it again when an operator has redriven, repaired or reset that",
        .key.escape_debug()
    )]
    #[non_exhaustive]
    Held {
        /// The key of that run.
        key: String,
    },
    /// The series has no open run, and the sender has given no input for a new one.
    #[error("the series `{}` has no open run: give an input to start one", .0.escape_debug())]
    NoOpenRun(String),
    /// The id was first sent to a run that has been purged since without its series, and may have been read there.
    #[error(
        "this id was sent to a run that no longer exists: give the message another id, if it is to be read again"
    )]
    Purged,
    /// The next run of the series was not started.
    #[error(transparent)]
    NotStarted(StartError),
    /// The run cannot read the message, and cannot move because it is in a table of `moved_from`.
    #[error(transparent)]
    OtherDeployment(#[from] OtherDeployment),
    /// The stores failed, and the message may be stored. Send it again with the same id.
    #[error(transparent)]
    Fault(#[from] Fault),
}

fn options(known: &[String]) -> String {
    if known.is_empty() {
        "its workflow opens none".to_owned()
    } else {
        format!("name one of `{}`", known.join("`, `"))
    }
}

/// A message, without its type.
#[derive(Clone)]
pub(in crate::client) struct Message<'a> {
    pub(in crate::client) topic: &'a str,
    pub(in crate::client) id: &'a str,
    pub(in crate::client) of_type: AnswerType,
    pub(in crate::client) value: Bytes,
    /// The digest of the JSON that it was read from.
    pub(in crate::client) request: Option<Digest>,
}

/// Where a message is stored.
pub(in crate::client) struct Accepted {
    pub(in crate::client) key: String,
    pub(in crate::client) actor: Actor,
    /// The name under which the run stores the topic.
    pub(in crate::client) topic: String,
    pub(in crate::client) position: u32,
    id: Digest,
    /// The restarts of the table before it was stored.
    restarts: u64,
}

impl<'a> Message<'a> {
    pub(in crate::client) fn of<T: Travel, R>(
        topic: &Topic<T, R>,
        id: &'a str,
        message: &T,
    ) -> Result<Self, Fault> {
        let value = answers::encode(message).map_err(Fault::of_new_value)?;
        let of_type = AnswerType::of::<T>();
        Ok(Message { topic: topic.name(), id, of_type, value, request: None })
    }

    pub(in crate::client) fn check(&self) -> Result<(), SendError> {
        if !(1..=MAX_KEY_BYTES).contains(&self.id.len()) {
            return Err(SendError::BadId { bytes: self.id.len() });
        }
        if self.value.len() > ROW_INLINE_MAX {
            return Err(SendError::TooLarge { bytes: self.value.len(), limit: ROW_INLINE_MAX });
        }
        Ok(())
    }

    pub(in crate::client) fn entry(&self) -> (Entry, Content) {
        let Message { id, of_type, value, request, .. } = self;
        (
            Entry::Message { id: Digest::of(id.as_bytes()), shape: of_type.id(), value: value.clone() },
            Content { digest: Digest::of(&codec::canonical(value)), request: *request },
        )
    }
}

impl Accepted {
    fn new(run: &Run, topic: &TopicRecord, position: u32, message: &Message<'_>, restarts: u64) -> Self {
        Accepted {
            key: run.record.key.clone(),
            actor: run.actor.clone(),
            topic: topic.name.clone(),
            position,
            id: Digest::of(message.id.as_bytes()),
            restarts,
        }
    }

    /// Fails if a failover has lost the message. Another one may have its position now.
    pub(in crate::client) async fn check_is_kept(&self, core: &Core) -> Result<(), Fault> {
        if core.rows().restarts() == self.restarts {
            return Ok(());
        }

        let stored = topics::messages(&core.runtime, &self.actor, &self.topic).get(self.position).await?;
        if stored.and_then(|entry| entry.id()) == Some(self.id) {
            return Ok(());
        }
        Err(StoreError::Unavailable("it has restarted without the message, so send that again".to_owned())
            .into())
    }
}

impl Core {
    /// A topic of this version.
    pub(in crate::client) fn topic(&self, name: &str) -> Result<&'static AnyTopic, SendError> {
        let topics = self.runtime.code.links.topics;
        topics.iter().find(|known| self.runtime.is_one_topic(known.name, name)).ok_or_else(|| {
            let known = topics.iter().map(|known| known.name.to_owned()).collect();
            SendError::NoSuchTopic { topic: name.to_owned(), known }
        })
    }

    /// Reads a message from JSON, as the type of its topic.
    pub(in crate::client) fn message_of<'a>(
        &self,
        topic: &'a str,
        id: &'a str,
        json: &str,
    ) -> Result<Message<'a>, SendError> {
        let message = (self.topic(topic)?.message)();
        let value =
            message.read(json, ROW_INLINE_MAX, self.unknown_fields).map_err(|misfit| match misfit {
                Misfit::TooManyValues => SendError::TooLarge { bytes: json.len(), limit: ROW_INLINE_MAX },
                misfit => SendError::NotOfItsType { why: misfit.cause() },
            })?;
        Ok(Message { topic, id, of_type: message, value, request: Some(codec::request::digest(json)) })
    }

    pub(in crate::client) fn send<'a>(
        &'a self,
        key: &'a str,
        message: Message<'a>,
    ) -> BoxFuture<'a, Result<Accepted, SendError>> {
        Box::pin(async move {
            message.check()?;
            match self.find_in_old_tables(&self.run_id(key)).await? {
                Some((table, other)) => self.on_old_table(table).send_here(key, message, Some(other)).await,
                None => self.send_here(key, message, None).await,
            }
        })
    }

    /// Sends to a run in this client's table. `elsewhere` is set if that is an old one, from which no run can move.
    fn send_here<'a>(
        &'a self,
        key: &'a str,
        message: Message<'a>,
        elsewhere: Option<OtherDeployment>,
    ) -> BoxFuture<'a, Result<Accepted, SendError>> {
        Box::pin(async move {
            let (rows, run) = (self.rows(), self.run_id(key));
            let restarts = rows.restarts();
            let run = rows.latest(&run).await?.ok_or_else(|| SendError::NoSuchRun(key.to_owned()))?;
            let accepted = |topic, position| Accepted::new(&run, topic, position, &message, restarts);

            let (known, shape) = (run.record.relations.topics.iter(), message.of_type.id());
            let topic = known.clone().find(|known| self.runtime.is_one_topic(&known.name, message.topic));
            if let Some(topic) = topic.filter(|topic| topic.shapes.contains(&shape)) {
                // If this client crashes right after it has stored the message, a sweep finds that.
                rows.check_by(&run, rows.soon()).await?;
                let position = self
                    .append(&run, topic, &message)
                    .await?
                    .ok_or_else(|| SendError::Ended(Status::of(&run)))?;

                // An error would make the sender repeat a message that the run gets.
                if let Err(fault) = self.notify_reader(&run, &topic.name, position).await {
                    tracing::warn!(run = %run.actor.run, fault = chain(&fault), "{NOT_RESUMED}");
                }
                return Ok(accepted(topic, position));
            }
            // The run cannot read it now, but may have accepted it before a release.
            if let Some(topic) = topic
                && let Some(position) = self.append(&run, topic, &message).await?
            {
                return Ok(accepted(topic, position));
            }
            let is_ours = |own: &AnyTopic| {
                self.runtime.is_one_topic(own.name, message.topic) && (own.message)().id() == shape
            };
            if !self.runtime.owns(&run) && self.runtime.code.links.topics.iter().any(is_ours) {
                if let Some(other) = elsewhere {
                    return Err(other.into());
                }
                if self.moves_for_message(&run.actor.run).await? {
                    return self.send(key, message).await;
                }
            }
            if topic.is_some_and(|topic| !topic.shapes.is_empty()) {
                return Err(SendError::OtherType);
            }
            let known = known.filter(|known| !known.shapes.is_empty()).map(|known| known.name.clone());
            Err(SendError::NoSuchTopic { topic: message.topic.to_owned(), known: known.collect() })
        })
    }

    /// Reads where a run in this client's table has stored a message, if it has.
    pub(in crate::client) async fn find_message(
        &self,
        key: &str,
        message: &Message<'_>,
    ) -> Result<Option<Accepted>, SendError> {
        let restarts = self.rows().restarts();
        let Some(run) = self.rows().latest(&self.run_id(key)).await? else { return Ok(None) };
        let mut topics = run.record.relations.topics.iter();
        let Some(topic) = topics.find(|known| self.runtime.is_one_topic(&known.name, message.topic)) else {
            return Ok(None);
        };

        let (entry, content) = message.entry();
        match topics::messages(&self.runtime, &run.actor, &topic.name)
            .find(&entry, content, topic.capacity)
            .await?
        {
            Appended::At(position) => Ok(Some(Accepted::new(&run, topic, position, message, restarts))),
            Appended::OtherContent(_) => Err(SendError::OtherMessage),
            Appended::Closed | Appended::Full | Appended::Missing => Ok(None),
        }
    }

    /// Stores a message, unless it is stored. Returns its position. If the run cannot read it, this only looks for it.
    async fn append(
        &self,
        run: &Run,
        topic: &TopicRecord,
        message: &Message<'_>,
    ) -> Result<Option<u32>, SendError> {
        let (Message { of_type, value, .. }, (entry, content)) = (message, message.entry());
        let (log, shape) = (topics::messages(&self.runtime, &run.actor, &topic.name), of_type.id());
        let appended = match run.is_open() && topic.shapes.contains(&shape) {
            true => log.append(&entry, content, topic.capacity).await?,
            false => log.find(&entry, content, topic.capacity).await?,
        };
        match appended {
            Appended::At(position) => Ok(Some(position)),
            Appended::OtherContent(Some((position, Entry::Message { value: stored, .. })))
                if of_type.convert.gives(&stored, value) =>
            {
                Ok(Some(position))
            }
            Appended::OtherContent(_) => Err(SendError::OtherMessage),
            Appended::Closed => Err(SendError::Closed),
            Appended::Full => Err(SendError::Full { limit: topic.capacity }),
            Appended::Missing => Ok(None),
        }
    }

    /// Notifies the wait for a topic, unless it is past this position.
    async fn notify_reader(&self, run: &Run, topic: &str, position: u32) -> Result<(), Fault> {
        if let Some((run, key, gate)) = topics::open_gate(&self.runtime, run, topic, position).await? {
            Waker::of(&self.runtime).notify(self.notify, self.rows(), &run, &key, gate).await;
        }
        Ok(())
    }
}
