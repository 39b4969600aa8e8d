//! Forged events. Their sender may invoke a workflow's functions, but does not have its secret.

use std::collections::BTreeMap;

use jointlambda::{RunId, prelude::Ticket};
use jointlambda_deploy::{Names, SWEEPER, event::to_text};
use jointlambda_runtime::{
    definition::{Definition, FunctionIndex, NodeIndex, NodeKind},
    envelope::{
        Batch, Call, Chunk, CloudSet, Continuation, Envelope, EventId, FanIn, Frame, Launch, Relay, Task,
        Term, Value, Wake,
    },
    id::{DeploymentId, RowKey},
};
use serde_json::json;

/// The last second of the year 9999. All services still accept it as a time.
const YEAR_9999: u64 = 253_402_300_799_000;

/// Everything that is stored, as text: rows and objects by their keys.
pub type Stored = BTreeMap<String, String>;

/// An event that a stranger could forge.
pub struct Forged {
    /// Its name in messages.
    pub name: &'static str,
    /// The function that receives it.
    pub to: &'static str,
    /// Makes it.
    pub event: fn(&Victim) -> String,
    /// Whether it does harm if functions have no secret. The other events are stopped by something else.
    pub does_harm: bool,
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
        event: |run| run.sent_in(Term { deadline: YEAR_9999, ..run.term.clone() }),
        does_harm: false,
    },
    Forged {
        name: "a deadline of 2^64 - 1",
        to: "total",
        event: |run| run.sent_in(Term { deadline: u64::MAX, ..run.term.clone() }),
        does_harm: false,
    },
    Forged {
        name: "a start at 2^64 - 1",
        to: "total",
        event: |run| run.sent_in(Term { started_at: u64::MAX, deadline: u64::MAX, ..run.term.clone() }),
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
pub struct Victim {
    /// Its workflow.
    pub definition: &'static Definition,
    /// The names of the functions.
    pub names: Names,
    /// Its deployment.
    pub deployment: DeploymentId,
    /// Its id.
    pub run: RunId,
    /// Its start and its deadline.
    pub term: Term,
    /// The key of the row for the answer.
    pub gate: RowKey,
    /// Its callback token.
    pub ticket: Ticket,
}

impl Victim {
    fn envelope(&self, task: Task) -> Envelope {
        Envelope {
            event: EventId::fresh(),
            deployment: self.deployment,
            again: false,
            run: self.run.clone(),
            term: self.term.clone(),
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
            frame: Frame { fan_in: FanIn::all(Launch::Chunks(2), None), ..self.frame(2) },
            calls,
        })
    }
}

/// An envelope in the form that functions receive.
fn text(envelope: &Envelope) -> String {
    json!(to_text(&envelope.encode())).to_string()
}
