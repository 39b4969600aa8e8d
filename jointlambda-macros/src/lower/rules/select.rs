//! Parses `select!`, and checks its arms.

use syn::{
    Expr, ExprCall, ExprMacro, ExprMatch, Macro, Pat, Stmt, Token, parse::ParseStream, parse_quote,
    parse_quote_spanned, spanned::Spanned, visit_mut::VisitMut as _,
};

use super::{Checker, Place};
use crate::lower::{
    build::{is_field, may_fail},
    constructs::{guarded, lent, selected},
    path_ident,
    topics::{Read, received, replied},
};

/// Parses the arms of a `select!` into the form that [`selected`] describes.
pub(super) fn parse(mac: &Macro, input: ParseStream<'_>) -> syn::Result<Expr> {
    if input.peek(syn::Ident) && input.peek2(Token![;]) {
        input.parse::<syn::Ident>()?;
        input.parse::<Token![;]>()?;
    }
    let bare = ExprMacro { attrs: Vec::new(), mac: Macro { tokens: Default::default(), ..mac.clone() } };
    let mut futures = ExprCall {
        attrs: Vec::new(),
        func: Box::new(Expr::Macro(bare)),
        paren_token: syn::token::Paren(mac.path.span()),
        args: Default::default(),
    };
    let mut matched: ExprMatch = parse_quote_spanned!(mac.path.span()=> match () {});
    while !input.is_empty() {
        let pat = match input.parse::<Option<Token![else]>>()? {
            Some(word) => parse_quote_spanned!(word.span=> _),
            None => {
                let pat = Pat::parse_multi_with_leading_vert(input)?;
                input.parse::<Token![=]>()?;
                futures.args.push(future(input)?);
                pat
            }
        };
        input.parse::<Token![=>]>()?;
        let body = Expr::parse_with_earlier_boundary_rule(input)?;
        input.parse::<Option<Token![,]>>()?;
        matched.arms.push(syn::Arm { pat, body: Box::new(body), ..parse_quote!(_ => (),) });
    }
    *matched.expr = Expr::Call(futures);
    Ok(Expr::Match(matched))
}

/// `future`, or `future, if condition`.
fn future(input: ParseStream<'_>) -> syn::Result<Expr> {
    let future: Expr = input.parse()?;
    if input.parse::<Option<Token![,]>>()?.is_none() {
        return Ok(future);
    }
    let word = input.parse::<Token![if]>()?;
    let mut guarded: syn::ExprIf = parse_quote_spanned!(word.span=> if true {});
    *guarded.cond = input.parse()?;
    guarded.then_branch.stmts.push(Stmt::Expr(future, None));
    Ok(Expr::If(guarded))
}

impl Checker<'_> {
    /// Checks what only an arm of `select!` may have. Returns its future, if that is to be checked as any branch.
    pub(super) fn arm_of_select<'e>(&mut self, mut arm: &'e mut Expr) -> Option<&'e mut Expr> {
        if guarded(arm).0.is_some()
            && let Expr::If(guarded) = arm
        {
            self.within(Place::Inside("a `select!` condition"), |this| {
                this.visit_expr_mut(&mut guarded.cond)
            });
            let Some(Stmt::Expr(future, _)) = guarded.then_branch.stmts.first_mut() else { return None };
            arm = future;
        }
        match (lent(arm), &*arm) {
            (Some(place), _) if is_field(place) => return None,
            (Some(place), _) => self.error(
                place,
                "an arm can borrow only an `Answer` in a variable or a field\n\
                 note: no other future, such as a call or a `sleep`, can outlive the `select!`\n\
                 help: remove `&mut`; for a timer that outlives the `select!`, write `sleep_until(due)`",
            ),
            (None, Expr::Call(ExprCall { args, .. }))
                if args
                    .iter()
                    .any(|arg| !matches!(arg, Expr::Closure(_)) && crate::lower::build::suspends(arg)) =>
            {
                self.error(args, "the arguments of an arm are evaluated before the `select!` begins, so they cannot have a call in them\n\
                 help: call before the `select!`, in a `let`");
            }
            (None, future) if matches!(received(future), Some((_, Read::Within(_) | Read::OrClose))) => {
                self.error(future, "an arm of `select!` waits for a message with `.next()` alone\nhelp: for a time limit, add an arm with `sleep`");
            }
            (None, future) if replied(future).is_some() => self.error(
                future,
                "a reply takes no time, so it is no arm of `select!`\nhelp: reply before the `select!`, or in the handler of an arm",
            ),
            (None, future) if crate::lower::compensations::added(future).is_some() => self.error(
                future,
                "a compensation takes no time, so it is no arm of `select!`\nhelp: add it before the `select!`",
            ),
            (None, _) => return Some(arm),
        }
        None
    }

    /// Refuses a pattern that may drop a borrowed answer or a message.
    pub(super) fn patterns_of_select(&mut self, matched: &ExprMatch) {
        let arms = selected(matched).into_iter().flat_map(|call| &call.args).zip(&matched.arms);
        for (future, arm) in arms {
            if received(guarded(future).1).is_some() && may_fail(&arm.pat) {
                self.error(
                    &arm.pat,
                    "a message is read once, and this pattern may drop it\n\
                     note: a message that does not match the pattern would be lost\n\
                     help: bind the message to a name, and `match` on it in the handler",
                );
            }
            if lent(guarded(future).1).is_some() && may_fail(&arm.pat) {
                self.error(
                    &arm.pat,
                    "a signal is read once, and this pattern may drop it\n\
                     note: a signal that does not match the pattern would be lost\n\
                     help: bind the signal to a name, and `match` on it in the handler",
                );
            }
        }
    }

    /// Refuses `pin!` of a variable that an arm borrows. Returns whether it is one.
    pub(super) fn pins(&mut self, pin: &ExprCall) -> bool {
        let body = self
            .subroutine
            .and_then(|own| own.declared)
            .map_or(&self.model.workflow.body, |at| &self.model.declared[at].body);
        let body = quote::ToTokens::to_token_stream(body).to_string();
        let is_lent = |name: &proc_macro2::Ident| body.replace(' ', "").contains(&format!("=&mut{name}"));
        if !body.contains("select") || !pin.args.iter().filter_map(path_ident).any(is_lent) {
            return false;
        }
        if !self.holds_future {
            self.error(
                &pin.func,
                "an arm of `select!` borrows an `Answer` as it is\n\
             help: remove this, and declare the answer with `mut`",
            );
        }
        true
    }
}
