//! Lowers `select!`: a race of its futures, and a `match` on the winner.
//!
//! The branch of an arm returns `Err(())` if the arm is disabled, and otherwise its value inside `Result`s that say
//! which arm it is: `Ok(Ok(a))`, `Ok(Err(Ok(b)))`, and `Ok(Err(Err(c)))` for the last of three.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::{
    Arm, Expr, ExprMatch, Pat, Stmt, parse_quote, parse_quote_spanned,
    spanned::Spanned,
    visit_mut::{self, VisitMut},
};

use super::{
    Builder, Dest,
    drawn::{compact, drawn_wait},
    subroutines::typed,
};
use crate::lower::{
    NodeKind, Op, Outcomes, Outline, Over, Wait,
    children::started,
    constructs::{guarded, lent, selected, slept},
    mentions::Names,
    topics::{received, sent},
    unwrapped,
    waits::Length,
};

impl Builder<'_> {
    pub(super) fn select(&mut self, written: &ExprMatch, dest: Dest) {
        let call = selected(written).expect("it is a `select!`");
        let (span, count) = (call.func.span(), call.args.len());
        let (conditions, futures): (Vec<_>, Vec<_>) = call.args.iter().map(guarded).unzip();
        // As in tokio, all conditions come before the futures.
        let conditions: Vec<_> =
            conditions.into_iter().map(|one| one.map(|one| self.evaluated(one))).collect();
        let lend = |place: &Expr| {
            typed(
                &parse_quote!(_),
                parse_quote_spanned!(place.span()=> ::jointlambda::private::lend(&mut #place)),
            )
        };
        let lents = futures.iter().map(|future| {
            let request = received(future).map(|(cursor, _)| typed(&parse_quote!(_), self.request(cursor)));
            request.or(lent(future).map(lend)).map(|wait| self.evaluated(&wait))
        });
        let lents: Vec<_> = lents.collect();
        let kind = NodeKind::Join { home: 0, branches: Some(count), first: Some("1".to_owned()), wait: None };
        let node = self.node("select", kind, span);
        let (mut regions, mut branches, mut drawn) = (Vec::new(), Vec::new(), Vec::new());
        for (at, &future) in futures.iter().enumerate() {
            let (region, seq, mut body) = self.branch(None, future.span(), |this| {
                if let Some(condition) = &conditions[at] {
                    this.unless(condition, future);
                }
                let value = match unwrapped(lents[at].as_ref().unwrap_or(future)) {
                    Expr::Async(block) => this.body(&block.block, None, future.span()),
                    request if let Some((cursor, _)) = received(future) => {
                        let (node, message) =
                            this.wait_for(request, Wait::Message, "message", drawn_wait(future));
                        this.label_reader(node, cursor);
                        this.out.lengths.insert(node, Length::Outside);
                        // The request is a temporary, which has no line.
                        this.out.nodes[node].span = future.span();
                        message
                    }
                    other => this.awaited(other),
                };
                this.end_of_arm(value, &written.arms[at].pat, (at, count));
            });
            if let (Some(place), [Outline::Wait { node, on }]) = (lent(future), &mut body[..]) {
                *on = compact(place);
                self.out.nodes[*node].span = future.span();
                self.out.labels.nodes.insert(*node, on.clone());
            }
            self.out.regions[region].awaits_ok = true;
            self.out.regions[region].only_sleeps = Some(slept(future).is_some());
            regions.push(region);
            branches.push(seq);
            drawn.push(body);
        }

        // An arm without a condition that only sleeps is a time limit for the others.
        let sleeps = drawn.iter().enumerate().filter_map(|(arm, body)| {
            let ([Outline::Wait { node, .. }], None) = (&body[..], &conditions[arm]) else { return None };
            let Some(&Length::Sleep(Some(sleep_ms))) = self.out.lengths.get(node) else { return None };
            Some((sleep_ms, arm))
        });
        if let Some((sleep_ms, arm)) = sleeps.min() {
            self.out.lengths.insert(node, Length::Select { sleep_ms, arm });
        }

        self.outline.push(Outline::Join { node, branches: drawn });
        let winner = self.fork(node, Over::Branches(branches), None, Outcomes::Winner { regions }, span);

        self.match_(&handlers(written, &futures, &winner, span), dest);
        if let Some(Outline::Choice { on, arms }) = self.outline.last_mut() {
            *on = "select!".to_owned();
            arms.truncate(written.arms.len());
            let labels = futures.iter().map(|future| drawn_wait(lent(future).unwrap_or(future)));
            arms.iter_mut().zip(labels.chain(["else".to_owned()])).for_each(|(arm, label)| arm.0 = label);
        }
    }

    /// Evaluates glue here. Returns an expression for its value.
    fn evaluated(&mut self, expr: &Expr) -> Expr {
        let glue = self.glue(expr);
        let var = self.set_aside(glue, None);
        self.path(var)
    }

    /// Ends the branch of an arm whose condition does not hold. As in tokio, its arguments are evaluated all the same.
    fn unless(&mut self, condition: &Expr, future: &Expr) {
        let is_plain = |function: usize| self.model.functions[function].placement.batch.is_none();
        let is_call = match future {
            Expr::Call(call) => self.model.callee(&call.func).is_some_and(is_plain),
            _ => false,
        };
        let mut disabled: syn::ExprIf =
            parse_quote!(if !#condition { return ::core::result::Result::Err(()); });
        if is_call
            || slept(future).is_some()
            || started(future).is_some_and(|child| child.catch.is_none())
            || sent(future).is_some()
        {
            let future = self.glue(future);
            disabled.then_branch.stmts.insert(0, parse_quote!(let _ = #future;));
        }
        self.push(Op::Glue(Stmt::Expr(Expr::If(disabled), None)));
    }

    /// Ends the branch of an arm with its value, or disables the arm if its pattern does not match.
    fn end_of_arm(&mut self, value: Expr, pat: &Pat, arm: (usize, usize)) {
        if may_fail(pat) {
            let mut pat = pat.clone();
            WithoutBindings(&self.names).visit_pat_mut(&mut pat);
            self.push(Op::Glue(
                parse_quote!(match &#value { #pat => {} _ => return ::core::result::Result::Err(()) }),
            ));
        }
        let value = nested(value.to_token_stream(), arm);
        self.deliver(parse_quote!(::core::result::Result::<_, ()>::Ok(#value)), Dest::Return);
    }
}

/// The `match` that runs the handler of the winner.
fn handlers(written: &ExprMatch, futures: &[&Expr], winner: &Expr, span: Span) -> ExprMatch {
    let (mut matched, has_else) = (written.clone(), written.arms.len() > futures.len());
    *matched.expr =
        if has_else { winner.clone() } else { parse_quote!(::jointlambda::private::selected(#winner)) };
    for (at, (Arm { pat, body, .. }, future)) in matched.arms.iter_mut().zip(futures).enumerate() {
        let inner = nested(pat.to_token_stream(), (at, futures.len()));
        let inner = if has_else { quote!(::core::result::Result::Ok(#inner)) } else { inner };
        *pat = parse_quote!((#inner));
        let consumed: Option<syn::ExprBlock> = match (lent(future), received(future)) {
            (Some(place), _) => {
                Some(parse_quote_spanned!(place.span()=> { ::jointlambda::private::read(&mut #place); }))
            }
            (_, Some((cursor, _))) => Some(
                parse_quote_spanned!(cursor.span()=> { ::jointlambda::private::advance(&mut #cursor, true); }),
            ),
            (None, None) => None,
        };
        if let Some(mut block) = consumed {
            block.block.stmts.push(Stmt::Expr((**body).clone(), None));
            **body = Expr::Block(block);
        }
    }
    if !has_else && written.arms.iter().any(|arm| may_fail(&arm.pat)) {
        // No winner gets here: its branch has matched the pattern.
        matched.arms.push(syn::parse2(quote_spanned!(span=> _ => loop {},)).expect("it is an arm"));
    }
    matched
}

/// A value or pattern inside the `Result`s that say which of `count` arms it belongs to.
fn nested(inner: TokenStream, (at, count): (usize, usize)) -> TokenStream {
    let inner = if at + 1 == count { inner } else { quote!(::core::result::Result::Ok(#inner)) };
    (0..at).fold(inner, |inner, _| quote!(::core::result::Result::Err(#inner)))
}

/// Whether a pattern may fail to match, as far as its form tells.
pub(in crate::lower) fn may_fail(pat: &Pat) -> bool {
    match pat {
        Pat::Wild(_) | Pat::Rest(_) => false,
        Pat::Ident(name) => name.subpat.is_some() || name.ident.to_string().starts_with(char::is_uppercase),
        Pat::Tuple(tuple) => tuple.elems.iter().any(may_fail),
        Pat::Struct(fields) => {
            fields.path.segments.len() > 1 || fields.fields.iter().any(|field| may_fail(&field.pat))
        }
        _ => true,
    }
}

/// Makes a pattern bind nothing.
struct WithoutBindings<'a>(&'a Names);

impl VisitMut for WithoutBindings<'_> {
    fn visit_pat_mut(&mut self, pat: &mut Pat) {
        visit_mut::visit_pat_mut(self, pat);
        if let Pat::Ident(name) = pat
            && self.0.find(&name.ident.to_string()).is_some()
        {
            *pat = name.subpat.take().map_or_else(|| parse_quote!(_), |(_, inner)| *inner);
        }
    }

    fn visit_field_pat_mut(&mut self, field: &mut syn::FieldPat) {
        visit_mut::visit_field_pat_mut(self, field);
        field.colon_token.get_or_insert_default();
    }
}
