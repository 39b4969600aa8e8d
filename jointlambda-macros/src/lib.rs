//! The workflow language of jointlambda: entry points only.
//!
//! `scan` and `parse` give a `Source`, `validate` checks it against the rules, `resolve` makes the `Model`,
//! and `lower` and `expand` turn that into tables and glue. Each step finishes before the next begins, so
//! `expand` cannot fail. `shared` adds the functions and clouds of other modules to the source. Only `crate_name` reads a file.

use std::{
    collections::HashSet,
    panic::{AssertUnwindSafe, catch_unwind},
};

use proc_macro2::{Delimiter, Group, Span, TokenStream, TokenTree};
use quote::quote;

mod attr;
mod conditions;
mod crate_name;
mod diagnostics;
mod doubtful;
mod entered;
mod expand;
mod fallback;
mod fragments;
mod hash;
mod init;
mod lower;
mod model;
mod params;
mod parse;
mod plain;
mod positions;
mod resolve;
mod scan;
mod shared;
mod source;
mod subroutines;
mod suggest;
mod upgrade;
mod validate;
mod value;

#[cfg(test)]
mod tests;

use conditions::{Conditions, Macro};
use diagnostics::Diagnostics;
use source::Source;
use validate::Scope;

// The crate `jointlambda` documents the public macros, and rustdoc appends the comments here to those texts.

/// Write this attribute as `#[jointlambda::workflow_mod]`.
#[proc_macro_attribute]
pub fn workflow_mod(args: proc_macro::TokenStream, item: proc_macro::TokenStream) -> proc_macro::TokenStream {
    expand_block(item.into(), Form::Module { args: args.into() }).into()
}

/// Write this macro as `jointlambda::workflow! { … }`.
#[proc_macro]
pub fn workflow(input: proc_macro::TokenStream) -> proc_macro::TokenStream {
    expand_block(input.into(), Form::Items).into()
}

/// Write this attribute as `#[jointlambda::init]`, or import it from `jointlambda::prelude`.
#[proc_macro_attribute]
pub fn init(args: proc_macro::TokenStream, item: proc_macro::TokenStream) -> proc_macro::TokenStream {
    guarded(item.into(), |item| init::expand(&args.into(), item)).into()
}

