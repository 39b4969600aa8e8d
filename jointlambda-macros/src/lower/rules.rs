//! Refuses what only this crate can refuse in the body of the workflow function, with all errors at once.
//!
//! There is one small check for each forbidden thing. rustc sees the same body as a plain function, so these
//! rules leave to rustc what it explains better.

use proc_macro2::Ident;
use quote::ToTokens;
use syn::{
    Attribute, Block, Expr, ExprAsync, ExprAwait, ExprCall, ExprClosure, Item, Local, Stmt,
    visit_mut::{self, VisitMut},
};

use super::{
    Subroutine,
    build::{block_suspends, suspends},
    children,
    constructs::{is_catch, is_fan_out, is_join, is_sleep},
    format::macro_name,
    instances, topics,
};
use crate::{diagnostics::Diagnostics, model::Model, suggest};

mod awaited;
mod chunks;
mod jumps;
mod lists;
mod lowered;
mod macros;
mod namesakes;
mod patterns;
mod select;
mod transactions;
mod waits;

pub(super) use chunks::check_chunks;
pub(super) use lists::check_changes;
pub(super) use lowered::{check_borrows, check_shown};
pub(super) use macros::parse as parse_macros;
pub(super) use transactions::check_transactions;

/// Checks a body whose macros are parsed: that of the workflow function, or of a subroutine. Returns its longest
/// literal wait, in milliseconds.
pub(super) fn check(
    model: &Model,
    subroutines: &[Subroutine],
    subroutine: Option<usize>,
    body: &mut Block,
    diagnostics: &mut Diagnostics,
) -> u64 {
    jumps::check(body, diagnostics);
    patterns::check(body, diagnostics);
    let mut checker = Checker {
        model,
        diagnostics,
        place: Place::Workflow,
        holds_future: false,
        closures: Vec::new(),
        subroutines,
        subroutine: subroutine.map(|at| &subroutines[at]),
        longest_wait_ms: 0,
    };
    checker.visit_block_mut(body);
    checker.longest_wait_ms
}

/// Where in the workflow function an expression is.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    /// Where calls are allowed.
    Workflow,
    /// Where calls are not allowed, such as a closure, or an `async` block that is not a branch.
    Inside(&'static str),
}

struct Checker<'a> {
    model: &'a Model,
    diagnostics: &'a mut Diagnostics,
    place: Place,
    /// Whether a call without `.await` was reported. If later code awaits its future, that is the same
    /// mistake.
    holds_future: bool,
    /// The variables that were given a closure so far.
    closures: Vec<Ident>,
    subroutines: &'a [Subroutine],
    /// The subroutine whose body this is.
    subroutine: Option<&'a Subroutine>,
    longest_wait_ms: u64,
}

impl Checker<'_> {
    fn error(&mut self, at: &impl ToTokens, message: impl AsRef<str>) {
        self.diagnostics.error(at, message.as_ref());
    }

    fn within(&mut self, place: Place, inner: impl FnOnce(&mut Self)) {
        let before = std::mem::replace(&mut self.place, place);
        inner(self);
        self.place = before;
    }

    fn function(&self, callee: &Expr) -> Option<usize> {
        self.model.callee(callee)
    }

    /// The position of the subroutine that is called.
    fn subroutine(&self, callee: &Expr) -> Option<usize> {
        instances::position(self.subroutines, super::path_ident(callee)?)
    }

    /// The number of parameters of the closure that is called, if it was given to this subroutine and is awaited.
    fn async_closure(&self, callee: &Expr) -> Option<usize> {
        let (own, name) = (self.subroutine?, super::path_ident(callee)?);
        let is_named = |at: usize| matches!(&own.params[at].pat, syn::Pat::Ident(pat) if pat.ident == *name);
        own.callables
            .iter()
            .find(|(at, callable)| callable.is_async && is_named(*at))
            .map(|(_, callable)| callable.inputs.len())
    }

    /// The name of the function, subroutine or closure that is called.
    fn callee(&self, callee: &Expr) -> Option<Ident> {
        let Expr::Path(path) = super::unwrapped(callee) else { return None };
        let is_named = self.function(callee).or(self.async_closure(callee)).is_some();
        let subroutine = self.subroutine(callee).map(|at| &self.subroutines[at].name);
        path.path.segments.last().map(|last| &last.ident).filter(|_| is_named).or(subroutine).cloned()
    }

    /// The names of the workflow's functions, for a message. `None` if it has none.
    fn declared(&self) -> Option<String> {
        let functions = &self.model.functions;
        (!functions.is_empty()).then(|| suggest::all_of(functions.iter().map(|function| &function.ident)))
    }

    fn attributes(&mut self, attrs: &[Attribute]) {
        for attr in attrs {
            if attr.path().is_ident("cfg") || attr.path().is_ident("cfg_attr") {
                self.error(
                    attr,
                    "the body of a workflow must be the same in every build\n\
                     note: all binaries of a workflow must have the same version\n\
                     help: put `#[cfg]` inside a `#[function]`, or choose at run time with `if`",
                );
            }
        }
    }
}

