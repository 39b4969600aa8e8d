//! The constructs of the language, by name: fan-outs over a list, fan-outs into different branches, and
//! waits.

use syn::{
    Block, Expr, ExprCall, ExprIf, ExprMacro, ExprMatch, GenericArgument, Item, PathArguments, PathSegment,
    Stmt, Type,
    visit::{self, Visit},
};

use super::{children, topics, unwrapped};

/// A fan-out over a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FanOut {
    All,
    Try,
    /// `try_fan_out(…).fail_fast()` and `try_join_all`.
    FailFast,
    FirstOk,
}

/// The name that lowering gives a `try_fan_out` that fails fast.
pub(super) const FAILING_FAST: &str = "try_fan_out__fast";
/// The same for a `try_join!`.
pub(super) const JOINING_FAST: &str = "try_join__fast";

impl FanOut {
    pub(super) fn name(self) -> &'static str {
        match self {
            FanOut::All => "fan_out",
            FanOut::Try | FanOut::FailFast => "try_fan_out",
            FanOut::FirstOk => "first_ok",
        }
    }

    /// The type of a branch's result, if the call has it in a turbofish: `try_fan_out::<_, _, u32, Error>`.
    pub(super) fn branch_type(self, function: &Expr) -> Option<Type> {
        let Expr::Path(path) = unwrapped(function) else { return None };
        let PathArguments::AngleBracketed(generics) = &path.path.segments.last()?.arguments else {
            return None;
        };
        match (self, &generics.args.iter().collect::<Vec<_>>()[..]) {
            (FanOut::All, [_, _, GenericArgument::Type(value)]) => Some(value.clone()),
            (
                FanOut::Try | FanOut::FailFast | FanOut::FirstOk,
                [_, _, GenericArgument::Type(value), GenericArgument::Type(error)],
            ) => Some(syn::parse_quote!(::core::result::Result<#value, #error>)),
            _ => None,
        }
    }

    /// The number of arguments, their description, and an example.
    pub(super) fn takes(self) -> (usize, &'static str, &'static str) {
        match self {
            FanOut::All | FanOut::Try | FanOut::FailFast => {
                (2, "a list and an `async` closure", "list, async |item| …")
            }
            FanOut::FirstOk => (3, "a number, a list and an `async` closure", "number, list, async |item| …"),
        }
    }
}

/// A fan-out into branches with different code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Join {
    All,
    Try,
    /// `try_join!(fail_fast; …)`, and the `try_join!` of other crates.
    FailFast,
    Race,
    Select,
}

/// The most branches of a fan-in that waits only for the first ones. Its branches share one row.
pub(super) const MAX_FIRST: usize = jointlambda_providers::bounds::SLOTS as usize;

/// The fan-out that a function's name stands for.
pub(super) fn is_fan_out(expr: &Expr) -> Option<FanOut> {
    let Expr::Path(path) = unwrapped(expr) else { return None };
    match path.path.segments.last()?.ident.to_string().as_str() {
        "fan_out" => Some(FanOut::All),
        "try_fan_out" => Some(FanOut::Try),
        FAILING_FAST => Some(FanOut::FailFast),
        "first_ok" => Some(FanOut::FirstOk),
        _ => None,
    }
}

/// A function's path without its turbofish.
pub(super) fn without_generics(function: &Expr) -> Expr {
    let mut function = unwrapped(function).clone();
    if let Expr::Path(path) = &mut function
        && let Some(name) = path.path.segments.last_mut()
    {
        name.arguments = PathArguments::None;
    }
    function
}

/// A function of the language.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Word {
    FanOut(FanOut),
    Catch,
    Sleep,
    SleepUntil,
    /// The function of `futures`.
    JoinAll,
    /// The function of `futures`.
    TryJoinAll,
    /// `stream::iter` of `futures`.
    Iter,
}

impl Word {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Word::FanOut(each) => each.name(),
            Word::Catch => "catch",
            Word::Sleep => "sleep",
            Word::SleepUntil => "sleep_until",
            Word::JoinAll => "join_all",
            Word::TryJoinAll => "try_join_all",
            Word::Iter => "iter",
        }
    }
}

/// The names of the language's functions. A call by such a name always means the function of the language.
pub(crate) const WORDS: [&str; 8] =
    ["fan_out", "try_fan_out", "first_ok", "catch", "sleep", "sleep_until", "callback", "callbacks"];

