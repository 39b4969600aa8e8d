//! Rules for the calls between subroutines, and what stands for a `&mut` parameter in an inlined body.

use proc_macro2::Ident;
use syn::{
    Block, Expr, ExprAwait, ExprCall, Item, Stmt, parse_quote_spanned,
    spanned::Spanned,
    visit::{self, Visit},
    visit_mut::{self, VisitMut},
};

use super::{
    Subroutine, VarId,
    build::suspends,
    children,
    constructs::{bounded, is_join},
    format::{borrows, macro_name},
    mentions::Names,
    path_ident, topics,
};
use crate::{diagnostics::Diagnostics, model::Model};

/// The most calls, waits and fan-outs after inlining.
const MAX_NODES: usize = 4_096;

/// The body of the workflow function, in one block with those of its subroutines. Their items all end up in the same
/// scope.
pub(super) fn beside(body: &Block, subroutines: &[Subroutine]) -> Block {
    if subroutines.is_empty() {
        return body.clone();
    }
    let bodies = [body].into_iter().chain(subroutines.iter().map(|subroutine| &subroutine.body));
    let block = |block: &Block| syn::ExprBlock { attrs: Vec::new(), label: None, block: block.clone() };
    Block {
        stmts: bodies.map(|body| Stmt::Expr(Expr::Block(block(body)), Some(Default::default()))).collect(),
        ..*body
    }
}

/// Refuses recursion, and a workflow that inlining makes too large.
pub(super) fn check(model: &Model, body: &Block, subroutines: &[Subroutine], diagnostics: &mut Diagnostics) {
    let mut sizes =
        Sizes { subroutines, known: vec![None; subroutines.len()], open: Vec::new(), nodes: 0, diagnostics };
    sizes.visit_block(body);
    if !subroutines.is_empty() && sizes.nodes > MAX_NODES {
        diagnostics.error(
            &model.workflow.ident,
            format!(
                "each use of a subroutine is inlined, and that makes more than {MAX_NODES} calls and waits\n\
             help: call a subroutine in a loop, and not many times in a row"
            ),
        );
    }
}

/// Counts the nodes of a body.
struct Sizes<'a> {
    subroutines: &'a [Subroutine],
    known: Vec<Option<usize>>,
    /// The subroutines that are being counted, outermost first.
    open: Vec<usize>,
    nodes: usize,
    diagnostics: &'a mut Diagnostics,
}

impl Sizes<'_> {
    fn of(&mut self, name: &Ident, subroutine: usize) -> usize {
        if self.open.contains(&subroutine) {
            let message = format!(
                "`{}` would call itself, and a subroutine is inlined\n\
                 note: inlining a recursive subroutine would never end\n\
                 help: make it a `#[workflow(child)]`, which can start itself; or write a loop, and keep what is left to do in a `Vec`",
                self.subroutines[subroutine].name
            );
            self.diagnostics.error(name, message);
        } else if self.known[subroutine].is_none() {
            let around = std::mem::take(&mut self.nodes);
            self.open.push(subroutine);
            self.visit_block(&self.subroutines[subroutine].body);
            self.open.pop();
            self.known[subroutine] = Some(std::mem::replace(&mut self.nodes, around));
        }
        self.known[subroutine].unwrap_or(0)
    }

    fn subroutine<'e>(&self, expr: &'e Expr) -> Option<(&'e Ident, usize)> {
        let Expr::Call(call) = expr else { return None };
        let name = path_ident(&call.func)?;
        Some((name, super::instances::position(self.subroutines, name)?))
    }
}

impl<'ast> Visit<'ast> for Sizes<'_> {
    fn visit_expr(&mut self, expr: &'ast Expr) {
        let nodes = match (expr, self.subroutine(expr)) {
            (_, Some((name, subroutine))) => self.of(name, subroutine),
            (Expr::Await(ExprAwait { base, .. }), _) => usize::from(self.subroutine(base).is_none()),
            (Expr::Call(call), _) if is_join(call).is_some() => 1 + call.args.len(),
            _ => 0,
        };
        self.nodes = self.nodes.saturating_add(nodes);
        visit::visit_expr(self, expr);
    }

    fn visit_item(&mut self, _: &'ast Item) {}
}

/// Writes the caller's place wherever a body uses the `&mut` parameter that borrows it. So the caller's variable
/// travels, and later passes see what changes it.
pub(super) fn substitute(
    body: &mut Block,
    names: &Names,
    param: (VarId, &Ident),
    place: &Expr,
    takes_shared: &dyn Fn(&Expr, usize) -> bool,
) {
    Substitution { names, param, place, takes_shared }.visit_block_mut(body);
}