impl VisitMut for Checker<'_> {
    fn visit_stmt_mut(&mut self, stmt: &mut Stmt) {
        if let Stmt::Expr(expr, _) = stmt {
            self.attributes(attributes_of(expr));
        }
        visit_mut::visit_stmt_mut(self, stmt);
    }

    fn visit_local_mut(&mut self, local: &mut Local) {
        self.attributes(&local.attrs);
        if let (syn::Pat::Ident(name), Some(init)) = (&local.pat, &local.init)
            && matches!(super::unwrapped(&init.expr), Expr::Closure(_))
        {
            self.closures.push(name.ident.clone());
        }
        visit_mut::visit_local_mut(self, local);
    }

    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        match expr {
            Expr::Await(awaited) => self.await_expr(awaited),
            Expr::Async(block) => self.async_block(block),
            Expr::Path(_) if self.async_closure(expr).is_some() => self.error(
                expr,
                "an `async` closure is inlined where it is called, so it cannot be stored or returned\nhelp: call it and `.await` it here, or give it to another subroutine",
            ),
            Expr::MethodCall(_) if let Some((call, _)) = topics::sent(expr) && topics::declared(self.model, &call.receiver).is_some() => {
                let at = call.method.clone();
                self.error(&at, "the message is not sent unless this is awaited directly\nhelp: write `.await` after it, in the workflow function or a subroutine");
            }
            Expr::Closure(closure) => self.closure(closure),
            Expr::Call(call) => match is_join(call) {
                Some(together) => {
                    if let Place::Inside(place) = self.place {
                        self.error(&call.func, no_calls_in(place));
                    }
                    self.join(call, together);
                }
                None => self.call_expr(call),
            },
            Expr::Match(matched) => {
                self.patterns_of_select(matched);
                self.visit_expr_mut(&mut matched.expr);
                for arm in &mut matched.arms {
                    self.attributes(&arm.attrs);
                    if let syn::Pat::Guard(guard) = &mut arm.pat {
                        self.within(Place::Inside("a match guard"), |this| {
                            this.visit_expr_mut(&mut guard.guard)
                        });
                    }
                    self.visit_expr_mut(&mut arm.body);
                }
            }
            Expr::Unsafe(block) => {
                self.within(Place::Inside("an `unsafe` block"), |this| {
                    this.visit_block_mut(&mut block.block)
                });
            }
            Expr::Const(block) => {
                self.within(Place::Inside("a `const` block"), |this| this.visit_block_mut(&mut block.block));
            }
            Expr::ForLoop(looped) => {
                if suspends(&looped.expr) || block_suspends(&looped.body) {
                    self.list(&looped.expr);
                }
                visit_mut::visit_expr_mut(self, expr);
            }
            _ => visit_mut::visit_expr_mut(self, expr),
        }
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}
}

const BLOCK: &str = "an `async` block that is not awaited directly";

fn no_calls_in(place: &str) -> String {
    let help = match place {
        BLOCK => {
            "note: the block may never run\n\
             help: move the block to where it is awaited, as `async { … }.await`, or into `join!` or `catch`"
        }
        "a match guard" => {
            "note: Rust may evaluate a guard never, once or several times\n\
             help: make the call inside the arm, in an `if` or a nested `match`, so that it is made in the same cases as now"
        }
        "a `select!` condition" | "an `unsafe` block" | "a `const` block" => {
            "note: the code after a call may run in another process, and jointlambda cannot split the workflow function here\n\
             help: make the call earlier, in a `let`"
        }
        _ => {
            "note: jointlambda cannot know when a closure runs, or how often\n\
             help: replace the closure with a `for`, a `match` or an `if`, so that the call is made as often as now; for one branch per element use `fan_out(list, async |item| …)`"
        }
    };
    format!("functions cannot be called in {place}\n{help}")
}

