//! Goes through the operations of a state, and through the user's code in each.

use syn::visit::Visit;

use super::{Lowered, Op, Over, SeqId};

/// The operations of a sequence and of all sequences in it, in source order.
pub(super) fn ops(lowered: &Lowered, seq: SeqId) -> Vec<&Op> {
    let mut all = Vec::new();

    for op in &lowered.seqs[seq].ops {
        let inner = match op {
            Op::LetElse { otherwise: inner, .. } | Op::Block { body: inner, .. } => vec![*inner],
            Op::If { then, otherwise, .. } => vec![*then, *otherwise],
            Op::Match { arms, .. } => arms.iter().map(|(_, seq)| *seq).collect(),
            Op::Fork { over, .. } => over.branches().to_vec(),
            _ => Vec::new(),
        };

        all.push(op);
        all.extend(inner.into_iter().flat_map(|seq| ops(lowered, seq)));
    }
    all
}

/// Visits the code of an operation, without the sequences in it.
pub(super) fn visit_op<'a>(op: &'a Op, visitor: &mut impl Visit<'a>) {
    match op {
        Op::Glue(stmt) => visitor.visit_stmt(stmt),
        Op::LetElse { local, .. } => visitor.visit_local(local),
        Op::Call { args, .. } => args.iter().for_each(|arg| visitor.visit_expr(arg)),
        Op::Fork { over: Over::Items { items, .. }, .. } => visitor.visit_expr(items),
        Op::If { cond: expr, .. }
        | Op::Match { scrutinee: expr, .. }
        | Op::Wait { on: expr, .. }
        | Op::Value(expr)
        | Op::Return(expr) => visitor.visit_expr(expr),
        Op::Fork { over: Over::Branches(_), .. }
        | Op::Block { .. }
        | Op::Goto(_)
        | Op::Outcome { .. }
        | Op::Branches { .. }
        | Op::BeginTurn(_) => {}
    }
}
