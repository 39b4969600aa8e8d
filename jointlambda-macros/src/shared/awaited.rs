//! Finds the paths that a body calls as it would call a `#[function]`. This goes by tokens, because it comes before all
//! that knows the language.

use std::collections::HashSet;

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use syn::Path;

use crate::{
    fragments,
    plain::start_of_path,
    positions::{Place, after_collect, begins, is, is_map, is_whole, is_word},
};

#[derive(Default)]
pub(super) struct Awaited {
    /// The paths whose calls are awaited.
    pub(super) called: Vec<Path>,
    /// The names of the body's closures and items.
    pub(super) own: HashSet<String>,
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
        let tokens = fragments::flattened(tokens);
        for (at, token) in tokens.iter().enumerate() {
            let before = &tokens[..at];
            let after = &tokens[at + 1..];
            match token {
                TokenTree::Group(group) => {
                    self.scan(group.stream(), place.inside(group, before, after, self.takes_closures));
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

        let path = || syn::parse2::<Path>(tokens.iter().cloned().collect()).ok();
        match (is_called, place.awaits(before, after, is_called)) {
            (true, true) => self.found.called.extend(path()),
            (true, false) => {
                let variable = variable_of(before, after).filter(|_| begins(before));
                self.lets.extend(variable.and_then(|name| Some((name, path()?))));
            }
            (false, true) => _ = self.awaited.insert(tokens[0].to_string()),
            (false, false) if place == Place::Closures && is_whole(before, after) => {
                self.given.extend(path())
            }
            (false, false) if tokens.len() == 1 => _ = self.variables.insert(tokens[0].to_string()),
            (false, false) => {}
        }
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
