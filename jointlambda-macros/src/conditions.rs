//! Handles `#[cfg]` on a parameter, or on a `use` that places a function.
//!
//! All binaries of a workflow share one definition, so no build may leave such a part out. A macro cannot evaluate a `cfg`. So the
//! first expansion only calls the macro again, once under each outcome, and rustc keeps one of those calls.

use proc_macro2::{Group, Ident, Literal, TokenStream, TokenTree};
use quote::{ToTokens as _, quote};
use syn::{Attribute, FnArg, Meta, MetaList, parse::ParseStream, parse::Parser as _};

use crate::{diagnostics::Diagnostics, scan, source::Source};

/// What rustc has found out about the conditions of some items.
#[derive(Clone, Copy)]
pub(crate) enum Conditions {
    Unknown,
    AllHold,
    /// The condition at this position is the first that does not hold.
    Fails(usize),
}

/// What is expanded again.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Macro {
    Workflow,
    Function,
}

impl Conditions {
    /// Returns the calls that decide the conditions, if that is still to do. Reports a condition that does not hold.
    pub(crate) fn check(
        self,
        called: Macro,
        input: &TokenStream,
        source: &Source,
        diagnostics: &mut Diagnostics,
    ) -> Option<TokenStream> {
        match self {
            Conditions::Unknown if diagnostics.is_empty() => calls(called, input, &of(source)),
            Conditions::Fails(at) => {
                diagnostics.error_instead_of_rustc(
                    &of(source)[at],
                    "this `cfg` is off in this build, but all binaries of a workflow must have the same parameters and functions\n\
                     help: remove the `#[cfg]`, or put it inside a function's body",
                );
                None
            }
            Conditions::Unknown | Conditions::AllHold => None,
        }
    }
}

/// Reads the arguments of one of those calls.
pub(crate) fn decided(arguments: TokenStream) -> (Macro, Conditions, TokenStream) {
    let read = |input: ParseStream<'_>| {
        let called = if input.parse::<Ident>()? == "function" { Macro::Function } else { Macro::Workflow };
        let failing = input.parse::<Option<syn::LitInt>>()?.map(|at| at.base10_parse()).transpose()?;
        Ok((called, failing.map_or(Conditions::AllHold, Conditions::Fails), input.parse::<Group>()?.stream()))
    };
    read.parse2(arguments).expect("only `calls` writes these arguments")
}

fn calls(called: Macro, input: &TokenStream, conditions: &[MetaList]) -> Option<TokenStream> {
    if conditions.is_empty() {
        return None;
    }

    // The inner attributes of a module cannot come from a macro inside it.
    let is_inner = |item: &scan::RawItem| {
        matches!(item.rest[..], [TokenTree::Punct(_), TokenTree::Punct(_), TokenTree::Group(_)])
    };
    let (inner, items): (Vec<_>, Vec<_>) = scan::split(input.clone()).into_iter().partition(is_inner);
    let called = if called == Macro::Function { quote!(function) } else { quote!(workflow) };
    let predicates = Vec::from_iter(conditions.iter().map(|cfg| &cfg.tokens));

    let failures = predicates.iter().enumerate().map(|(at, failing)| {
        let (earlier, at) = (&predicates[..at], Literal::usize_unsuffixed(at));
        quote! {
            #[cfg(all(#(all(#earlier),)* not(#failing)))]
            ::jointlambda::private::decided! { #called #at { #(#items)* } }
        }
    });
    Some(quote! {
        #(#inner)*
        #[cfg(all(#(all(#predicates)),*))]
        ::jointlambda::private::decided! { #called { #(#items)* } }
        #(#failures)*
    })
}

/// The `cfg(…)` of each parameter that travels, and of each item that stands for a function of another macro.
fn of(source: &Source) -> Vec<MetaList> {
    let subroutines = source.declared.iter().filter(|one| one.suspends).map(|one| &one.sig);
    let inputs = source.fns().map(|item| &item.sig).chain(subroutines).flat_map(|sig| &sig.inputs);
    let of_parameters = inputs.flat_map(|input| match input {
        FnArg::Typed(param) => param.attrs.clone(),
        FnArg::Receiver(_) => Vec::new(),
    });

    let marked = source.others().filter(|other| other.marked.is_some());
    let of_marked = marked.flat_map(|other| {
        let read = |input: ParseStream<'_>| {
            Ok((input.call(Attribute::parse_outer)?, input.parse::<TokenStream>()?).0)
        };
        read.parse2(other.tokens.to_token_stream()).unwrap_or_default()
    });

    let conditions = of_parameters.chain(of_marked).filter_map(|attribute| match attribute.meta {
        Meta::List(list) if list.path.is_ident("cfg") => Some(list),
        _ => None,
    });
    conditions.collect()
}
