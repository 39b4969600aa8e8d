//! Checks how the branches of a fan-out with `chunks(n)` begin.

use std::collections::BTreeSet;

use crate::{
    diagnostics::Diagnostics,
    lower::{Bound, Lowered, NodeId, NodeKind, Op, Over, flow},
    model::Model,
};

/// One invocation brings the first calls of several branches. So each branch must begin with a call, and the
/// called function must be able to run beside others in one process.
pub(in crate::lower) fn check_chunks(model: &Model, lowered: &Lowered, diagnostics: &mut Diagnostics) {
    for op in lowered.seqs.iter().flat_map(|seq| &seq.ops) {
        if let Op::Fork { over: Over::Items { branch, .. }, bound: Some((Bound::Chunks, size)), .. } = op
            && let Some(why) = refused(model, lowered, &flow::begins_with(lowered, *branch))
        {
            // The variable is the macro's own. Without the user's context, rustc would say that the error is
            // in the macro.
            let span = lowered.vars[*size].ident.span().resolved_at(model.workflow.ident.span());
            diagnostics.error(span, why);
        }
    }
}

/// Why branches that begin with these nodes cannot share an invocation.
fn refused(model: &Model, lowered: &Lowered, first: &BTreeSet<NodeId>) -> Option<String> {
    if first.is_empty() {
        return Some(
            "the branches have no call that `chunks` could group into one invocation\nhelp: remove `chunks`"
                .to_owned(),
        );
    }
    first.iter().find_map(|&node| {
        let NodeKind::Call { function, .. } = lowered.nodes[node].kind else {
            return Some(
                "`chunks` starts the first calls of several branches with one invocation, and these branches do not begin with a call\nhelp: begin each branch with a call, or remove `chunks`"
                    .to_owned(),
            );
        };
        let function = &model.functions[function];
        let (name, placement) = (&function.ident, &function.placement);
        if placement.batch.is_some() {
            return Some(format!("`{name}` has `batch`, which already groups its calls\nhelp: remove `chunks`"));
        }
        if placement.limit.is_some() {
            return Some(format!("a call of `{name}` may wait for its limit, so it needs an invocation of its own\n\
                note: `chunks` starts several calls with one invocation, but each of these calls must wait for its own permit\n\
                help: remove `chunks`"));
        }
        placement.at_most_once.then(|| {
            format!("`{name}` has `at_most_once`, so each call needs an invocation of its own\n\
                note: `chunks` starts several calls with one invocation\n\
                help: remove `chunks`")
        })
    })
}
