//! The limits of a workflow's functions, and the code that evaluates each `limit = …` on the arguments of a call.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens as _, format_ident, quote, quote_spanned};
use syn::spanned::Spanned as _;

use super::tables;
use crate::{
    attr::Limit,
    model::{Function, Model, Param},
    params,
};

/// The list of the limited functions. `None` if there are none.
pub(super) fn expand(model: &Model) -> Option<TokenStream> {
    let limited = model.functions.iter().enumerate().filter_map(|(at, function)| {
        let limit = function.placement.limit.as_ref()?;
        Some(match &function.import {
            Some(import) => (at, import.part("LIMIT"), import.part("CLAIM")),
            None => (at, limit.constant.to_token_stream(), claim(function, limit)),
        })
    });
    let limited: Vec<_> = limited.collect();

    let constants = limited.iter().map(|(_, constant, _)| constant);
    let why = "two limits of the workflow have one name and different numbers, but constants with the same name are one limit: use one constant, or rename one limit";
    let span = limited.last()?.1.span();
    let agree = (limited.len() > 1).then(|| quote_spanned!(span=> const _: () = ::core::assert!(__private::limits_agree([#(#constants),*]), #why);));
    let each = limited.iter().map(|(at, constant, claim)| {
        let at = tables::index(*at);
        quote!(__private::Limited { function: __private::FunctionIndex(#at), limit: #constant, claim: #claim })
    });
    Some(quote!({
        #agree
        const __LIMITED: &[__private::Limited] = &[#(#each),*];
        __LIMITED
    }))
}

pub(super) fn claim(function: &Function, limit: &Limit) -> TokenStream {
    if limit.methods.is_empty() {
        return quote!(|_| ::core::result::Result::Ok(__private::Claim::DEFAULT));
    }
    let span = Span::call_site().located_at(function.ident.span());
    let sent: Vec<_> = (0..function.params.len()).map(|at| format_ident!("__a{at}", span = span)).collect();
    let types = function.params.iter().map(|param| params::sent(&param.ty));
    let parameters = function.params.iter().zip(&sent).map(|(Param { pat, ty }, sent)| {
        let received = params::received(ty, sent);
        quote!(#[allow(unused_mut, unused_variables)] let #pat: #ty = #received;)
    });
    let methods = limit.methods.iter().map(|(method, argument)| quote!(.#method(#argument)));
    quote_spanned!(span=> |__args| {
        let (#(#sent,)*) = __private::Encoded::<(#(#types,)*)>::new(__args).decoded()?;
        #(#parameters)*
        ::core::result::Result::Ok(__private::Claim::DEFAULT #(#methods)*)
    })
}