/// Outside a workflow's block, write this attribute as `#[jointlambda::function]`, or import it from `jointlambda::prelude`.
#[proc_macro_attribute]
pub fn function(args: proc_macro::TokenStream, item: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let args = TokenStream::from(args);
    guarded(item.into(), |item| expand_function(quote!(#[function(#args)] #item), Conditions::Unknown)).into()
}

/// Expands items again, after rustc has evaluated their `cfg`s.
#[doc(hidden)]
#[proc_macro]
pub fn __decided(arguments: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let expand = |_| match conditions::decided(arguments.into()) {
        (Macro::Workflow, conditions, items) => expand_items(items, conditions, Diagnostics::new()),
        (Macro::Function, conditions, item) => expand_function(item, conditions),
    };
    guarded(TokenStream::new(), expand).into()
}

/// The last macro of the chain by which a workflow learns about the functions of other modules.
#[doc(hidden)]
#[proc_macro]
pub fn __link(state: proc_macro::TokenStream) -> proc_macro::TokenStream {
    guarded(TokenStream::new(), |_| shared::link(state.into())).into()
}

/// How the items are given.
pub(crate) enum Form {
    /// `workflow! { items }`.
    Items,
    /// `#[workflow_mod(args)] mod name { items }`.
    Module { args: TokenStream },
}

/// The whole expansion. Tests call it without a compiler.
pub(crate) fn expand_block(input: TokenStream, form: Form) -> TokenStream {
    guarded(input, |input| match form {
        Form::Items => expand_items(input, Conditions::Unknown, Diagnostics::new()),
        Form::Module { args } => expand_module(input, &args),
    })
}

/// Turns a panic of `expand` into an error beside the input as written.
fn guarded(input: TokenStream, expand: impl FnOnce(TokenStream) -> TokenStream) -> TokenStream {
    crate_name::expand(|| {
        catch_unwind(AssertUnwindSafe(|| expand(input.clone()))).unwrap_or_else(|panic| {
            let errors = internal_error(&*panic).into_errors();
            quote!(#input #(#errors)*)
        })
    })
}

fn expand_function(input: TokenStream, conditions: Conditions) -> TokenStream {
    let mut diagnostics = Diagnostics::new();
    let source = parse::parse(input.clone(), &mut diagnostics);
    conditions
        .check(Macro::Function, &input, &source, &mut diagnostics)
        .unwrap_or_else(|| shared::library(source, diagnostics))
}

fn expand_module(input: TokenStream, args: &TokenStream) -> TokenStream {
    let mut diagnostics = Diagnostics::new();
    if !args.is_empty() {
        diagnostics.error(
            args,
            "`#[workflow_mod]` takes no options\nhelp: write them on the workflow function, as in `#[workflow(home = AWS)]`",
        );
    }
    match scan::module(&input) {
        Some((head, content)) => {
            let mut module = Group::new(
                Delimiter::Brace,
                expand_items(content.stream(), Conditions::Unknown, diagnostics),
            );
            module.set_span(content.span());
            quote!(#head #module)
        }
        None => {
            diagnostics.error(
                &input,
                "`#[workflow_mod]` belongs on an inline module\n\
                 note: the macro must see all items of the module\n\
                 help: write `mod name { … }`",
            );
            let errors = diagnostics.into_errors();
            quote!(#(#errors)* #input)
        }
    }
}

fn expand_items(input: TokenStream, conditions: Conditions, mut diagnostics: Diagnostics) -> TokenStream {
    if let Some(at) = too_deep(input.clone(), MAX_NESTING) {
        diagnostics.error(
            at,
            format!(
                "brackets are nested more than {MAX_NESTING} deep here\n\
                 note: the compiler would run out of stack\n\
                 help: move the inner code into a function"
            ),
        );
        let errors = diagnostics.into_errors();
        return quote!(#input #(#errors)*);
    }

    let mut source = parse::parse(input.clone(), &mut diagnostics);
    if let Some(calls) = conditions.check(Macro::Workflow, &input, &source, &mut diagnostics) {
        return calls;
    }
    if shared::is_library(&source) {
        return shared::library(source, diagnostics);
    }
    validate::a_workflow(&source, &mut diagnostics);

    let questions = shared::Questions::of(&source);
    if !questions.is_empty() {
        return shared::ask(&input, source, &questions, diagnostics);
    }

    plain::rewrite(&mut source, &shared::Direct::default());
    match generate(&source, diagnostics) {
        Ok(generated) => {
            let items = source.items.iter().map(source::Item::emitted);
            let declared = source.workflows().map(|(item, args)| expand::declare(&source, item, args));
            let generated = match expand::allowed_deprecation(&input) {
                Some(allowed) => quote!(#allowed const _: () = { #generated };),
                None => generated,
            };
            quote! { #(#items)* #(#declared)* #generated }
        }
        Err(diagnostics) => fallback::fallback(&source, diagnostics),
    }
}

/// Checks a source that has all its functions and clouds, and generates the code for its workflows.
fn generate(source: &Source, mut diagnostics: Diagnostics) -> Result<TokenStream, Diagnostics> {
    if !validate::validate(source, Scope::Whole, &mut diagnostics) {
        return Err(diagnostics);
    }

    // From here on the items are known. So after a panic they are emitted without our attributes.
    let expanded = catch_unwind(AssertUnwindSafe(|| expand_valid(source)));
    if diagnostics.is_empty() {
        return expanded.unwrap_or_else(|panic| Err(internal_error(&*panic)));
    }

    // A wrong key does not hide the mistakes in the body.
    if let Ok(Err(more)) = expanded {
        diagnostics.add(more);
    }
    Err(diagnostics)
}

/// Generates the code for a valid source, or returns the errors in the bodies of its workflows.
fn expand_valid(source: &Source) -> Result<TokenStream, Diagnostics> {
    let (mut generated, mut errors) = (TokenStream::new(), None::<Diagnostics>);
    for workflow in 0..source.workflows().count() {
        match expand_workflow(source, workflow) {
            Ok(code) => generated.extend(code),
            Err(more) => errors.get_or_insert_default().add(more),
        }
    }
    let generated = if source.has_fragments { fragments::protect_all(generated) } else { generated };
    errors.map_or(Ok(generated), Err)
}

/// Generates the code for one workflow. It is the same as in a module without the others.
fn expand_workflow(source: &Source, workflow: usize) -> Result<TokenStream, Diagnostics> {
    let (mut diagnostics, mut left_out, mut is_parent) = (Diagnostics::new(), HashSet::new(), false);
    loop {
        let Some(model) = resolve::resolve(source, workflow, &left_out, is_parent) else {
            return Err(diagnostics);
        };
        let lowered = lower::lower(&model, &mut diagnostics).filter(|_| diagnostics.is_empty());
        let Some(lowered) = lowered else {
            diagnostics.hide_body_from_rustc();
            return Err(diagnostics);
        };
        // A function that nothing calls is not deployed. rustc warns that it is unused.
        let uncalled = lowered.uncalled(&model);
        if uncalled.is_empty() && (is_parent || lowered.children.is_empty()) {
            return Ok(expand::expand(&model, &lowered));
        }
        left_out.extend(uncalled);
        is_parent = !lowered.children.is_empty();
    }
}

fn internal_error(panic: &(dyn std::any::Any + Send)) -> Diagnostics {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default();
    let mut diagnostics = Diagnostics::new();
    diagnostics.error(
        Span::call_site(),
        format!("internal error of jointlambda-macros: {text}\nhelp: this is not your fault: please report it, with the workflow function"),
    );
    diagnostics
}

/// How deep brackets may be nested. syn parses them by recursion, and the stack of rustc has room for about
/// 1,000 levels.
const MAX_NESTING: usize = 200;

/// The first bracket that is nested deeper than `depth`.
fn too_deep(tokens: TokenStream, depth: usize) -> Option<Span> {
    tokens.into_iter().find_map(|token| match token {
        TokenTree::Group(group) if depth == 0 => Some(group.span_open()),
        TokenTree::Group(group) => too_deep(group.stream(), depth - 1),
        _ => None,
    })
}
