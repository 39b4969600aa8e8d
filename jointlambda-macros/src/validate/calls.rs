//! Checks what functions call.

use std::collections::HashMap;

use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};
use quote::ToTokens;

use crate::{
    diagnostics::Diagnostics,
    source::{Role, Source},
};

/// Only the workflow function may call functions. In another function, such a call would run in place, on the
/// cloud of that function.
pub(super) fn validate(source: &Source, diagnostics: &mut Diagnostics) {
    let names: HashMap<String, &Role> =
        source.fns().flat_map(|item| item.paths().into_iter().map(|path| (path, &item.role))).collect();
    for (item, _) in source.functions() {
        let mut found = Found::default();
        found.look(item.body.to_token_stream());
        for ident in &found.asking {
            let name = &item.sig.ident;
            diagnostics.error(
                ident,
                format!(
                    "only the workflow function waits for signals, and `{name}` runs on its own\n\
                     note: a `#[function]` that waited would keep a process running, and billed\n\
                     help: call `{ident}` in the workflow function, and give `{name}` the ticket"
                ),
            );
        }
        let Role::Function(own_keys) = &item.role else { continue };
        let loses_guarantee = |ident: &Ident| matches!(names.get(&ident.to_string()), Some(Role::Function(keys)) if keys.guarantee().is_some_and(|key| own_keys.guarantee() != Some(key)) || keys.home.is_some() && own_keys.home.is_none());
        // The runtime would not notice such a call in a spawned task.
        let passed_on = found.passed_on.into_iter().filter(loses_guarantee);
        for ident in found.awaited.into_iter().chain(passed_on) {
            let name = ident.to_string();
            // If the body also uses the name in another way, it may be a variable or a local function.
            let Some(role) = names.get(&name).filter(|_| !found.others.contains(&name)) else { continue };
            let own = &item.sig.ident;
            let (what, instead) = match role {
                Role::Function(_) => (
                    "a function of the workflow",
                    format!(
                        "remove `#[function]` from `{own}`, which makes it a subroutine: its calls then run separately"
                    ),
                ),
                Role::Workflow(_) => ("the workflow", "start a run of it with a `Client`".to_owned()),
            };
            diagnostics.error(
                &ident,
                format!(
                    "`{name}` is {what}, and would run here as plain Rust, inside `{own}`\n\
                     note: it would run in the caller's process, perhaps on the wrong cloud, and its progress and result would not be saved\n\
                     help: {instead}"
                ),
            );
        }
    }
}

/// The names in a body.
#[derive(Default)]
struct Found {
    /// Names that are called and awaited at once.
    awaited: Vec<Ident>,
    /// Names that are called, and whose futures are awaited elsewhere.
    passed_on: Vec<Ident>,
    /// The names in `callback::<…>` and `callbacks::<…>`.
    asking: Vec<Ident>,
    /// Names that are used for anything other than a call.
    others: Vec<String>,
}

impl Found {
    fn look(&mut self, tokens: TokenStream) {
        let tokens = crate::fragments::flattened(tokens);
        for (at, token) in tokens.iter().enumerate() {
            let ident = match token {
                TokenTree::Group(group) => {
                    self.look(group.stream());
                    continue;
                }
                TokenTree::Ident(ident) => ident,
                _ => continue,
            };
            let is_called = tokens.get(at + 1).is_some_and(is_in_parentheses);
            let before = at.checked_sub(1).map(|before| &tokens[before]);
            // A method call, or a call with a path, calls another function. A path without a call may import
            // this name.
            if before.is_some_and(|before| is_one_of(before, &['.', ':'])) && is_called {
                continue;
            }
            // A function that is declared in this body has that name.
            if before.is_some_and(|before| matches!(before, TokenTree::Ident(word) if word == "fn")) {
                self.others.push(ident.to_string());
                continue;
            }
            let is_typed = matches!(tokens.get(at + 1..at + 4), Some([one, other, open])
                if is_one_of(one, &[':']) && is_one_of(other, &[':']) && is_one_of(open, &['<']));
            if is_typed && (ident == "callback" || ident == "callbacks") {
                self.asking.push(ident.clone());
            }
            let is_awaited = tokens.get(at + 2).is_some_and(|dot| is_one_of(dot, &['.']))
                && matches!(tokens.get(at + 3), Some(TokenTree::Ident(word)) if word == "await");
            match (is_called, is_awaited) {
                (true, true) => self.awaited.push(ident.clone()),
                (true, false) => self.passed_on.push(ident.clone()),
                (false, _) => self.others.push(ident.to_string()),
            }
        }
    }
}

fn is_one_of(token: &TokenTree, chars: &[char]) -> bool {
    matches!(token, TokenTree::Punct(punct) if chars.contains(&punct.as_char()))
}

fn is_in_parentheses(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Parenthesis)
}
