//! Checks where a `#[function(transaction)]` is called.

use crate::{
    diagnostics::Diagnostics,
    lower::{Bound, Lowered, NodeKind, Op, flow},
    model::Model,
};

/// A timeout is decided in another row than the call, so the SQL could commit although the call has timed out. And the
/// calls of a chunk would wait for each other's locks.
pub(in crate::lower) fn check_transactions(model: &Model, lowered: &Lowered, diagnostics: &mut Diagnostics) {
    for op in lowered.seqs.iter().flat_map(|seq| &seq.ops) {
        let Op::Fork { over, bound: Some((bound, value)), .. } = op else { continue };
        let (word, help) = match bound {
            Bound::Within => (
                "within",
                "note: the call could time out, and its SQL could still commit\n\
                 help: give the function a `timeout` instead",
            ),
            Bound::Chunks => (
                "chunks",
                "note: the calls of a chunk would wait for each other's locks\n\
                 help: remove `chunks`, or pass the function a list",
            ),
            _ => continue,
        };
        let branches = over.branches();
        let called =
            branches.iter().flat_map(|branch| flow::begins_with(lowered, *branch)).find_map(|node| {
                let NodeKind::Call { function, .. } = lowered.nodes[node].kind else { return None };
                Some(&model.functions[function]).filter(|function| function.placement.transaction)
            });
        if let Some(function) = called {
            let span = lowered.vars[*value].ident.span().resolved_at(model.workflow.ident.span());
            diagnostics.error(
                span,
                format!(
                    "`{}` commits its own transaction, so it cannot have `{word}`\n{help}",
                    function.ident
                ),
            );
        }
    }
}
