//! The messages that a test sends to its run, and to the children of that.

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::{BoxFuture, try_join_all};
use jointlambda_runtime::{
    Client, SendError, Series, Travel,
    testing::{Address, decode_value, encode_answer, encode_value},
    topic::Topic,
    untyped::AnyWorkflow,
    wait::Span,
};
use jointlambda_testkit::fault::Faults;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, sleep_until},
};

use crate::{
    Conditions,
    harness::{CLIENT_TRIES, Harness},
    inboxes::Letter,
    published::Collector,
};

/// The key of the test's run, unless it chooses another.
const KEY: &str = "test";

/// Sends one message with an id. Returns the key of the run that has it.
type Sender = dyn Fn(Recipient, String) -> BoxFuture<'static, Result<String, SendError>> + Send + Sync;

/// How often a message is sent to a series whose run does not end. After a fault, that may take a sweep.
const CLOSING_TRIES: usize = 1_000;

#[derive(Clone)]
enum Recipient {
    Run(Client, String),
    Series(Series),
}

/// The messages, in the order in which they are sent.
#[derive(Clone, Default)]
pub(crate) struct Messages(Vec<Message>);

#[derive(Clone)]
struct Message {
    /// The time since the start of the run.
    after: Duration,
    /// The key of a child or a detached run. `None` for the test's run.
    to: Option<String>,
    topic: &'static str,
    encoded: Bytes,
    send: Arc<Sender>,
}

impl Conditions {
    /// Sets the run key, for example so that the run's children can send it messages. The default is `test`.
    #[must_use]
    pub fn key(self, key: impl Into<String>) -> Self {
        Conditions { key: Some(key.into()), ..self }
    }

    /// Sends the messages to a series, so that each starts a run with the test's input if none is open. The result is that of
    /// the run that has got the last one. The direct call makes only the first run.
    #[must_use]
    pub fn series(self) -> Self {
        Conditions { is_series: true, ..self }
    }

    /// Sends a message to a topic of the run, `after` its start: a [`Duration`], or a text such as `"2h"`. Messages of one
    /// time are sent in the order of these calls. One that comes after the end of the run, or after it has closed the
    /// topic, is dropped.
    ///
    /// # Panics
    /// If the message cannot be serialised, or the text is not a duration.
    #[must_use]
    pub fn send<T: Travel>(mut self, after: impl Span, topic: &Topic<T, impl Sized>, message: T) -> Self {
        self.messages.add(after.span(), None, topic.name(), &message);
        self
    }

    /// Like [`send`](Self::send), to the child or the detached run with this key. If that has not started by then, it gets
    /// the message when it starts.
    ///
    /// # Panics
    /// In the same cases. The run panics if no child of the workflow opens the topic.
    #[must_use]
    pub fn send_to<T: Travel>(
        mut self,
        after: impl Span,
        key: &str,
        topic: &Topic<T, impl Sized>,
        message: T,
    ) -> Self {
        self.messages.add(after.span(), Some(key.to_owned()), topic.name(), &message);
        self
    }

    pub(crate) fn run_key(&self) -> &str {
        self.key.as_deref().unwrap_or(KEY)
    }

    pub(crate) fn address(&self, workflow: AnyWorkflow) -> Address {
        (workflow.definition.name, self.run_key().to_owned())
    }

    /// The messages for a direct call.
    pub(crate) fn letters(&self, workflow: AnyWorkflow) -> Vec<Letter> {
        let letter = |Message { after, to, topic, encoded, .. }: Message| {
            assert!(
                to.is_none() || readers(workflow, topic).next().is_some(),
                "`send_to` names the topic `{topic}`, which no child of `{}` opens",
                workflow.definition.name
            );
            let own = to.is_none().then_some(workflow.definition.name);
            Letter {
                after,
                workflow: own,
                key: to.unwrap_or_else(|| self.run_key().to_owned()),
                topic,
                encoded,
            }
        };
        self.messages.0.iter().cloned().map(letter).collect()
    }

