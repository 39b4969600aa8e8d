//! Turns a valid model and its lowered body into tokens. This cannot fail: earlier passes refuse everything
//! that is wrong.
//!
//! The expansion is data and a few lines for each function: the static definition, one closure for each
//! function that decodes its arguments, and one function with all the glue.

mod editor;
mod glue;
mod names;
mod rewrite;
mod tables;

use std::collections::HashSet;

use proc_macro2::{Ident, Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::{Type, spanned::Spanned};

use crate::{
    lower::Lowered,
    model::{Function, Model, Workflow},
};

/// The text that the hash of the definition is computed from.
#[cfg(test)]
pub(crate) fn hash_text(model: &Model, lowered: &Lowered) -> String {
    crate::hash::text(model, lowered, &glue::Glue::new(model, lowered).tables())
}

/// The code that is generated beside the user's items.
pub(crate) fn expand(model: &Model, lowered: &Lowered) -> TokenStream {
    let glue = glue::Glue::new(model, lowered);
    let workflow_type = expand_type(model);
    let checks = expand_checks(model);
    let (starts, functions): (Vec<_>, Vec<_>) = model.functions.iter().enumerate().map(expand_start).unzip();
    let tables = glue.tables();
    let definition = tables::expand_definition(model, lowered, &tables);
    let (glue_fn, reads, vars) = (glue.expand(), tables::expand_reads(&tables), &tables.vars);
    let (implementation, editor) = (expand_impl(model), editor::expand(model));
    quote! {
        #workflow_type
        #[automatically_derived]
        #[allow(unexpected_cfgs)]
        const _: () = {
            use ::jointlambda::private as __private;
            #[allow(unused_imports)]
            use __private::AnyArgs as _;
            #editor
            #checks
            #(#starts)*
            #[cfg(not(rust_analyzer))]
            static __DEFINITION: __private::Definition = #definition;
            #[cfg(not(rust_analyzer))]
            static __CODE: __private::Code = __private::Code {
                glue: __glue,
                functions: &[#(#functions),*],
                reads: #reads,
                vars: &[#(#vars),*],
            };
            #glue_fn
            #implementation
        };
    }
}

fn expand_type(model: &Model) -> TokenStream {
    let workflow = &model.workflow;
    let (vis, ident) = (&workflow.vis, &workflow.type_ident);
    let doc = format!("The workflow [`{}`] to deploy, start and draw.", workflow.ident);
    quote! {
        #[doc = #doc]
        #[derive(Clone, Copy, Debug)]
        #vis struct #ident {}
    }
}

/// Checks that the types that functions take and return can travel. rustc reports each type once, where it is
/// written. The generated function also gives the shapes of these types.
fn expand_checks(model: &Model) -> TokenStream {
    let functions = model.functions.iter().flat_map(|f| f.params.iter().map(|p| &p.ty).chain([&f.output]));
    let workflow = &model.workflow;
    // The trait `Workflow` checks the types that the workflow takes and returns.
    let ours = workflow.params.iter().map(|p| &p.ty).chain([&workflow.output]);
    let mut seen: HashSet<&Type> = ours.collect();
    let types: Vec<_> = functions.filter(|ty| seen.insert(ty)).collect();
    let count = types.len();
    let checks = types.iter().map(|ty| quote_spanned!(ty.span()=> __private::travels::<#ty>()));
    quote! {
        #[cfg(not(rust_analyzer))]
        #[allow(warnings, unused, clippy::all)]
        fn __travel() -> [fn(&mut __private::Shapes); #count] { [#(#checks),*] }
    }
}

/// A constant that says how a function starts, and its name. Each function has its own, so that rustc checks
/// only that one again after an edit of the function.
fn expand_start((number, function): (usize, &Function)) -> (TokenStream, Ident) {
    let (name, start) = (format_ident!("__START{number}"), expand_function(function));
    let span = Span::call_site().located_at(function.ident.span());
    let placed = Ident::new(&name.to_string(), span);
    (quote_spanned!(span=> #[cfg(not(rust_analyzer))] const #placed: __private::Start = #start;), name)
}

/// Decodes the arguments of a function and calls it.
fn expand_function(function: &Function) -> TokenStream {
    let (ident, output) = (&function.ident, &function.output);
    let types: Vec<&Type> = function.params.iter().map(|param| &param.ty).collect();
    let is_err = quote_spanned! {ident.span()=> {
        #[allow(unused)]
        use __private::NeverErr as _;
        __private::Probe::<#output>::new().is_err()
    }};
    if function.placement.batch.is_some() {
        return quote_spanned! {ident.span()=>
            __private::Start::Batch(|__args| {
                __private::start_batch(__args, |__items: ::std::vec::Vec<#(#types)*>| #ident(__items), #is_err)
            })
        };
    }
    let args: Vec<_> = (0..types.len()).map(|i| format_ident!("__a{i}")).collect();
    let decoded = quote_spanned!(ident.span()=> __private::Encoded::<(#(#types,)*)>::new(__args).decoded()?);
    let start = match &function.placement.retry.unless {
        Some(unless) => quote_spanned! {ident.span()=>
            |__args| {
                __private::start_unless(#decoded, |(#(#args,)*): (#(#types,)*)| #ident(#(#args),*), #unless)
            }
        },
        None => quote_spanned! {ident.span()=>
            |__args| {
                __private::start(#decoded, |(#(#args,)*): (#(#types,)*)| #ident(#(#args),*), #is_err)
            }
        },
    };
    match function.placement.pure {
        true => quote_spanned!(ident.span()=> __private::Start::Pure(#start, __private::encoded::<#output>)),
        false => quote_spanned!(ident.span()=> __private::Start::Call(#start)),
    }
}

/// The type of a run's input: the one parameter, or a tuple of all parameters.
fn input(workflow: &Workflow) -> TokenStream {
    let types: Vec<_> = workflow.params.iter().map(|param| &param.ty).collect();
    let types: Vec<_> = types.into_iter().map(travelling).collect();
    match &types[..] {
        [ty] => quote!(#ty),
        _ => quote!((#(#types,)*)),
    }
}

/// Names the type through the trait `Travels`. Only types that can travel implement it.
fn travelling(ty: &Type) -> TokenStream {
    quote_spanned!(ty.span()=> <#ty as __private::Travels>::Itself)
}

fn expand_impl(model: &Model) -> TokenStream {
    let workflow = &model.workflow;
    let (ident, function, output) = (&workflow.type_ident, &workflow.ident, travelling(&workflow.output));
    let args: Vec<_> = (0..workflow.params.len()).map(|i| format_ident!("__a{i}")).collect();
    let (input, pattern) = match &args[..] {
        [arg] => (input(workflow), quote!(#arg)),
        _ => (input(workflow), quote!((#(#args,)*))),
    };
    // With these spans, rustc reports an error in a type where that type is written.
    let first = workflow.params.first().map_or_else(Span::call_site, |param| param.ty.span());
    let plain = (quote_spanned!(first=> Self::Input), quote_spanned!(workflow.output.span()=> Self::Output));
    let (taken, given) = plain;
    let input = quote_spanned!(first=> type Input = #input;);
    let output = quote_spanned!(workflow.output.span()=> type Output = #output;);
    quote! {
        #[cfg(not(rust_analyzer))]
        impl __private::Workflow for #ident {
            #input
            #output
            fn definition() -> &'static __private::Definition {
                static __WHOLE: __private::Hashed = __private::Hashed::new(&__DEFINITION);
                __WHOLE.get::<Self>()
            }
            fn shapes(shapes: &mut __private::Shapes) {
                for add in __travel() {
                    add(shapes);
                }
            }
            fn code() -> &'static __private::Code {
                &__CODE
            }
            fn plain(#pattern: #taken) -> __private::LocalBoxFuture<'static, #given> {
                ::std::boxed::Box::pin(#function(#(#args),*))
            }
        }
    }
}