/// Whether it is one of the [`WORDS`].
pub(crate) fn is_word(name: &str) -> bool {
    WORDS.contains(&name)
}

/// Whether calls of the word stay in the glue as they are written.
pub(super) fn is_glue(word: &str) -> bool {
    matches!(word, "sleep" | "sleep_until" | "callback" | "callbacks")
}

/// The name of a function that may belong to the language: it stands alone, or in a path that begins with
/// `jointlambda`.
pub(super) fn named(function: &Expr) -> Option<&PathSegment> {
    let Expr::Path(path) = unwrapped(function) else { return None };
    let segments = &path.path.segments;
    let is_ours =
        segments.len() == 1 || segments.first().is_some_and(|first| crate::crate_name::is_ours(&first.ident));
    segments.last().filter(|_| is_ours)
}

/// Whether it is `catch`.
pub(super) fn is_catch(function: &Expr) -> bool {
    named(function).is_some_and(|name| name.ident == "catch")
}

/// Whether it is `sleep` or `sleep_until`.
pub(crate) fn is_sleep(function: &Expr) -> Option<Word> {
    let name = &named(function)?.ident;
    if name == "sleep" {
        return Some(Word::Sleep);
    }
    (name == "sleep_until").then_some(Word::SleepUntil)
}

/// The kinds of waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// A time.
    Time,
    /// A time, exact to about a second.
    PreciseTime,
    /// Answers from outside.
    Answers,
    /// A call, with a time limit.
    Call,
    /// A child run.
    Child,
    /// A message.
    Message,
    /// Another run's acceptance of a message.
    Send,
    /// A row that the run writes for others.
    Write,
}

/// The methods that take an answer, and return something to await.
pub(super) const TAKING: [&str; 2] = ["within", "first"];

/// The methods that take an answer out of an `Option` or a list.
pub(super) const UNPACKING: [&str; 4] = ["expect", "remove", "swap_remove", "unwrap"];

/// Whether the expression is a wait, as far as its form tells.
pub(super) fn is_wait(expr: &Expr) -> bool {
    match unwrapped(expr) {
        Expr::Path(_) | Expr::Field(_) => true,
        other if topics::sent(other).is_some() || topics::replied(other).is_some() => true,
        other if super::compensations::added(other).is_some() => true,
        Expr::MethodCall(call) if TAKING.iter().any(|name| call.method == name) => true,
        other => {
            slept(other).is_some() || children::started(other).is_some() || topics::received(other).is_some()
        }
    }
}

/// The `sleep(…)` that is awaited, with or without `.precise()`; `None` if answers are awaited.
pub(crate) fn slept(awaited: &Expr) -> Option<(&ExprCall, Word, Wait)> {
    match unwrapped(awaited) {
        Expr::Call(call) => Some((call, is_sleep(&call.func)?, Wait::Time)),
        Expr::MethodCall(call) if call.method == "precise" && call.args.is_empty() => {
            let (call, word, _) = slept(&call.receiver)?;
            Some((call, word, Wait::PreciseTime))
        }
        _ => None,
    }
}

/// How a fan-out is bounded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    /// `fan_out(…).at_most(n)`: at most `n` branches run at once.
    AtMost,
    /// `fan_out(…).chunks(n)`: one invocation brings the first calls of `n` branches.
    Chunks,
    /// `catch(…).within(time)`: the fan-in waits for its one branch until the time is over.
    Within,
}

/// The fan-out or `catch` that is bounded, the kind of its bound, and the value of the bound.
pub(super) fn bounded(awaited: &Expr) -> Option<(&ExprCall, Bound, &Expr)> {
    let Expr::MethodCall(bounded) = unwrapped(awaited) else { return None };
    let (Expr::Call(call), Some(by)) = (unwrapped(&bounded.receiver), bounded.args.first()) else {
        return None;
    };
    let bound = if bounded.method == "at_most" && is_fan_out(&call.func).is_some() {
        Bound::AtMost
    } else if bounded.method == "chunks" && is_fan_out(&call.func).is_some() {
        Bound::Chunks
    } else if bounded.method == "within" && is_catch(&call.func) {
        Bound::Within
    } else {
        return None;
    };
    Some((call, bound, by))
}

