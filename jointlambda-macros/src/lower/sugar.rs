//! Rewrites forms that mean the same as a construct of the language: `join_all` over a `map` of calls, `fail_fast`, a time
//! limit on a block or a subroutine, and the forms in the modules below.

mod adjacent;
mod chains;
mod streams;

use proc_macro2::Ident;
use quote::format_ident;
use syn::{
    Block, Expr, ExprAwait, ExprCall, ExprClosure, Item, Stmt, parse_quote, parse_quote_spanned,
    spanned::Spanned,
    visit_mut::{self, VisitMut},
};

use super::{
    Bound, Word, children,
    constructs::{FAILING_FAST, FanOut, bounded, for_each_future, is_fan_out, without_generics},
    path_ident, rules, unwrapped,
};
use crate::model::Model;

/// Rewrites a body whose macros are parsed. Adds the names that it replaces to `words`.
pub(super) fn rewrite(model: &Model, body: &mut Block, words: &mut Vec<(Word, Expr)>) {
    Rewriter { model, words }.visit_block_mut(body);
}

/// Makes a closure that returns a future an `async` one that awaits it.
pub(super) fn awaiting(closure: &mut ExprClosure) {
    if closure.asyncness.is_none() {
        (closure.asyncness, closure.output) =
            (Some(syn::Token![async](closure.span())), syn::ReturnType::Default);
        match unwrapped(&closure.body) {
            // The closure is now what `return` and `?` leave.
            Expr::Async(block) => {
                closure.capture = closure.capture.or(block.capture);
                *closure.body = Expr::Block(syn::ExprBlock {
                    attrs: Vec::new(),
                    label: None,
                    block: block.block.clone(),
                });
            }
            _ => await_value(&mut closure.body),
        }
    }
}

fn await_value(future: &mut Expr) {
    if let Expr::Block(block) = future
        && let Some(Stmt::Expr(last, None)) = block.block.stmts.last_mut()
    {
        return await_value(last);
    }
    let mut awaited: ExprAwait = parse_quote_spanned!(future.span()=> future.await);
    std::mem::swap(&mut *awaited.base, future);
    *future = Expr::Await(awaited);
}

struct Rewriter<'a> {
    model: &'a Model,
    words: &'a mut Vec<(Word, Expr)>,
}

impl Rewriter<'_> {
    /// The word for a call of `join_all` or `try_join_all`, unless the module has a function of that name.
    fn joins_all(&self, call: &ExprCall) -> Option<Word> {
        let Expr::Path(path) = unwrapped(&call.func) else { return None };
        let name = &path.path.segments.last().filter(|_| call.args.len() == 1)?.ident;
        let is_own = path.path.segments.len() == 1
            && (self.model.function(name).is_some() || self.model.helpers.contains(&name.to_string()));
        [Word::JoinAll, Word::TryJoinAll].into_iter().find(|word| name == word.name() && !is_own)
    }

    fn future(&mut self, future: &mut Expr) {
        match future {
            Expr::Call(call) => {
                let Some((word, (list, branch))) =
                    self.joins_all(call).and_then(|word| Some((word, mapped(&call.args[0])?)))
                else {
                    return;
                };
                self.words.push((word, without_generics(&call.func)));
                let name = if word == Word::JoinAll { FanOut::All.name() } else { FAILING_FAST };
                *call.func = ours(&Ident::new(name, call.func.span()));
                call.args = [list, Expr::Closure(branch)].into_iter().collect();
            }
            Expr::MethodCall(fast) if fast.method == "fail_fast" && fast.args.is_empty() => {
                let mut fan_out = unwrapped(&fast.receiver).clone();
                if self.fail_fast(&mut fan_out).is_some() {
                    *future = fan_out;
                }
            }
            Expr::MethodCall(bound) if bound.method == "at_most" => self.future(&mut bound.receiver),
            _ => {}
        }
    }

    /// Gives a `try_fan_out`, with or without `at_most`, the name of one that fails fast.
    fn fail_fast(&mut self, fan_out: &mut Expr) -> Option<()> {
        let call = match fan_out {
            Expr::MethodCall(bound) if bound.method == "at_most" => {
                return self.fail_fast(&mut bound.receiver);
            }
            Expr::Call(call) if is_fan_out(&call.func) == Some(FanOut::Try) => call,
            _ => return None,
        };

        let written = without_generics(&call.func);
        let Expr::Path(path) = &mut *call.func else { return None };
        let name = &mut path.path.segments.last_mut()?.ident;
        *name = Ident::new(FAILING_FAST, name.span());
        self.words.push((Word::FanOut(FanOut::Try), written));
        Some(())
    }

    /// The code that has the value of a future, if that is more than one construct.
    fn as_block(&mut self, future: &Expr) -> Option<Block> {
        self.limited(future).or_else(|| self.buffered(future))
    }

    /// `catch(…).within(time)` around a block or a subroutine, as a `select!` with a timer.
    fn limited(&self, future: &Expr) -> Option<Block> {
        let (caught, Bound::Within, time) = bounded(future)? else { return None };
        let is_call = |inner: &Expr| matches!(unwrapped(inner), Expr::Call(call) if self.model.callee(&call.func).is_some());
        caught.args.first().filter(|inner| !is_call(inner) && children::started(inner).is_none())?;
        let [limit, value] = ["__limit", "__caught"].map(|name| format_ident!("{name}", span = time.span()));
        let mut block: Block = parse_quote_spanned! {time.span()=> {
            let #limit = ::jointlambda::language::Span::span(time);
            ::jointlambda::select! {
                #value = caught => #value,
                () = ::jointlambda::prelude::sleep(#limit) => ::core::result::Result::Err(::jointlambda::private::timed_out(#limit)),
            }
        }};
        rules::parse_macros(self.model, &mut block, &mut Default::default());
        // Parsed macros would not survive being written out and parsed again.
        Fill(&[("time", time), ("caught", &Expr::Call(caught.clone()))]).visit_block_mut(&mut block);
        Some(block)
    }
}

