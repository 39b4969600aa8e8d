//! Starts the runs of a `#[workflow(events)]`, on any platform.
//!
//! An event that can never start a run is kept in the bucket, and leaves its queue. So it holds up no other, and a queue needs no
//! limit of deliveries, which an outage would use up.
//!
//! An invocation with a bad event fails with a short reason and the name of the file. If the function fails between storing a run
//! and invoking its first call, the sweeper continues the run.

mod packed;
pub mod resend;
mod response;
pub mod trial;

use std::{panic::AssertUnwindSafe, time::Duration};

use futures_util::{FutureExt as _, future::join_all};
use jointlambda_providers::deployed::NO_RUN_STARTED;
use jointlambda_runtime::{
    Cause, Client, RunError, StartError,
    error::{chain, message_of},
    events::{self, Event, Message, NO_KEY, Origin, ReadInput, Start},
    id::MAX_KEY_BYTES,
    untyped::AnyWorkflow,
};
use serde_json::Value;
use tokio::time::timeout;

use self::{
    response::Outcome,
    trial::{Choice, Suspects, Trials, Verdict},
};
use crate::{decoding::room_for, handler::Unhandled};

/// How long the start of a run may take, and then the keeping of its event.
const TO_START: Duration = Duration::from_secs(12);
const TO_KEEP: Duration = Duration::from_secs(6);
/// How long the bucket may take to read or write the progress of a batch.
const TO_MARK: Duration = Duration::from_secs(2);

const MISFIT: &str = "the input of the event does not fit the workflow";
const NO_RESPONSE: &str = "the stores have not responded in time";

/// The function that takes the events of a workflow.
pub struct Intake {
    workflow: AnyWorkflow,
    read_input: ReadInput,
    client: Client,
    trials: Option<Trials>,
}

/// An event of a delivery.
struct Item {
    origin: Origin,
    event: Event,
    is_suspect: bool,
    needs: Need,
}

#[derive(PartialEq)]
enum Need {
    /// The event may end the process.
    Trial,
    /// It has failed a trial in its first delivery. A new child decides in the next one.
    Redelivery,
    Start,
    /// An earlier delivery has started its run, or kept it.
    Nothing,
}

/// Why an event has no run.
enum NoRun {
    /// Another delivery would fail in the same way.
    Bad(Reason),
    /// Another delivery may succeed.
    NotYet(String),
}

/// Why an event is bad.
struct Reason {
    /// For the log and the response.
    why: String,
    /// For the kept file alone, because it may quote the input.
    details: Option<String>,
}

impl NoRun {
    fn bad(why: impl Into<String>) -> Self {
        NoRun::Bad(Reason { why: why.into(), details: None })
    }
}

impl Intake {
    /// `None` unless the workflow has `events`.
    pub fn new(workflow: AnyWorkflow, client: Client) -> Option<Self> {
        Some(Intake { workflow, read_input: workflow.events()?, client, trials: None })
    }

    /// Tries events in a child process before it starts their runs.
    #[must_use]
    pub fn with_trials(self, trials: Trials) -> Self {
        Intake { trials: Some(trials), ..self }
    }

    /// Starts a run for each event of a delivery, and returns the response to the platform. `request` is the platform's id of the
    /// invocation.
    ///
    /// # Errors
    /// An event has started no run, and the response cannot name it.
    pub async fn receive(&self, payload: &[u8], request: &str) -> Result<Value, Unhandled> {
        if request.is_empty() {
            return Err(Unhandled::not_started(
                "the invocation has no request id, by which its run would be named",
            ));
        }

        let messages = decode(payload, request);
        let is_invocation = matches!(messages[..], [Message { origin: Origin::Invocation, .. }]);

        let outcomes = self.settle_all(messages).await;
        if is_invocation { response::to_invocation(outcomes) } else { response::to_queue(outcomes) }
    }

    async fn settle_all(&self, messages: Vec<Message>) -> Vec<Outcome> {
        let suspects = self.trials.as_ref().map_or(Suspects::Failed, |trials| trials.suspects);
        // A small invocation that is judged wrongly gets another delivery. These may not.
        let child = if messages.iter().any(|message| message.has_failed) {
            Choice::NewChild
        } else {
            Choice::AnyChild
        };

        let is_batch = messages.len() > 1;
        let mut items =
            Vec::from_iter(messages.into_iter().flat_map(|message| items_of(message, suspects, is_batch)));
        if items.len() > 1 {
            self.skip_settled(&mut items).await;
        }
        self.try_events(&mut items, child).await;

        // The whole batch may come again, and must not use up its time with the same events.
        let is_unfinished = items.iter().any(|item| item.needs == Need::Trial);

        let outcomes = items.into_iter().map(async |Item { origin, event, is_suspect, needs }| {
            let result = match needs {
                Need::Trial => Err(NoRun::NotYet("other events have left no time to try it".to_owned())),
                Need::Redelivery => Err(NoRun::NotYet("it has crashed or blocked its trial".to_owned())),
                Need::Start => self.settle(&event, is_suspect).await,
                Need::Nothing => self.earlier_result(&event).await,
            };

            if let Err(NoRun::NotYet(why)) = &result {
                tracing::warn!(key = short_key(&event), why, "failed to start a run");
            } else if is_unfinished && needs == Need::Start {
                _ = timeout(TO_MARK, self.client.mark_settled(&origin, &event)).await;
            }
            Outcome { origin, result }
        });
        join_all(outcomes).await
    }

