//! Checks waits for a time or for answers from outside, and the bounds on what a workflow waits for.

use jointlambda_providers::span;
use quote::ToTokens;
use syn::{
    Expr, ExprCall, ExprLit, ExprMethodCall, Lit,
    visit::{self, Visit},
    visit_mut::VisitMut as _,
};

use super::Checker;
use crate::lower::{
    children, compensations,
    topics::{self, Read},
};
use crate::lower::{
    constructs::{
        Bound, FanOut, Join, TAKING, UNPACKING, Word, bounded, callback_call, is_catch, is_fan_out, is_join,
        is_sleep,
    },
    unwrapped,
    waits::literal_ms,
};

const OWN_BRANCHES: &str = "a workflow cannot run branches with the helpers of other crates\n\
    note: such helpers work only within one process\n\
    help: write `fan_out(list, async |item| …).await` for all results in order, with `.at_most(n)` to limit how many run at once";

const OWN_BRANCHES_UNTIL_ERR: &str = "a workflow cannot run branches with the helpers of other crates\n\
    note: such helpers work only within one process\n\
    help: write `try_fan_out(list, async |item| …).at_most(n).fail_fast().await`, which starts no branch after the first `Err`";

const GROWING_SET: &str = "a workflow keeps no set of futures that can grow\n\
    help: write a loop of `fan_out`s, each over the items that are known so far";

const NO_ASK: &str = "a workflow cannot wait for the reply of another run\n\
    note: only a client can wait for the reply to a message\n\
    help: call `ask` of a `Client` inside a `#[function]`, with `call().id()` as the id of the message";

/// The value that a method is called on.
enum Receiver {
    Function,
    FanOut(FanOut),
    /// A fan-out that is bounded already.
    Bounded,
    FailFast,
    Catch,
    Sleep,
    Other,
}

/// Finds the constructs that do not wait for all the calls in them.
struct Leaving<'c, 'm> {
    checker: &'c Checker<'m>,
    has_calls: bool,
    /// The subroutines around the current place.
    inside: Vec<usize>,
    found: Vec<(Expr, &'static str)>,
}

impl Visit<'_> for Leaving<'_, '_> {
    fn visit_expr_call(&mut self, call: &ExprCall) {
        self.has_calls |= self.checker.function(&call.func).is_some();
        if let Some(at) = self.checker.subroutine(&call.func)
            && !self.inside.contains(&at)
        {
            self.inside.push(at);
            self.visit_block(&self.checker.subroutines[at].body);
            self.inside.pop();
        }
        let name = match (is_join(call), is_fan_out(&call.func)) {
            (Some(Join::Race), _) => "race!",
            (Some(Join::Select), _) => "select!",
            (_, Some(FanOut::FirstOk)) => "first_ok",
            (Some(Join::FailFast), _) | (_, Some(FanOut::FailFast)) => "fail_fast",
            _ => return visit::visit_expr_call(self, call),
        };
        let had_calls = std::mem::replace(&mut self.has_calls, false);
        visit::visit_expr_call(self, call);
        if self.has_calls {
            self.found.push(((*call.func).clone(), name));
        }
        self.has_calls |= had_calls;
    }
}

