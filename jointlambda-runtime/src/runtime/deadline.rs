//! The deadline of a run for which nobody has stated one. It follows from the waits of the workflow and of its children.

use std::time::Duration;

use super::{LONGEST, Options, options::DEFAULT_DEADLINE};
use crate::{definition::Waits, lang::untyped::AnyWorkflow};

/// The deadline of a workflow whose waits have no bound.
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// How long a run may wait.
#[derive(Clone, Copy, Default)]
pub(super) struct Waiting {
    /// The time of the waits whose lengths are known.
    known_ms: u64,
    rest: Rest,
}

/// The other waits. A later variant includes the earlier ones.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Rest {
    #[default]
    Nothing,
    /// A time limit around these waits bounds them.
    Endless,
    /// Nothing bounds these waits, because each must fit the deadline when it begins.
    Computed,
}

impl Waiting {
    /// The waits of a workflow, with those of the children that it awaits.
    pub(super) fn of(workflow: AnyWorkflow, options: &Options) -> Self {
        let mut adder = Adder { options, ancestors: Vec::new(), is_recursive: false };
        let once = adder.add_workflow(workflow);
        if adder.is_recursive { once.repeated(None) } else { once }
    }

    /// The default deadline.
    pub(super) fn deadline(self) -> Duration {
        self.deadline_with(YEAR)
    }

    /// The shortest deadline that still does for a redrive.
    pub(super) fn shortest_deadline(self) -> Duration {
        self.deadline_with(YEAR / 2)
    }

    fn deadline_with(self, if_unbounded: Duration) -> Duration {
        let known = DEFAULT_DEADLINE.saturating_add(Duration::from_millis(self.known_ms)).min(LONGEST);
        if self.rest == Rest::Nothing { known } else { known.max(if_unbounded) }
    }

    fn known(known_ms: u64) -> Self {
        Waiting { known_ms, rest: Rest::Nothing }
    }

    fn then(self, next: Waiting) -> Self {
        Waiting { known_ms: self.known_ms.saturating_add(next.known_ms), rest: self.rest.max(next.rest) }
    }

    fn beside(self, other: Waiting) -> Self {
        Waiting { known_ms: self.known_ms.max(other.known_ms), rest: self.rest.max(other.rest) }
    }

    fn repeated(self, times: Option<u64>) -> Self {
        match times {
            Some(times) => Waiting { known_ms: self.known_ms.saturating_mul(times), ..self },
            None if self.known_ms == 0 => self,
            None => Waiting { rest: self.rest.max(Rest::Endless), ..self },
        }
    }

    fn limited(self, limit_ms: u64) -> Self {
        match self.rest {
            // A known wait may begin just before the limit.
            Rest::Endless => Waiting::known(limit_ms.saturating_add(self.known_ms)),
            Rest::Nothing | Rest::Computed => self.beside(Waiting::known(limit_ms)),
        }
    }
}

/// Adds up the waits of a tree of runs.
struct Adder<'o> {
    options: &'o Options,
    /// The workflows on the way to the current one.
    ancestors: Vec<&'static str>,
    /// Whether a workflow awaits itself, directly or through others.
    is_recursive: bool,
}

impl Adder<'_> {
    fn add_workflow(&mut self, workflow: AnyWorkflow) -> Waiting {
        let definition = workflow.definition;
        if self.ancestors.contains(&definition.name) {
            self.is_recursive = true;
            return Waiting::default();
        }

        self.ancestors.push(definition.name);
        let waiting = self.add(&definition.waits, workflow);
        self.ancestors.pop();
        waiting
    }

    fn add(&mut self, waits: &Waits, of: AnyWorkflow) -> Waiting {
        let nothing = Waiting::default();

        match *waits {
            Waits::Time(ms) => Waiting::known(ms),
            Waits::UnknownTime => Waiting { rest: Rest::Computed, ..nothing },
            Waits::Outside => Waiting { rest: Rest::Endless, ..nothing },
            Waits::Child(node) => of
                .code
                .links
                .child_at(node)
                .map_or(nothing, |site| self.add_child(self.options.child_at(site))),
            Waits::Sequence(parts) => parts.iter().fold(nothing, |all, part| all.then(self.add(part, of))),
            Waits::Longest(parts) => parts.iter().fold(nothing, |all, part| all.beside(self.add(part, of))),
            Waits::Repeated(times, part) => self.add(part, of).repeated(times),
            Waits::Limited(limit_ms, part) => self.add(part, of).limited(limit_ms),
        }
    }

    /// A child without a deadline of its own gets that of its parent, which so needs time for the child's waits.
    fn add_child(&mut self, child: AnyWorkflow) -> Waiting {
        match self.options.own_deadline_of_child(child) {
            Some(deadline) => Waiting::known(super::millis(deadline)),
            None => self.add_workflow(child),
        }
    }
}
