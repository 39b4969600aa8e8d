//! Finds the subroutines: `async fn`s without an attribute that the workflow function calls, directly or through
//! others, and that make calls or wait themselves. This goes by tokens, because bodies may be half typed.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::ToTokens;
use syn::ItemFn;

use crate::{
    lower::is_word,
    source::{Declares, FnItem, Source},
};

/// The subroutines of a source, by name.
pub(crate) fn find(source: &Source) -> Vec<ItemFn> {
    let helpers = source.others().filter_map(|other| match &other.declares {
        Some(Declares::Fn { ident, is_async: true }) => {
            Some((ident.to_string(), (&other.tokens, called(&other.tokens))))
        }
        _ => None,
    });
    let helpers: BTreeMap<_, _> = helpers.collect();
    let mut suspending: BTreeSet<String> =
        source.functions().map(|(item, _)| item.sig.ident.to_string()).collect();
    while let Some((name, _)) = helpers.iter().find(|(name, (tokens, called))| {
        !suspending.contains(*name)
            && (waits(tokens)
                || tokens.to_string().replace(' ', "").contains("child::<")
                || called.iter().any(|name| is_word(name) || suspending.contains(name)))
    }) {
        suspending.insert(name.clone());
    }
    let mut todo: Vec<String> =
        source.workflows().flat_map(|(item, _)| called(&item.body.to_token_stream())).collect();
    let mut found = BTreeMap::new();
    while let Some(name) = todo.pop() {
        if let Some((tokens, called)) = helpers.get(&name).filter(|_| suspending.contains(&name))
            && found.insert(name, *tokens).is_none()
        {
            todo.extend(called.iter().cloned());
        }
    }
    found.into_values().filter_map(|tokens| syn::parse2(tokens.clone()).ok()).collect()
}

/// The subroutines that one workflow of the source calls, by name.
pub(crate) fn of<'s>(source: &'s Source, workflow: &FnItem) -> Vec<&'s ItemFn> {
    let (mut todo, mut found) = (called(&workflow.body.to_token_stream()), BTreeMap::new());
    while let Some(name) = todo.pop_first() {
        if let Some(subroutine) = source.subroutines.iter().find(|subroutine| subroutine.sig.ident == name)
            && found.insert(name, subroutine).is_none()
        {
            todo.extend(called(&subroutine.to_token_stream()));
        }
    }
    found.into_values().collect()
}

/// Whether a function has an answer or a message to wait for.
fn waits(tokens: &TokenStream) -> bool {
    tokens.clone().into_iter().any(|token| match token {
        TokenTree::Ident(ident) => {
            ["Answer", "Answers", "Messages", "callback", "callbacks"].iter().any(|name| ident == name)
        }
        TokenTree::Group(group) => waits(&group.stream()),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}

/// The names that are called by themselves.
pub(crate) fn called(tokens: &TokenStream) -> BTreeSet<String> {
    let tokens: Vec<TokenTree> = tokens.clone().into_iter().collect();
    let mut names = BTreeSet::new();
    for (at, token) in tokens.iter().enumerate() {
        match token {
            TokenTree::Ident(name) if is_call(&tokens, at) => _ = names.insert(name.to_string()),
            TokenTree::Group(group) => names.extend(called(&group.stream())),
            _ => {}
        }
    }
    names
}

/// Whether the name at `at` is called, and is neither a method nor the end of a path.
pub(crate) fn is_call(tokens: &[TokenTree], at: usize) -> bool {
    let is = |back: usize, punct: char| match at.checked_sub(back).map(|at| &tokens[at]) {
        Some(TokenTree::Punct(there)) => there.as_char() == punct,
        _ => false,
    };
    let is_declared =
        matches!(at.checked_sub(1).map(|at| &tokens[at]), Some(TokenTree::Ident(word)) if word == "fn");
    let is_part = (is(1, '.') && !is(2, '.')) || (is(1, ':') && is(2, ':'));
    let has_arguments = matches!(tokens.get(at + 1), Some(TokenTree::Group(group)) if group.delimiter() == Delimiter::Parenthesis);
    has_arguments && !is_part && !is_declared
}
