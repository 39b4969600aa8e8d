//! Rewrites `stream::iter(list).map(|item| …).buffer_unordered(n)`, and what collects it, as a fan-out with `at_most`.

use proc_macro2::Ident;
use syn::{
    Block, Expr, ExprClosure, ExprMethodCall, Item, parse_quote_spanned,
    visit::{self, Visit},
    visit_mut::VisitMut as _,
};

use super::{Fill, Rewriter, mapped, ours};
use crate::lower::{
    Word, children,
    constructs::{FAILING_FAST, FanOut, is_join, is_word, without_generics},
    path_ident, unwrapped,
};

impl Rewriter<'_> {
    /// The code for a future that collects such a stream. `None` if it is none, or a fan-out would differ from it.
    pub(super) fn buffered(&mut self, future: &Expr) -> Option<Block> {
        let Expr::MethodCall(collect) = unwrapped(future) else { return None };
        let Expr::MethodCall(buffer) = unwrapped(&collect.receiver) else { return None };
        let (Expr::Call(iter), branch) = mapped(&buffer.receiver)? else { return None };
        let Expr::Path(function) = &*iter.func else { return None };
        let (list, at_once) = iter.args.first().zip(buffer.args.first())?;
        function.path.segments.last().filter(|last| last.ident == Word::Iter.name())?;

        let fan_out = ours(&Ident::new(self.fan_out_of(buffer, collect, &branch)?, buffer.method.span()));
        self.words.push((Word::Iter, without_generics(&iter.func)));

        let method = &collect.method;
        let collection = collect.turbofish.as_ref().map(|types| &types.args);
        let collection = collection.into_iter().flatten().next().map(|ty| quote::quote!(#ty));
        let collection = collection.unwrap_or_else(|| quote::quote!(_));
        let mut block = parse_quote_spanned! {method.span()=> {
            ::jointlambda::private::futures::Collection::<#collection>::#method(#fan_out(list, branch).at_most(at_once).await)
        }};
        Fill(&[("list", list), ("branch", &Expr::Closure(branch)), ("at_once", at_once)])
            .visit_block_mut(&mut block);
        Some(block)
    }

    /// The name of the fan-out that makes the same calls, and gives results that the stream can give too.
    fn fan_out_of(
        &self,
        buffer: &ExprMethodCall,
        collect: &ExprMethodCall,
        branch: &ExprClosure,
    ) -> Option<&'static str> {
        match (&*buffer.method.to_string(), &*collect.method.to_string()) {
            ("buffered", "collect") => Some(FanOut::All.name()),
            // Functions may end in any order, also in that of the list. Timers and signals would say in which.
            ("buffer_unordered", _) if !self.is_one_call(branch) => None,
            ("buffer_unordered", "collect") => Some(FanOut::All.name()),
            ("buffer_unordered", "try_collect") => Some(FAILING_FAST),
            _ => None,
        }
    }

    /// Whether a branch waits only for one call, which is neither of a subroutine nor of the language.
    fn is_one_call(&self, branch: &ExprClosure) -> bool {
        let mut awaited = Awaited(Vec::new());
        awaited.visit_expr(&branch.body);
        let [future @ Expr::Call(call)] = awaited.0[..] else { return false };

        let name = path_ident(&call.func).map(Ident::to_string);
        let is_other = name.is_some_and(|name| is_word(&name) || self.model.helpers.contains(&name));
        !is_other && is_join(call).is_none() && children::started(future).is_none()
    }
}

/// Collects the futures that some code waits for.
struct Awaited<'e>(Vec<&'e Expr>);

impl<'e> Visit<'e> for Awaited<'e> {
    fn visit_expr(&mut self, expr: &'e Expr) {
        match expr {
            Expr::Await(awaited) => self.0.push(unwrapped(&awaited.base)),
            Expr::Call(call) if is_join(call).is_some() => self.0.push(expr),
            _ => {}
        }
        visit::visit_expr(self, expr);
    }

    fn visit_item(&mut self, _: &'e Item) {}
}
