//! Finds code that asks for the type of an error. An `anyhow::Error` or a boxed error loses it at a call.

use std::collections::BTreeSet;

use proc_macro2::{Span, TokenStream, TokenTree};
use quote::ToTokens;

use crate::{
    lower::Lowered,
    model::Model,
    source::{Declares, Source},
    subroutines::called,
};

/// The names of the `fn`s beside the workflow that downcast, or call one that does. What is not `async` can only run
/// between calls.
pub(crate) fn downcasting(source: &Source) -> BTreeSet<String> {
    let helpers = source.others().filter_map(|other| match &other.declares {
        Some(Declares::Fn { ident, is_async: false }) => Some((ident.to_string(), &other.tokens)),
        _ => None,
    });
    let (mut helpers, mut found): (Vec<_>, BTreeSet<String>) = (helpers.collect(), BTreeSet::new());
    while let Some(at) = helpers.iter().position(|(_, tokens)| find(tokens, &found).is_some()) {
        found.insert(helpers.swap_remove(at).0);
    }
    found
}

/// The first place where the workflow function or a subroutine downcasts.
pub(crate) fn downcast(model: &Model, lowered: &Lowered) -> Option<Span> {
    let mut bodies =
        [&model.workflow.body].into_iter().chain(lowered.inlined.iter().map(|&at| &model.declared[at].body));
    bodies.find_map(|body| find(&body.to_token_stream(), &model.downcasting))
}

/// Whether some code downcasts by itself.
pub(super) fn has_downcast(tokens: &TokenStream) -> bool {
    find(tokens, &BTreeSet::new()).is_some()
}

fn find(tokens: &TokenStream, helpers: &BTreeSet<String>) -> Option<Span> {
    let calls = if helpers.is_empty() { BTreeSet::new() } else { called(tokens) };
    let tokens: Vec<TokenTree> = tokens.clone().into_iter().collect();
    let is = |at: usize, punct: char| matches!(tokens.get(at), Some(TokenTree::Punct(there)) if there.as_char() == punct);
    tokens.iter().enumerate().find_map(|(at, token)| match token {
        TokenTree::Ident(ident) => {
            let (name, is_method) = (ident.to_string(), at > 0 && is(at - 1, '.'));
            let asks = matches!(&*name, "downcast" | "downcast_ref" | "downcast_mut")
                || (name == "is" && is(at + 1, ':'));
            (asks && is_method || helpers.contains(&name) && calls.contains(&name)).then(|| ident.span())
        }
        TokenTree::Group(group) => find(&group.stream(), helpers),
        TokenTree::Punct(_) | TokenTree::Literal(_) => None,
    })
}