/// Takes futures, and the closures of a fan-out, out of the invisible groups in which a `macro_rules!` has passed them.
fn open_fragments(expr: &mut Expr) {
    for_each_future(expr, &mut open_future);
    open_call(expr);
}

fn open_future(future: &mut Expr) {
    while let Expr::Group(group) = future
        && matches!(
            unwrapped(&group.expr),
            Expr::Async(_) | Expr::Call(_) | Expr::Closure(_) | Expr::MethodCall(_)
        )
    {
        *future = (*group.expr).clone();
    }

    match future {
        Expr::MethodCall(bound) => open_future(&mut bound.receiver),
        call => open_call(call),
    }
}

fn open_call(expr: &mut Expr) {
    let Expr::Call(call) = expr else { return };

    call.args.iter_mut().filter(|arg| matches!(unwrapped(arg), Expr::Closure(_))).for_each(open_future);
    while let Expr::Group(group) = &*call.func
        && matches!(unwrapped(&group.expr), Expr::Path(_))
    {
        call.func = group.expr.clone();
    }
}

fn ours(name: &Ident) -> Expr {
    parse_quote_spanned!(name.span()=> ::jointlambda::prelude::#name)
}

/// The list and the branch in `list.map(|element| future)`, which may be collected.
fn mapped(futures: &Expr) -> Option<(Expr, ExprClosure)> {
    let Expr::MethodCall(call) = unwrapped(futures) else { return None };
    if call.method == "collect" {
        return mapped(&call.receiver);
    }
    let mut branch = match unwrapped(call.args.first().filter(|_| call.method == "map")?) {
        Expr::Closure(closure) => closure.clone(),
        Expr::Path(function) => parse_quote!(|__element| #function(__element)),
        _ => return None,
    };
    awaiting(&mut branch);
    Some(((*call.receiver).clone(), branch))
}

/// Replaces names by expressions.
struct Fill<'a>(&'a [(&'a str, &'a Expr)]);

impl VisitMut for Fill<'_> {
    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        match self.0.iter().find(|(name, _)| path_ident(expr).is_some_and(|own| own == name)) {
            Some((_, value)) => *expr = (*value).clone(),
            None => visit_mut::visit_expr_mut(self, expr),
        }
    }
}

impl VisitMut for Rewriter<'_> {
    fn visit_block_mut(&mut self, block: &mut Block) {
        self.move_futures(block);
        visit_mut::visit_block_mut(self, block);
    }

    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        chains::split(expr);
        open_fragments(expr);
        if let Expr::Await(awaited) = expr
            && let Some(block) = self.as_block(&awaited.base)
        {
            *expr = Expr::Block(syn::ExprBlock { attrs: Vec::new(), label: None, block });
        }
        for_each_future(expr, &mut |future| match self.as_block(future) {
            Some(block) => *future = Expr::Async(syn::ExprAsync { block, ..parse_quote!(async {}) }),
            None => self.future(future),
        });
        visit_mut::visit_expr_mut(self, expr);
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}
}
