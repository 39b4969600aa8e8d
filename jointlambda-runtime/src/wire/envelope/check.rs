//! Checks that an envelope or row can come from a definition. Both are untrusted, so every index in them is
//! checked before it is used.
//!
//! Invocations, stored records, settings and inputs each have a maximum size, and their content is validated after decoding. A
//! function drops an invocation whose run starts over a year from now, or whose deadline is later than any client can set. If an
//! object in a bucket has grown since it was stored, the read stops early with an error.

use super::{
    AtMost, Batch, Call, Chunk, Continuation, Envelope, FanIn, Fork, Frame, Launch, LimitTask, MAX_DEPTH,
    Task, Vars, Wait, Wake,
};
use crate::{
    definition::{Definition, NodeIndex, NodeKind, WaitKind},
    id::{Incarnation, RowKey, batch_rows},
    wire::{continuation::Part, envelope::Source},
    wire::{fan_in::Watch, offload::Work, wait::WaitFor},
};
use jointlambda_providers::bounds::SLOTS;

/// How many nested loops may surround a node, for each fan-out.
pub(crate) const MAX_LOOPS: usize = 32;

/// How many variables a call or a frame may carry. It is also the limit of a workflow function.
const MAX_VARS: usize = u16::MAX as usize;

impl Envelope {
    pub(super) fn check(&self, definition: &Definition) -> Result<(), &'static str> {
        if self.frames.len() > MAX_DEPTH {
            return Err("its fan-outs are nested too deep");
        }
        for frame in &self.frames {
            frame.check(definition)?;
        }
        match &self.task {
            Task::Call(call) | Task::Invited(call, _) => call.check(definition),
            Task::Relay(relay) if relay.frame.fan_in.first().is_some() => {
                Err("a few branches are not relayed")
            }
            Task::Relay(relay) => relay.frame.check(definition),
            Task::Batch(batch) => batch.check(definition),
            Task::Chunk(chunk) => chunk.check(definition),
            Task::Limit(_, LimitTask::Invite(call)) => {
                let of = RowKey::prefix(&Incarnation::of(&self.run, self.term.started_at));
                if call.as_str().starts_with(&of) { Ok(()) } else { Err("it names a call of another run") }
            }
            Task::Attend | Task::Move | Task::Limit(_, LimitTask::Wake(_)) => Ok(()),
            Task::Dispatch(join, turns) => match definition.node(*join).map(|node| &node.kind) {
                Some(NodeKind::Join { .. }) => check_turns(turns, definition),
                _ => Err("it names an unknown fan-in"),
            },
            Task::Wake(wake) => wake.check(&Incarnation::of(&self.run, self.term.started_at)),
            Task::Offload(offload) => match &offload.work {
                Work::FanIn(frame) => frame.check_fan_in(definition),
                Work::Wake(gate) => Wake { gate: gate.clone(), until: 0 }
                    .check(&Incarnation::of(&self.run, self.term.started_at)),
                Work::DeadLetter(letter) => letter.call.check(definition),
                Work::Attend | Work::Check { .. } | Work::Migrate => Ok(()),
            },
        }
    }
}

impl Wake {
    fn check(&self, of: &Incarnation) -> Result<(), &'static str> {
        let is_of_run = self.gate.as_str().starts_with(&RowKey::prefix(of));
        if is_of_run { Ok(()) } else { Err("it names a wait of another run") }
    }
}

impl Batch {
    fn check(&self, definition: &Definition) -> Result<(), &'static str> {
        let function = definition.functions.get(usize::from(self.function));
        if function.is_none_or(|function| function.batch.is_none()) {
            return Err("it names a function without batches");
        }
        if !batch_rows::is_one(self.index) {
            return Err("a batch index is out of range");
        }
        Ok(())
    }
}

impl Chunk {
    fn check(&self, definition: &Definition) -> Result<(), &'static str> {
        let Chunk { frame, calls } = self;
        frame.check(definition)?;
        if frame.fan_in.chunk().is_none() {
            return Err("its fan-out starts each branch by itself");
        }
        let row = |index: u32| index / frame.width();
        let are_so = calls.is_sorted_by(|(one, _), (other, _)| one < other)
            && calls.first().is_some_and(|(first, _)| *first == frame.index)
            && calls.last().is_some_and(|(last, _)| *last < frame.of && row(*last) == row(frame.index));
        if !are_so {
            return Err("its branches do not arrive in one row");
        }
        if calls.iter().any(|(_, call)| call.node != calls[0].1.node) {
            return Err("its calls are of several call sites");
        }
        calls.iter().try_for_each(|(_, call)| call.check(definition))
    }
}

