//! What a `for` loop with calls in it runs over.
//!
//! An iterator cannot travel, so all its elements are made before the first turn, and travel. Plain Rust
//! makes each when its turn has come: where that can be told, the loop is refused.

use proc_macro2::{Ident, TokenStream};
use quote::ToTokens;
use syn::{
    Expr, ExprAssign, ExprBinary, ExprCall, ExprClosure, ExprMethodCall, ExprReference, Stmt,
    visit::{self, Visit},
};

use super::Checker;
use crate::{
    diagnostics::Diagnostics,
    lower::{
        Lowered, Op, VarId, VarSet,
        changes::{CHANGING, HARMLESS},
        format::{is_of_std, macro_name},
        is_compound,
        mentions::targets,
        unwrapped,
    },
};

/// Methods after which an endless iterator has an end.
const ENDING: &[&str] = &["take", "take_while", "map_while", "scan", "zip"];
/// Functions whose iterators may be endless.
const ENDLESS: &[&str] = &["repeat", "repeat_with", "successors", "from_fn"];

impl Checker<'_> {
    /// Checks the list of a `for` loop with calls.
    pub(super) fn list(&mut self, list: &Expr) {
        let mut inner = unwrapped(list);
        if matches!(inner, Expr::Range(_)) {
            return;
        }
        let (mut ends, mut goes_round) = (false, false);
        while let Expr::MethodCall(ExprMethodCall { receiver, method, .. }) = inner {
            ends |= ENDING.iter().any(|name| method == name);
            goes_round |= !ends && method == "cycle";
            inner = unwrapped(receiver);
        }
        let is_endless = match inner {
            Expr::Range(range) => range.end.is_none(),
            Expr::Call(call) => match unwrapped(&call.func) {
                Expr::Path(path) => path
                    .path
                    .segments
                    .last()
                    .is_some_and(|last| ENDLESS.iter().any(|name| last.ident == name)),
                _ => false,
            },
            _ => false,
        };
        if !ends && (is_endless || goes_round) {
            self.error(
                list,
                "the elements of a `for` with calls are collected before its first iteration, and these may have no end\nhelp: add `.take(…)`; or write `for n in 0..`, and the rest inside the loop",
            );
        }
    }
}

/// Methods whose elements are places in what they are called on.
const OF_PLACES: &[&str] = &["iter_mut", "values_mut", "chunks_mut", "chunks_exact_mut", "range_mut"];

/// The closures that a workflow function has in variables.
fn closures(lowered: &Lowered) -> Vec<(VarId, &ExprClosure)> {
    let statements = lowered.seqs.iter().flat_map(|seq| &seq.ops);
    let closure = |op| match op {
        &Op::Glue(Stmt::Local(ref local)) => match unwrapped(&local.init.as_ref()?.expr) {
            Expr::Closure(closure) => {
                Some((lowered.names.of_pat(&local.pat).binds.first().copied()?, closure))
            }
            _ => None,
        },
        _ => None,
    };
    statements.filter_map(closure).collect()
}

/// Refuses lists that change a variable while they are made: for a loop that is left early, more would be
/// changed than in plain Rust.
pub(in crate::lower) fn check_changes(lowered: &Lowered, diagnostics: &mut Diagnostics) {
    let closures = closures(lowered);
    for list in &lowered.lists {
        let mentions = lowered.names.of_expr(list);
        let mut taking =
            Taking { lowered, own: mentions.binds, is_in_closure: false, found: None, clock: None };
        taking.visit_expr(list);
        for (_, closure) in closures.iter().filter(|(var, _)| mentions.reads.contains(var)) {
            taking.own.extend(lowered.names.of_expr(&Expr::Closure((*closure).clone())).binds);
            taking.visit_expr_closure(closure);
        }
        if let Some(at) = taking.clock {
            diagnostics.error(
                &at,
                format!("the elements of a `for` with calls are collected before its first iteration, so `{at}` would not see what happens in the loop\nhelp: write `for n in 0..`, and leave the loop with `break`"),
            );
        }
        if let Some((at, var)) = taking.found {
            let name = lowered.vars[var].user.as_deref().unwrap_or("a variable");
            diagnostics.error(
                &at,
                format!("the elements of a `for` with calls are collected before its first iteration, so `{name}` may also be changed for elements that the loop never reaches\nhelp: change the variable inside the loop; or, if all elements are to be computed, collect them in a `let` before the loop"),
            );
        }
    }
}

