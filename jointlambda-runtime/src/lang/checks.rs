//! What must hold for the values of one workflow: each type can be checked, no variable is read in an order that changes, and each
//! stored variable is read whole.

use std::sync::OnceLock;

use super::machine::{Code, Types};
use crate::{
    codec::{
        lossless::{self, TryRead},
        shape::{Order, Survey},
    },
    definition::StateIndex,
    error::Fault,
    wire::envelope::{Frame, Vars},
};

/// The checks of a workflow. They are prepared together with its hash.
pub struct Checks(OnceLock<Prepared>);

/// A part of a variable whose elements the workflow may go through both before and after a call.
pub struct Reread {
    /// The index of the variable.
    pub var: u16,
    /// The name of the field. It is empty for the whole variable.
    pub field: &'static str,
    /// Whether the workflow may go through anything inside that part too.
    pub is_deep: bool,
    /// If the macro cannot see the first reading: the variable that keeps its result. Only a list can keep an order.
    pub kept_in: Option<u16>,
}

struct Prepared {
    /// Why the workflow may start no run.
    refusal: Option<Fault>,
    /// The variables whose order the workflow depends on.
    reordered: Vec<(u16, Fault)>,
    /// The variables whose type can change without a new hash.
    open: Vec<(u16, TryRead)>,
}

impl Checks {
    /// Checks that are not prepared yet.
    #[expect(clippy::new_without_default, reason = "only a `static` is made with it")]
    pub const fn new() -> Self {
        Checks(OnceLock::new())
    }

    /// Registers the types of a workflow, and looks for reasons to refuse the workflow.
    pub(super) fn prepare(&self, workflow: &str, code: &Code, types: &Types) {
        let mut refusal = None;
        let mut open = Vec::new();

        for (index, comparer) in (0..).zip(&types.comparers) {
            let Some(check) = lossless::register(*comparer, types.doubtful) else { continue };
            refusal = refusal.or_else(|| check.refusal(&format!("the values of the workflow `{workflow}`")));

            let is_open_variable = check.is_open && usize::from(index) < code.vars.len();
            open.extend(comparer.read_variable.filter(|_| is_open_variable).map(|read| (index, read)));
        }

        let reordered: Vec<_> = types
            .rereads
            .iter()
            .filter_map(|reread| Some((reread.var, reread.refusal(workflow, code, types)?)))
            .collect();
        let refusal = refusal.or_else(|| reordered.first().map(|(_, fault)| fault.clone()));
        _ = self.0.set(Prepared { refusal, reordered, open });
    }

    /// Why the workflow may start no run, if there is a reason.
    pub(crate) fn refusal(&self) -> Option<Fault> {
        self.0.get()?.refusal.clone()
    }
}

impl Code {
    /// Checks that the glue may read its variables if it begins in a state.
    pub(crate) fn check_orders(&self, state: StateIndex) -> Result<(), Fault> {
        let mut reordered = self.checks.0.get().into_iter().flat_map(|checks| &checks.reordered);
        reordered.find(|(var, _)| self.reads_in(state, *var)).map_or(Ok(()), |(_, fault)| Err(fault.clone()))
    }

    /// Checks that the glue will ignore nothing of the variables that it reads from a state on. It skips those that are not fetched.
    pub(crate) fn check_variables(
        &self,
        state: StateIndex,
        frames: &[Frame],
        vars: &Vars,
    ) -> Result<(), Fault> {
        let open = self.checks.0.get().into_iter().flat_map(|checks| &checks.open);

        for (var, read) in open.filter(|(var, _)| self.reads_in(state, *var)) {
            let mut all = vars.iter().chain(frames.iter().rev().flat_map(|frame| &frame.vars));
            let Some(bytes) = all.find(|(index, _)| index.0 == *var).and_then(|(_, value)| value.bytes())
            else {
                continue;
            };

            // The glue reports any other fault, if it gets to the variable.
            if let Err(fault @ Fault::Unreadable { .. }) = read(bytes, self.vars[usize::from(*var)]) {
                return Err(fault);
            }
        }
        Ok(())
    }

    fn reads_in(&self, state: StateIndex, var: u16) -> bool {
        self.reads.get(usize::from(state)).is_some_and(|reads| reads.contains(&var))
    }
}

impl Reread {
    /// The fault, if the part has another order after a call.
    fn refusal(&self, workflow: &str, code: &Code, types: &Types) -> Option<Fault> {
        let survey_of = |var: u16| Survey::of(types.shapes[usize::from(var)]);
        let survey = survey_of(self.var);

        let harmful_order = if self.is_deep { Order::HashedInside } else { Order::Hashed };
        let is_harmful = survey.order_of(self.field) >= harmful_order
            && self.kept_in.is_none_or(|var| survey_of(var).has_list);

        is_harmful.then(|| Fault::Unreadable {
            what: format!("`{}` of the workflow `{workflow}`", code.vars[usize::from(self.var)]),
            why: format!(
                "the workflow may go through its elements before and after a call, and a `HashMap` or `HashSet` has another order \
                 after each call: use a `BTreeMap` or `BTreeSet` in `{}`",
                lossless::short_name(survey.name)
            ),
        })
    }
}
