//! Checks what a workflow waits for: calls of its functions, fan-outs, `join!` and the like. Times and
//! answers are in `waits`.

use quote::ToTokens;
use syn::{Expr, ExprCall, visit_mut::VisitMut as _};

use super::{Checker, jumps::way_out};
use crate::{
    lower::{
        Subroutine,
        build::{can_be_lent, is_mutable},
        children,
        constructs::{
            FanOut, Join, MAX_FIRST, bounded, callback_call, is_catch, is_fan_out, is_join, is_sleep,
            is_wait, lent,
        },
        format::macro_name,
        path_ident, unwrapped,
    },
    model::Function,
    suggest,
};

fn waits_for_no_macro(name: &str) -> String {
    format!(
        "a workflow cannot await the result of `{name}!`\n\
         note: jointlambda cannot see what your macro expands to\n\
         help: await a function of the workflow, as in `name(…).await`; you may use your macro in the arguments"
    )
}

const SHARE: &str = "write `#[jointlambda::function]` above its `async fn`, or `#[function(shared)]` if that is in the module of another workflow; \
    if it calls functions or waits, move it into this module, or make it a `#[workflow(child)]`";

impl Checker<'_> {
    /// Checks an expression that is awaited, or that is a branch of `join!`.
    pub(super) fn future(&mut self, base: &mut Expr) {
        if self.child_or_message(base) {
            return;
        }
        match base {
            Expr::Paren(paren) => self.future(&mut paren.expr),
            Expr::Group(group) => self.future(&mut group.expr),
            Expr::Call(call) => self.called(call),
            Expr::Async(block) => self.visit_block_mut(&mut block.block),
            Expr::MethodCall(call) => self.method(call),
            // rustc checks by its type whether this is an answer.
            Expr::Field(field) => self.visit_expr_mut(&mut field.base),
            Expr::Path(_) if self.function(base).is_none() => {}
            other => self.not_a_call(other),
        }
    }

    /// Checks a call that is awaited.
    fn called(&mut self, call: &mut ExprCall) {
        if let Some(name) = macro_name(call) {
            let message = match is_join(call) {
                Some(_) => format!("`{name}!` already awaits its branches\nhelp: remove the `.await`"),
                None => waits_for_no_macro(&name),
            };
            return self.error(&call.func, message);
        }
        if let Some(function) = self.function(&call.func) {
            let function = &self.model.functions[function];
            if call.args.len() != function.params.len() {
                self.wrong_count(call, function);
            }
            for arg in &mut call.args {
                self.visit_expr_mut(arg);
            }
        } else if let Some(subroutine) = self.subroutine(&call.func) {
            self.arguments(call, &self.subroutines[subroutine]);
        } else if let Some(count) = self.async_closure(&call.func) {
            if call.args.len() != count {
                self.diagnostics.leave_to_rustc();
            }
            call.args.iter_mut().for_each(|arg| self.visit_expr_mut(arg));
        } else if let Some(each) = is_fan_out(&call.func) {
            self.fan_out(call, each);
        } else if is_catch(&call.func) {
            self.catch(call);
        } else if let Some(word) = is_sleep(&call.func) {
            self.sleep(call, word);
        } else if let Some((name, _)) = callback_call(call) {
            self.error(
                &call.func,
                format!(
                    "`{name}` returns a ticket, and an `Answer` to await\n\
                     note: the sender of the signal needs the ticket before the workflow waits\n\
                     help: write `let (ticket, answer) = {name}::<Type>(…);`, and then `answer.await`"
                ),
            );
        } else {
            self.not_declared(call);
        }
    }

    /// Checks the arguments of a subroutine.
    fn arguments(&mut self, call: &mut ExprCall, subroutine: &Subroutine) {
        if call.args.len() != subroutine.params.len() {
            self.diagnostics.leave_to_rustc();
        }
        for (at, (arg, param)) in call.args.iter_mut().zip(&subroutine.params).enumerate() {
            match (subroutine.callables.iter().find(|(own, _)| *own == at), &mut *arg) {
                (Some((_, callable)), Expr::Closure(closure)) if callable.is_async => {
                    self.visit_expr_mut(&mut closure.body);
                    continue;
                }
                (Some(_), _) => {
                    self.visit_expr_mut(arg);
                    continue;
                }
                (None, _) => {}
            }
            let own = self.subroutine.iter().flat_map(|own| &own.params).filter(|own| is_mutable(&own.ty));
            let is_own = own
                .into_iter()
                .any(|own| matches!(&own.pat, syn::Pat::Ident(own) if Some(&own.ident) == path_ident(arg)));
            let is_named = matches!(&param.pat, syn::Pat::Ident(name) if name.mutability.is_none());
            if is_mutable(&param.ty) && !(is_named && (is_own || lent(arg).is_some_and(can_be_lent))) {
                self.error(arg, "a subroutine can change a variable, a field or an element of its caller, under one name\n\
                    note: jointlambda stores the caller's variable, and not the `&mut` borrow, so it must see which variable you pass\n\
                    help: write `&mut name`, `&mut name.field` or `&mut name[index]`; take any other value out before, and put it back after, also if the subroutine returns an `Err`");
            }
            self.visit_expr_mut(arg);
        }
    }

    /// `catch` takes one call of a function or a subroutine, or an `async` block.
    fn catch(&mut self, call: &mut ExprCall) {
        let is_caught = |arg: &Expr| match unwrapped(arg) {
            Expr::Call(call) => self.callee(&call.func).is_some(),
            other => matches!(other, Expr::Async(_)),
        };
        if call.args.len() == 1 && is_caught(&call.args[0]) {
            return self.future(&mut call.args[0]);
        }
        if call.args.first().and_then(children::started).is_some() {
            return self.error(&call.func, "`catch` takes a child run that is waited for\nhelp: remove `catch`, or write `catch(child::<…>(input)).await`");
        }
        let at = match call.args.first() {
            Some(Expr::Await(awaited)) => awaited.await_token.to_token_stream(),
            Some(other) => other.to_token_stream(),
            None => call.func.to_token_stream(),
        };
        self.error(
            &at,
            "`catch` takes one call without its own `.await`, or an `async` block\nhelp: write `catch(name(…)).await`, or `catch(async { … }).await`",
        );
    }

    fn wrong_count(&mut self, call: &ExprCall, function: &Function) {
        if function.placement.batch.is_none() {
            return self.diagnostics.leave_to_rustc();
        }
        let (name, ty) = (&function.ident, function.params[0].ty.to_token_stream());
        self.error(
            &call.func,
            format!(
                "`{name}` has `batch`, so a call passes one item, not {}\n\
                 note: the function is declared with a `Vec`, which holds the items of many calls\n\
                 help: write `{name}(value).await` with a `{ty}`",
                call.args.len()
            ),
        );
    }

    fn not_a_call(&mut self, expr: &mut Expr) {
        match expr {
            Expr::Macro(mac) => {
                let name = mac.mac.path.segments.last().map(|segment| segment.ident.to_string());
                self.error(expr, waits_for_no_macro(&name.unwrap_or_default()));
            }
            _ => {
                let which =
                    self.declared().map_or("a `#[function]`".to_owned(), |all| format!("one of {all}"));
                self.error(
                    &expr,
                    format!(
                        "a workflow awaits a call, a timer or a signal, and this is none of them\nhelp: write `name(…).await` with {which}, or `fan_out(…).await`"
                    ),
                );
            }
        }
    }

    fn not_declared(&mut self, call: &mut ExprCall) {
        let callee = call.func.to_token_stream().to_string().replace(' ', "");
        let name = match &*call.func {
            Expr::Path(path) => path.path.segments.last().map(|last| last.ident.to_string()),
            _ => None,
        };
        let name = name.unwrap_or_else(|| callee.clone());
        if self.closures.iter().any(|closure| *closure == callee) {
            return self.error(
                &call.func,
                format!("a workflow does not await a closure that is in a variable\nhelp: write the closure where `{name}` is passed, and its body where it is called"),
            );
        }
        if self.refused(&call.func.clone(), &name) {
            return;
        }
        if self.model.missing.contains(&callee) {
            return self.error(
                &call.func,
                format!("`{callee}` is no `#[function]` that this workflow can call\nhelp: {SHARE}"),
            );
        }
        if callee == format!("self::{name}") && self.model.by_name.contains_key(&name) {
            self.error(
                &call.func,
                format!(
                    "a function of the workflow is called by its name alone\n\
                     note: jointlambda finds the functions of the module by their plain names\n\
                     help: write `{name}(…).await`"
                ),
            );
            return;
        }
        if name == "child" && !self.model.helpers.contains(&name) {
            return self.error(
                &call.func,
                "`child` needs the type of its workflow\nhelp: write `child::<Workflow>(input).await`",
            );
        }
        if self.model.workflow.ident == callee {
            self.error(
                &call.func,
                "a workflow cannot call itself\n\
                 note: jointlambda lists all calls at compile time, which is impossible with recursion\n\
                 help: use `loop`, `while` or `for` around its calls, or start a child run with `child::<…>(input).await`",
            );
            return;
        }
        let guess = suggest::did_you_mean(&name, self.model.functions.iter().map(|f| &f.ident));
        let declare =
            format!("declare `async fn {name}` beside the workflow with `#[function]`, or `use` one there");
        let fix = match self.declared() {
            _ if self.model.workflows.contains(&name) && self.model.workflow.ident != name => {
                format!(
                    "`{name}` is another workflow: start it with `child::<…>(input).await`, or move what both do into an `async fn` without an attribute"
                )
            }
            _ if self.model.helpers.contains(&name) => format!("write `#[function]` above `async fn {name}`"),
            None => declare,
            Some(declared) if guess.is_empty() => format!("{declare}, or call one of {declared}"),
            Some(declared) => format!("{guess}the declared functions are {declared}"),
        };
        self.error(&call.func, format!("`{name}` is not a function of this workflow\nhelp: {fix}"));
    }

    /// Refuses constructs that the language does not have. Returns whether it reported an error.
    pub(super) fn refused(&mut self, at: &Expr, name: &str) -> bool {
        let message = match name {
            "spawn" | "spawn_blocking" | "spawn_local" => {
                "a workflow cannot spawn a task\n\
                 note: the task would end with the process\n\
                 help: run branches with `join!` or `fan_out`; for work that is not awaited, write `child::<…>(input).detach(key).await`"
            }
            "pin" => {
                "a workflow cannot box a future, and a subroutine cannot call itself\n\
                 note: a future cannot be stored, and a subroutine is inlined\n\
                 help: remove `Box::pin`; for recursion, start a child run with `child::<…>(input).await`, or write a loop, and keep what is left to do in a `Vec`"
            }
            "block_on" => {
                "the code between calls must not block\n\
                 note: blocking would keep a process running, and billed\n\
                 help: move the waiting code into a `#[function]`, and `.await` a call of that function"
            }
            "sleep" | "sleep_until" | "sleep_ms" => {
                "this `sleep` is not jointlambda's\n\
                 note: it would keep a process running, and billed; jointlambda's `sleep` frees the process\n\
                 help: write `sleep(\"10s\").await` with the `sleep` of `jointlambda::prelude`"
            }
            "timeout" | "timeout_at" => {
                "a workflow limits the time of a call with `within`, and gets the failure from `catch`\n\
                 note: a timeout of another crate is lost when its process ends\n\
                 help: write `catch(name(…)).within(\"10s\").await`"
            }
            "join_all" | "try_join_all" => {
                "the futures of `join_all` must come from a `map` directly in its argument, or in the `let` just before\n\
                 note: a future cannot be stored\n\
                 help: write `join_all(list.iter().map(|item| name(item)))`; for different calls, write `join!` or `try_join!(fail_fast; …)`; import a function of your own under another name"
            }
            "select_ok" => {
                "a workflow cannot race futures with the helpers of other crates\n\
                 note: such helpers work only within one process\n\
                 help: write `first_ok(1, list, async |item| …).await`, which gives a `Vec` of the first `Ok`"
            }
            "select_all" => {
                "a workflow cannot keep the futures that `select_all` leaves\n\
                 note: a future cannot be stored\n\
                 help: write `first_ok(1, list, async |item| Ok::<_, ()>(…)).await` if only the first counts, or `fan_out` if all do"
            }
            _ => return false,
        };
        self.error(at, message);
        true
    }

    pub(super) fn fan_out(&mut self, call: &mut ExprCall, each: FanOut) {
        let name = each.name();
        let (expected, takes, example) = each.takes();
        let count = call.args.len();
        if count != expected {
            self.error(
                &call.func,
                format!(
                    "`{name}` takes {takes}, not {count} argument{}\nhelp: write `{name}({example}).await`",
                    if count == 1 { "" } else { "s" }
                ),
            );
            return;
        }
        for arg in call.args.iter_mut().take(expected - 1) {
            self.visit_expr_mut(arg);
        }
        if each == FanOut::FirstOk {
            self.first(&call.args[0].clone());
        }
        match &mut call.args[expected - 1] {
            Expr::Closure(closure) if closure.asyncness.is_some() => {
                if closure.inputs.len() != 1 {
                    self.error(
                        closure,
                        format!("a branch of `{name}` takes one element\nhelp: write `async |item| …`; destructure with `async |(a, b)| …`"),
                    );
                }
                self.visit_expr_mut(&mut closure.body);
            }
            Expr::Closure(closure) => {
                let at = closure.inputs_begin;
                self.error(
                    &at,
                    format!("a branch of `{name}` is an `async` closure\nhelp: write `async |item| …`"),
                );
            }
            other => {
                let other = other.clone();
                self.error(
                    &other,
                    format!(
                        "a branch of `{name}` must be a closure that stands directly in the argument\n\
                         note: jointlambda must see the calls in the branch\n\
                         help: write `async |item| …` with the calls in it"
                    ),
                );
            }
        }
    }

    /// Checks the number of branches that `first_ok` waits for.
    fn first(&mut self, first: &Expr) {
        let Expr::Lit(syn::ExprLit { lit: syn::Lit::Int(number), .. }) = unwrapped(first) else { return };
        if number.base10_parse::<usize>().is_ok_and(|number| number > MAX_FIRST) {
            self.error(
                number,
                format!(
                    "`first_ok` has at most {MAX_FIRST} branches, and cannot wait for {number}\n\
                     note: the results of all branches must fit into one database row\n\
                     help: use `try_fan_out` to wait for all of many branches"
                ),
            );
        }
    }

    /// Checks a parsed `join!`, `try_join!` or `race!`.
    pub(super) fn join(&mut self, call: &mut ExprCall, together: Join) {
        let (names, name, more) = match together {
            Join::All | Join::Try | Join::FailFast => ("`join!` and `try_join!` take", "join!", "fan_out"),
            Join::Race => ("`race!` takes", "race!", "first_ok"),
            Join::Select => ("`select!` takes", "select!", "first_ok"),
        };
        let count = call.args.len();
        if count == 0 || count > 12 {
            self.error(
                &call.func,
                format!("{names} 1 to 12 branches, not {count}\nhelp: for more, use `{more}` over a list"),
            );
        }
        for branch in &mut call.args {
            let branch = match together {
                Join::Select => match self.arm_of_select(branch) {
                    Some(future) => future,
                    None => continue,
                },
                _ => branch,
            };
            match branch {
                Expr::Async(block) => self.visit_block_mut(&mut block.block),
                Expr::Await(awaited) if self.is_branch(&awaited.base) => {
                    let at = awaited.await_token;
                    self.error(
                        &at,
                        format!("a branch of `{name}` needs no `.await`, because `{name}` awaits it\nhelp: remove the `.await`"),
                    );
                }
                branch if self.is_branch(branch) => {
                    if let Some(way_out) = way_out(branch) {
                        self.error(
                            &way_out,
                            format!("the arguments of a branch of `{name}` are evaluated before the branches begin, and this one can leave the workflow function\nhelp: compute the argument in a `let` before `{name}`"),
                        );
                    }
                    self.future(branch);
                }
                other => {
                    let other = other.clone();
                    match &other {
                        Expr::Call(inner) if macro_name(inner).is_none() => {
                            self.not_declared(&mut inner.clone())
                        }
                        _ => self.error(
                            &other,
                            format!(
                                "a branch of `{name}` is a call, a wait or an `async` block\n\
     help: write `async {{ … }}` around it"
                            ),
                        ),
                    }
                }
            }
        }
    }

    /// Whether the expression can be a branch of `join!` as it is.
    fn is_branch(&self, expr: &Expr) -> bool {
        match expr {
            _ if is_wait(expr) => true,
            Expr::Call(call) => {
                self.callee(&call.func).is_some() || is_fan_out(&call.func).is_some() || is_catch(&call.func)
            }
            Expr::MethodCall(_) => bounded(expr).is_some(),
            _ => false,
        }
    }
}
