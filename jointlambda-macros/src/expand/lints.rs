//! Keeps the lints of a user's crate away from the glue.
//!
//! The glue repeats the user's code, which rustc and clippy have checked where it is written. An `allow` does not compile in a crate that
//! forbids its lint. So clippy gets no glue at all, and for rustc the glue allows only what cutting a function into states provokes. All
//! other generated code needs no `allow`, because lints skip the tokens that a macro of another crate has written.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Attribute, Meta};

use crate::{lower::Lowered, model::Model, subroutines::has_word};

/// The attributes of the glue function. They include what the user allows on the workflow function and its subroutines.
pub(super) fn allowed_in_glue(model: &Model, lowered: &Lowered) -> TokenStream {
    let of_subroutines = lowered.inlined.iter().flat_map(|&at| &model.declared[at].attributes);
    let of_user = model.workflow.attributes.iter().chain(of_subroutines).filter_map(allowed);

    quote! {
        #[allow(
            warnings, irrefutable_let_patterns, non_snake_case, path_statements, unit_bindings, unreachable_code, unreachable_patterns,
            unused_assignments, unused_braces, unused_labels, unused_mut, unused_parens, unused_results, unused_variables
        )]
        #(#of_user)*
    }
}

/// The attribute for generated code that repeats some of the user's tokens. `deprecated` also fires in the code of a macro. But
/// a crate may forbid that lint, so the lint is allowed only if those tokens declare or accept a deprecation.
pub(crate) fn allowed_deprecation(written: &TokenStream) -> Option<TokenStream> {
    has_word(written, &["deprecated"]).then(|| quote!(#[allow(deprecated)]))
}

/// The `allow` for an `allow` or an `expect`.
fn allowed(attribute: &Attribute) -> Option<TokenStream> {
    let Meta::List(syn::MetaList { path, tokens, .. }) = &attribute.meta else { return None };
    (path.is_ident("allow") || path.is_ident("expect")).then(|| quote!(#[allow(#tokens)]))
}
