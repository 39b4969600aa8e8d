//! The kinds of fan-in. In rows and envelopes a kind is five optional fields, in the order of [`Fields`].

use std::borrow::Cow;

use bytes::Bytes;
use jointlambda_providers::bounds::SLOTS;
use serde::{Deserialize, Serialize};

use super::{
    continuation::{FAILS_FAST, Vars},
    value::Value,
};
use crate::{
    id::{Birth, TicketId},
    time::Timestamp,
};

/// What a fan-in waits for.
#[derive(Clone, Debug, PartialEq)]
pub enum FanIn {
    /// All branches.
    All {
        /// How the branches start.
        launch: Launch,
        /// How many branches arrive in one row, if that is fewer than a row can hold: see
        /// `store/payload/leaves.rs`.
        width: Option<u32>,
        /// Whether the first `Err` or failure stops the others: see `extensions/fail_fast/mod.rs`. It is stored as a variable,
        /// which the release a21105e ignores. So its workers wait for all branches.
        fails_fast: bool,
    },
    /// This many branches that are `Ok`.
    FirstOk(u32),
    /// The first branch that is `Ok`, or fails: `select!`. A branch that is disabled ends with an `Err`.
    Select,
    /// A time, signals, or a call with a time limit.
    Wait {
        /// Until when, and for which ticket.
        wait: Wait,
        /// How many signals are enough, if it waits for signals.
        first: Option<u32>,
    },
}

/// How the branches of a fan-out start.
#[derive(Clone, Debug, PartialEq)]
pub enum Launch {
    /// All at once, each by an event of its own.
    AtOnce,
    /// Only some at a time.
    Limited(AtMost),
    /// All at once, up to this many by one event.
    Chunks(u32),
}

/// What a fan-in waits for besides its branches. Its join row is then in the run index of the home cloud,
/// with everything that is needed to continue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// When the fan-in continues, whatever has arrived by then.
    pub until: Option<Timestamp>,
    /// The ticket id. It names the join row, where answers from outside arrive.
    pub ticket: Option<TicketId>,
    /// Whether the fan-in continues within about a second of that time, by an event that the platform delays.
    pub precise: bool,
    /// How long the fan-in waits for a call, in milliseconds. The call's failure names it. 0 for other waits.
    pub lasts_ms: u64,
    /// Set if the answer was ever borrowed by a `select!`. Then several waits in turn may look for it, so each has a
    /// row of its own, and copies the answer from the ticket's row. Also set for children and messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watch: Option<Watch>,
}

/// What a wait watches: an answer that it holds, or another source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Watch {
    /// Another wait may follow.
    #[serde(rename = "b")]
    Borrowed,
    /// This is the last wait for it.
    #[serde(rename = "o")]
    Owned,
    /// The wait has no ticket.
    #[serde(rename = "s")]
    Source(Source),
}

/// Where a wait reads its outcome. It is the same in all branches of a fan-out, so that their summary stays short.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// The end of a child run.
    #[serde(rename = "c")]
    Child(AwaitedChild),
    /// The start of a detached run.
    #[serde(rename = "d")]
    Detached,
    /// A message.
    #[serde(rename = "m")]
    Message(AwaitedMessage),
    /// Another run's acceptance of a message, whose id derives from this.
    #[serde(rename = "s")]
    Send(Birth),
}

/// The child run that a wait is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwaitedChild {
    /// Whether its failure is a value.
    pub is_caught: bool,
    /// Which of its runs counts: the one after this many redrives.
    pub redrives: u8,
    /// Its gate derives from this, and so does its key unless the parent has chosen one.
    pub birth: Birth,
    /// Whether the parent has chosen its key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_chosen_key: bool,
}

/// The message that a wait is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwaitedMessage {
    /// The index of the topic in the workflow.
    pub topic: u16,
    /// How many of its messages the run has read.
    pub position: u32,
    /// How many waits for the topic came before this one.
    pub number: u32,
    /// Whether to close the topic if no message is there.
    pub closes: bool,
}

/// The limit on how many branches of a fan-out are in flight at once. A branch that calls nothing is never
/// in flight.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AtMost {
    /// The limit. This many branches start at once, and each arrival starts one more.
    pub at_once: u32,
    /// For each arrival, the branch that it starts, with that branch's continuation: an encoded list, cut
    /// into parts of equal size. See `wire/at_most.rs`.
    pub rest: Vec<Value>,
    /// How many branches take no turn. It is set only if the fan-out fails fast, which the release a21105e cannot limit.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub idle: u32,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

/// A fan-in as it is stored: `first`, `wait`, `limit`, `width` and `chunk`.
pub(super) type Fields = (Option<u32>, Option<Wait>, Option<AtMost>, Option<u32>, Option<u32>);

