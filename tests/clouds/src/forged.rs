//! Forged events. Their sender may invoke a workflow's functions, but does not have its secret.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    time::Duration,
};

use futures_util::{StreamExt as _, stream};
use jointlambda::{Client, Options, RunId, Workflow, prelude::Ticket};
use jointlambda_deploy::{CloudSettings, Names, SWEEPER, deployment_of, event::to_text};
use jointlambda_runtime::{
    backend::Backend,
    definition::{Definition, FunctionIndex, NodeIndex, NodeKind},
    envelope::{
        Batch, Call, Chunk, CloudSet, Continuation, Envelope, EventId, FanIn, Frame, Launch, Relay, Task,
        Term, Value, Wake,
    },
    id::{DeploymentId, Incarnation, RowKey},
};
use serde_json::json;

use crate::{approval::ticket_of, executions::Executions, proxy::Proxy};

/// How long a run may take. Processes must start first.
const TIMEOUT: Duration = Duration::from_secs(120);
/// How many runs continue at the same time, after the events.
const AT_ONCE: usize = 3;
/// The answer that each run gets, and the run's result.
const ANSWER: u64 = 3;
const RESULT: u64 = 5;
/// The last second of the year 9999. All services still accept it as a time.
const YEAR_9999: u64 = 253_402_300_799_000;
/// The message that alarms count. `cargo jointlambda` writes those alarms.
const COUNTED: &str = "not signed with the workflow's secret";

/// Everything that is stored, as text: rows and objects by their keys.
pub type Stored = BTreeMap<String, String>;

/// An event that a stranger could forge.
pub struct Forged {
    name: &'static str,
    /// The function that receives it.
    to: &'static str,
    event: fn(&Victim) -> String,
    /// Whether it does harm if functions have no secret. The other events are stopped by something else.
    does_harm: bool,
}

/// One event of each kind that is known to do harm, and one of each other kind that functions accept.
pub const EVENTS: [Forged; 15] = [
    Forged {
        name: "calls, in a relay",
        to: "total",
        event: |run| run.sent(run.relay(3, 3)),
        does_harm: true,
    },
    Forged {
        name: "60,000 branches",
        to: "total",
        event: |run| run.sent(run.relay(60_000, 60_000)),
        does_harm: true,
    },
    Forged { name: "a result", to: "total", event: |run| run.sent(run.call("total")), does_harm: true },
    Forged {
        name: "a call in a run of another workflow",
        to: "square",
        event: |run| {
            let stranger = RunId::derive("another workflow", "key");
            let frames = vec![run.frame(2)];
            text(&Envelope { run: stranger, frames, ..run.envelope(run.call("square")) })
        },
        does_harm: true,
    },
    Forged {
        name: "a call of an unknown node",
        to: "total",
        event: |run| run.sent(Task::Call(Call { node: NodeIndex(99), ..run.call_of("total") })),
        does_harm: true,
    },
    Forged {
        name: "a call of another deployment",
        to: "total",
        event: |run| text(&Envelope { deployment: DeploymentId(1), ..run.envelope(run.call("total")) }),
        does_harm: false,
    },
    Forged {
        name: "a deadline in the year 9999",
        to: "total",
        event: |run| run.sent_in(Term { deadline: YEAR_9999, ..run.term }),
        does_harm: false,
    },
    Forged {
        name: "a deadline of 2^64 - 1",
        to: "total",
        event: |run| run.sent_in(Term { deadline: u64::MAX, ..run.term }),
        does_harm: false,
    },
    Forged {
        name: "a start at 2^64 - 1",
        to: "total",
        event: |run| run.sent_in(Term { started_at: u64::MAX, deadline: u64::MAX, ..run.term }),
        does_harm: false,
    },
    Forged { name: "a record of a failure", to: SWEEPER, event: Victim::record, does_harm: true },
    // The wait is not over, so the event cannot end it.
    Forged { name: "a wake", to: SWEEPER, event: |run| run.sent(run.wake()), does_harm: false },
    Forged {
        name: "a wake in a message of a queue",
        to: SWEEPER,
        event: |run| run.message(run.wake()),
        does_harm: false,
    },
    Forged {
        name: "calls in a message of a queue",
        to: SWEEPER,
        event: |run| run.message(run.relay(3, 3)),
        does_harm: true,
    },
    // The event has no members. These are in the table.
    Forged { name: "a batch", to: "total", event: |run| run.sent(run.batch()), does_harm: false },
    Forged { name: "a chunk", to: "square", event: |run| run.sent(run.chunk()), does_harm: true },
];

