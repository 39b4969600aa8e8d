//! Finds the variables that can get back the names that the user gave them.
//!
//! `rename` gives every variable a unique name, for the passes. But one state nearly always has only one
//! variable of a name, or several one after another. Then the user's name means the same as in the source. So
//! `assert!`, `stringify!`, the user's macros and rustc's messages see the names that the user wrote.

use std::collections::{BTreeMap, HashMap};

use syn::Stmt;

use super::{
    Lowered, Op, Over, SeqId, StateId, Var, VarId, VarSet,
    arm::{Arm, arm_of, used_by},
    format::unraw,
};
use crate::diagnostics::Diagnostics;

/// The names to give back in the code of a state: from ours to the user's.
pub(crate) fn restored_names(lowered: &Lowered, state: StateId, arm: &Arm) -> HashMap<String, String> {
    if !arm.mentions.iter().any(|&var| is_renamed(&lowered.vars[var])) {
        return HashMap::new();
    }
    let names = restore(lowered, state, arm, None);
    // If a macro would miss a name, only the variables in macros get theirs back.
    if lost(lowered, arm, &names).is_some() {
        return restore(lowered, state, arm, Some(&arm.named));
    }
    names
}

/// Refuses a macro that may look at the name of a variable, if the variable cannot get that name back.
pub(super) fn check(lowered: &Lowered, diagnostics: &mut Diagnostics) {
    let lost = lowered.order.iter().find_map(|&state| {
        let arm = Some(arm_of(lowered, state)).filter(|arm| !arm.named.is_empty())?;
        lost(lowered, &arm, &restored_names(lowered, state, &arm))
    });
    if let Some(Var { ident, user: Some(user), .. }) = lost {
        diagnostics.error(
            ident,
            format!("a macro may depend on the name `{user}`, which something else has there too\n\
                note: jointlambda renames a variable that shadows another, and your macro would see the new name\n\
                help: give this variable another name"),
        );
    }
}

fn is_renamed(var: &Var) -> bool {
    var.user.as_ref().is_some_and(|user| *user != unraw(&var.ident))
}

/// A variable that does not get its name back, though a macro may look at it.
fn lost<'a>(lowered: &'a Lowered, arm: &Arm, names: &HashMap<String, String>) -> Option<&'a Var> {
    let mut named = arm.named.iter().map(|&var| &lowered.vars[var]);
    named.find(|var| is_renamed(var) && !names.contains_key(&unraw(&var.ident)))
}

/// Gives names back to all variables, or to those in `only`.
fn restore(lowered: &Lowered, state: StateId, arm: &Arm, only: Option<&VarSet>) -> HashMap<String, String> {
    let mut restorer = NameRestorer { lowered, arm, only, names: HashMap::new(), is_sure: true };
    let mut seen = Seen::new();
    let from_before: Vec<VarId> = arm
        .mentions
        .iter()
        .copied()
        .filter(|var| !arm.binds.contains(var) && !arm.declares.contains(var))
        .collect();
    // Variables that keep their names come first.
    let (renamed, kept): (Vec<VarId>, Vec<VarId>) =
        from_before.iter().copied().partition(|&var| is_renamed(&lowered.vars[var]));
    let all: VarSet = from_before.into_iter().collect();
    kept.into_iter().chain(renamed).for_each(|var| restorer.bind(var, &all, &mut seen));
    restorer.seq(lowered.states[state].seq, seen);
    if restorer.is_sure { restorer.names } else { HashMap::new() }
}

/// The variable that each of the user's names means.
type Seen<'a> = BTreeMap<&'a str, VarId>;

struct NameRestorer<'a> {
    lowered: &'a Lowered,
    arm: &'a Arm,
    only: Option<&'a VarSet>,
    names: HashMap<String, String>,
    /// `false` if a variable that keeps its name hides another. Then no names are given back.
    is_sure: bool,
}

impl<'a> NameRestorer<'a> {
    /// Notes a variable that is visible from here on. Code after this uses the variables in `later`.
    fn bind(&mut self, var: VarId, later: &VarSet, seen: &mut Seen<'a>) {
        let Var { ident, user: Some(user), .. } = &self.lowered.vars[var] else { return };
        let is_kept = *user == unraw(ident);
        let may_have_it = is_kept || self.only.is_none_or(|only| only.contains(&var));
        if !may_have_it || self.arm.others.contains(user) {
            return;
        }
        let hides = seen.get(&**user).is_some_and(|other| *other != var && later.contains(other));
        if hides {
            self.is_sure &= !is_kept;
            return;
        }
        if !is_kept {
            self.restore(var);
        }
        seen.insert(user, var);
    }