impl Frame {
    fn check(&self, definition: &Definition) -> Result<(), &'static str> {
        if self.index >= self.of {
            return Err("a branch index is out of range");
        }
        self.check_fan_in(definition)
    }

    /// Whether the frame can belong to a wait in `definition`, with these fan-outs around it.
    pub(crate) fn check_wait(&self, around: &[Frame], definition: &Definition) -> Result<(), &'static str> {
        if around.len() >= MAX_DEPTH {
            return Err("its fan-outs are nested too deep");
        }
        around.iter().try_for_each(|frame| frame.check(definition))?;
        if self.fan_in.wait().is_none() {
            return Err("it waits for nothing");
        }
        self.check_fan_in(definition)
    }

    fn check_fan_in(&self, definition: &Definition) -> Result<(), &'static str> {
        check_fan_out(definition, self.join, &self.turns, self.of as usize, &self.vars, &self.fan_in)
    }
}

impl FanIn {
    /// Whether a fan-in with this definition and number of branches can be of this kind.
    fn check(&self, first: Option<&str>, kind: Option<WaitKind>, of: usize) -> Result<(), &'static str> {
        let waits_for_answers = kind == Some(WaitKind::Answers);
        let source = match self.wait().and_then(|wait| wait.watch) {
            Some(Watch::Source(source)) => Some(source),
            _ => None,
        };
        // In the release a21105e, a fan-out that fails fast waits for all branches if they need several rows.
        let counts = first.is_some() && (of <= SLOTS as usize || self.fails_fast());
        if self.counts_ok() != (counts || waits_for_answers || source.is_some()) {
            return Err("its fan-in waits for other branches");
        }
        match self {
            FanIn::Wait { wait: Wait { until, ticket, precise, watch, .. }, .. } => {
                let is_so = match kind {
                    Some(WaitKind::Child) => {
                        of == 1 && matches!(source, Some(Source::Child(_) | Source::Detached))
                    }
                    Some(WaitKind::Message) => of == 1 && matches!(source, Some(Source::Message(_))),
                    Some(WaitKind::Send) => of == 1 && matches!(source, Some(Source::Send(_))),
                    _ if source.is_some() => false,
                    Some(WaitKind::Time | WaitKind::PreciseTime | WaitKind::Write) => {
                        of == 0 && until.is_some()
                    }
                    Some(WaitKind::Call) => of == 1 && until.is_some(),
                    Some(WaitKind::Answers) => watch.is_none() || of == 1,
                    None => false,
                };
                let is_so = is_so && *precise == (kind == Some(WaitKind::PreciseTime));
                if is_so && ticket.is_some() == waits_for_answers {
                    Ok(())
                } else {
                    Err("its fan-in waits for something else")
                }
            }
            _ if kind.is_some() => Err("its fan-in waits for nothing"),
            FanIn::FirstOk(_) | FanIn::Select => Ok(()),
            FanIn::All { launch, width, .. } => launch.check(width.unwrap_or(SLOTS), of),
        }
    }
}

impl Launch {
    /// Whether this many branches can start like this, and arrive in rows of this width.
    fn check(&self, width: u32, of: usize) -> Result<(), &'static str> {
        let chunk = if let Launch::Chunks(chunk) = *self { chunk } else { 1 };
        if !(1..=SLOTS).contains(&width) || !(1..=SLOTS).contains(&chunk) {
            return Err("its rows have a number of slots that is out of range");
        }
        let is_so = match self {
            Launch::AtOnce => true,
            Launch::Limited(AtMost { at_once, rest, .. }) => *at_once > 0 && rest.len() <= of,
            Launch::Chunks(_) => of <= width as usize || width.is_multiple_of(chunk),
        };
        if is_so { Ok(()) } else { Err("it starts its branches in a way that no workflow does") }
    }
}

fn check_fan_out(
    definition: &Definition,
    join: NodeIndex,
    turns: &[u32],
    of: usize,
    vars: &Vars,
    fan_in: &FanIn,
) -> Result<(), &'static str> {
    let node = definition.node(join).ok_or("it names an unknown fan-in")?;
    let NodeKind::Join { first: waits_for_first, wait, .. } = node.kind else {
        return Err("it names a call where a fan-in belongs");
    };
    fan_in.check(waits_for_first, wait, of)?;
    let first = fan_in.first();
    if first.is_some_and(|first| first as usize > of || of > SLOTS as usize || (first == 0) != (of == 0)) {
        return Err("its fan-in waits for a number of branches that is out of range");
    }
    if of > definition.max_branches as usize {
        return Err("it has too many branches");
    }
    check_turns(turns, definition)?;
    check_vars(vars)
}