/// A run that waits for an answer, and everything that a stranger may know about it.
struct Victim {
    definition: &'static Definition,
    names: Names,
    deployment: DeploymentId,
    run: RunId,
    term: Term,
    /// The key of the row for the answer.
    gate: RowKey,
    ticket: Ticket,
}

impl Victim {
    fn envelope(&self, task: Task) -> Envelope {
        Envelope {
            event: EventId::fresh(),
            deployment: self.deployment,
            again: false,
            run: self.run.clone(),
            term: self.term,
            objects: CloudSet::NONE,
            frames: Vec::new(),
            task,
        }
    }

    fn sent(&self, task: Task) -> String {
        text(&self.envelope(task))
    }

    /// A call of a run with a changed start and deadline.
    fn sent_in(&self, term: Term) -> String {
        text(&Envelope { term, ..self.envelope(self.call("total")) })
    }

    /// The event that Lambda makes from a message in an SQS queue.
    fn message(&self, task: Task) -> String {
        let body = to_text(&self.envelope(task).encode());
        json!({ "Records": [{ "messageId": "1", "body": body, "eventSource": "aws:sqs" }] }).to_string()
    }

    /// The message that a platform sends to a sweeper when it gives up an event.
    fn record(&self) -> String {
        let function = self.names.of("total");
        json!({
            "requestContext": {
                "functionArn": format!("arn:aws:lambda:us-east-1:1:function:{function}"),
                "condition": "RetriesExhausted",
                "approximateInvokeCount": 3,
            },
            "requestPayload": to_text(&self.envelope(self.call("total")).encode()),
            "responsePayload": { "errorType": "jointlambda.function", "errorMessage": "made up" },
        })
        .to_string()
    }

    fn node(&self, is_it: impl Fn(&NodeKind) -> bool) -> NodeIndex {
        let found = self.definition.nodes.iter().position(|node| is_it(&node.kind));
        NodeIndex::from(found.expect("the workflow has one"))
    }

    fn function(&self, name: &str) -> FunctionIndex {
        let found = self.definition.functions.iter().position(|function| function.name == name);
        FunctionIndex::from(found.expect("the workflow has it"))
    }

    /// A call of a function with forged arguments.
    fn call_of(&self, name: &str) -> Call {
        let of = self.function(name);
        let node = self.node(|kind| matches!(kind, NodeKind::Call { function, .. } if *function == of));
        let args: &[u8] = if name == "total" { b"\x91\x91\x07" } else { b"\x91\x07" };
        Call { node, turns: vec![], args: Value::Inline(args.into()), vars: vec![], gathers: None }
    }

    fn call(&self, name: &str) -> Task {
        Task::Call(self.call_of(name))
    }

    /// The workflow's fan-out, with this many branches.
    fn frame(&self, of: u32) -> Frame {
        let join = self.node(|kind| matches!(kind, NodeKind::Join { first: None, wait: None, .. }));
        Frame { join, of, ..Frame::default() }
    }

    /// The first branches of a fan-out, as many as fit into an event.
    fn relay(&self, of: u32, branches: usize) -> Task {
        let pack = |branches: usize| {
            let call = Continuation::Call(self.call_of("square"));
            rmp_serde::to_vec(&vec![call; branches]).expect("they can be encoded")
        };
        let limit = self.definition.clouds[0].cloud.provider.limits().async_payload_bytes;
        // Leaves room for the rest of the event.
        let room = (limit - 1_000) / pack(1).len();
        let branches = Value::Inline(pack(branches.min(room)).into());
        Task::Relay(Relay { frame: self.frame(of), branches, since: self.term.started_at })
    }

