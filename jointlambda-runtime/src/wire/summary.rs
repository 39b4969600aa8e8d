//! A continuation without its values: what follows, for a report. It stays in the row when the continuation
//! itself is stored elsewhere. So it outlives the stored data, which is deleted when the run ends.

use serde::{Deserialize, Serialize};

use crate::{
    codec,
    definition::{Definition, NodeIndex},
    error::Fault,
    wire::envelope::{AtMost, Call, Continuation, FanIn, Fork, MAX_LOOPS, Value, Wait},
};

/// The maximum size of a summary that lists its branches, in bytes, because it is kept in a row.
const LONGEST: usize = 1024;
/// The maximum number of branches that one summary describes, nested ones included. A summary is read from a
/// row, and a short one could describe more branches than fit into memory. One branch takes up to 312 bytes,
/// 128 of them for loop counters, so all take less than 50 MB. By default a fan-out has up to 100,000
/// branches.
const MOST: usize = 150_000;

/// The content of a continuation, without its values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Summary {
    #[serde(rename = "c")]
    Call { node: NodeIndex, turns: Vec<u32> },
    #[serde(rename = "f")]
    Fork {
        join: NodeIndex,
        turns: Vec<u32>,
        of: u32,
        /// Runs of equal branches, with their lengths. Empty if there are too many branches to list.
        branches: Vec<(u32, Summary)>,
        /// How many `Ok` branches the fan-in waits for, if not for all.
        first: Option<u32>,
        /// What the fan-in waits for besides its branches.
        wait: Option<Wait>,
        /// How many branches may be under way at once.
        at_once: Option<u32>,
        /// How many branches arrive in one row.
        width: Option<u32>,
    },
    #[serde(rename = "r")]
    Return,
    #[serde(rename = "e")]
    Err,
    #[serde(rename = "a")]
    Answer,
}

impl Summary {
    /// The summary of a continuation. If it is too long, it does not list the branches.
    pub(crate) fn of(continuation: &Continuation) -> Self {
        let mut summary = Summary::draw(continuation);
        if (codec::pack(&summary).len() > LONGEST || summary.size() > MOST)
            && let Summary::Fork { branches, .. } = &mut summary
        {
            branches.clear();
        }
        summary
    }

    fn draw(continuation: &Continuation) -> Self {
        match continuation {
            Continuation::Call(call) => Summary::Call { node: call.node, turns: call.turns.clone() },
            // A failure fits into every row, and is never summarised.
            Continuation::Return(_) | Continuation::Failed(_) => Summary::Return,
            Continuation::Err(_) => Summary::Err,
            Continuation::Answer => Summary::Answer,
            Continuation::Fork(fork) => {
                let mut branches: Vec<(u32, Summary)> = Vec::new();
                for branch in fork.branches.iter().map(Summary::draw) {
                    match branches.last_mut() {
                        Some((count, last)) if *last == branch => *count += 1,
                        _ => branches.push((1, branch)),
                    }
                }
                Summary::Fork {
                    join: fork.join,
                    turns: fork.turns.clone(),
                    of: fork.branches.len() as u32,
                    branches,
                    first: fork.fan_in.first(),
                    wait: fork.fan_in.wait(),
                    at_once: fork.fan_in.limit().map(|limit| limit.at_once),
                    width: fork.fan_in.stored_width(),
                }
            }
        }
    }

    /// A continuation like the summarised one, with empty values, and whether it has all branches of the
    /// original.
    ///
    /// # Errors
    /// [`Fault::Poison`] if the summary has more branches than a workflow can have.
    pub(crate) fn unfold(&self, definition: &Definition) -> Result<(Continuation, bool), Fault> {
        if self.size() > MOST && !matches!(self, Summary::Fork { branches, .. } if branches.is_empty()) {
            return Err(too_many());
        }
        let mut whole = true;
        let continuation = self.unfold_in(definition, &mut whole)?;
        Ok((continuation, whole))
    }

    /// How many branches the summary describes, nested ones included.
    fn size(&self) -> usize {
        match self {
            Summary::Return | Summary::Err | Summary::Answer => 0,
            Summary::Call { turns, .. } | Summary::Fork { turns, .. } if turns.len() > MAX_LOOPS => {
                usize::MAX
            }
            Summary::Call { .. } => 0,
            Summary::Fork { of, branches, .. } => {
                let nested =
                    branches.iter().map(|(count, branch)| branch.size().saturating_mul(*count as usize));
                nested.fold(*of as usize, usize::saturating_add)
            }
        }
    }

