//! Rules that can be checked only after the body has become states.

use proc_macro2::Ident;

use crate::{
    diagnostics::Diagnostics,
    lower::{Lowered, Op, Var, VarSet, changes::Changes, mentions::Names},
    model::Model,
};

/// What needs liveness: mutable borrows that would travel, and branches that change what is outside.
pub(in crate::lower) fn check_borrows(lowered: &Lowered, diagnostics: &mut Diagnostics) {
    let mut travels = VarSet::new();
    for state in lowered.order.iter().map(|&id| &lowered.states[id]) {
        travels.extend(state.live_in.iter().copied());
    }
    for &id in &travels {
        let Var { ident, borrows_mutably, user, .. } = &lowered.vars[id];
        if let (true, Some(name)) = (*borrows_mutably, user) {
            diagnostics.error(
                ident,
                format!(
                    "`{name}` borrows mutably, and would live across a call: it would change a copy\n\
                 help: after the call, write the variable that it borrows in its place"
                ),
            );
        }
    }
    let names = &lowered.names;
    for seq in &lowered.seqs {
        for op in &seq.ops {
            for ident in changes_of(names, op) {
                let var = names.find(&ident.to_string()).map(|id| &lowered.vars[id]);
                if let Some(Var { region, user: Some(name), .. }) = var
                    && *region != seq.region
                {
                    diagnostics.error(
                        &ident,
                        format!("a branch cannot change `{name}`, which is declared outside of it: each branch runs on its own\nhelp: return the value from the branch, and combine after the join"),
                    );
                }
            }
        }
    }
}

/// Refuses messages that a branch reads, and names in `show(…)` that are no variables.
pub(in crate::lower) fn check_cursors_and_shown(
    model: &Model,
    lowered: &Lowered,
    diagnostics: &mut Diagnostics,
) {
    for cursor in &lowered.cursors_in_branches {
        diagnostics.error(
            cursor,
            "a branch cannot read messages: each branch runs on its own\n\
             help: read the message before the branches, or write `.next()` by itself as an arm of `select!`",
        );
    }
    for name in &model.workflow.show {
        if !lowered.shown.iter().any(|&var| lowered.vars[var].is_named(name)) {
            diagnostics.error(name, format!("`{name}` is neither a parameter nor a variable of the workflow function's outermost block\n\
                     help: declare it there, with `let mut {name} = …;`"));
        }
    }
}

fn changes_of(names: &Names, op: &Op) -> Vec<Ident> {
    Changes::of(names, |changes| {
        changes.methods = true;
        changes.op(op);
    })
}