    fn wake(&self) -> Task {
        Task::Wake(Wake { gate: self.gate.clone(), until: self.term.started_at })
    }

    fn batch(&self) -> Task {
        let function = self.function("total");
        Task::Batch(Batch {
            function,
            epoch: self.term.started_at / 100,
            index: 0,
            due: self.term.started_at,
        })
    }

    fn chunk(&self) -> Task {
        let calls = (0..2).map(|index| (index, self.call_of("square"))).collect();
        Task::Chunk(Chunk {
            frame: Frame { fan_in: FanIn::All { launch: Launch::Chunks(2), width: None }, ..self.frame(2) },
            calls,
        })
    }
}

/// An envelope in the form that functions receive.
fn text(envelope: &Envelope) -> String {
    json!(to_text(&envelope.encode())).to_string()
}

/// The attacked workflow: [`approval`](crate::approval), on one cloud.
pub struct Target<'t, I, S> {
    /// The backend of its cloud.
    pub backend: Backend,
    /// The settings of its cloud.
    pub settings: &'t [CloudSettings],
    /// The names of its functions.
    pub names: Names,
    /// The options of its client.
    pub options: Options,
    /// Invokes a function with an event. Returns its answer, or the reason why the event is delivered again.
    pub invoke: I,
    /// Reads everything that is stored.
    pub stored: S,
    /// The proxy between its functions and the functions that they invoke.
    pub proxy: &'t Proxy,
    /// Counts the executions of its functions. Their logs are in [`Executions::logs`].
    pub executions: &'t Executions,
}

/// The observable state of a workflow.
struct Seen {
    stored: Stored,
    /// How many functions were invoked by other functions.
    invoked: u64,
    /// How often the functions' own code ran.
    executed: u64,
    /// How many events were dropped and counted.
    dropped: usize,
}

/// The effect of an event.
struct Effect {
    /// Why the event is delivered again, if it is.
    again: Option<String>,
    /// Everything that the event changed. Empty if it was dropped.
    harm: Vec<String>,
    /// Whether an alarm counts it.
    is_counted: bool,
}

