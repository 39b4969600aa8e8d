//! What follows a committed outcome: a call, branches that end in a fan-in, or an end. Also the ways to visit
//! its parts, which need no row.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::{
    codec,
    definition::{NodeIndex, VarIndex},
    id::Digest,
    time::Timestamp,
    wire::envelope::Frame,
    wire::{
        fan_in::{FanIn, Launch},
        outcome::Failure,
        value::Value,
    },
};

/// What follows a committed outcome, relative to the frames around it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Continuation {
    /// Call a function.
    #[serde(rename = "c")]
    Call(Call),
    /// Start branches that end in one fan-in.
    #[serde(rename = "f")]
    Fork(Fork),
    /// End the innermost branch, or the run, with a value.
    #[serde(rename = "r")]
    Return(Value),
    /// End the innermost branch with an `Err`. Its fan-in waits for the first `Ok` branches.
    #[serde(rename = "e")]
    Err(Value),
    /// End the run as failed, because its first glue failed.
    #[serde(rename = "x")]
    Failed(Failure),
    /// End the innermost branch with an answer from outside, when it comes.
    #[serde(rename = "a")]
    Answer,
}

/// A call of a function at a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Call {
    /// The call site.
    pub node: NodeIndex,
    /// The counters of the loops around the call, since the innermost fan-out.
    pub turns: Vec<u32>,
    /// The arguments, as one encoded tuple.
    pub args: Value,
    /// The variables that a later node still needs.
    pub vars: Vars,
    /// Set for a call that gathers in batches: the row where it looks for room first. It is committed with
    /// the call, so that every copy that dispatches the call looks in the same rows.
    pub gathers: Option<u32>,
}

/// A fan-out.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Fork {
    /// The fan-in where its branches end.
    pub join: NodeIndex,
    /// The counters of the loops around the fan-out, since the innermost fan-out.
    pub turns: Vec<u32>,
    /// The variables that the branches, or the code after the fan-in, still need.
    pub vars: Vars,
    /// What each branch begins with.
    pub branches: Vec<Continuation>,
    /// What the fan-in waits for.
    pub fan_in: FanIn,
}

impl Serialize for Fork {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Fork { join, turns, vars, branches, fan_in } = self;
        let (first, wait, limit) = (fan_in.first(), fan_in.wait(), fan_in.limit());
        let vars = fan_in.stored_vars(vars);
        (join, turns, vars, branches, first, wait, limit, fan_in.stored_width(), fan_in.chunk())
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Fork {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (join, turns, mut vars, branches, first, wait, limit, width, chunk) =
            Deserialize::deserialize(deserializer)?;
        let fan_in =
            FanIn::from_stored((first, wait, limit, width, chunk), &mut vars).map_err(de::Error::custom)?;
        Ok(Fork { join, turns, vars, branches, fan_in })
    }
}

/// Encoded variables, by the index that the macros gave them.
pub type Vars = Vec<(VarIndex, Value)>;

/// The variable of a call that holds its id, if a later run of its key makes the call again.
pub(crate) const CALL_ID: VarIndex = VarIndex(u16::MAX - 1);

/// The variable of a call that has moved. It names the row where the old run records that the call has begun.
pub(crate) const BEGUN_AT: VarIndex = VarIndex(u16::MAX - 2);

/// The variable of a `select!` that has moved or was redriven. It says when the `select!` began.
pub(crate) const SELECTS_SINCE: VarIndex = VarIndex(u16::MAX - 3);

/// The variable of a wait that holds the key that was chosen for its child, the message that it sends, or its
/// [write](super::write). For a `detach` that has moved, it holds the digests that its input had in earlier definitions.
/// For a call that a detour passes, it holds the result. That one is never stored.
pub(crate) const REQUEST: VarIndex = VarIndex(u16::MAX - 4);

/// The variable that marks a stored fan-out that [fails fast](FanIn::fails_fast). It is the last one, and has no value.
pub(super) const FAILS_FAST: VarIndex = VarIndex(u16::MAX - 5);

