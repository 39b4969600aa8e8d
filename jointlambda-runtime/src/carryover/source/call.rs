//! Reads a run as it was at one of its calls outside of branches.

use std::collections::{HashMap, HashSet};

use super::Source;
use crate::{
    carryover::ForkRefusal,
    edit::steps::EditableStep,
    error::{Fault, StoreError},
    id::Incarnation,
    lang::topic::read_cursor,
    recovery::{redrive::load_values, walk::Walker},
    runtime::Runtime,
    store::runs::Run,
    wire::{
        continuation::{BEGUN_AT, REQUEST},
        envelope::{Call, Continuation, Fork},
        note::{Note, OuterStep},
        wait::WaitFor,
    },
};

pub(in crate::carryover) struct EarlierCall {
    /// The call for this definition, with its values.
    pub(in crate::carryover) call: Call,
    pub(in crate::carryover) past: Past,
}

/// What a run had done when it reached a call.
#[derive(Default)]
pub(in crate::carryover) struct Past {
    /// The run with the call, and those after it.
    unfinished: Vec<Incarnation>,
    /// The waits and fan-outs before the call, in its run.
    steps: HashSet<OuterStep>,
    /// For each topic whose cursor the call has: how many messages were read.
    read: HashMap<String, u32>,
    /// Whether one of the steps was a reply, and whether one came after the last wait for a message.
    has_replied: bool,
    has_replied_to_last: Option<bool>,
}

impl EarlierCall {
    /// Finds the call with a title. If a redrive has repeated it, the newest one counts.
    pub(in crate::carryover) async fn find(
        runtime: &Runtime,
        latest: &Run,
        wanted: &str,
    ) -> Result<Self, ForkRefusal> {
        let runs = runtime.home_rows().history(&latest.actor.run).await?;
        let mut all_titles = Vec::new();

        for (index, run) in runs.iter().enumerate().rev() {
            let source = Source::new(runtime, run)?;
            let mut past = Past::default();
            let mut titles = Vec::new();
            let mut found = None;
            let visit = |step: &Continuation| {
                if let Continuation::Fork(fork) = step {
                    past.add(run.actor.of, fork);
                } else if let Continuation::Call(call) = step {
                    // The name of a function could mean another of its calls in each run of the key.
                    let title = EditableStep::at(call.node, call.turns.clone()).title(source.reader());
                    found = (title.replace(' ', "") == wanted.replace(' ', "")).then(|| call.clone());
                    titles.push(title);
                }
                found.is_none()
            };
            Walker::trunk(source.reader(), run, visit).await?;

            if let Some(call) = found {
                let call = load(&source, call).await?;
                past.add_replies_of(runtime, &runs[..index]).await?;
                past.unfinished = runs[index..].iter().map(|run| run.actor.of).collect();
                past.read = call.vars.iter().filter_map(|(_, value)| read_cursor(value.bytes()?)).collect();
                return Ok(EarlierCall { call, past });
            }
            all_titles.splice(..0, titles);
        }

        let mut known = HashSet::new();
        all_titles.retain(|title| known.insert(title.clone()));
        Err(ForkRefusal::NoSuchCall { wanted: wanted.to_owned(), titles: all_titles })
    }
}

impl Past {
    /// Whether the reply to the message at a position came before the call.
    pub(in crate::carryover) fn has_reply(&self, topic: &str, position: u32, note: &Note) -> bool {
        match (&note.given_in, self.read.get(topic)) {
            (_, Some(&read)) if position + 1 != read => position < read,
            (Some(step), _) => !self.unfinished.contains(&step.of) || self.steps.contains(step),
            // A reply of the release a21105e does not say where it was given.
            (None, Some(_)) => self.has_replied_to_last == Some(true),
            (None, None) => self.has_replied,
        }
    }

    fn add(&mut self, of: Incarnation, step: &Fork) {
        self.steps.insert(OuterStep { of, node: step.join, turns: step.turns.clone() });

        // A run with compensations is not forked, so each write is a reply.
        let is_reply =
            step.wait_for() == Some(WaitFor::Time) && step.vars.iter().any(|(index, _)| *index == REQUEST);
        self.has_replied |= is_reply;
        if is_reply || reads_message(step) {
            self.has_replied_to_last = Some(is_reply);
        }
    }

    /// Looks for replies in the runs before a move or a redrive, as far as those can still be read.
    async fn add_replies_of(&mut self, runtime: &Runtime, earlier: &[Run]) -> Result<(), Fault> {
        for run in earlier.iter().rev().filter(|run| !run.record.relations.topics.is_empty()) {
            let Some(reader) = runtime.reader_of(run).filter(|_| !self.has_replied) else { break };
            let mut before = Past::default();
            let visit = |step: &Continuation| {
                if let Continuation::Fork(fork) = step {
                    before.add(run.actor.of, fork);
                }
                true
            };
            match Walker::trunk(&reader, run, visit).await {
                // Its large values are deleted.
                Err(Fault::Store(StoreError::Corrupt(_))) => break,
                walked => walked?,
            }

            self.has_replied = before.has_replied;
            self.has_replied_to_last = self.has_replied_to_last.or(before.has_replied_to_last);
        }
        Ok(())
    }
}

fn reads_message(step: &Fork) -> bool {
    matches!(step.wait_for(), Some(WaitFor::Message(_)))
        || step
            .branches
            .iter()
            .any(|branch| matches!(branch, Continuation::Fork(inner) if reads_message(inner)))
}

/// The call as a new run makes it, without the id that it had.
async fn load(source: &Source<'_>, mut call: Call) -> Result<Call, ForkRefusal> {
    call.vars.retain(|(index, _)| *index < BEGUN_AT);
    let mut left = Continuation::Call(Call { gathers: None, ..call });
    load_values(source.runtime, &source.run.actor, &mut left).await?;

    let Continuation::Call(call) = source.translate(left).await? else { return Err(ForkRefusal::CallIsGone) };
    Ok(call)
}
