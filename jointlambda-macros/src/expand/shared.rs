//! The code of a shared function that its own module compiles, and the checks that the workflow's module adds.

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::{LitInt, spanned::Spanned as _};

use super::{editor, limits, policies, shape_of, tables, with_callbacks};
use crate::{
    attr::FunctionArgs,
    model::{Function, Model},
    shared::{Import, text_of},
};

/// The constants for the keys of the function with this id. They name the type `__Owner`.
///
/// They do not name the function. rustc counts each of them as used, and would not warn if nothing calls the function.
pub(crate) fn keys(id: &LitInt, function: &Function, args: &FunctionArgs) -> TokenStream {
    let callbacks = with_callbacks(function, quote!(__started));
    let policy = policies::policy(&function.placement.constants);
    let clouds = args.clouds();

    let types = function.travelling();
    let shapes = types.iter().enumerate().map(|(at, ty)| shape_of(ty, at == function.params.len()));

    let limit = function.placement.limit.as_ref().map(|limit| {
        let constant = &limit.constant;
        let claim = limits::claim(function, limit);
        quote! {
            const LIMIT: ::jointlambda::Limit = #constant;
            const CLAIM: fn(&[u8]) -> ::core::result::Result<__private::Claim, __private::Fault> = #claim;
        }
    });
    let python = function.placement.python.as_ref().map(|python| {
        quote_spanned!(python.span()=> const PYTHON: &'static dyn __private::Prerequisite = &#python;)
    });

    let names = editor::names(&clouds, [args]);
    quote! {
        use __private::{AnyArgs as _, NeverErr as _};
        #names
        #[cfg(not(any(doc, rust_analyzer)))]
        impl __private::SharedKeys<__Owner> for __private::Export<#id> {
            const POLICY: __private::Policy = #policy;
            const CLOUDS: &'static [::jointlambda::Cloud] = &[#(#clouds),*];
            const SHAPE: fn(usize) -> fn(&mut __private::Shapes) = |__at| [#(#shapes),*][__at];
            const CALLBACKS: __private::Callbacks = |__started| #callbacks;
            #limit
            #python
        }
    }
}

/// The list of the imported functions with their paths.
pub(super) fn imported(model: &Model) -> TokenStream {
    let each = model.functions.iter().enumerate().filter_map(|(at, function)| {
        let at = tables::index(at);
        let Import { id, handle, .. } = function.import.as_ref()?;
        Some(quote!((__private::FunctionIndex(#at), || __private::path_of::<__private::Export<#id>, _, _>(&#handle))))
    });
    quote!(&[#(#each),*])
}

/// Checks that the clouds which imported functions name are the workflow's clouds of those names.
pub(super) fn check_clouds(model: &Model) -> TokenStream {
    let mut checks = TokenStream::new();
    for import in model.functions.iter().filter_map(|function| function.import.as_ref()) {
        let path = text_of(&import.paths[0]);
        let theirs = import.part("CLOUDS");
        for (at, name) in &import.clouds {
            let why = format!(
                "`{name}` is another cloud here than where `{path}` is declared: import that one, or write `#[function(on = …)]` above its `use`"
            );
            checks.extend(quote_spanned!(name.span()=> const _: () = ::core::assert!(__private::same_cloud(&#name, &#theirs[#at]), #why);));
        }
    }
    checks
}

/// Statements that compile only if each path means in the workflow function what it means in the module.
pub(super) fn check_paths(model: &Model) -> TokenStream {
    let imports = model.functions.iter().filter_map(|function| function.import.as_ref());
    let each = imports.flat_map(|import| import.paths.iter().map(move |path| (path, &import.handle)));
    each.map(|(path, handle)| quote_spanned!(path.span()=> __private::same_function(&#handle, &#path);))
        .collect()
}