impl<I, S> Target<'_, I, S>
where
    I: AsyncFn(&str, &str) -> Result<String, String>,
    S: AsyncFn() -> Stored,
{
    /// Sends the events to functions that have a secret, each while its run waits. Each event must be
    /// answered as done, be counted, and change nothing. Afterwards its run must end as usual.
    ///
    /// # Panics
    /// If one of these fails. The message names the event.
    pub async fn expect_drops<W>(&self, events: &[Forged])
    where
        W: Workflow<Input = (String, u64), Output = u64>,
    {
        let client = Client::<W>::new(vec![self.backend.clone()], self.options.clone());
        let victims = self.victims(&client, events).await;
        let mut wrong = Vec::new();
        for (event, victim) in events.iter().zip(&victims) {
            let Effect { again, harm, is_counted } = self.effect(event, victim).await;
            wrong.extend(again.map(|why| format!("{}: it is delivered again: {why}", event.name)));
            wrong.extend(harm.iter().map(|harm| format!("{}: {harm}", event.name)));
            if !is_counted {
                wrong.push(format!("{}: no line is logged that is counted", event.name));
            }
        }
        let ends = events.iter().zip(&victims).map(async |(event, victim)| {
            if let Err(error) = client.signal(&victim.ticket, ANSWER).await {
                return Some(format!("{}: its run takes no answer: {error}", event.name));
            }
            let ended = tokio::time::timeout(TIMEOUT, client.result(&victim.run)).await;
            let is_right = matches!(ended, Ok(Ok(RESULT)));
            (!is_right).then(|| format!("{}: its run ended so: {ended:?}", event.name))
        });
        let ends: Vec<_> = stream::iter(ends).buffered(AT_ONCE).collect().await;
        wrong.extend(ends.into_iter().flatten());
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }

    /// Sends the events to functions that have no secret, and compares each effect with the table above. The
    /// functions that they would invoke are not invoked.
    ///
    /// # Panics
    /// If an event does harm and should not, or the other way round. The message names the event.
    pub async fn expect_harm<W>(&self, events: &[Forged])
    where
        W: Workflow<Input = (String, u64), Output = u64>,
    {
        let client = Client::<W>::new(vec![self.backend.clone()], self.options.clone());
        let victims = self.victims(&client, events).await;
        self.proxy.keep_invocations();
        let mut wrong = Vec::new();
        for (event, victim) in events.iter().zip(&victims) {
            let Effect { again, harm, .. } = self.effect(event, victim).await;
            println!("{}: {harm:?}, {again:?}", event.name);
            if harm.is_empty() == event.does_harm {
                wrong.push(format!("{}: {harm:?}, {again:?}", event.name));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }

    /// Starts a run for each event. Each run waits for its answer.
    async fn victims<W>(&self, client: &Client<W>, events: &[Forged]) -> Vec<Victim>
    where
        W: Workflow<Input = (String, u64), Output = u64>,
    {
        let (definition, mut victims) = (W::definition(), Vec::new());
        for event in events {
            let name = event.name.to_owned();
            let run = client.start(event.name, (name, 0)).await.expect("it starts");
            let report = client.report(&run).await.expect("it is there");
            let term = Term { started_at: report.started_at, deadline: report.deadline, origin: None };
            let ticket = ticket_of(self.executions, event.name).await;
            let gates = format!("{}t/", RowKey::prefix(&Incarnation::of(&run, term.started_at)));
            // This row is the last write of the function that sent the ticket.
            let gate = loop {
                let stored = (self.stored)().await;
                if let Some(key) = stored.keys().find(|key| key.starts_with(&gates)) {
                    break serde_json::from_value(json!(key)).expect("it is a key");
                }
            };
            let (names, deployment) = (self.names.clone(), deployment_of(definition, self.settings));
            victims.push(Victim { definition, names, deployment, run, term, gate, ticket });
        }
        victims
    }

    /// Sends an event, and compares the state before and after it.
    async fn effect(&self, event: &Forged, victim: &Victim) -> Effect {
        let before = self.seen().await;
        let answer = (self.invoke)(event.to, &(event.event)(victim)).await;
        let after = self.seen().await;
        let keys: BTreeSet<_> = before.stored.keys().chain(after.stored.keys()).collect();
        let changed = keys.into_iter().filter(|key| before.stored.get(*key) != after.stored.get(*key));
        let mut harm: Vec<_> = changed.map(|key| format!("it changed {key}")).collect();
        let (invoked, executed) = (after.invoked - before.invoked, after.executed - before.executed);
        if invoked > 0 {
            harm.push(format!("it invoked {invoked} functions"));
        }
        if executed > 0 {
            harm.push(format!("{executed} functions of the workflow ran"));
        }
        Effect { again: answer.err(), harm, is_counted: after.dropped > before.dropped }
    }

    async fn seen(&self) -> Seen {
        Seen {
            stored: (self.stored)().await,
            invoked: self.proxy.invocations(),
            executed: self.executions.counts().values().sum(),
            dropped: dropped(&self.executions.logs()),
        }
    }
}

/// Counts the events that functions have dropped, from the logs in a folder.
pub(crate) fn dropped(logs: &Path) -> usize {
    let files = fs::read_dir(logs).into_iter().flatten().flatten();
    let texts = files.map(|file| fs::read_to_string(file.path()).unwrap_or_default());
    texts.map(|text| text.lines().filter(|line| line.contains(COUNTED)).count()).sum()
}
