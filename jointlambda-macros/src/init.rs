//! Expands `#[init]`: emits the function as written, and registers it, so that `state` finds it.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote, quote_spanned};
use syn::ItemFn;

use crate::diagnostics::Diagnostics;

/// The expansion of `#[init]` on an item.
pub(crate) fn expand(args: &TokenStream, item: TokenStream) -> TokenStream {
    let mut diagnostics = Diagnostics::new();
    if !args.is_empty() {
        diagnostics.error(args, "`#[init]` takes no options\nhelp: remove them");
    }
    let Ok(function) = syn::parse2::<ItemFn>(item.clone()) else {
        diagnostics
            .error(&item, "`#[init]` belongs on a function\nhelp: write `async fn name() -> Result<…>`");
        let errors = diagnostics.into_errors();
        return quote!(#(#errors)* #item);
    };
    let sig = &function.sig;
    if sig.asyncness.is_none() || !sig.generics.params.is_empty() {
        diagnostics.error(
            &sig.ident,
            "a function with `#[init]` is `async`, and has no generics\n\
             note: jointlambda calls this function for you, once in each process\n\
             help: write `async fn name() -> Result<…>`",
        );
    }
    if let Some(input) = sig.inputs.first() {
        diagnostics.error(
            input,
            "a function with `#[init]` takes no parameters\n\
             note: jointlambda calls this function for you, and has no arguments to pass\n\
             help: read what the function needs from the environment",
        );
    }
    if matches!(sig.output, syn::ReturnType::Default) {
        diagnostics.error(
            &sig.ident,
            "a function with `#[init]` must return the value that it creates\nhelp: write `-> Result<…>`",
        );
    }
    if !diagnostics.is_empty() {
        let errors = diagnostics.into_errors();
        return quote!(#(#errors)* #item);
    }
    let name = &sig.ident;
    let at = sig.output.to_token_stream().into_iter().last().map_or_else(|| name.span(), |last| last.span());
    let submitted = quote_spanned! {at=>
        __private::Init { ty: || __private::type_made(#name), make: || __private::make(#name) }
    };
    quote! {
        #item
        #[allow(unexpected_cfgs)] // the registry's own
        const _: () = {
            use ::jointlambda::private as __private;
            __private::inventory::submit! { #submitted }
        };
    }
}