impl Checker<'_> {
    fn await_expr(&mut self, awaited: &mut ExprAwait) {
        if let Place::Inside(place) = self.place {
            self.error(&awaited.await_token, no_calls_in(place));
            return;
        }
        self.future(&mut awaited.base);
    }

    fn async_block(&mut self, block: &mut ExprAsync) {
        self.within(Place::Inside(BLOCK), |this| {
            this.visit_block_mut(&mut block.block);
        });
    }

    fn closure(&mut self, closure: &mut ExprClosure) {
        let place =
            if closure.asyncness.is_some() { "an `async` closure outside `fan_out`" } else { "a closure" };
        self.within(Place::Inside(place), |this| this.visit_expr_mut(&mut closure.body));
    }

    /// Whether a call has the name of a fan-out, but another path than jointlambda's and no `async` closure.
    fn is_own_by_path(call: &ExprCall) -> bool {
        let has_branch =
            call.args.iter().any(|arg| matches!(arg, Expr::Closure(closure) if closure.asyncness.is_some()));
        is_fan_out(&call.func).is_some() && super::constructs::named(&call.func).is_none() && !has_branch
    }

    /// The name of a fan-out or a sleep, if the module imports it from somewhere else than jointlambda.
    fn imported_namesake<'c>(&self, call: &'c ExprCall) -> Option<&'c proc_macro2::Ident> {
        let is_word = is_fan_out(&call.func).is_some() || is_sleep(&call.func).is_some();
        super::path_ident(&call.func).filter(|name| is_word && self.model.macros.is_from_elsewhere(name))
    }

    /// Checks a call that is not awaited.
    fn call_expr(&mut self, call: &mut ExprCall) {
        if let Some(name) = macro_name(call) {
            if name == "pin" && self.pins(call) {
                return;
            }
            if self.place == Place::Workflow {
                self.macro_arguments(call, &name);
            }
            return call.args.iter_mut().for_each(|arg| self.visit_expr_mut(arg));
        }
        if let (Some(name), Place::Workflow) = (self.callee(&call.func), self.place) {
            self.holds_future = true;
            self.error(
                &call.func,
                format!(
                    "the call of `{name}` is not awaited\n\
                     note: a call that nothing awaits would never run, and a workflow cannot store a future\n\
                     help: move the call to where its future is awaited: `{name}(…).await`, or inside `join!`, `select!` or `fan_out`"
                ),
            );
        } else if self.callee(&call.func).is_some() {
            if let Place::Inside(place) = self.place {
                self.error(&call.func, no_calls_in(place));
            }
        } else if Self::is_own_by_path(call) {
            // `util::fan_out(…)` is the user's own, and stays in the glue.
        } else if let Some(name) = self.imported_namesake(call) {
            self.holds_future = true;
            self.error(
                &call.func,
                format!("in a workflow `{name}` means jointlambda's function, and this call is not awaited\n\
                    help: write `{name}(…).await`; call a function of your own by its path, or import it under another name"),
            );
        } else if let Some(each) = is_fan_out(&call.func) {
            let name = each.name();
            self.error(&call.func, format!("`{name}` is not awaited\nhelp: write `{name}(…).await`"));
            return self.fan_out(call, each);
        } else if is_catch(&call.func) && self.place == Place::Workflow && self.holds_a_call(call) {
            self.error(&call.func, "`catch` is not awaited\nhelp: write `catch(name(…)).await`");
            return;
        } else if children::workflow_of(call).is_some() && self.model.imports_child {
            self.holds_future = true;
            self.error(&call.func, "the child run is not awaited\n\
                note: the child run would never start\n\
                help: write `child::<…>(input).await`; to start it without waiting, `child::<…>(input).detach(key).await`");
        } else if super::compensations::cleanup_of(call).is_some() && self.model.workflow.cleanup.is_some() {
            self.holds_future = true;
            self.error(&call.func, "the compensation is not added unless this is awaited directly\nhelp: write `add_compensation::<…>(…).await`");
        } else if let Some(word) = is_sleep(&call.func) {
            let name = word.name();
            self.holds_future = true;
            self.error(&call.func, format!("`{name}` is not awaited\n\
                help: write `{name}(…).await`; for a timer that outlasts a `select!`, write `let due = now() + …;` here, \
                and `sleep_until(due)` in the arm"));
        } else if self.callback(call) {
            // It stays in the glue like any other code.
        } else if let Expr::Path(path) = &*call.func {
            let name = path.path.segments.last().map(|s| s.ident.to_string()).unwrap_or_default();
            let path = call.func.clone();
            let known = matches!(&*name, "spawn" | "spawn_blocking" | "spawn_local" | "block_on")
                || (name == "sleep" && path.to_token_stream().to_string().contains("thread"));
            if known && self.refused(&path, &name) {
                return;
            }
        }
        for arg in &mut call.args {
            self.visit_expr_mut(arg);
        }
        if self.async_closure(&call.func).is_none() {
            self.visit_expr_mut(&mut call.func);
        }
    }

    fn holds_a_call(&self, call: &ExprCall) -> bool {
        matches!(call.args.first(), Some(Expr::Call(inner)) if self.function(&inner.func).is_some())
    }
}

/// The attributes of a statement.
fn attributes_of(expr: &Expr) -> &[Attribute] {
    match expr {
        Expr::Assign(expr) => &expr.attrs,
        Expr::Await(expr) => &expr.attrs,
        Expr::Binary(expr) => &expr.attrs,
        Expr::Block(expr) => &expr.attrs,
        Expr::Break(expr) => &expr.attrs,
        Expr::Call(expr) => &expr.attrs,
        Expr::ForLoop(expr) => &expr.attrs,
        Expr::If(expr) => &expr.attrs,
        Expr::Loop(expr) => &expr.attrs,
        Expr::Macro(expr) => &expr.attrs,
        Expr::Match(expr) => &expr.attrs,
        Expr::MethodCall(expr) => &expr.attrs,
        Expr::Return(expr) => &expr.attrs,
        Expr::Try(expr) => &expr.attrs,
        Expr::While(expr) => &expr.attrs,
        _ => &[],
    }
}