    /// A mark that cannot be read costs only time.
    async fn skip_settled(&self, items: &mut [Item]) {
        let suspects = items.iter_mut().filter(|item| item.is_suspect && item.needs == Need::Trial);
        let reads = suspects.map(async |item| {
            if let Ok(true) = self.client.is_settled(&item.origin, &item.event).await {
                item.needs = Need::Nothing;
            }
        });
        _ = timeout(TO_MARK, join_all(reads)).await;
    }

    async fn earlier_result(&self, event: &Event) -> Result<Vec<String>, NoRun> {
        // Only the user's code knows the key, and that code may be why the event was kept.
        if self.read_input.derives_keys() {
            return Ok(Vec::new());
        }

        let has_run = timeout(TO_START, self.has_run(&event.key))
            .await
            .map_err(|_| NoRun::NotYet(NO_RESPONSE.to_owned()))??;
        if has_run {
            Ok(vec![event.key.clone()])
        } else {
            Err(NoRun::bad("an earlier delivery has kept the event"))
        }
    }

    /// Finds the events that would end this process, and take the others with them.
    async fn try_events(&self, items: &mut [Item], child: Choice) {
        // Suspects come first, because they cannot start untried.
        let mut due = Vec::from_iter(items.iter_mut().filter(|item| item.needs == Need::Trial));
        due.sort_by_key(|item| !item.is_suspect);

        let verdicts = match &self.trials {
            Some(trials) => trials.verdicts(due.iter().map(|item| item.event.clone()).collect(), child).await,
            None => due.iter().map(|_| Verdict::Harmless).collect(),
        };

        let mut verdicts = verdicts.into_iter();
        for item in due {
            item.needs = match (verdicts.next(), item.is_suspect) {
                (Some(Verdict::Harmless), _) | (None, false) => Need::Start,
                (Some(Verdict::Doubtful), _) | (None, true) => Need::Trial,
                (Some(Verdict::Deadly(_)), false) => Need::Redelivery,
                (Some(Verdict::Deadly(why)), true) => {
                    item.event.flaw = Some(why);
                    Need::Start
                }
            };
        }
    }

    /// Starts the event's runs, and returns their keys. An event for which this returns [`NoRun::Bad`] is kept.
    async fn settle(&self, event: &Event, is_suspect: bool) -> Result<Vec<String>, NoRun> {
        let reason = match self.start(event, is_suspect).await {
            Err(NoRun::Bad(reason)) => reason,
            result => return result,
        };

        Err(match self.keep(event, &reason).await {
            Some(object) => NoRun::bad(format!("{}; the event is kept as {object}", reason.why)),
            None => NoRun::NotYet(format!("{}, and the event could not be kept", reason.why)),
        })
    }

    /// Makes sure that the event has a run. The user's code that reads the input may panic.
    async fn start(&self, event: &Event, is_suspect: bool) -> Result<Vec<String>, NoRun> {
        match timeout(TO_START, AssertUnwindSafe(self.try_start(event, is_suspect)).catch_unwind()).await {
            Ok(Ok(started)) => started,
            Ok(Err(panic)) => Err(NoRun::Bad(Reason {
                why: "reading the event has panicked".to_owned(),
                details: Some(message_of(&*panic)),
            })),
            Err(_) => Err(NoRun::NotYet(NO_RESPONSE.to_owned())),
        }
    }

    async fn try_start(&self, event: &Event, is_suspect: bool) -> Result<Vec<String>, NoRun> {
        let _room = room_for(&event.input).await;
        let starts = match event.read(self.read_input, self.workflow.parameters()) {
            Ok(starts) => starts,
            // The type of the input may have changed since the first delivery.
            Err(_) if !event.is_key_chosen && self.has_run(&event.key).await? => {
                return Ok(vec![event.key.clone()]);
            }
            Err(flaw) if event.flaw.is_some() => return Err(NoRun::bad(flaw)),
            Err(details) => {
                let why = if details.starts_with(NO_KEY) { NO_KEY } else { MISFIT };
                return Err(NoRun::Bad(Reason { why: why.to_owned(), details: Some(details) }));
            }
        };

        // One whose key is taken must not hold up the others.
        let mut results = Vec::new();
        for start in starts {
            match self.start_run(start, is_suspect).await {
                Err(not_yet @ NoRun::NotYet(_)) => return Err(not_yet),
                result => results.push(result),
            }
        }
        results.into_iter().collect()
    }

