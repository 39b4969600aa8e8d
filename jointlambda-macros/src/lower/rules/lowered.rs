//! Rules that can be checked only after the body has become states.

use crate::{
    diagnostics::Diagnostics,
    lower::{Lowered, Var, VarSet},
    model::Model,
};

/// Refuses mutable borrows that would be stored.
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
                     note: the code after the call may run in another process, which has only a copy of the borrowed value\n\
                     help: after the call, use the original variable instead of the `&mut` borrow"
                ),
            );
        }
    }
}

/// Refuses names in `show(…)` that are no variables.
pub(in crate::lower) fn check_shown(model: &Model, lowered: &Lowered, diagnostics: &mut Diagnostics) {
    for name in &model.workflow.show {
        if !lowered.shown.iter().any(|&var| lowered.vars[var].is_named(name)) {
            diagnostics.error(name, format!("`{name}` is neither a parameter nor a variable of the workflow function's outermost block\n\
                note: `show(…)` can publish only those parameters and variables\n\
                help: declare it there, with `let mut {name} = …;`"));
        }
    }
}
