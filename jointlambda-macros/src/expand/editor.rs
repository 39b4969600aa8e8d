//! The code that rust-analyzer sees instead of the generated code.
//!
//! The generated code repeats the user's words, so that rustc's errors point at them. In an editor, "go to
//! definition" would find each of these copies. So the editor sees only the types, and the names in the
//! attributes, which appear nowhere else.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens as _, quote};

use crate::{
    attr::FunctionArgs,
    fallback::empty_impl,
    resolve,
    source::{FnItem, Source, camel_case},
};

/// The types of a workflow, and the names in the attributes of its module.
pub(super) fn expand(source: &Source, workflow: &FnItem) -> TokenStream {
    let input = super::input(&resolve::params(&workflow.sig));
    let implemented = empty_impl(&camel_case(&workflow.sig.ident), &input, &resolve::output(&workflow.sig));
    let names = names(&source.clouds_named(), source.functions().map(|(_, args)| args));
    quote! {
        #names
        #[cfg(rust_analyzer)]
        #implemented
    }
}

/// The names in some attributes as Rust code.
pub(super) fn names<'a>(
    clouds: &[Ident],
    functions: impl IntoIterator<Item = &'a FunctionArgs>,
) -> TokenStream {
    let mut values = Vec::new();
    for args in functions {
        let callbacks = [&args.retry.unless, &args.retry.after].into_iter().flatten();
        values.extend(
            callbacks
                .filter(|callback| matches!(callback, syn::Expr::Path(_)))
                .map(|path| path.to_token_stream()),
        );
        values.extend(args.limit.iter().map(|limit| limit.constant.to_token_stream()));
        values.extend(args.python.iter().map(|python| python.to_token_stream()));
        values.extend(args.constants.iter().map(|constant| constant.value.to_token_stream()));
    }

    quote! {
        #[cfg(rust_analyzer)]
        const _: &[&::jointlambda::Cloud] = &[#(&#clouds),*];
        #[cfg(rust_analyzer)]
        const _: fn() = || { #(_ = #values;)* };
    }
}