impl Default for FanIn {
    fn default() -> Self {
        FanIn::all(Launch::AtOnce, None)
    }
}

impl FanIn {
    /// Waits for all branches, whatever they end with.
    pub fn all(launch: Launch, width: Option<u32>) -> Self {
        FanIn::All { launch, width, fails_fast: false }
    }

    /// Reads the stored form. Refuses a combination that no workflow writes.
    pub(super) fn from_fields(fields: Fields) -> Result<Self, &'static str> {
        Ok(match fields {
            (None, None, None, width, None) => FanIn::all(Launch::AtOnce, width),
            (None, None, Some(limit), width, None) => FanIn::all(Launch::Limited(limit), width),
            (None, None, None, width, Some(size)) => FanIn::all(Launch::Chunks(size), width),
            (Some(first), None, None, None, None) => FanIn::FirstOk(first),
            (Some(1), None, None, Some(0), None) => FanIn::Select,
            (first, Some(wait), None, None, None) => FanIn::Wait { wait, first },
            _ => return Err("its fan-in is of no known kind"),
        })
    }

    /// Reads the stored form, and takes its mark out of the variables.
    pub(super) fn from_stored(fields: Fields, vars: &mut Vars) -> Result<Self, &'static str> {
        let is_marked = vars.pop_if(|(index, _)| *index == FAILS_FAST).is_some();
        Ok(FanIn::from_fields(fields)?.failing_fast_if(is_marked))
    }

    /// The variables of its fan-out, as they are stored.
    pub(super) fn stored_vars<'v>(&self, vars: &'v Vars) -> Cow<'v, Vars> {
        let mut vars = Cow::Borrowed(vars);
        if self.fails_fast() {
            vars.to_mut().push((FAILS_FAST, Value::Inline(Bytes::new())));
        }
        vars
    }

    pub(super) fn failing_fast_if(mut self, is_so: bool) -> Self {
        if let FanIn::All { fails_fast, .. } = &mut self {
            *fails_fast = is_so;
        }
        self
    }

    /// The stored field `width`. Where it is 0, it marks a `select!`.
    pub(super) fn stored_width(&self) -> Option<u32> {
        if *self == FanIn::Select { Some(0) } else { self.width() }
    }

    /// Whether branches race each other, so that some of them may lose.
    pub fn is_race(&self) -> bool {
        matches!(self, FanIn::FirstOk(_) | FanIn::Select) || self.fails_fast()
    }

    /// Whether it waits for all branches, unless one ends with an `Err` or a failure.
    pub fn fails_fast(&self) -> bool {
        matches!(self, FanIn::All { fails_fast: true, .. })
    }

    /// Whether it tells `Ok` from an `Err` or a failure, and so may continue before all branches have arrived.
    pub(crate) fn counts_ok(&self) -> bool {
        self.first().is_some() || self.fails_fast()
    }

    /// How many `Ok` branches are enough, if the fan-in does not wait for all.
    pub fn first(&self) -> Option<u32> {
        match *self {
            FanIn::All { .. } => None,
            FanIn::FirstOk(first) => Some(first),
            FanIn::Select => Some(1),
            FanIn::Wait { first, .. } => first,
        }
    }

    /// What the fan-in waits for besides its branches.
    pub fn wait(&self) -> Option<Wait> {
        if let FanIn::Wait { wait, .. } = *self { Some(wait) } else { None }
    }

    /// The limit on the branches that are in flight at once.
    pub fn limit(&self) -> Option<&AtMost> {
        if let FanIn::All { launch: Launch::Limited(limit), .. } = self { Some(limit) } else { None }
    }

    /// How many branches arrive in one row, if that is fewer than a row can hold.
    pub fn width(&self) -> Option<u32> {
        if let FanIn::All { width, .. } = *self { width } else { None }
    }

    /// How many branches in a row have their arrivals numbered together: see `extensions/fail_fast/turns.rs`.
    pub(crate) fn numbered_together(&self) -> u32 {
        if self.fails_fast() { u32::MAX } else { self.width().map_or(SLOTS, |width| width.clamp(1, SLOTS)) }
    }

    /// How many branches one event brings at most, if it brings several.
    pub fn chunk(&self) -> Option<u32> {
        if let FanIn::All { launch: Launch::Chunks(size), .. } = *self { Some(size) } else { None }
    }

    /// Whether the fan-in may continue while a branch still runs.
    pub(crate) fn may_leave_branches(&self) -> bool {
        !matches!(self, FanIn::All { fails_fast: false, .. })
    }

    /// Lifts the limit, if there is one.
    pub(crate) fn unlimit(&mut self) {
        if let FanIn::All { launch: launch @ Launch::Limited(_), .. } = self {
            *launch = Launch::AtOnce;
        }
    }
}
