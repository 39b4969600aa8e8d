//! Lowers `catch` around a block or a subroutine.
//!
//! Its code stays in the branch that it is in, so the code after a failure sees the variables as they were at that moment.
//! A call or a child inside it is caught by itself, and a failure jumps to the end. A fan-out gets a race with one branch
//! around it, which a failure at any depth ends.

use proc_macro2::{Ident, Span};
use syn::{Expr, ExprMatch, Type, parse_quote, parse_quote_spanned};

use super::{Builder, Dest};
use crate::lower::{Handler, NodeKind, Outcomes, Outline, Over, Target, Turns};

impl Builder<'_> {
    /// Lowers code whose failure is a value. Returns an expression for the `Result`.
    pub(super) fn catching(
        &mut self,
        ty: Option<Type>,
        span: Span,
        inner: impl FnOnce(&mut Self) -> Expr,
    ) -> Expr {
        let (value, outline) = (self.temporary(span), std::mem::take(&mut self.outline));
        self.label(value, |label| label.name = Some("catch".to_owned()));
        self.enter(None, None, Some(value));
        let at = self.loops.len() - 1;
        (self.loops[at].is_catch, self.loops[at].exit_used) = (true, true);
        // A panic in the code before the `catch` must not be caught.
        let first = self.new_state();
        self.goto(Target { state: first, turns: Turns::Keep });
        self.open(first);
        let result = inner(self);
        // Only a failure ends an endless loop, so nothing else says the type.
        let ty = ty.unwrap_or_else(|| if self.cursor.is_some() { parse_quote!(_) } else { parse_quote!(()) });
        self.out.vars[value].ty =
            Some(parse_quote!(::core::result::Result<#ty, ::jointlambda::private::Failed>));
        self.assign(value, parse_quote!(::core::result::Result::Ok(#result)));
        self.goto(self.exit_of(at));
        self.exit(Dest::Var(value), span);
        let body = std::mem::replace(&mut self.outline, outline);
        self.outline.push(Outline::Group { name: "catch".to_owned(), body });
        self.path(value)
    }

    /// The innermost such `catch` in this branch.
    pub(super) fn handler(&self) -> Option<Handler> {
        let at = self.loops.iter().rposition(|around| around.is_catch)?;
        Some(Handler { target: self.exit_of(at), value: self.loops[at].value? })
    }

    /// Takes the value out of a `Result` with a failure, or leaves the `catch` with that failure.
    pub(super) fn unless_failed(&mut self, caught: Expr, span: Span) -> Expr {
        let Handler { target, value } = self.handler().expect("it is inside a `catch`");
        // Both uses need one hygiene, also if `span` is from another macro than the workflow.
        let failed = Ident::new("__failed", Span::mixed_site());
        let leave = self.mark(target, Some((value, parse_quote!(::core::result::Result::Err(#failed)))));

        let matched: ExprMatch = parse_quote_spanned! {span=>
            match #caught {
                ::core::result::Result::Ok(__value) => __value,
                ::core::result::Result::Err(#failed) => #leave,
            }
        };
        let value = self.set_aside(Expr::Match(matched), None);
        self.path(value)
    }

    /// Lowers a fan-out that may wait for all its branches. Inside a `catch`, a race is around it.
    pub(super) fn enclosed(&mut self, span: Span, fan_out: impl FnOnce(&mut Self) -> Expr) -> Expr {
        if self.handler().is_none() {
            return fan_out(self);
        }
        let kind = NodeKind::Join { home: 0, branches: Some(1), first: Some("1".to_owned()), wait: None };
        let node = self.node("catch", kind, span);
        let (region, branch, body) = self.branch(None, span, |this| {
            let value = fan_out(this);
            let value = this.with_loans(value);
            this.deliver(parse_quote!(::core::result::Result::<_, ()>::Ok(#value)), Dest::Return);
        });
        (self.out.regions[region].awaits_ok, self.out.regions[region].can_return_loans) = (true, true);
        self.outline.push(Outline::Join { node, branches: vec![body] });
        let winner = self.fork(
            node,
            Over::Branches(vec![branch]),
            None,
            Outcomes::Winner { regions: vec![region] },
            span,
        );
        let value = self.set_aside(parse_quote!(::jointlambda::private::selected(#winner)), None);
        self.without_loans(region, self.path(value))
    }
}