/// A part of a continuation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Part<'c> {
    Call(&'c Call),
    /// A fan-out. Its branches are visited after it.
    FanOut(&'c Fork),
    End {
        is_err: bool,
    },
    Failure,
    /// The branch waits for an answer from outside.
    Answer,
}

/// A part of a continuation whose values can be changed.
#[derive(Debug)]
pub(crate) enum PartMut<'c> {
    Call(&'c mut Call),
    /// A fan-out. Its branches are visited after it.
    FanOut {
        vars: &'c mut Vars,
        /// The first call of each branch that has one.
        first_calls: Vec<NodeIndex>,
    },
    End(&'c mut Value),
}

impl Call {
    /// The id that it had in an earlier run: see [`CALL_ID`].
    pub(crate) fn carried_id(&self) -> Option<Digest> {
        self.carried(CALL_ID)
    }

    /// The value of one of the variables that the runtime adds.
    pub(crate) fn carried<T: serde::de::DeserializeOwned>(&self, variable: VarIndex) -> Option<T> {
        carried(&self.vars, variable)
    }

    /// Adds such a variable, unless the call has it from an earlier run.
    pub(crate) fn carry(&mut self, variable: VarIndex, value: &impl Serialize) {
        carry(&mut self.vars, variable, value);
    }
}

impl Frame {
    /// When its `select!` began, if this run has committed that at `committed_at`.
    pub(crate) fn selects_since(&self, committed_at: Timestamp) -> Timestamp {
        carried(&self.vars, SELECTS_SINCE).unwrap_or(committed_at)
    }

    /// The frame for a run that continues this one. A `select!` remembers when it began.
    pub(crate) fn carried_over(mut self, committed_at: Timestamp) -> Self {
        if self.fan_in == FanIn::Select {
            carry(&mut self.vars, SELECTS_SINCE, &committed_at);
        }
        self
    }
}

fn carried<T: de::DeserializeOwned>(vars: &Vars, variable: VarIndex) -> Option<T> {
    let (_, value) = vars.iter().rev().take(2).find(|(index, _)| *index == variable)?;
    codec::unpack(value.bytes()?, "a variable of the runtime").ok()
}

fn carry(vars: &mut Vars, variable: VarIndex, value: &impl Serialize) {
    if let Err(at) = vars.binary_search_by_key(&variable, |(index, _)| *index) {
        vars.insert(at, (variable, Value::Inline(codec::pack(value))));
    }
}

impl Fork {
    /// Writes the `Err`s in a wide fan-out as returned values. The release a21105e would refuse them, and it knows no other
    /// form of [`FanIn::fails_fast`].
    pub(crate) fn readable_by_all(mut self) -> Self {
        let is_wide = self.fan_in.fails_fast() && self.fan_in.limit().is_none();
        for branch in self.branches.iter_mut().filter(|_| is_wide) {
            if let Continuation::Err(value) = branch {
                *branch = Continuation::Return(value.clone());
            }
        }
        self
    }
}

impl From<Fork> for Continuation {
    fn from(fork: Fork) -> Self {
        Continuation::Fork(fork)
    }
}

impl Continuation {
    /// The calls that it starts at once, and the fan-out that they are branches of. `None` if it starts anything else.
    pub(crate) fn calls(&self) -> Option<(Vec<&Call>, Option<&Fork>)> {
        match self {
            Continuation::Call(call) => Some((vec![call], None)),
            Continuation::Fork(
                fork @ Fork { fan_in: FanIn::All { launch: Launch::AtOnce, .. } | FanIn::FirstOk(_), .. },
            ) => {
                let calls = fork.branches.iter().map(|branch| match branch {
                    Continuation::Call(call) => Some(call),
                    _ => None,
                });
                Some((calls.collect::<Option<_>>()?, Some(fork)))
            }
            _ => None,
        }
    }

    /// Visits the parts, outermost first, each with the fan-outs of this continuation around it.
    ///
    /// # Errors
    /// The first error of the visitor, which ends the visit.
    pub(crate) fn visit<'c, E>(
        &'c self,
        visitor: &mut impl FnMut(&[&'c Fork], Part<'c>) -> Result<(), E>,
    ) -> Result<(), E> {
        fn visit<'c, E>(
            part: &'c Continuation,
            around: &mut Vec<&'c Fork>,
            visitor: &mut impl FnMut(&[&'c Fork], Part<'c>) -> Result<(), E>,
        ) -> Result<(), E> {
            match part {
                Continuation::Call(call) => visitor(around, Part::Call(call)),
                Continuation::Return(_) => visitor(around, Part::End { is_err: false }),
                Continuation::Err(_) => visitor(around, Part::End { is_err: true }),
                Continuation::Failed(_) => visitor(around, Part::Failure),
                Continuation::Answer => visitor(around, Part::Answer),
                Continuation::Fork(fork) => {
                    visitor(around, Part::FanOut(fork))?;
                    around.push(fork);
                    let visited = fork.branches.iter().try_for_each(|branch| visit(branch, around, visitor));
                    around.pop();
                    visited
                }
            }
        }
        visit(self, &mut Vec::new(), visitor)
    }

    /// Visits the parts, outermost first, each with the number of fan-outs of this continuation around it.
    pub(crate) fn visit_mut<'c>(&'c mut self, visitor: &mut impl FnMut(usize, PartMut<'c>)) {
        fn visit<'c>(part: &'c mut Continuation, depth: usize, visitor: &mut impl FnMut(usize, PartMut<'c>)) {
            match part {
                Continuation::Call(call) => visitor(depth, PartMut::Call(call)),
                Continuation::Return(value) | Continuation::Err(value) => visitor(depth, PartMut::End(value)),
                Continuation::Failed(_) | Continuation::Answer => {}
                Continuation::Fork(Fork { vars, branches, .. }) => {
                    let first_calls = branches.iter().filter_map(Continuation::first_call);
                    let first_calls = first_calls.map(|call| call.node).collect();
                    visitor(depth, PartMut::FanOut { vars, first_calls });
                    branches.iter_mut().for_each(|branch| visit(branch, depth + 1, visitor));
                }
            }
        }
        visit(self, 0, visitor);
    }

    /// Visits the fan-outs, outermost first, each with the branch indexes and loop counters down to it.
    /// `path` holds those around this continuation.
    pub(crate) fn visit_fan_outs(&mut self, path: &[u32], visitor: &mut impl FnMut(&[u32], &mut Fork)) {
        let Continuation::Fork(fork) = self else { return };
        let mut path = [path, &fork.turns].concat();
        visitor(&path, fork);
        for (index, branch) in (0..).zip(&mut fork.branches) {
            path.push(index);
            branch.visit_fan_outs(&path, visitor);
            path.pop();
        }
    }

    /// Starts the time limit of every call with `within` at `since`. No limit ends after the deadline of the
    /// run.
    pub(crate) fn begin_times(&mut self, since: Timestamp, deadline: Timestamp) {
        self.visit_fan_outs(&[], &mut |_, fork| {
            if let FanIn::Wait { wait, .. } = &mut fork.fan_in
                && wait.lasts_ms > 0
            {
                wait.until = Some(since.saturating_add(wait.lasts_ms).min(deadline));
            }
        });
    }

    /// Visits the fan-outs, innermost first.
    ///
    /// # Errors
    /// The first error of the visitor, which ends the visit.
    pub(crate) fn visit_inner_first<E>(
        &mut self,
        visitor: &mut impl FnMut(&mut Fork) -> Result<(), E>,
    ) -> Result<(), E> {
        let Continuation::Fork(fork) = self else { return Ok(()) };
        fork.branches.iter_mut().try_for_each(|branch| branch.visit_inner_first(visitor))?;
        visitor(fork)
    }

    /// Whether a branch with this continuation ends at once, because it calls nothing.
    pub(crate) fn is_end(&self) -> bool {
        matches!(self, Continuation::Return(_) | Continuation::Err(_) | Continuation::Failed(_))
    }

    /// Whether a branch with this continuation waits for its turn under `at_most`. An `Err` does, or it would stop the
    /// branches before it.
    pub(crate) fn takes_a_turn(&self) -> bool {
        !matches!(self, Continuation::Return(_) | Continuation::Failed(_))
    }

    /// Whether one of its branches has ended with a failure or an `Err`. Its values are in place.
    pub(crate) fn has_failed_branch(&self) -> bool {
        let Continuation::Fork(fork) = self else { return false };
        fork.fan_in.wait().is_none()
            && fork.branches.iter().any(|branch| match branch {
                // Such an arm is disabled, or has lost.
                Continuation::Err(_) if fork.fan_in == FanIn::Select => false,
                branch => branch.may_be_err() || branch.has_failed_branch(),
            })
    }

    /// Whether it ends with a failure, an `Err`, or a value that is stored elsewhere.
    pub(crate) fn may_be_err(&self) -> bool {
        match self {
            Continuation::Return(value) => value.bytes().is_none_or(|bytes| codec::is_err(bytes)),
            other => other.is_end(),
        }
    }

    /// Whether a fan-out in it starts only some of its branches at once.
    pub(crate) fn is_limited(&self) -> bool {
        let found = self.visit(&mut |_, part| match part {
            Part::FanOut(fork) if fork.fan_in.limit().is_some() => Err(()),
            _ => Ok(()),
        });
        found.is_err()
    }

    /// The first call that it starts, if it starts any.
    pub(crate) fn first_call(&self) -> Option<&Call> {
        match self {
            Continuation::Call(call) => Some(call),
            Continuation::Fork(fork) => fork.branches.iter().find_map(Continuation::first_call),
            Continuation::Return(_)
            | Continuation::Err(_)
            | Continuation::Failed(_)
            | Continuation::Answer => None,
        }
    }

    /// Whether the continuation begins with a wait, or with branches that include one.
    pub(crate) fn waits(&self) -> bool {
        let Continuation::Fork(fork) = self else { return false };
        fork.fan_in.wait().is_some() || fork.branches.iter().any(Continuation::waits)
    }

    /// How many calls, and branches without a call, the continuation starts at once.
    pub(crate) fn width(&self) -> usize {
        match self {
            Continuation::Fork(Fork { branches, fan_in, .. }) => {
                let at_once = fan_in.limit().map_or(usize::MAX, |limit| limit.at_once as usize);
                let ends = branches.iter().filter(|branch| branch.is_end()).count();
                let sizes = branches.iter().zip(sizes(branches, 0, fan_in.chunk()));
                let others = sizes.filter(|(branch, _)| !branch.is_end()).take(at_once);
                (ends + others.map(|(_, size)| size).sum::<usize>()).max(1)
            }
            _ => 1,
        }
    }

    /// How many bytes the continuation passes on, including values that are stored elsewhere.
    pub(crate) fn bytes(&self) -> u64 {
        fn stored(part: &Continuation) -> u64 {
            let of = |value: &Value| if value.bytes().is_some() { 0 } else { value.len() };
            let all = |vars: &Vars| vars.iter().map(|(_, value)| of(value)).sum::<u64>();
            match part {
                Continuation::Call(call) => of(&call.args) + all(&call.vars),
                Continuation::Return(value) | Continuation::Err(value) => of(value),
                Continuation::Fork(fork) => all(&fork.vars) + fork.branches.iter().map(stored).sum::<u64>(),
                Continuation::Failed(_) | Continuation::Answer => 0,
            }
        }
        codec::pack(self).len() as u64 + stored(self)
    }

    /// All values in it.
    pub(crate) fn values_mut(&mut self) -> Vec<&mut Value> {
        let mut values = Vec::new();
        self.visit_mut(&mut |_, part| match part {
            PartMut::Call(Call { args, vars, .. }) => {
                values.push(args);
                values.extend(vars.iter_mut().map(|(_, value)| value));
            }
            PartMut::FanOut { vars, .. } => values.extend(vars.iter_mut().map(|(_, value)| value)),
            PartMut::End(value) => values.push(value),
        });
        values
    }
}

/// How many calls, and branches without a call, each of these branches starts at once. The first branch has
/// the index `first`. If one invocation brings several calls, only the first of them counts.
pub(crate) fn sizes(
    branches: &[Continuation],
    first: u32,
    chunk: Option<u32>,
) -> impl Iterator<Item = usize> {
    let mut counted = None;
    (first..).zip(branches).map(move |(index, branch)| {
        let chunk = chunk.filter(|_| matches!(branch, Continuation::Call(_)));
        let Some(chunk) = chunk.map(|chunk| index / chunk.max(1)) else { return branch.width() };
        usize::from(counted.replace(chunk) != Some(chunk))
    })
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use bytes::Bytes;

    use super::*;
    use crate::wire::fan_in::AtMost;

    fn value(text: &'static str) -> Value {
        Value::Inline(Bytes::from_static(text.as_bytes()))
    }

    fn call(node: u16) -> Continuation {
        let (args, vars) = (value("args"), vec![(VarIndex(0), value("var"))]);
        Continuation::Call(Call { node: NodeIndex(node), turns: vec![], args, vars, gathers: None })
    }

    fn fork(join: u16, turns: &[u32], branches: Vec<Continuation>) -> Continuation {
        let vars = vec![(VarIndex(1), value("shared"))];
        Fork { join: NodeIndex(join), turns: turns.to_vec(), vars, branches, ..Fork::default() }.into()
    }

    /// A call, and a fan-out whose branches are an end and a call in a loop.
    fn nested() -> Continuation {
        fork(9, &[4], vec![call(1), fork(8, &[5], vec![Continuation::Return(value("end")), call(2)])])
    }

    #[test]
    fn each_part_is_visited_once_with_what_is_around_it() {
        let mut seen = Vec::new();
        let continuation = nested();
        let visited: Result<(), Infallible> = continuation.visit(&mut |around, part| {
            let joins: Vec<_> = around.iter().map(|fork| fork.join.0).collect();
            seen.push(match part {
                Part::Call(call) => (joins, format!("call {}", call.node)),
                Part::FanOut(fork) => (joins, format!("fork {}", fork.join)),
                Part::End { .. } | Part::Failure | Part::Answer => (joins, "end".to_owned()),
            });
            Ok(())
        });
        assert_eq!(visited, Ok(()));
        let expected: [(&[u16], _); 5] =
            [(&[], "fork 9"), (&[9], "call 1"), (&[9], "fork 8"), (&[9, 8], "end"), (&[9, 8], "call 2")];
        let expected = expected.map(|(around, part)| (around.to_vec(), part.to_owned()));
        assert_eq!(seen, expected);
        let mut count = 0;
        let stopped = continuation.visit(&mut |_, _| {
            count += 1;
            if count == 2 { Err(()) } else { Ok(()) }
        });
        assert_eq!((stopped, count), (Err(()), 2));
    }

    #[test]
    fn a_fan_out_is_named_by_what_is_around_it() {
        let mut paths = Vec::new();
        nested().visit_fan_outs(&[7], &mut |path, fork| paths.push((path.to_vec(), fork.join.0)));
        assert_eq!(paths, [(vec![7, 4], 9), (vec![7, 4, 1, 5], 8)]);
    }

    #[test]
    fn every_value_is_found() {
        let mut continuation = nested();
        // Two fan-outs with a variable each, two calls with arguments and a variable, an end.
        assert_eq!(continuation.values_mut().len(), 2 + 2 * 2 + 1);
        assert_eq!((continuation.width(), continuation.first_call().map(|call| call.node.0)), (3, Some(1)));
        assert_eq!(fork(0, &[], vec![]).width(), 1);
    }

    #[test]
    fn what_waits_for_its_turn_is_not_started_at_once() {
        let branches = vec![call(1), Continuation::Return(value("end")), call(1), nested(), call(1)];
        let limited = |at_once| {
            let fan_in = FanIn::all(Launch::Limited(AtMost { at_once, ..AtMost::default() }), None);
            Continuation::from(Fork { branches: branches.clone(), fan_in, ..Fork::default() })
        };
        let widths: Vec<_> = (1..5).map(|at_once| limited(at_once).width()).collect();
        // The end, and calls; the third is a fan-out of three.
        assert_eq!(widths, [2, 3, 6, 7]);
        assert!(limited(1).is_limited() && !nested().is_limited());
    }

    #[test]
    fn calls_that_one_invocation_brings_count_once() {
        let branches = vec![call(1), call(1), Continuation::Return(value("end")), call(1), call(1), nested()];
        let of = |first| sizes(&branches, first, Some(2)).collect::<Vec<_>>();
        assert_eq!(of(0), [1, 0, 1, 1, 1, 3]);
        assert_eq!(of(1), [1, 1, 1, 1, 0, 3]);
        let fan_in = FanIn::all(Launch::Chunks(2), None);
        let together = Fork { branches, fan_in, ..Fork::default() };
        assert_eq!(Continuation::from(together).width(), 7);
    }

    #[test]
    fn fan_outs_are_visited_from_the_inside_too() {
        let mut joins = Vec::new();
        let visited: Result<(), Infallible> = nested().visit_inner_first(&mut |fork| {
            joins.push(fork.join.0);
            Ok(())
        });
        assert_eq!((visited, joins), (Ok(()), vec![8, 9]));
    }
}
