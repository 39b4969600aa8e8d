//! Rewrites the user's glue where it leaves a state: `?` and `return` end the branch, and jumps of lowered
//! loops go to their states. Macros that were parsed become macros again.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::{
    Expr, ExprAsync, ExprClosure, Item, Stmt,
    spanned::Spanned,
    visit_mut::{self, VisitMut},
};

use crate::lower::{Guard, JUMP, JumpId, Lowered, Word, is_compound, is_sleep, jump_of};

/// How a piece of glue leaves its state.
pub(super) trait Exits {
    /// Ends the branch with a value.
    fn return_value(&self, value: TokenStream) -> TokenStream;
    /// Jumps to a state of a lowered loop.
    fn jump(&self, jump: JumpId) -> TokenStream;
    /// The statements that publish a shown variable, if an assignment to this place changes one.
    fn after_assignment(&self, place: &Expr) -> TokenStream;
    /// The workflow that the glue belongs to.
    fn lowered(&self) -> &Lowered;
}

/// The expression as it is emitted.
pub(super) fn expr(exits: &dyn Exits, expr: &Expr) -> TokenStream {
    let mut expr = expr.clone();
    Rewriter { exits: Some(exits) }.visit_expr_mut(&mut expr);
    expr.into_token_stream()
}

/// The statement as it is emitted.
pub(super) fn stmt(exits: &dyn Exits, stmt: &Stmt) -> TokenStream {
    let mut stmt = stmt.clone();
    Rewriter { exits: Some(exits) }.visit_stmt_mut(&mut stmt);
    stmt.into_token_stream()
}

/// The pattern as it is emitted, with its guard.
pub(super) fn pat(exits: &dyn Exits, pat: &syn::Pat) -> TokenStream {
    let mut pat = pat.clone();
    Rewriter { exits: Some(exits) }.visit_pat_mut(&mut pat);
    pat.into_token_stream()
}

struct Rewriter<'a> {
    /// `None` inside closures and `async` blocks, which keep their own `?` and `return`.
    exits: Option<&'a dyn Exits>,
}

impl Rewriter<'_> {
    fn sealed(&mut self, inner: impl FnOnce(&mut Self)) {
        let exits = self.exits.take();
        inner(self);
        self.exits = exits;
    }
}

/// Unreachable code that rustc refuses if the macro declares the variable again: see `lower/shadows.rs`.
fn guard(stmt: &Stmt, variable: &Ident) -> TokenStream {
    let span = variable.span();
    let outer = Ident::new("__outer", span.resolved_at(Span::mixed_site()));
    quote_spanned!(span=> if false { let #outer; { #stmt #outer = &#variable; } ::core::hint::black_box(#outer); loop {} })
}

/// The left side of an assignment, also of a compound one.
fn assigned(expr: &Expr) -> Option<&Expr> {
    match expr {
        Expr::Assign(assignment) => Some(&assignment.left),
        Expr::Binary(binary) if is_compound(&binary.op) => Some(&binary.left),
        _ => None,
    }
}

impl VisitMut for Rewriter<'_> {
    fn visit_stmt_mut(&mut self, stmt: &mut Stmt) {
        let guarded = self.exits.iter().flat_map(|exits| &exits.lowered().guarded);
        let variables: Vec<_> = guarded
            .filter(|(given, guard)| **guard == Guard::Refuse && given.is_in(stmt))
            .map(|(given, _)| given.variable.clone())
            .collect();
        visit_mut::visit_stmt_mut(self, stmt);

        if !variables.is_empty() {
            let guards = variables.iter().map(|variable| guard(stmt, variable));
            *stmt = Stmt::Expr(Expr::Verbatim(quote!(#(#guards)* #stmt)), None);
        }
    }

    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        visit_mut::visit_expr_mut(self, expr);
        if let Expr::Call(call) = expr
            && let Expr::Macro(mac) = &*call.func
        {
            let mut mac = mac.clone();
            mac.mac.tokens = call.args.to_token_stream();
            *expr = Expr::Macro(mac);
            return;
        }
        if let Expr::Call(call) = expr
            && is_sleep(&call.func) == Some(Word::SleepUntil)
            && let Some(time) = call.args.first_mut()
        {
            *time = Expr::Verbatim(crate::plain::converted(&time.to_token_stream()));
        }
        let Some(exits) = self.exits else { return };
        match expr {
            Expr::Path(path)
                if path.path.get_ident().is_some_and(|name| exits.lowered().returned.contains(name)) =>
            {
                *expr =
                    Expr::Verbatim(quote_spanned!(path.span()=> ::jointlambda::private::as_returned(#path)));
            }
            _ if let Some(place) = assigned(expr) => {
                let notes = exits.after_assignment(place);
                if !notes.is_empty() {
                    *expr = Expr::Verbatim(quote!({ #expr; #notes }));
                }
            }
            Expr::Try(tried) => {
                let inner = &tried.expr;
                let span = tried.question_token.span();
                let leave = exits.return_value(
                    quote_spanned!(span=> ::jointlambda::private::FromResidual::from_residual(__residual)),
                );
                *expr = Expr::Verbatim(quote_spanned! {span=>
                    match ::jointlambda::private::Given(#inner).branch() {
                        ::core::ops::ControlFlow::Continue(__value) => __value,
                        ::core::ops::ControlFlow::Break(__residual) => { #leave }
                    }
                });
            }
            Expr::Return(returned) => {
                let value =
                    returned.expr.as_ref().map_or_else(|| quote!(()), |value| value.to_token_stream());
                let leave = exits.return_value(value);
                *expr = Expr::Verbatim(quote!({ #leave }));
            }
            Expr::Macro(mac) if mac.mac.path.is_ident(JUMP) => {
                if let Some(id) = jump_of(&mac.mac) {
                    let jump = exits.jump(id);
                    *expr = Expr::Verbatim(quote!({ #jump }));
                }
            }
            _ => {}
        }
    }

    fn visit_expr_closure_mut(&mut self, closure: &mut ExprClosure) {
        self.sealed(|this| visit_mut::visit_expr_closure_mut(this, closure));
    }

    fn visit_expr_async_mut(&mut self, block: &mut ExprAsync) {
        self.sealed(|this| visit_mut::visit_expr_async_mut(this, block));
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}
}
