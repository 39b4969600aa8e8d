//! Completes the bounds of a generic subroutine that waits for a signal of its type.
//!
//! `callback::<T>()` needs `Send` and `'static` beside the traits of serde. People leave these out, and every type that a
//! workflow can give the subroutine has them.

use proc_macro2::{Span, TokenStream, TokenTree};
use quote::quote;
use syn::Signature;

use crate::subroutines::has_word;

/// The tokens to put between a signature and its body.
pub(super) fn bounds(sig: &Signature, body: &TokenStream) -> TokenStream {
    let mut asked = TokenStream::new();
    collect_types(body.clone(), &mut asked);

    let params = sig.generics.type_params().map(|param| &param.ident);
    let params: Vec<_> = params.filter(|param| has_word(&asked, &[&param.to_string()])).collect();
    let start = match &sig.generics.where_clause {
        _ if params.is_empty() => return TokenStream::new(),
        None => quote!(where),
        Some(clause) if clause.predicates.empty_or_trailing() => quote!(),
        Some(_) => quote!(,),
    };

    // At the place of the user's parameter, clippy would tell the user that its bounds stand in two places.
    let params = params.iter().map(|&param| {
        let mut param = param.clone();
        param.set_span(param.span().located_at(Span::call_site()));
        param
    });
    quote!(#start #(#params: ::core::marker::Send + 'static),*)
}

/// Collects the turbofish of each `callback` and `callbacks`.
fn collect_types(tokens: TokenStream, types: &mut TokenStream) {
    let mut is_inside = false;
    for token in tokens {
        match token {
            TokenTree::Ident(name) if name == "callback" || name == "callbacks" => is_inside = true,
            TokenTree::Group(group) => {
                is_inside = false;
                collect_types(group.stream(), types);
            }
            token if is_inside => types.extend([token]),
            _ => {}
        }
    }
}