    async fn start_run(&self, start: Start, is_suspect: bool) -> Result<String, NoRun> {
        let Start { key, is_key_chosen, earlier_keys, tag, input, ignored } = start;
        for earlier_key in earlier_keys {
            if self.has_run(&earlier_key).await? {
                return Ok(earlier_key);
            }
        }
        if self.workflow.is_key_of_tick(&key) {
            return Err(NoRun::bad("such keys belong to the ticks of the schedule: use another key"));
        }
        if !ignored.is_empty() {
            let key = &key[..key.floor_char_boundary(MAX_KEY_BYTES)];
            tracing::warn!(
                key,
                ?ignored,
                "an event has fields that the input's type does not have, so they are ignored"
            );
        }

        match self.starter(&key, tag, is_suspect).await?.start_any(&key, input).await {
            Ok(_) | Err(StartError::OtherDeployment { .. }) => Ok(key),
            Err(StartError::OtherInput { .. }) if !is_key_chosen => Ok(key),
            Err(
                error @ (StartError::OtherInput { .. }
                | StartError::BadKey { .. }
                | StartError::KeyOfSeries { .. }),
            ) => Err(NoRun::bad(chain(&error))),
            Err(StartError::Fault(fault)) if fault.cause() != Cause::Surroundings => {
                Err(NoRun::bad(chain(&fault)))
            }
            Err(error) => Err(NoRun::NotYet(chain(&error))),
        }
    }

    /// The client that starts an event's run.
    async fn starter(
        &self,
        key: &str,
        tag: Option<(&str, String)>,
        is_suspect: bool,
    ) -> Result<Client, NoRun> {
        let client = match tag {
            Some((name, value)) => self.client.tagged(name, &value),
            None => self.client.clone(),
        };

        // If an untried event ends this process, it must have no run yet. Otherwise its next delivery could not keep it.
        if !is_suspect {
            return Ok(client.rehearsing());
        }

        // A start may run more code than a trial, such as that after a short sleep. So a sweep continues the run of a failed start.
        Ok(if self.has_run(key).await? { client.passive() } else { client })
    }

    async fn has_run(&self, key: &str) -> Result<bool, NoRun> {
        match self.client.status(&self.client.run_id(key)).await {
            Ok(_) | Err(RunError::OtherDeployment(_)) => Ok(true),
            Err(RunError::NoSuchRun(_)) => Ok(false),
            Err(error) => Err(NoRun::NotYet(chain(&error))),
        }
    }

    /// Stores the event with its reason, and logs the line that raises the alarm. Returns the name of its object if it is stored.
    async fn keep(&self, event: &Event, Reason { why, details }: &Reason) -> Option<String> {
        let key = short_key(event);
        let reason = details.as_ref().unwrap_or(why);
        let kept = match timeout(TO_KEEP, self.client.keep_event(event, reason)).await {
            Ok(kept) => kept.map_err(|fault| chain(&fault)),
            Err(_) => Err("the bucket has not responded in time".to_owned()),
        };

        match &kept {
            Ok(object) => tracing::error!(key, why, object, "{NO_RUN_STARTED}, and is kept"),
            Err(fault) => {
                // This line may be all that is left of the event. Other inputs may hold secrets.
                let upload = event.upload().map(|upload| format!("{}/{}", upload.bucket, upload.key));
                tracing::error!(key, why, upload, fault, "{NO_RUN_STARTED}, and could not be kept");
            }
        }
        kept.ok()
    }
}

fn decode(payload: &[u8], request: &str) -> Vec<Message> {
    let mut messages = events::decode(payload, request);

    for event in messages.iter_mut().flat_map(|message| &mut message.events) {
        if let Some(unpacked) = packed::unpack(&event.input) {
            *event = unpacked;
        }
    }
    messages
}

fn items_of(
    Message { origin, has_failed, events }: Message,
    suspects: Suspects,
    is_in_batch: bool,
) -> impl Iterator<Item = Item> {
    let is_suspect = has_failed || suspects == Suspects::All;

    events.into_iter().map(move |event| {
        let needs =
            if (is_suspect || is_in_batch) && event.flaw.is_none() { Need::Trial } else { Need::Start };
        Item { origin: origin.clone(), event, is_suspect, needs }
    })
}

/// The key for the log. That of a bad event may have any length.
fn short_key(event: &Event) -> &str {
    &event.key[..event.key.floor_char_boundary(MAX_KEY_BYTES)]
}