/// The name in a call of `callback` or `callbacks`, and the type of the answers if it is written.
pub(super) fn callback_call(call: &ExprCall) -> Option<(&'static str, Option<&Type>)> {
    let function = named(&call.func)?;
    let (name, takes) = if function.ident == "callback" {
        ("callback", 0)
    } else if function.ident == "callbacks" {
        ("callbacks", 1)
    } else {
        return None;
    };
    let ty = match &function.arguments {
        PathArguments::AngleBracketed(generics) => match generics.args.first() {
            Some(GenericArgument::Type(ty)) if !has_hole(ty) => Some(ty),
            _ => None,
        },
        _ => None,
    };
    // With other arguments, this is another function of that name.
    (ty.is_some() || call.args.len() == takes).then_some((name, ty))
}

/// Whether a type has a `_` in it.
fn has_hole(ty: &Type) -> bool {
    struct Finder(bool);
    impl<'ast> Visit<'ast> for Finder {
        fn visit_type_infer(&mut self, _: &'ast syn::TypeInfer) {
            self.0 = true;
        }
    }
    let mut finder = Finder(false);
    finder.visit_type(ty);
    finder.0
}

/// The types of the answers that the workflow function asks for, each once.
pub(super) fn answers(body: &Block) -> Vec<Type> {
    struct Finder(Vec<Type>);
    impl<'ast> Visit<'ast> for Finder {
        fn visit_expr_call(&mut self, call: &'ast ExprCall) {
            if let Some((_, Some(ty))) = callback_call(call)
                && !self.0.contains(ty)
            {
                self.0.push(ty.clone());
            }
            visit::visit_expr_call(self, call);
        }

        fn visit_item(&mut self, _: &'ast Item) {}
    }
    let mut finder = Finder(Vec::new());
    finder.visit_block(body);
    finder.0
}

/// Finds a parsed `join!`, `try_join!` or `race!`: a call whose function is the macro without its arguments.
pub(super) fn is_join(call: &ExprCall) -> Option<Join> {
    let Expr::Macro(ExprMacro { mac, .. }) = &*call.func else { return None };
    join_named(&mac.path)
}

/// The call with the futures of a parsed `select!`. That is a `match` on this call, with an arm for each future, and
/// one more for `else`. A future with a condition is in an `if`.
pub(super) fn selected(matched: &ExprMatch) -> Option<&ExprCall> {
    match &*matched.expr {
        Expr::Call(call) if is_join(call) == Some(Join::Select) => Some(call),
        _ => None,
    }
}

/// The condition of an arm of `select!`, if it has one, and its future.
pub(super) fn guarded(arm: &Expr) -> (Option<&Expr>, &Expr) {
    match arm {
        Expr::If(ExprIf { cond, then_branch, else_branch: None, .. }) => match &then_branch.stmts[..] {
            [Stmt::Expr(future, None)] => (Some(cond), future),
            _ => (None, arm),
        },
        _ => (None, arm),
    }
}

/// Visits the futures that an expression waits for itself: the operand of `.await`, the branches of `join!` and the like,
/// or the argument of `catch`.
pub(super) fn for_each_future(expr: &mut Expr, visit: &mut dyn FnMut(&mut Expr)) {
    match expr {
        Expr::Await(awaited) => visit(&mut awaited.base),
        Expr::Call(call) if is_join(call).is_some() || is_catch(&call.func) => {
            for branch in &mut call.args {
                let is_guarded = guarded(branch).0.is_some();
                match branch {
                    Expr::If(arm) if is_guarded => {
                        if let [Stmt::Expr(future, _)] = &mut arm.then_branch.stmts[..] {
                            visit(future);
                        }
                    }
                    future => visit(future),
                }
            }
        }
        _ => {}
    }
}

/// The place of an answer that an arm of `select!` borrows.
pub(super) fn lent(future: &Expr) -> Option<&Expr> {
    match unwrapped(future) {
        Expr::Reference(reference) if reference.mutability.is_some() => Some(&reference.expr),
        _ => None,
    }
}

/// The construct that a macro's name stands for.
pub(super) fn join_named(path: &syn::Path) -> Option<Join> {
    match path.segments.last()?.ident.to_string().as_str() {
        "join" => Some(Join::All),
        "try_join" => Some(Join::Try),
        JOINING_FAST => Some(Join::FailFast),
        "race" => Some(Join::Race),
        "select" => Some(Join::Select),
        _ => None,
    }
}