    fn unfold_in(&self, definition: &Definition, whole: &mut bool) -> Result<Continuation, Fault> {
        let nothing = || Value::Inline(bytes::Bytes::new());
        Ok(match self {
            Summary::Return => Continuation::Return(nothing()),
            Summary::Err => Continuation::Err(nothing()),
            Summary::Answer => Continuation::Answer,
            Summary::Call { node, turns } => Continuation::Call(Call {
                node: *node,
                turns: turns.clone(),
                args: nothing(),
                vars: Vec::new(),
                gathers: None,
            }),
            Summary::Fork { join, turns, of, branches, first, wait, at_once, width } => {
                if *of > definition.max_branches {
                    return Err(too_many());
                }
                let mut all = Vec::with_capacity(*of as usize);
                for (count, branch) in branches {
                    if *count as usize > *of as usize - all.len() {
                        return Err(too_many());
                    }
                    for _ in 0..*count {
                        all.push(branch.unfold_in(definition, whole)?);
                    }
                }
                *whole &= all.len() == *of as usize;
                all.resize(*of as usize, Continuation::Return(nothing()));
                let limit = at_once.map(|at_once| AtMost { at_once, ..AtMost::default() });
                let fan_in = FanIn::from_fields((*first, *wait, limit, *width, None));
                let fan_in = fan_in.map_err(|why| Fault::Poison(format!("refused a row: {why}")))?;
                let fan_in = fan_in.failing_fast_if(definition.first_of(*join).is_some());
                Fork { join: *join, turns: turns.clone(), vars: Vec::new(), branches: all, fan_in }.into()
            }
        })
    }
}

fn too_many() -> Fault {
    Fault::Poison("refused a row: it has too many branches".to_owned())
}

/// The summary that takes the most memory to unfold. It has the maximum number of branches, each inside the
/// maximum number of loops.
#[cfg(any(test, feature = "testing"))]
pub(crate) fn heaviest() -> Summary {
    const FORKS: u32 = 1_000;
    let turns = || vec![1; MAX_LOOPS];
    let fork = |of, branch| Summary::Fork {
        join: NodeIndex(0),
        turns: turns(),
        of,
        branches: vec![(of, branch)],
        first: None,
        wait: None,
        at_once: None,
        width: None,
    };
    let call = Summary::Call { node: NodeIndex(0), turns: turns() };
    fork(FORKS, fork(MOST as u32 / FORKS - 1, call))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::envelope::MAX_DEPTH;

    const ALL: Definition = Definition::EMPTY;

    fn call(node: NodeIndex, bytes: &'static [u8]) -> Continuation {
        let args = Value::Inline(bytes::Bytes::from_static(bytes));
        Continuation::Call(Call { node, turns: vec![1], args, vars: Vec::new(), gathers: None })
    }

    fn fork(branches: Vec<Continuation>) -> Continuation {
        Continuation::Fork(Fork { join: NodeIndex(2), branches, ..Fork::default() })
    }

    fn summary_of(of: u32, branches: Vec<(u32, Summary)>) -> Summary {
        let (join, turns) = (NodeIndex(2), vec![]);
        Summary::Fork { join, turns, of, branches, first: None, wait: None, at_once: None, width: None }
    }

    #[test]
    fn a_summary_has_the_shape_and_no_values() {
        let one = || {
            fork(vec![
                call(NodeIndex(0), b"secret"),
                call(NodeIndex(0), b"other"),
                fork(vec![call(NodeIndex(1), b"x"); 50]),
            ])
        };
        let summary = Summary::of(&one());
        assert!(codec::pack(&summary).len() < 64);
        let (unfolded, whole) = summary.unfold(&ALL).unwrap();
        assert!(whole);
        assert_eq!(
            unfolded,
            fork(vec![
                call(NodeIndex(0), b""),
                call(NodeIndex(0), b""),
                fork(vec![call(NodeIndex(1), b""); 50])
            ])
        );
    }

    #[test]
    fn a_summary_is_short_whatever_the_branches() {
        let branches = (0..1000).map(|i| call(NodeIndex(i % 2), b"")).collect();
        let summary = Summary::of(&fork(branches));
        assert!(codec::pack(&summary).len() < 64);
        let (unfolded, whole) = summary.unfold(&ALL).unwrap();
        let Continuation::Fork(unfolded) = unfolded else { panic!("a fork") };
        assert_eq!((unfolded.branches.len(), whole), (1000, false));
    }

    #[test]
    fn a_summary_that_nobody_drew_is_refused() {
        let wide = |of, branches| summary_of(of, branches);
        let nested = (0..6).fold(Summary::Return, |inner, _| wide(100, vec![(100, inner)]));
        // This summary has only 3 KB, and is not nested too deeply.
        let call = Summary::Call { node: NodeIndex(0), turns: vec![1; 3000] };
        let long = wide(1000, vec![(1000, wide(100, vec![(100, call)]))]);
        for bad in [wide(u32::MAX, vec![]), wide(3, vec![(4, Summary::Return)]), nested, long] {
            assert!(matches!(bad.unfold(&ALL), Err(Fault::Poison(_))), "{bad:?}");
        }
    }

    #[test]
    fn what_is_nested_deeper_than_fan_outs_can_be_is_not_decoded() {
        let nested = |levels| {
            let call = Summary::Call { node: NodeIndex(0), turns: vec![1] };
            (0..levels).fold(call, |inner, _| summary_of(1, vec![(1, inner)]))
        };
        let decoded = |summary: &Summary| codec::unpack::<Summary>(&codec::pack(summary), "a summary");
        assert_eq!(decoded(&nested(MAX_DEPTH)).unwrap(), nested(MAX_DEPTH));
        let refused = decoded(&nested(2 * MAX_DEPTH)).unwrap_err().to_string();
        assert_eq!(refused, "failed to decode a summary: depth limit exceeded");
    }
}
