//! What envelopes and rows hold: names, values and continuations.

use std::fmt;

use crate::shapes::{BRANCHES, Cloud, END, NodeIndex, START};

/// The highest number that can be drawn.
pub(crate) const MAX_DRAW: u8 = 3;

/// The name of an instance. The run is 0, or 1 for the run that continues a failed one. A mutation draws
/// other numbers.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) run: u8,
    pub(crate) node: NodeIndex,
    pub(crate) branch: u8,
}

impl Name {
    pub(crate) fn top(run: u8, node: NodeIndex) -> Self {
        Name { run, node, branch: 0 }
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node {
            START => write!(f, "start"),
            END => write!(f, "end"),
            node => write!(f, "{node}#{}", self.branch),
        }?;
        if self.run > 0 { write!(f, " of run {}", self.run) } else { Ok(()) }
    }
}

/// A value, described by the numbers drawn for it. Each execution of a user function and of its glue draws
/// its own numbers, so that two copies never agree by chance.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Data(u32);

impl Data {
    /// The result of a function and its glue.
    pub(crate) fn drawn(user: u8, arm: u8, glue: u8) -> Self {
        Data(u32::from(user << 1 | arm | glue << 3))
    }

    /// The arm that a function's outcome chooses.
    pub(crate) fn arm(self) -> usize {
        (self.0 & 1) as usize
    }

    /// The same outcome after another execution of the glue.
    pub(crate) fn glued(self, glue: u8) -> Self {
        Data(self.0 & !(3 << 3) | u32::from(glue) << 3)
    }

    /// The numbers in a function's result, one bit each.
    pub(crate) fn draws(self) -> u8 {
        1 << (self.0 >> 1 & 3) | self.glue_draw()
    }

    /// The number that the glue drew, as a bit.
    pub(crate) fn glue_draw(self) -> u8 {
        1 << (self.0 >> 3 & 3)
    }

    /// The result of the glue after a fan-in. A missing branch counts as zero.
    pub(crate) fn joined(branches: [Option<Data>; BRANCHES], glue: u8) -> Self {
        let one = |data: Option<Data>| data.map_or(0, |data| data.0 + 1);
        Data(one(branches[0]) << 16 | one(branches[1]) << 8 | u32::from(glue) << 3)
    }
}

impl fmt::Debug for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{:x}", self.0)
    }
}

/// The end of a branch, a run or an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Ended {
    Returned(Data),
    Failed,
    Cancelled,
}

/// What follows an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Continuation {
    /// A call.
    Call {
        /// The node to call.
        node: NodeIndex,
        /// The input.
        data: Data,
    },
    /// A fan-out.
    Fork {
        /// The fan-in.
        join: NodeIndex,
        /// The number of branches.
        of: u8,
        /// The first node of each branch.
        first: NodeIndex,
        /// The input of each branch.
        data: Data,
    },
    /// The rest of a fan-out of a failed run.
    Rest {
        /// The fan-in.
        join: NodeIndex,
        /// The input of the fan-out.
        data: Data,
        /// The rest of each branch.
        branches: [Option<Left>; BRANCHES],
    },
    /// The end of the branch or run.
    Return(Data),
}

/// The rest of a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Left {
    Call { node: NodeIndex, data: Data },
    Return(Data),
}

impl Continuation {
    /// The fan-in of a fan-out, and its branches.
    pub(crate) fn branches(self) -> Option<(NodeIndex, [Option<Left>; BRANCHES])> {
        match self {
            Continuation::Fork { join, of, first: node, data } => {
                let branch = |index| (index < usize::from(of)).then_some(Left::Call { node, data });
                Some((join, std::array::from_fn(branch)))
            }
            Continuation::Rest { join, branches, .. } => Some((join, branches)),
            Continuation::Call { .. } | Continuation::Return(_) => None,
        }
    }

    pub(crate) fn data(self) -> Data {
        match self {
            Continuation::Call { data, .. }
            | Continuation::Fork { data, .. }
            | Continuation::Rest { data, .. }
            | Continuation::Return(data) => data,
        }
    }

    pub(crate) fn with(mut self, new: Data) -> Self {
        match &mut self {
            Continuation::Call { data, .. }
            | Continuation::Fork { data, .. }
            | Continuation::Rest { data, .. }
            | Continuation::Return(data) => {
                *data = new;
            }
        }
        self
    }
}

/// The body of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Body {
    Next(Continuation),
    Ended(Ended),
}

/// The event of the copy that decided an outcome: the instance that the event is for, and the event's number.
/// `None` for a client or a sweep, which have no event, and for an event that no longer exists.
pub(crate) type Stamp = Option<(Name, u8)>;

/// The decided outcome of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Settled {
    Next(Continuation),
    Ended(Ended),
}

impl From<Body> for Settled {
    fn from(body: Body) -> Self {
        match body {
            Body::Next(continuation) => Settled::Next(continuation),
            Body::Ended(ended) => Settled::Ended(ended),
        }
    }
}

/// The key of a row: its table, the instance, and whether it is a join row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Key {
    pub(crate) cloud: Cloud,
    pub(crate) name: Name,
    pub(crate) join: bool,
}

impl Key {
    /// The run row, with the start and the end of the run.
    pub(crate) fn run(run: u8) -> Self {
        Key { cloud: 0, name: Name::top(run, START), join: false }
    }
}
