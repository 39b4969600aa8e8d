//! Variables that a branch changes, and that are declared outside of it.
//!
//! If no other branch uses such a variable, it is *lent* to the branch, whose states then hold it. If later code reads it,
//! the branch returns it beside its value. That needs a fan-in that waits for the branch.

use std::collections::{BTreeMap, HashSet};

use proc_macro2::Ident;

use super::{
    Lowered, Op, Over, RegionId, StateId, VarId, VarSet,
    arm::{arm_of, mentioned_in},
    changes::{Changes, changed_by},
    live::{self, is_within},
};
use crate::diagnostics::Diagnostics;

/// What is lent to one branch.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Loan {
    pub(super) all: VarSet,
    pub(super) returned: VarSet,
}

pub(super) type Loans = BTreeMap<RegionId, Loan>;

/// Builds the machine, and finds its live variables. Builds it again until it has all the loans that it needs: a returned
/// variable may keep another loan alive.
pub(super) fn settle(build: impl Fn(&Loans) -> Lowered) -> Lowered {
    let mut loans = Loans::new();
    loop {
        let (mut lowered, before) = (build(&loans), loans.clone());
        live::analyse(&mut lowered);
        for (_, var, region) in
            changes(&lowered).into_iter().filter(|(_, var, region)| can_lend(&lowered, *var, *region))
        {
            for region in between(&lowered, region, var) {
                let loan = loans.entry(region).or_default();
                loan.all.insert(var);
                if lowered.regions[region].can_return_loans && is_read_after(&lowered, region, var) {
                    loan.returned.insert(var);
                }
            }
        }
        if loans == before {
            return lowered;
        }
    }
}

/// Refuses changes that other branches or later code would not see, and those that they must not see.
pub(super) fn check(lowered: &Lowered, diagnostics: &mut Diagnostics) {
    let mut reported = HashSet::new();
    for (ident, var, region) in changes(lowered) {
        let (name, branches) =
            (lowered.vars[var].user.as_deref().unwrap_or_default(), between(lowered, region, var));
        let is_lost = |&branch: &RegionId| {
            !lowered.regions[branch].can_return_loans && is_read_after(lowered, branch, var)
        };
        let is_read_after_catch = |&branch: &RegionId| {
            let handler = fork_of(lowered, branch).and_then(|(_, resume)| lowered.states[resume].handler);
            handler.is_some_and(|handler| lowered.states[handler.target.state].live_in.contains(&var))
        };

        let message = if !can_lend(lowered, var, region) {
            format!(
                "a branch cannot change `{name}`, which other branches use, too: each branch runs on its own\n\
                 note: branches may run in different processes, so they share no memory\n\
                 help: return the value from the branch, and combine after the join; give each branch a topic of its own"
            )
        } else if branches.iter().any(is_lost) {
            format!(
                "a branch changes `{name}`, and the code after it would not see that: the branch may be stopped, as in a race or with `fail_fast`, or is `move`\n\
                 note: a branch that is stopped early loses its changes, and a `move` branch changes only a copy\n\
                 help: remove `move` if it has one; otherwise change `{name}` outside of the branch, and for a message write `.next()` as an arm of `select!`"
            )
        } else if branches.iter().any(is_read_after_catch) {
            format!(
                "a branch changes `{name}`, and the code after the `catch` would not see that if a branch fails\n\
                 note: if one branch fails, the changes of all branches are lost\n\
                 help: put a `catch` inside each branch, and not around them; or declare `{name}` inside the `catch`, and return it"
            )
        } else {
            continue;
        };
        // The branches around a change repeat it. Those of one fan-out each get their error.
        if reported.insert((var, message.clone())) || !can_lend(lowered, var, region) {
            diagnostics.error(&ident, message);
        }
    }
    for (changed, after, span) in &lowered.copies {
        if let Some(&var) = changed.intersection(&lowered.states[*after].live_in).next() {
            let name = lowered.vars[var].user.as_deref().unwrap_or_default();
            diagnostics.error(
                *span,
                format!(
                    "`move` makes a copy of `{name}`, which may be changed here while later code reads the original\n\
                     help: remove `move`; to change only a copy, begin with `let mut {name} = {name};`"
                ),
            );
        }
    }
}

/// The variables that a state inside a `catch` may change, and that are read after the `catch`. They have to outlive a
/// panic of the state.
pub(crate) fn held(lowered: &Lowered, id: StateId) -> VarSet {
    let state = &lowered.states[id];
    let Some(handler) = state.handler else { return VarSet::new() };
    let (after, mentioned) = (&lowered.states[handler.target.state].live_in, arm_of(lowered, id).mentions);
    let mut changed = changed_by(lowered, &lowered.seqs[state.seq].ops);
    changed.retain(|var| {
        lowered.vars[*var].mutable
            && lowered.owns(state.region, *var)
            && after.contains(var)
            && mentioned.contains(var)
    });
    changed
}

/// Each place where a branch visibly changes a variable from outside, with that branch.
fn changes(lowered: &Lowered) -> Vec<(Ident, VarId, RegionId)> {
    let mut found = Vec::new();
    for seq in lowered.seqs.iter().filter(|seq| seq.region != RegionId::WORKFLOW) {
        let idents = Changes::of(&lowered.names, |changes| {
            changes.methods = true;
            seq.ops.iter().for_each(|op| changes.op(op));
        });
        for ident in idents {
            let var = lowered.names.find(&ident.to_string());
            let var =
                var.filter(|&var| lowered.vars[var].user.is_some() && lowered.vars[var].region != seq.region);
            // One error is enough for a variable in a branch.
            if let Some(var) = var
                .filter(|&var| found.iter().all(|(_, known, region)| (*known, *region) != (var, seq.region)))
            {
                found.push((ident, var, seq.region));
            }
        }
    }
    found
}

/// This branch, and those around it that are inside the region of the variable.
fn between(lowered: &Lowered, region: RegionId, var: VarId) -> Vec<RegionId> {
    let around = std::iter::successors(Some(region), |&region| lowered.regions[region].parent);
    around.take_while(|&region| region != lowered.vars[var].region).collect()
}

/// The fan-out of a branch, and the state after its fan-in.
fn fork_of(lowered: &Lowered, branch: RegionId) -> Option<(&Over, StateId)> {
    lowered.seqs.iter().flat_map(|seq| &seq.ops).find_map(|op| {
        let Op::Fork { over, resume, .. } = op else { return None };
        over.branches().iter().any(|&seq| lowered.seqs[seq].region == branch).then_some((over, *resume))
    })
}

/// Whether no other branch uses the variable, in any fan-out on the way to this branch.
fn can_lend(lowered: &Lowered, var: VarId, region: RegionId) -> bool {
    between(lowered, region, var).into_iter().all(|branch| {
        let Some((Over::Branches(all), _)) = fork_of(lowered, branch) else { return false };
        let others = all.iter().map(|&seq| lowered.seqs[seq].region).filter(|&other| other != branch);
        let is_used_in = |other| {
            lowered.seqs.with_ids().any(|(id, seq)| {
                is_within(lowered, seq.region, other) && mentioned_in(lowered, id).contains(&var)
            })
        };
        !others.into_iter().any(is_used_in)
    })
}

fn is_read_after(lowered: &Lowered, branch: RegionId, var: VarId) -> bool {
    fork_of(lowered, branch).is_some_and(|(_, resume)| lowered.states[resume].live_in.contains(&var))
}