impl Checker<'_> {
    /// Checks an awaited `sleep(…)` or `sleep_until(…)`.
    pub(super) fn sleep(&mut self, call: &mut ExprCall, word: Word) {
        if call.args.len() != 1 {
            return self.diagnostics.leave_to_rustc();
        }
        if word == Word::Sleep {
            self.span(&call.args[0]);
        }
        call.args.iter_mut().for_each(|arg| self.visit_expr_mut(arg));
    }

    /// Checks a wait for a child run, for a message or for a write. Returns whether it is one.
    pub(super) fn child_or_message(&mut self, awaited: &Expr) -> bool {
        let (operands, time): (Vec<_>, _) = match (children::started(awaited), topics::received(awaited)) {
            _ if let Some((call, _)) = topics::sent(awaited) => (call.args.iter().collect(), None),
            _ if let Some(call) = compensations::added(awaited) => {
                self.compensation(call);
                (call.args.iter().collect(), None)
            }
            _ if let Some((_, value)) =
                topics::replied(awaited).filter(|_| !self.model.topics.is_empty()) =>
            {
                (vec![value], None)
            }
            (Some(child), _) => {
                if child.call.args.len() != 1 {
                    self.error(&child.call.func, "`child` takes the input of its workflow as one value\nhelp: write a tuple for several parameters, and `()` for none");
                }
                (
                    child.call.args.iter().chain(child.key).chain(child.argument).collect(),
                    child.catch.and(child.argument),
                )
            }
            (_, Some(_)) if self.model.topics.is_empty() => {
                self.error(awaited, "a workflow can await `.next()` only on the messages of a topic, and this module declares no topic\n\
                    help: for `FuturesUnordered`, write a loop of `fan_out`s, each over the items that are known so far; read a stream inside a `#[function]`; for messages, write `#[topic]` above the constant of a `Topic`");
                return true;
            }
            (_, Some((_, Read::Within(time)))) => (vec![time], Some(time)),
            (_, Some(_)) => return true,
            (None, None) => return false,
        };
        time.into_iter().for_each(|time| self.span(time));
        operands.into_iter().for_each(|operand| self.visit_expr_mut(&mut operand.clone()));
        true
    }

    /// Checks that a compensation is for the workflow's own cleanup.
    fn compensation(&mut self, call: &ExprCall) {
        let text = |tokens: &dyn ToTokens| tokens.to_token_stream().to_string().replace(' ', "");
        let given = compensations::cleanup_of(call).expect("the call has that form");
        match (self.model.workflow.cleanup.as_ref().map(|own| text(own)), text(given)) {
            (None, name) => self.error(
                given,
                format!(
                    "no cleanup workflow would get this compensation\nhelp: write `#[workflow(cleanup = {name})]`"
                ),
            ),
            (Some(own), name) if own != name => self.error(
                given,
                format!(
                    "the cleanup of this workflow is `{own}`\nhelp: write `add_compensation::<{own}>(…)`"
                ),
            ),
            _ => {}
        }
    }

    /// Checks a duration, if it is a literal.
    fn span(&mut self, time: &Expr) {
        if let Some(milliseconds) = literal_ms(time) {
            self.longest_wait_ms = self.longest_wait_ms.max(milliseconds);
            if let Some(deadline) =
                self.model.workflow.deadline_ms.filter(|deadline| milliseconds >= *deadline)
            {
                let (wait, deadline) = (span::text(milliseconds), span::text(deadline));
                self.error(time, format!("a wait of {wait} cannot end before the deadline of the workflow, which is {deadline}\n\
                    note: a run fails at its deadline\n\
                    help: write a later `deadline` in `#[workflow(…)]`, or a shorter wait"));
            }
        } else if let Expr::Lit(ExprLit { lit, .. }) = unwrapped(time) {
            let written = lit.to_token_stream();
            self.error(
                lit,
                format!(
                    "`{written}` is not a duration\n\
                 help: write a text such as `\"90s\"`, `\"1h30m\"` or `\"30 days\"`, or a `Duration`; \
                 months and years have no fixed length"
                ),
            );
        }
    }

    fn receiver(&self, of: &ExprMethodCall) -> Receiver {
        if let Some((_, Bound::AtMost | Bound::Chunks, _)) = bounded(&of.receiver) {
            return Receiver::Bounded;
        }
        if matches!(unwrapped(&of.receiver), Expr::MethodCall(call) if call.method == "fail_fast") {
            return Receiver::FailFast;
        }
        let Expr::Call(call) = unwrapped(&of.receiver) else { return Receiver::Other };
        match is_fan_out(&call.func) {
            _ if self.function(&call.func).is_some() => Receiver::Function,
            Some(each) => Receiver::FanOut(each),
            None if is_catch(&call.func) => Receiver::Catch,
            None if is_sleep(&call.func).is_some() => Receiver::Sleep,
            None => Receiver::Other,
        }
    }

    /// Checks an awaited method call: a method of an answer, or a bound on a construct.
    pub(super) fn method(&mut self, call: &mut ExprMethodCall) {
        let (method, receiver) = (call.method.to_string(), self.receiver(call));
        match (&*method, receiver, call.args.len()) {
            // The missing `.await` has been reported.
            _ if self.holds_future => {}
            _ if children::started(&call.receiver).is_some() => self.error(&call.method, format!("a child run has no `{method}` here\n\
                     help: write `catch(child::<…>(input)).within(time).await` for a time limit, `child::<…>(input).key(key).await`, or `child::<…>(input).detach(key).await`")),
("within", Receiver::Catch, 1) => {
                self.span(&call.args[0]);
                self.constructed(call);
            }
            ("at_most", Receiver::FanOut(FanOut::All | FanOut::Try | FanOut::FailFast), 1) => {
                self.at_least_one(&call.args[0], "at_most", "allow at least one");
                self.constructed(call);
                self.leaves_no_calls(&call.receiver);
            }
            ("chunks", Receiver::FanOut(FanOut::All | FanOut::Try), 1) => {
                self.at_least_one(&call.args[0], "chunks", "put at least one branch into each chunk");
                self.constructed(call);
            }
            ("at_most" | "chunks", Receiver::Bounded, _) => self.error(
                &call.method,
                "`at_most` and `chunks` cannot be combined\n\
                 note: `at_most` starts branches one by one as others end, and `chunks` starts several with one invocation\n\
                 help: write one of them",
            ),
            ("fail_fast", ..) | ("at_most" | "chunks", Receiver::FailFast, _) => self.error(
                &call.method,
                "`fail_fast` stops the other branches of a `try_fan_out`, with or without `at_most`\nhelp: write `try_fan_out(…).fail_fast().await`; with `chunks`, all branches run to their end",
            ),
            ("precise", Receiver::Sleep, 0) => self.future(&mut call.receiver),
            ("at_most", Receiver::FanOut(FanOut::FirstOk), _) => self.error(
                &call.method,
                "`first_ok` runs all its branches concurrently\n\
                 note: the calls of losing branches may still be running, so `at_most` could not keep its bound\n\
                 help: remove `at_most`, or write `try_fan_out(…).at_most(…).await` to wait for all",
            ),
            ("chunks", Receiver::FanOut(FanOut::FirstOk), _) => self.error(
                &call.method,
                "`first_ok` continues when the first branches have ended, but the branches of a chunk end together\n\
                 note: a fast branch would have to wait for the slow ones\n\
                 help: remove `chunks`, or write `try_fan_out(…).chunks(…).await` to wait for all",
            ),
            ("chunks", Receiver::Function | Receiver::Catch | Receiver::Sleep, _) => self.error(
                &call.method,
                "`chunks` says how many branches of a fan-out share one invocation, and this is not a fan-out\nhelp: write `fan_out(list, async |item| …).chunks(…).await`",
            ),
            ("at_most", Receiver::Function | Receiver::Catch | Receiver::Sleep | Receiver::Other, _) => self.error(
                &call.method,
                "`at_most` limits how many branches of a fan-out run concurrently, and this is not a fan-out\nhelp: write `fan_out(list, async |item| …).at_most(…).await`",
            ),
            ("within", Receiver::Function, _) => self.error(
                &call.method,
                "`within` on a call needs `catch`\n\
                 note: a call that does not end in time has failed, and without `catch` it would fail the whole run\n\
                 help: write `catch(name(…)).within(…).await`",
            ),
            ("within", Receiver::FanOut(_) | Receiver::Bounded | Receiver::FailFast | Receiver::Sleep, _) => self.error(
                &call.method,
                "`within` limits a `catch`, or the wait for a signal\nhelp: write `catch(async { … }).within(…).await` around it",
            ),
            (
                "within" | "at_most" | "chunks" | "precise",
                Receiver::Catch | Receiver::FanOut(_) | Receiver::Sleep,
                _,
            ) => {
                self.diagnostics.leave_to_rustc();
            }
            // rustc checks by its type whether the receiver is an answer.
            (name, Receiver::Other, args)
                if (args == 1 && TAKING.contains(&name)) || UNPACKING.contains(&name) =>
            {
                if name == "within" {
                    self.span(&call.args[0]);
                }
                self.visit_expr_mut(&mut call.receiver);
                call.args.iter_mut().for_each(|arg| self.visit_expr_mut(arg));
            }
            ("keep" | "open" | "read", ..) if matches!(&*call.receiver, Expr::Path(path) if path.path.is_ident("home")) => self.error(
                &call.method,
                "the workflow function has no `home`, because its code runs on any cloud\n\
                 note: the workflow's code runs in the process of the call before it\n\
                 help: move this into a `#[function(home)]`",
            ),
            // The methods of tokio's `JoinSet`, and of streams.
            ("join_next", ..) => self.error(&call.method, GROWING_SET),
            ("join_all" | "collect" | "for_each_concurrent", ..) => self.error(&call.method, OWN_BRANCHES),
            ("try_collect" | "try_for_each_concurrent", ..) => self.error(&call.method, OWN_BRANCHES_UNTIL_ERR),
            ("ask", ..) if call.turbofish.is_some() || call.args.len() > 1 => self.error(&call.method, NO_ASK),
            _ => self.error(
                &call.method,
                format!(
                    "`{method}` is no `async` method of this module, so a workflow cannot wait for it\n\
                     note: jointlambda can inline only the methods in the workflow's module\n\
                     help: if it calls a `#[function]`, move its `impl` into this module; if it does I/O, call it inside a `#[function]`; if it gives an `Answer` or `Messages`, put that in a `let` first"
                ),
            ),
        }
    }

    /// Checks a construct with a bound.
    fn constructed(&mut self, call: &mut ExprMethodCall) {
        self.future(&mut call.receiver);
        call.args.iter_mut().for_each(|arg| self.visit_expr_mut(arg));
    }

    /// Refuses constructs in a branch that leave calls running when the branch ends. With `at_most`, these
    /// calls would run beside the next branch.
    fn leaves_no_calls(&mut self, fan_out: &Expr) {
        let Expr::Call(call) = unwrapped(fan_out) else { return };
        // The list is made before the branches begin.
        let Some(branch) = call.args.last() else { return };
        let mut finder = Leaving { checker: &*self, has_calls: false, inside: Vec::new(), found: Vec::new() };
        finder.visit_expr(branch);
        for (construct, name) in finder.found {
            self.error(
                &construct,
                format!(
                    "`{name}` leaves calls running while `at_most` starts the next branches\n\
                     note: the calls of losing branches may still be running, so `at_most` could not keep its bound\n\
                     help: wait for all of them, with `join!` or `try_fan_out`, or remove `at_most`"
                ),
            );
        }
    }

    /// Refuses 0 as the number of branches that run at once, or in one invocation.
    fn at_least_one(&mut self, count: &Expr, method: &str, help: &str) {
        let Expr::Lit(ExprLit { lit: Lit::Int(number), .. }) = unwrapped(count) else { return };
        if number.base10_parse::<usize>().is_ok_and(|number| number == 0) {
            self.error(number, format!("`{method}(0)` starts no branch\nhelp: {help}, `{method}(1)`"));
        }
    }

    /// Checks a call of `callback` or `callbacks`. Returns whether it is one. The workflow's command needs
    /// the type to read answers from JSON.
    pub(super) fn callback(&mut self, call: &ExprCall) -> bool {
        let Some((name, ty)) = callback_call(call) else { return false };
        if ty.is_none() {
            self.error(
                &call.func,
                format!(
                    "`{name}` needs the type of its signal\n\
                     note: jointlambda checks each incoming signal against this type\n\
                     help: write `{name}::<Type>(…)`"
                ),
            );
        }
        true
    }
}
