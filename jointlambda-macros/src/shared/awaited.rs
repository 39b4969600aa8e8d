//! Finds the paths that a body calls as it would call a `#[function]`. This goes by tokens, because it comes before all
//! that knows the language.

use std::collections::HashSet;

use proc_macro2::{Delimiter, Group, Spacing, TokenStream, TokenTree};
use syn::Path;

use crate::plain::start_of_path;

/// The macros and functions whose arguments are futures.
const TAKE_FUTURES: [&str; 5] = ["join", "try_join", "race", "select", "catch"];
/// The functions that take a `map` of futures, and the methods that follow one.
const TAKE_MAPS: [&str; 2] = ["join_all", "try_join_all"];
const FOLLOW_MAPS: [&str; 2] = ["buffered", "buffer_unordered"];

#[derive(Default)]
pub(super) struct Awaited {
    /// The paths whose calls are awaited.
    pub(super) called: Vec<Path>,
    /// The names of the body's closures and items.
    pub(super) own: HashSet<String>,
}

/// What the tokens in some brackets are.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    Code,
    Futures,
    /// The argument of `join_all`.
    Map,
    /// Arguments that may be functions or closures which return futures.
    Closures,
    /// The block of such a closure.
    Closure,
}

struct Finder<'a> {
    /// Whether a subroutine of this name takes `async` closures.
    takes_closures: &'a dyn Fn(&str) -> bool,
    found: Awaited,
    /// The paths that are given where a function may be. A name alone may also be a variable.
    given: Vec<Path>,
    /// The names that stand alone anywhere else.
    variables: HashSet<String>,
    /// The variables that hold the value of a call, or a `map` of calls.
    lets: Vec<(String, Path)>,
    /// The variables that are awaited.
    awaited: HashSet<String>,
}

pub(super) fn find(body: &TokenStream, takes_closures: &dyn Fn(&str) -> bool) -> Awaited {
    let mut finder = Finder::new(takes_closures);
    finder.scan(body.clone(), Place::Code);

    let Finder { mut found, given, variables, lets, awaited, .. } = finder;
    let is_item = |path: &Path| path.get_ident().is_none_or(|name| !variables.contains(&name.to_string()));
    found.called.extend(given.into_iter().filter(is_item));
    found.called.extend(lets.into_iter().filter(|(name, _)| awaited.contains(name)).map(|(_, path)| path));
    found
}

impl<'a> Finder<'a> {
    fn new(takes_closures: &'a dyn Fn(&str) -> bool) -> Self {
        Finder {
            takes_closures,
            found: Awaited::default(),
            given: Vec::new(),
            variables: HashSet::new(),
            lets: Vec::new(),
            awaited: HashSet::new(),
        }
    }

    fn scan(&mut self, tokens: TokenStream, place: Place) {
        let tokens: Vec<TokenTree> = tokens.into_iter().collect();
        for (at, token) in tokens.iter().enumerate() {
            let before = &tokens[..at];
            let after = &tokens[at + 1..];
            match token {
                TokenTree::Group(group) => {
                    self.scan(group.stream(), self.place_of(group, before, after, place));
                    if is_map(before) {
                        self.stored_map(group, variable_of(before, after_collect(after)));
                    }
                }
                TokenTree::Ident(_) => {
                    self.declaration(&tokens[at..]);
                    if let Some(start) = start_of_path(&tokens[..=at]) {
                        self.path(&tokens[..start], &tokens[start..=at], after, place);
                    }
                }
                TokenTree::Punct(_) | TokenTree::Literal(_) => {}
            }
        }
    }

    fn place_of(&self, group: &Group, before: &[TokenTree], after: &[TokenTree], around: Place) -> Place {
        let is_buffered = matches!(after, [dot, next, ..] if is(dot, '.') && FOLLOW_MAPS.iter().any(|name| is_word(next, name)));
        let is_joined = around == Place::Map && after_collect(after).iter().all(|token| is(token, ','));
        if is_map(before) && (is_buffered || is_joined) {
            return Place::Closures;
        }

        match callee(group, before).as_deref() {
            Some(name) if TAKE_FUTURES.contains(&name) && !is_method(before) => Place::Futures,
            Some(name) if TAKE_MAPS.contains(&name) => Place::Map,
            Some(name) if (self.takes_closures)(name) => Place::Closures,
            None if group.delimiter() != Delimiter::Brace && is_await(after) => Place::Futures,
            None if around == Place::Closures && ends_with_plain_closure(before) => Place::Closure,
            _ => Place::Code,
        }
    }

