//! Tells from the tokens around a call whether a workflow waits for it. The passes that come before parsing need this.

use proc_macro2::{Delimiter, Group, Spacing, TokenTree};

/// The macros and functions whose arguments are futures.
const TAKE_FUTURES: [&str; 5] = ["join", "try_join", "race", "select", "catch"];
/// The functions that take a `map` of futures, and the methods that follow one.
const TAKE_MAPS: [&str; 2] = ["join_all", "try_join_all"];
const FOLLOW_MAPS: [&str; 2] = ["buffered", "buffer_unordered"];

/// What the tokens in some brackets are.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Place {
    Code,
    Futures,
    /// The argument of `join_all`.
    Map,
    /// Arguments that may be functions or closures which return futures.
    Closures,
    /// The block of such a closure.
    Closure,
}

impl Place {
    /// The place inside a group that stands here. `takes_closures` says whether a subroutine of some name takes `async` closures.
    pub(crate) fn inside(
        self,
        group: &Group,
        before: &[TokenTree],
        after: &[TokenTree],
        takes_closures: &dyn Fn(&str) -> bool,
    ) -> Place {
        let is_buffered = matches!(after, [dot, next, ..] if is(dot, '.') && FOLLOW_MAPS.iter().any(|name| is_word(next, name)));
        let is_joined = self == Place::Map && after_collect(after).iter().all(|token| is(token, ','));
        if is_map(before) && (is_buffered || is_joined) {
            return Place::Closures;
        }

        match callee(group, before).as_deref() {
            Some(name) if TAKE_FUTURES.contains(&name) && !is_method(before) => Place::Futures,
            Some(name) if TAKE_MAPS.contains(&name) => Place::Map,
            Some(name) if takes_closures(name) => Place::Closures,
            None if group.delimiter() != Delimiter::Brace && is_await(after) => Place::Futures,
            None if group.delimiter() == Delimiter::None && is_whole(before, after) => self,
            None if self == Place::Closures && ends_with_plain_closure(before) => Place::Closure,
            _ => Place::Code,
        }
    }

    /// Whether the call or the name between these tokens is awaited.
    pub(crate) fn awaits(self, before: &[TokenTree], after: &[TokenTree], is_called: bool) -> bool {
        is_await(after)
            || match self {
                Place::Code => false,
                Place::Futures => is_whole(before, after),
                Place::Map => is_whole(before, after) && !is_called,
                Place::Closures => is_called && ends(after) && ends_with_plain_closure(before),
                Place::Closure => is_called && after.is_empty(),
            }
    }
}

/// Whether the tokens between these are a whole argument, or a whole future of `select!`.
pub(crate) fn is_whole(before: &[TokenTree], after: &[TokenTree]) -> bool {
    begins(before) && ends(after)
}

/// Whether an expression begins after these tokens.
pub(crate) fn begins(before: &[TokenTree]) -> bool {
    before.last().is_none_or(|last| is(last, ',') || is(last, ';') || is(last, '='))
}

fn ends(after: &[TokenTree]) -> bool {
    after.first().is_none_or(|next| is(next, ',') || is_arrow(after))
}

/// The name of the function or macro whose arguments a group holds. A function may have a turbofish.
fn callee(group: &Group, before: &[TokenTree]) -> Option<String> {
    let turbofish = before.windows(2).rposition(|pair| is(&pair[0], ':') && is(&pair[1], '<'));
    match before {
        [.., TokenTree::Ident(name), bang] if is(bang, '!') => Some(name.to_string()),
        _ if group.delimiter() != Delimiter::Parenthesis => None,
        [.., TokenTree::Ident(name)] => Some(name.to_string()),
        [.., end] if is(end, '>') => Some(before.get(turbofish?.checked_sub(2)?)?.to_string()),
        _ => None,
    }
}

pub(crate) fn is_map(before: &[TokenTree]) -> bool {
    is_method(before) && before.last().is_some_and(|name| is_word(name, "map"))
}

/// The tokens after a `.collect()` that they begin with, or all of them.
pub(crate) fn after_collect(tokens: &[TokenTree]) -> &[TokenTree] {
    let arguments =
        tokens.iter().position(|token| matches!(token, TokenTree::Group(group) if group.stream().is_empty()));
    match (tokens, arguments) {
        ([dot, name, ..], Some(at)) if is(dot, '.') && is_word(name, "collect") => &tokens[at + 1..],
        _ => tokens,
    }
}

/// Whether the tokens end with the parameters of a closure that is not `async`.
fn ends_with_plain_closure(tokens: &[TokenTree]) -> bool {
    let [params @ .., last] = tokens else { return false };
    let Some(first) = params.iter().rposition(|token| is(token, '|')).filter(|_| is(last, '|')) else {
        return false;
    };

    let mut keywords = params[..first].iter().rev().take(2);
    !keywords.any(|token| is_word(token, "async"))
}

fn is_method(before: &[TokenTree]) -> bool {
    matches!(before, [.., dot, TokenTree::Ident(_)] if is(dot, '.'))
}

fn is_await(tokens: &[TokenTree]) -> bool {
    matches!(tokens, [dot, word, ..] if is(dot, '.') && is_word(word, "await"))
}

fn is_arrow(tokens: &[TokenTree]) -> bool {
    matches!(tokens, [TokenTree::Punct(eq), tip, ..] if eq.as_char() == '=' && eq.spacing() == Spacing::Joint && is(tip, '>'))
}

pub(crate) fn is(token: &TokenTree, char: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == char)
}

pub(crate) fn is_word(token: &TokenTree, word: &str) -> bool {
    matches!(token, TokenTree::Ident(ident) if ident == word)
}
