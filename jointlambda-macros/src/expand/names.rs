//! Gives variables in the glue the user's names back where it can, and checks that names mean what lowering
//! took them for.

use std::collections::{HashMap, HashSet};

use proc_macro2::{Group, Ident, Literal, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::spanned::Spanned;

use crate::{
    lower::{Lowered, captures},
    model::Model,
};

/// Replaces our names by the user's in the code of a state.
pub(super) fn restore(code: TokenStream, names: &HashMap<String, String>) -> TokenStream {
    if names.is_empty() {
        return code;
    }
    let given = code.into_iter().map(|token| match token {
        TokenTree::Ident(ident) => match names.get(&ident.to_string()) {
            Some(name) => TokenTree::Ident(Ident::new(name, ident.span())),
            None => TokenTree::Ident(ident),
        },
        TokenTree::Group(group) => {
            let mut given = Group::new(group.delimiter(), restore(group.stream(), names));
            given.set_span(group.span());
            TokenTree::Group(given)
        }
        TokenTree::Literal(literal) => TokenTree::Literal(in_text(literal, names)),
        TokenTree::Punct(punct) => TokenTree::Punct(punct),
    });
    given.collect()
}

/// The same for the names that a format string captures.
fn in_text(literal: Literal, names: &HashMap<String, String>) -> Literal {
    let text = literal.to_string();
    if !text.contains("__") || !text.starts_with(['"', 'r']) {
        return literal;
    }
    let mut changed = text.clone();
    for (at, name) in captures(&text).into_iter().rev() {
        if let Some(name) = names.get(name) {
            changed.replace_range(at, name);
        }
    }
    match changed.parse::<Literal>() {
        Ok(mut given) => {
            given.set_span(literal.span());
            given
        }
        Err(_) => literal,
    }
}

/// A function that is never called. It compiles only if the words of the language mean jointlambda's
/// functions where they are used, and if no constant was taken for a variable.
pub(super) fn expand_checks(model: &Model, lowered: &Lowered) -> TokenStream {
    let mut seen = HashSet::new();
    let words: Vec<_> = lowered
        .words
        .iter()
        .filter(|(word, path)| seen.insert((word.name(), path.to_token_stream().to_string())))
        .map(|(word, path)| {
            let check = format_ident!("{}", word.name());
            quote_spanned!(path.span()=> __private::word::#check(#path);)
        })
        .collect();
    let mut seen = HashSet::new();
    let constants: Vec<_> = lowered
        .vars
        .iter()
        .filter(|var| var.may_be_constant)
        .filter_map(|var| var.user.as_ref().filter(|user| var.ident != **user).map(|user| (var, user)))
        .filter(|(_, user)| seen.insert(user.as_str()) && syn::parse_str::<Ident>(user).is_ok())
        .map(|(var, user)| {
            let name = Ident::new(user, var.ident.span());
            quote!(match () { #name @ _ => {} })
        })
        .collect();
    let paths = super::shared::check_paths(model);
    let macros: TokenStream = lowered.assumed_macros.iter().map(check_macro).collect();
    if words.is_empty() && constants.is_empty() && paths.is_empty() && macros.is_empty() {
        return TokenStream::new();
    }
    quote!(fn __names() { #(#words)* #paths #macros #(#constants)* })
}

/// Code that compiles only if a path names our macro. rustc calls a name ambiguous if a glob import hides another macro.
fn check_macro(path: &syn::Path) -> TokenStream {
    let name = path.segments.last().map(|last| &last.ident);
    let import = path.get_ident().is_none().then(|| quote!(use #path;));
    quote!({
        #import
        _ = async {
            mod __ours { pub(super) use ::jointlambda::prelude::#name; }
            use __ours::*;
            #name!(::core::future::ready(::core::result::Result::<(), ()>::Ok(())))
        };
    })
}