struct Substitution<'a> {
    names: &'a Names,
    param: (VarId, &'a Ident),
    place: &'a Expr,
    /// Whether a function only reads its argument at this position.
    takes_shared: &'a dyn Fn(&Expr, usize) -> bool,
}

impl Substitution<'_> {
    fn is_param(&self, expr: &Expr) -> bool {
        self.names.of_path(expr) == Some(self.param.0)
    }

    /// Whether a macro that was not parsed, or a format string, names the parameter.
    fn is_named_in(&self, expr: &Expr) -> bool {
        let mut bare = expr.clone();
        if let Expr::Call(ExprCall { args, .. }) = &mut bare {
            for arg in args {
                match arg {
                    Expr::Lit(_) => {}
                    Expr::Assign(named) => *named.right = Expr::Verbatim(Default::default()),
                    arg => *arg = Expr::Verbatim(Default::default()),
                }
            }
        }
        self.names.of_expr(&bare).reads.contains(&self.param.0)
    }
}

/// Whether a method call is a form of the language, which later passes would not find inside a block.
fn is_of_language(call: &Expr) -> bool {
    children::started(call).is_some()
        || bounded(call).is_some()
        || topics::received(call).is_some()
        || topics::replied(call).is_some()
        || topics::sent(call).is_some()
}

/// Puts an expression into a block, after a `let`.
fn bind(expr: &mut Expr, local: Stmt) {
    let mut block: syn::ExprBlock = parse_quote_spanned!(expr.span()=> { #local });
    block.block.stmts.push(Stmt::Expr(expr.clone(), None));
    *expr = Expr::Block(block);
}

impl VisitMut for Substitution<'_> {
    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        let (span, place, name) = (expr.span(), self.place, self.param.1);
        if self.is_param(expr) {
            *expr = parse_quote_spanned!(span=> (&mut #place));
            return;
        }
        let is_macro =
            matches!(expr, Expr::Macro(_)) || matches!(expr, Expr::Call(call) if macro_name(call).is_some());
        let is_named = is_macro && self.is_named_in(expr);
        // The other arguments use this borrow, too, because it may hide the place.
        if is_named && !suspends(expr) {
            return bind(expr, parse_quote_spanned!(span=> let #name = &#place;));
        }
        let is_read = |part: &Expr| self.names.of_expr(part).reads.contains(&self.param.0);
        // An argument may borrow what the receiver borrows, but only through the same reference.
        if matches!(expr, Expr::MethodCall(call) if is_read(&call.receiver) && call.args.iter().any(is_read))
            && !suspends(expr)
            && !is_of_language(expr)
        {
            return bind(expr, parse_quote_spanned!(span=> let #name = &mut #place;));
        }
        match expr {
            Expr::Unary(deref) if matches!(deref.op, syn::UnOp::Deref(_)) && self.is_param(&deref.expr) => {
                *expr = place.clone()
            }
            // A method such as `into_iter` would move the place.
            Expr::MethodCall(call) if call.method.to_string().contains("into") => {}
            Expr::Field(syn::ExprField { base, .. })
            | Expr::Index(syn::ExprIndex { expr: base, .. })
            | Expr::MethodCall(syn::ExprMethodCall { receiver: base, .. })
                if self.is_param(base) =>
            {
                **base = place.clone();
            }
            _ => {}
        }
        visit_mut::visit_expr_mut(self, expr);
        if is_named {
            bind(expr, parse_quote_spanned!(span=> let #name = &#place;));
        }
    }

    fn visit_expr_call_mut(&mut self, call: &mut ExprCall) {
        let (callee, is_formatted) =
            (path_ident(&call.func), macro_name(call).is_some_and(|name| borrows(&name)));
        for (at, arg) in call.args.iter_mut().enumerate() {
            if self.is_param(arg) && (is_formatted || (self.takes_shared)(&call.func, at)) {
                let place = self.place;
                *arg = parse_quote_spanned!(arg.span()=> &#place);
            } else if let Expr::Reference(receiver) = arg
                && self.is_param(&receiver.expr)
                && callee.is_some_and(|callee| callee.to_string().contains("__use"))
            {
                // A subroutine borrows what the parameter points to.
                *receiver.expr = self.place.clone();
            } else {
                self.visit_expr_mut(arg);
            }
        }
        if macro_name(call).is_none() {
            self.visit_expr_mut(&mut call.func);
        }
    }

    fn visit_expr_struct_mut(&mut self, literal: &mut syn::ExprStruct) {
        visit_mut::visit_expr_struct_mut(self, literal);
        literal.fields.iter_mut().for_each(super::rename::with_colon);
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}
}