impl Continuation {
    /// Whether the continuation can come from `definition`, inside `depth` fan-outs. `is_counted` says
    /// whether the innermost fan-in distinguishes `Ok` from `Err`.
    pub(crate) fn check(
        &self,
        definition: &Definition,
        depth: usize,
        is_counted: bool,
    ) -> Result<(), &'static str> {
        self.visit(&mut |around, part| match part {
            Part::Call(call) => call.check(definition),
            Part::End { is_err } => {
                // An `Err` can only end the run, or a branch whose fan-in counts `Ok` branches.
                let may_err = around.last().map_or(is_counted || depth == 0, |fork| fork.fan_in.counts_ok());
                if is_err && !may_err { Err("it ends in an `Err` that nobody counts") } else { Ok(()) }
            }
            // A move keeps the failure of a branch in a race.
            Part::Failure => Ok(()),
            Part::Answer => {
                let is_asked =
                    around.last().and_then(|fork| fork.wait_for()).is_some_and(WaitFor::is_external);
                if is_asked { Ok(()) } else { Err("an answer is waited for that has no ticket") }
            }
            Part::FanOut(_) if depth + around.len() >= MAX_DEPTH => Err("its fan-outs are nested too deep"),
            Part::FanOut(Fork { join, turns, vars, branches, fan_in }) => {
                check_fan_out(definition, *join, turns, branches.len(), vars, fan_in)
            }
        })
    }
}

impl Call {
    /// Whether the call can come from `definition`.
    pub(crate) fn check(&self, definition: &Definition) -> Result<(), &'static str> {
        let node = definition.node(self.node).ok_or("it names an unknown call site")?;
        if !matches!(node.kind, NodeKind::Call { .. }) {
            return Err("it names a fan-in where a call belongs");
        }
        if self.gathers.is_some_and(|row| !batch_rows::is_one(row)) {
            return Err("a batch index is out of range");
        }
        check_turns(&self.turns, definition)?;
        check_vars(&self.vars)
    }
}

/// Variables must be in order, which also rules out duplicates.
fn check_vars(vars: &Vars) -> Result<(), &'static str> {
    if vars.len() > MAX_VARS || !vars.is_sorted_by(|(one, _), (other, _)| one < other) {
        return Err("its variables are not in order");
    }
    Ok(())
}

/// A loop's condition is evaluated once more than the loop turns. A call in the condition has that counter.
fn check_turns(turns: &[u32], definition: &Definition) -> Result<(), &'static str> {
    if turns.len() > MAX_LOOPS || turns.iter().any(|&turn| turn > definition.max_turns) {
        return Err("a loop counter is out of range");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        definition::{CloudIndex, FunctionIndex, NodeDef, StateIndex},
        wire::envelope::Value,
    };

    const fn node(kind: NodeKind) -> NodeDef {
        NodeDef {
            name: "",
            kind,
            resume: StateIndex(0),
            tail: false,
            pure: false,
            next: &[],
            line: &[],
            source_line: 0,
        }
    }

    const CALL: NodeKind = NodeKind::Call { function: FunctionIndex(0), caught: false };
    const NODES: &[NodeDef] = &[
        node(NodeKind::Join { home: CloudIndex(0), branches: None, first: None, wait: None }),
        node(CALL),
        node(CALL),
    ];

    fn call(node: u16) -> Call {
        let args = Value::Inline(bytes::Bytes::new());
        Call { node: NodeIndex(node), turns: vec![], args, vars: vec![], gathers: None }
    }

    fn in_rows(launch: Launch, width: u32) -> FanIn {
        FanIn::all(launch, Some(width))
    }

    /// A chunk of a fan-out with 100 branches, which arrive in rows of 24.
    fn chunk(calls: &[(u32, u16)]) -> Chunk {
        let index = calls.first().map_or(0, |(index, _)| *index);
        let frame = Frame { index, of: 100, fan_in: in_rows(Launch::Chunks(8), 24), ..Frame::default() };
        Chunk { frame, calls: calls.iter().map(|&(index, node)| (index, call(node))).collect() }
    }

    #[test]
    fn the_calls_of_a_chunk_are_of_one_site_and_arrive_in_one_row() {
        let definition = Definition { nodes: NODES, ..Definition::EMPTY };
        let is_one = |chunk: &Chunk| chunk.check(&definition).is_ok();
        assert!(is_one(&chunk(&[(16, 1), (17, 1), (23, 1)])) && is_one(&chunk(&[(99, 2)])));
        let none: &[(u32, u16)] = &[];
        for calls in [
            none,
            &[(23, 1), (24, 1)],
            &[(17, 1), (16, 1)],
            &[(16, 1), (16, 1)],
            &[(99, 1), (100, 1)],
            &[(16, 1), (17, 2)],
            &[(16, 0)],
            &[(16, 3)],
        ] {
            assert!(!is_one(&chunk(calls)), "{calls:?}");
        }
        let sound = chunk(&[(16, 1), (17, 1)]);
        for frame in [
            Frame { fan_in: in_rows(Launch::AtOnce, 24), ..sound.frame.clone() },
            Frame { fan_in: in_rows(Launch::Chunks(8), 20), ..sound.frame.clone() },
            Frame { fan_in: in_rows(Launch::Chunks(8), 0), ..sound.frame.clone() },
            Frame { fan_in: FanIn::FirstOk(1), ..sound.frame.clone() },
        ] {
            assert!(!is_one(&Chunk { frame: frame.clone(), ..sound.clone() }), "{frame:?}");
        }
    }
}
