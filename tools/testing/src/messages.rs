//! The messages that a test sends to its run.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use jointlambda_runtime::{
    Client, SendError, Travel,
    testing::{decode_value, encode_answer, encode_value},
    topic::Topic,
};
use jointlambda_testkit::fault::Faults;
use tokio::{sync::Notify, time::Instant};

use crate::harness::CLIENT_TRIES;

/// Sends one message with a client, to the run of a key, and with an id.
type Sender = dyn Fn(Client, &'static str, String) -> BoxFuture<'static, Result<(), SendError>> + Send + Sync;

/// The messages, in the order in which they are sent.
#[derive(Clone, Default)]
pub(crate) struct Messages(Vec<Message>);

#[derive(Clone)]
struct Message {
    /// The time since the start of the run.
    after: Duration,
    topic: &'static str,
    encoded: Bytes,
    send: Arc<Sender>,
}

impl Messages {
    pub(crate) fn add<T: Travel>(&mut self, after: Duration, topic: &'static str, message: &T) {
        let [encoded, value] = [encode_answer(message), encode_value(message)]
            .map(|bytes| bytes.unwrap_or_else(|fault| panic!("{fault}")));
        let send: Arc<Sender> = Arc::new(move |client, key, id| {
            let message = decode_value::<T>(&value);
            Box::pin(async move { client.send(key, &Topic::named(topic), &id, message?).await })
        });
        self.0.insert(
            self.0.partition_point(|earlier| earlier.after <= after),
            Message { after, topic, encoded, send },
        );
    }

    /// The message at a position of a topic, and when it is sent.
    pub(crate) fn get(&self, topic: &str, position: usize) -> Option<(Duration, Bytes)> {
        let message = self.0.iter().filter(|message| message.topic == topic).nth(position)?;
        Some((message.after, message.encoded.clone()))
    }

    /// Sends all of them to a run that has `begun`. If the client crashes or freezes, another one sends the message again.
    ///
    /// # Errors
    /// The run can never accept a message.
    pub(crate) async fn send(
        &self,
        client: &Client,
        faults: &Arc<Faults>,
        key: &'static str,
        begun: Instant,
    ) -> Result<(), String> {
        for (id, message) in self.0.iter().enumerate() {
            tokio::time::sleep_until(begun + message.after).await;
            for _ in 0..CLIENT_TRIES {
                let (faults, frozen) = (faults.clone(), Arc::<Notify>::default());
                let (told, sending) = (frozen.clone(), (message.send)(client.clone(), key, id.to_string()));
                let sent = tokio::select! {
                    biased;
                    sent = tokio::spawn(async move { faults.watched_client(told, sending).await }) => sent.map_err(|error| error.to_string())?,
                    () = frozen.notified() => None,
                };
                match sent {
                    None | Some(Err(SendError::Fault(_))) => {}
                    Some(Ok(()) | Err(SendError::Ended(_) | SendError::Closed)) => break,
                    Some(Err(error)) => {
                        return Err(format!("failed to send a message to `{}`: {error}", message.topic));
                    }
                }
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Messages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} messages", self.0.len())
    }
}
