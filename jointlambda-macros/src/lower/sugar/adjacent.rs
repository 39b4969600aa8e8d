//! Moves futures out of their `let`s, into the statement right after them that awaits them.
//!
//! A future does nothing until it is polled, and nothing runs between these statements. So only its arguments must keep
//! their order.

use proc_macro2::Ident;
use syn::{Block, Expr, Pat, Stmt};

use super::{Rewriter, mapped};
use crate::lower::{
    children,
    constructs::{is_catch, is_fan_out, is_join, is_sleep},
    path_ident, unwrapped,
};

impl Rewriter<'_> {
    pub(super) fn move_futures(&self, block: &mut Block) {
        for at in (1..block.stmts.len()).rev() {
            let (before, rest) = block.stmts.split_at_mut(at);
            let moved = rest.first_mut().and_then(|next| self.move_into(next, before)).unwrap_or(0);
            block.stmts.drain(at - moved..at);
        }
    }

    /// Follows what a statement evaluates first, to where it awaits variables. Returns how many `let`s it has taken.
    fn move_into(&self, next: &mut Stmt, before: &[Stmt]) -> Option<usize> {
        let mut head = match next {
            Stmt::Local(local) => &mut *local.init.as_mut()?.expr,
            Stmt::Expr(expr, _) => expr,
            _ => return None,
        };

        loop {
            if let Some(moved) = self.take_lets(head, before) {
                return Some(moved);
            }
            head = match head {
                Expr::Call(call) => {
                    matches!(unwrapped(&call.func), Expr::Path(_)).then(|| call.args.first_mut())??
                }
                Expr::Assign(assign) => &mut assign.right,
                Expr::Await(awaited) => &mut awaited.base,
                Expr::ForLoop(looped) => &mut looped.expr,
                Expr::Group(fragment) => &mut fragment.expr,
                Expr::If(branch) => &mut branch.cond,
                Expr::Let(binding) => &mut binding.expr,
                Expr::Match(matched) => &mut matched.expr,
                Expr::MethodCall(call) => &mut call.receiver,
                Expr::Paren(inner) => &mut inner.expr,
                Expr::Return(returned) => returned.expr.as_mut()?,
                Expr::Try(tried) => &mut tried.expr,
                _ => return None,
            };
        }
    }

    /// Fills the last `let`s into an expression whose first operands are their variables, in order.
    fn take_lets(&self, expr: &mut Expr, before: &[Stmt]) -> Option<usize> {
        let (operands, takes_list): (Vec<_>, _) = match expr {
            Expr::Await(awaited) => (vec![&mut *awaited.base], false),
            Expr::Call(call) => {
                let takes_list = self.joins_all(call).is_some();
                (takes_list || is_join(call).is_some())
                    .then_some((call.args.iter_mut().collect(), takes_list))?
            }
            _ => return None,
        };

        let (last, _) = declared(before.last()?)?;
        let count = operands.iter().position(|operand| path_ident(operand) == Some(last))? + 1;
        let lets: Vec<_> =
            before[before.len().checked_sub(count)?..].iter().map(declared).collect::<Option<_>>()?;

        let fits = |value: &Expr| if takes_list { mapped(value).is_some() } else { self.is_future(value) };
        if !operands
            .iter()
            .zip(&lets)
            .all(|(operand, (name, value))| path_ident(operand) == Some(name) && fits(value))
        {
            return None;
        }
        for (operand, (_, value)) in operands.into_iter().zip(lets) {
            *operand = value.clone();
        }
        Some(count)
    }

    /// Whether a value is a future that cannot be stored. An `Answer` can, so it stays in its variable.
    fn is_future(&self, value: &Expr) -> bool {
        let is_inlined = |name: &Ident, is_method: bool| {
            let mut declared = self.model.declared.iter();
            declared.any(|one| one.suspends && one.sig.ident == *name && one.owner.is_some() == is_method)
        };

        match unwrapped(value) {
            Expr::Async(_) => true,
            _ if children::started(value).is_some() => true,
            Expr::Call(call) => {
                let is_ours = is_fan_out(&call.func).is_some()
                    || is_catch(&call.func)
                    || is_sleep(&call.func).is_some();
                is_ours
                    || self.model.callee(&call.func).is_some()
                    || path_ident(&call.func).is_some_and(|name| is_inlined(name, false))
            }
            Expr::MethodCall(call) => is_inlined(&call.method, true) || self.is_future(&call.receiver),
            _ => false,
        }
    }
}

/// The name and the value of a `let` with one variable.
fn declared(stmt: &Stmt) -> Option<(&Ident, &Expr)> {
    let Stmt::Local(local) = stmt else { return None };
    let Pat::Ident(name) = (if let Pat::Type(typed) = &local.pat { &typed.pat } else { &local.pat }) else {
        return None;
    };
    Some((&name.ident, &local.init.as_ref()?.expr))
}