    /// Sends the messages of a run that has `begun`. A recipient that has not started delays no other. The runs of the `series`
    /// that get any are added to the collector.
    ///
    /// # Errors
    /// A run can never accept a message.
    pub(crate) async fn send_all(
        &self,
        workflow: AnyWorkflow,
        harness: &Harness,
        begun: Instant,
        series: Option<(&Series, &Collector)>,
    ) -> Result<(), String> {
        let recipients: BTreeSet<_> = self.messages.0.iter().map(|message| &message.to).collect();
        let each = recipients.into_iter().map(async |to| {
            for (id, message) in self.messages.0.iter().enumerate().filter(|(_, message)| message.to == *to) {
                sleep_until(begun + message.after).await;
                let client = Client::clone(&harness.client);
                let recipient = match (to, series) {
                    (Some(key), _) => Recipient::Run(
                        client.for_workflow(started(workflow, harness, key, message.topic).await),
                        key.clone(),
                    ),
                    (None, Some((series, _))) => Recipient::Series(series.clone()),
                    (None, None) => Recipient::Run(client, self.run_key().to_owned()),
                };
                let key = message.send(&recipient, &harness.faults, id).await?;
                if let (Some(key), None, Some((_, collector))) = (key, to, series) {
                    while collector.add_heir(&harness.observer).await? {}
                    collector.add_run(&key);
                }
            }
            Ok::<_, String>(())
        });
        try_join_all(each).await.map(drop)
    }
}

impl Messages {
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    fn add<T: Travel>(&mut self, after: Duration, to: Option<String>, topic: &'static str, message: &T) {
        let [encoded, value] = [encode_answer(message), encode_value(message)]
            .map(|bytes| bytes.unwrap_or_else(|fault| panic!("{fault}")));
        let send: Arc<Sender> = Arc::new(move |recipient, id| {
            let (topic, message) = (Topic::named(topic), decode_value::<T>(&value));
            Box::pin(async move {
                match recipient {
                    Recipient::Run(client, key) => {
                        client.send(&key, &topic, &id, message?).await.map(|()| key)
                    }
                    Recipient::Series(series) => series.send(&topic, &id, message?).await,
                }
            })
        });
        let at = self.0.partition_point(|earlier| earlier.after <= after);
        self.0.insert(at, Message { after, to, topic, encoded, send });
    }
}

impl Message {
    /// If the client crashes or freezes, another one sends the message again.
    async fn send(
        &self,
        recipient: &Recipient,
        faults: &Arc<Faults>,
        id: usize,
    ) -> Result<Option<String>, String> {
        let tries = if matches!(recipient, Recipient::Series(_)) { CLOSING_TRIES } else { CLIENT_TRIES };
        for _ in 0..tries {
            let (faults, frozen) = (faults.clone(), Arc::<Notify>::default());
            let (told, sending) = (frozen.clone(), (self.send)(recipient.clone(), id.to_string()));
            let sent = tokio::select! {
                biased;
                sent = tokio::spawn(async move { faults.watched_client(told, sending).await }) => sent.map_err(|error| error.to_string())?,
                () = frozen.notified() => None,
            };
            match sent {
                None | Some(Err(SendError::Fault(_) | SendError::Closing)) => {}
                Some(Ok(key)) => return Ok(Some(key)),
                Some(Err(SendError::Ended(_) | SendError::Closed)) => break,
                Some(Err(error)) => {
                    return Err(format!("failed to send a message to `{}`: {error}", self.topic));
                }
            }
        }
        Ok(None)
    }
}

/// The names of the descendants that open a topic.
fn readers(workflow: AnyWorkflow, topic: &str) -> impl Iterator<Item = &'static str> {
    let descendants = workflow.children().flat_map(AnyWorkflow::family);
    descendants.filter(move |child| child.topics().any(|own| own == topic)).map(|child| child.definition.name)
}

/// Waits until a descendant that opens the topic has a run with this key. Returns its name.
async fn started(workflow: AnyWorkflow, harness: &Harness, key: &str, topic: &str) -> &'static str {
    loop {
        let seen = harness.faults.operations() as u64;
        for name in readers(workflow, topic) {
            let observer = harness.observer.clone().for_workflow(name);
            if observer.status(&observer.run_id(key)).await.is_ok() {
                return name;
            }
        }
        harness.faults.reached(seen).await;
        // An operation is counted before it takes effect.
        sleep(Duration::from_secs(1)).await;
    }
}

impl fmt::Debug for Messages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} messages", self.0.len())
    }
}