    fn restore(&mut self, var: VarId) {
        let Var { ident, user: Some(user), .. } = &self.lowered.vars[var] else { return };
        // A jump, or the place that replaces a `&mut` parameter, may need a variable that is hidden in the source.
        let has_the_name = |outer: &Var| {
            outer.user.as_ref() == Some(user)
                && (!is_renamed(outer) || self.names.contains_key(&unraw(&outer.ident)))
        };
        let hides = self.arm.inner_over_outer.iter().any(|&(inner, outer)| {
            inner == var && self.arm.mentions.contains(&outer) && has_the_name(&self.lowered.vars[outer])
        });
        if hides {
            self.is_sure &= *user != unraw(ident);
        } else if !self.arm.others.contains(user) && syn::parse_str::<syn::Ident>(user).is_ok() {
            self.names.insert(unraw(ident), user.clone());
        }
    }

    /// Variables that a piece of glue binds inside are visible only there, as in the source.
    fn inside(&mut self, binds: &VarSet) {
        binds.iter().for_each(|&var| self.restore(var));
    }

    fn seq(&mut self, seq: SeqId, mut seen: Seen<'a>) {
        let ops = &self.lowered.seqs[seq].ops;
        let mut later = vec![VarSet::new()];
        for op in ops.iter().skip(1).rev() {
            let mut used = used_by(self.lowered, op);
            used.extend(later.last().into_iter().flatten());
            later.push(used);
        }
        for (op, later) in ops.iter().zip(later.iter().rev()) {
            self.op(op, later, &mut seen);
        }
    }

    fn used_in(&self, seq: SeqId) -> VarSet {
        self.lowered.seqs[seq].ops.iter().flat_map(|op| used_by(self.lowered, op)).collect()
    }

    /// Visits a sequence that sees the variables in `binds`.
    fn after(&mut self, binds: &VarSet, seq: SeqId, seen: &Seen<'a>) {
        let (mut seen, used) = (seen.clone(), self.used_in(seq));
        binds.iter().for_each(|&var| self.bind(var, &used, &mut seen));
        self.seq(seq, seen);
    }

    fn op(&mut self, op: &Op, later: &VarSet, seen: &mut Seen<'a>) {
        let names = &self.lowered.names;
        match op {
            Op::Outcome { pat, .. } => {
                names.of_pat(pat).binds.iter().for_each(|&var| self.bind(var, later, seen));
            }
            Op::Glue(Stmt::Local(local)) => {
                let binds = names.of_pat(&local.pat).binds;
                let all = names.of_stmt(&Stmt::Local(local.clone())).binds;
                self.inside(&all.difference(&binds).copied().collect());
                binds.iter().for_each(|&var| self.bind(var, later, seen));
            }
            Op::Glue(stmt) => self.inside(&names.of_stmt(stmt).binds),
            Op::LetElse { local, otherwise } => {
                let binds = names.of_pat(&local.pat).binds;
                self.inside(&names.of_local(local).binds.difference(&binds).copied().collect());
                self.seq(*otherwise, seen.clone());
                binds.iter().for_each(|&var| self.bind(var, later, seen));
            }
            Op::Block { body, .. } => self.seq(*body, seen.clone()),
            Op::If { cond, then, otherwise, .. } => {
                self.after(&names.of_expr(cond).binds, *then, seen);
                self.seq(*otherwise, seen.clone());
            }
            Op::Match { scrutinee, arms, .. } => {
                self.inside(&names.of_expr(scrutinee).binds);
                for (pat, seq) in arms {
                    self.after(&names.of_pat(pat).binds, *seq, seen);
                }
            }
            Op::Call { args, .. } => args.iter().for_each(|arg| self.inside(&names.of_expr(arg).binds)),
            Op::Fork { over: Over::Items { items, pat, branch }, .. } => {
                self.inside(&names.of_expr(items).binds);
                self.after(&names.of_pat(pat).binds, *branch, seen);
            }
            Op::Fork { over: Over::Branches(branches), .. } => {
                branches.iter().for_each(|&branch| self.seq(branch, seen.clone()));
            }
            Op::Value(expr) | Op::Return(expr) | Op::Wait { on: expr, .. } => {
                self.inside(&names.of_expr(expr).binds)
            }
            Op::Branches { .. } | Op::BeginTurn(_) | Op::Goto(_) => {}
        }
    }
}