/// Finds what a list changes outside of itself while its elements are made. What stands outside of closures runs
/// once, before them, here as in plain Rust.
struct Taking<'a> {
    lowered: &'a Lowered,
    own: VarSet,
    is_in_closure: bool,
    found: Option<(TokenStream, VarId)>,
    /// Code whose value may differ in each turn, such as a clock.
    clock: Option<Ident>,
}

/// Functions and methods that look at a clock, or at what others change.
const CLOCKS: &[&str] = &["elapsed", "load", "lock", "now", "recv", "try_recv"];

impl Taking<'_> {
    /// Notes a function that looks at a clock for each element.
    fn clock(&mut self, name: &Ident) {
        if self.is_in_closure && CLOCKS.iter().any(|clock| name == clock) {
            self.clock.get_or_insert_with(|| name.clone());
        }
    }

    /// Notes a change of the variable that a place is in, if it can be changed at all. `is_sure` tells a change
    /// from what may be one.
    fn change(&mut self, place: &Expr, at: &impl ToTokens, is_sure: bool) {
        let place = match unwrapped(place) {
            Expr::Field(field) => return self.change(&field.base, at, is_sure),
            Expr::Index(index) => return self.change(&index.expr, at, is_sure),
            Expr::Unary(unary) => return self.change(&unary.expr, at, is_sure),
            other => other,
        };
        let Some(id) = self.lowered.names.of_path(place).filter(|var| !self.own.contains(var)) else {
            return;
        };
        let var = &self.lowered.vars[id];
        if var.mutable || (var.borrows && is_sure) {
            self.found.get_or_insert_with(|| (at.to_token_stream(), id));
        }
    }
}

impl<'ast> Visit<'ast> for Taking<'_> {
    fn visit_expr_closure(&mut self, closure: &'ast ExprClosure) {
        let around = std::mem::replace(&mut self.is_in_closure, true);
        visit::visit_expr_closure(self, closure);
        self.is_in_closure = around;
    }

    fn visit_expr_reference(&mut self, reference: &'ast ExprReference) {
        if reference.mutability.is_some() {
            self.change(&reference.expr, reference, true);
        }
        visit::visit_expr_reference(self, reference);
    }

    fn visit_expr_assign(&mut self, assign: &'ast ExprAssign) {
        if self.is_in_closure {
            targets(&assign.left).into_iter().for_each(|target| self.change(target, target, true));
        }
        visit::visit_expr_assign(self, assign);
    }

    fn visit_expr_binary(&mut self, binary: &'ast ExprBinary) {
        if self.is_in_closure && is_compound(&binary.op) {
            self.change(&binary.left, &binary.left, true);
        }
        visit::visit_expr_binary(self, binary);
    }

    fn visit_expr_call(&mut self, call: &'ast ExprCall) {
        if let Expr::Path(function) = unwrapped(&call.func) {
            function.path.segments.last().iter().for_each(|name| self.clock(&name.ident));
        }
        let name = macro_name(call);
        if matches!(name.as_deref(), Some("write" | "writeln"))
            && let Some(written) = call.args.first()
        {
            self.change(written, written, true);
        }
        if self.is_in_closure && name.as_deref().is_some_and(|name| !is_of_std(name)) {
            call.args.iter().for_each(|arg| self.change(arg, arg, false));
        }
        // `std::mem::take(&mut list)` takes the whole list at once.
        let is_whole = matches!(&*call.func, Expr::Path(path) if !self.is_in_closure
            && path.path.segments.last().is_some_and(|last| last.ident == "take" || last.ident == "replace"));
        if !is_whole {
            visit::visit_expr_call(self, call);
        }
    }

    fn visit_expr_method_call(&mut self, call: &'ast ExprMethodCall) {
        self.clock(&call.method);
        let method = call.method.to_string();
        let may_change = match self.is_in_closure {
            true => !HARMLESS.contains(&&*method),
            false => matches!(&*method, "by_ref" | "extract_if"),
        };
        if may_change {
            self.change(&call.receiver, &call.method, CHANGING.contains(&&*method) || !self.is_in_closure);
        }
        // A closure that gets mutable places may change them while the elements are made.
        if !self.is_in_closure && call.args.iter().any(|arg| matches!(unwrapped(arg), Expr::Closure(_))) {
            let mut inner = &*call.receiver;
            while let Expr::MethodCall(made) = unwrapped(inner) {
                if OF_PLACES.iter().any(|name| made.method == name) {
                    self.change(&made.receiver, &made.method, true);
                }
                inner = &made.receiver;
            }
        }
        visit::visit_expr_method_call(self, call);
    }
}