    /// Notes what the argument of a `map` calls, if that is the value of a variable.
    fn stored_map(&mut self, argument: &Group, variable: Option<String>) {
        let Some(variable) = variable else { return };
        let mut inner = Finder::new(self.takes_closures);
        inner.scan(argument.stream(), Place::Closures);

        let paths = inner.found.called.into_iter().chain(inner.given);
        self.lets.extend(paths.map(|path| (variable.clone(), path)));
    }

    /// Notes the names that a `use` or a `fn` declares, or a `let` of a closure or a function.
    fn declaration(&mut self, tokens: &[TokenTree]) {
        let statement = || tokens[1..].iter().take_while(|token| !is(token, ';'));
        match tokens {
            [word, TokenTree::Ident(name), ..] if is_word(word, "fn") || is_word(word, "mod") => {
                self.found.own.insert(name.to_string());
            }
            [word, ..] if is_word(word, "let") => {
                let value: Vec<_> = statement().skip_while(|token| !is(token, '=')).skip(1).collect();
                let is_closure = value
                    .first()
                    .is_some_and(|first| is(first, '|') || is_word(first, "async") || is_word(first, "move"));
                if is_closure || value.iter().all(|token| !matches!(token, TokenTree::Group(_))) {
                    self.found.own.extend(name_in_let(tokens));
                }
            }
            [word, ..] if is_word(word, "use") => {
                if let Ok(tree) = syn::parse2(statement().cloned().collect()) {
                    self.found.own.extend(super::questions::leaves(&tree).iter().map(ToString::to_string));
                }
            }
            _ => {}
        }
    }

    fn path(&mut self, before: &[TokenTree], tokens: &[TokenTree], after: &[TokenTree], place: Place) {
        let (is_called, after) = match after {
            [TokenTree::Group(args), rest @ ..] if args.delimiter() == Delimiter::Parenthesis => (true, rest),
            _ => (false, after),
        };

        let begins = before.last().is_none_or(|last| is(last, ',') || is(last, ';') || is(last, '='));
        let ends = after.first().is_none_or(|next| is(next, ',') || is_arrow(after));
        let is_awaited = is_await(after)
            || match place {
                Place::Code => false,
                Place::Futures => begins && ends,
                Place::Map => begins && ends && !is_called,
                Place::Closures => is_called && ends && ends_with_plain_closure(before),
                Place::Closure => is_called && after.is_empty(),
            };

        let path = || syn::parse2::<Path>(tokens.iter().cloned().collect()).ok();
        match (is_called, is_awaited) {
            (true, true) => self.found.called.extend(path()),
            (true, false) => {
                let variable = variable_of(before, after).filter(|_| begins);
                self.lets.extend(variable.and_then(|name| Some((name, path()?))));
            }
            (false, true) => _ = self.awaited.insert(tokens[0].to_string()),
            (false, false) if place == Place::Closures && begins && ends => self.given.extend(path()),
            (false, false) if tokens.len() == 1 => _ = self.variables.insert(tokens[0].to_string()),
            (false, false) => {}
        }
    }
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

/// The variable of the `let` that the tokens before begin, if the tokens after end it.
fn variable_of(before: &[TokenTree], after: &[TokenTree]) -> Option<String> {
    after.first().filter(|end| is(end, ';'))?;
    let statement = before.rsplit(|token| is(token, ';')).next()?;
    name_in_let(&statement[statement.iter().rposition(|token| is_word(token, "let"))?..])
}

fn name_in_let(tokens: &[TokenTree]) -> Option<String> {
    let name = tokens[1..].iter().find(|token| !is_word(token, "mut"))?;
    matches!(name, TokenTree::Ident(_)).then(|| name.to_string())
}

fn is_map(before: &[TokenTree]) -> bool {
    is_method(before) && before.last().is_some_and(|name| is_word(name, "map"))
}

/// The tokens after a `.collect()` that they begin with, or all of them.
fn after_collect(tokens: &[TokenTree]) -> &[TokenTree] {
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

fn is(token: &TokenTree, char: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == char)
}

fn is_word(token: &TokenTree, word: &str) -> bool {
    matches!(token, TokenTree::Ident(ident) if ident == word)
}
