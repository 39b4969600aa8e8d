//! The chain of macros that collects the answers, and the expansion at both of its ends.
//!
//! Each macro is called as `name! { [the next names] state }`, and calls the next with its answer after the state.
//!
//! A name without a macro finds a fallback in an outer block, which adds an empty answer. Each answer takes one level of rustc's
//! `recursion_limit`. rustdoc gets no chain, so that a link has one target.

use std::collections::HashMap;

use proc_macro2::{Group, Ident, Span, TokenStream, TokenTree};
use quote::{format_ident, quote, quote_spanned};

use super::{Import, Questions, answers, lookups::Lookups, text_of};
use crate::{
    diagnostics::Diagnostics,
    expand,
    fallback::fallback,
    parse, plain,
    source::{Item, Source, camel_case},
    subroutines,
    validate::{self, Scope},
};

/// How the direct call reaches the functions of other modules. A batch function is called with one value, and only the
/// end of the chain knows which functions these are. So it defines an adapter for each.
#[derive(Default)]
pub(crate) struct Direct {
    owner: String,
    /// The positions of the questions, by their texts.
    questions: HashMap<String, usize>,
}

impl Direct {
    fn new(source: &Source, questions: &Questions) -> Self {
        Direct {
            owner: owner(source).map(|owner| owner.to_string()).unwrap_or_default(),
            questions: called(questions).map(|(at, text)| (text.clone(), at)).collect(),
        }
    }

    /// The callee for a call with one argument, if the path may be a function of another module.
    pub(crate) fn callee(&self, path: &[TokenTree], arguments: &Group) -> Option<TokenStream> {
        let question = self.questions.get(&path.iter().map(ToString::to_string).collect::<String>())?;

        // rustc's errors point at the call, and an editor finds no other meaning for the user's words.
        let span = Span::call_site().located_at(arguments.span_open());
        let owner = Ident::new(&self.owner, span);
        let adapter = adapter(*question, span);
        Some(quote_spanned!(span=> #owner::#adapter(#(#path)*)))
    }
}

/// Emits the items of a module, and begins the chain.
pub(crate) fn ask(
    input: &TokenStream,
    mut source: Source,
    questions: &Questions,
    mut diagnostics: Diagnostics,
) -> TokenStream {
    let callers = questions.0.values().flat_map(|question| question.callers.iter().copied());
    subroutines::mark(&mut source.declared, callers);

    validate::validate(&source, Scope::WithoutClouds, &mut diagnostics);
    if !diagnostics.is_empty() || source.workflows().next().is_none() {
        return fallback(&source, diagnostics);
    }

    let direct = Direct::new(&source, questions);
    plain::rewrite(&mut source, &direct);
    let items = source.items.iter().map(Item::emitted);
    let declared = source.workflows().map(|(item, args)| expand::declare(&source, item, args));
    let adapters = adapters(&source, questions);
    let chain = chain(input, questions);
    let allowed = expand::allowed_deprecation(input);
    let without_code = source.workflows().map(|(item, _)| expand::without_code(item));

    quote! {
        #(#items)*
        #(#declared)*
        #[allow(unexpected_cfgs)]
        const _: () = {
            #[cfg(any(doc, rust_analyzer))]
            #adapters
            #[cfg(all(doc, not(rust_analyzer)))]
            const _: () = { #(#without_code)* };
            #[cfg(not(any(doc, rust_analyzer)))]
            #allowed
            const _: () = { #chain };
        };
    }
}

/// An inner `use` hides the outer one only if its path has a macro. The call needs a third block, or rustc cannot
/// resolve it.
fn chain(input: &TokenStream, questions: &Questions) -> TokenStream {
    let missing = format_ident!("__missing");
    let answering = answering(&missing, &TokenStream::new(), &TokenStream::new());

    let handles: Vec<_> = (0..questions.0.len()).map(|at| format_ident!("__link{at}")).collect();
    let first = &handles[0];
    let rest = &handles[1..];
    let mut lookups = Lookups::default();
    let paths = Vec::from_iter(questions.0.values().map(|question| lookups.path(question)));
    let by_second_name = questions.0.values().zip(&handles).filter_map(|(question, handle)| {
        lookups.second_name(question).map(|path| quote!(use #path as #handle;))
    });

    let mut call = quote!(const _: () = { #first! { [#(#rest)* __end] here { #input } } };);
    let by_second_name: TokenStream = by_second_name.collect();
    if !by_second_name.is_empty() {
        call = quote!(const _: () = { #by_second_name #call };);
    }

    quote! {
        #answering
        #lookups
        use {::jointlambda::private::link as __end, #(#missing as #handles),*};
        const _: () = {
            #(use #paths as #handles;)*
            #call
        };
    }
}

/// Defines a macro of the chain.
pub(super) fn answering(name: &Ident, answer: &TokenStream, other_rules: &TokenStream) -> TokenStream {
    quote! {
        macro_rules! #name {
            ([$next:ident $($chain:ident)*] $($state:tt)*) => { $next! { [$($chain)*] $($state)* { #answer } } };
            #other_rules
        }
    }
}

/// The end of the chain: generates the code of the module's workflows.
pub(crate) fn link(state: TokenStream) -> TokenStream {
    let state: Vec<TokenTree> = state.into_iter().collect();
    match &state[..] {
        // The generated variables must have the hygiene of the user's, and not that of the last answer.
        [TokenTree::Group(_), here, rest @ ..] => {
            quote_spanned!(here.span()=> ::jointlambda::private::link! { #here #(#rest)* })
        }
        [_, TokenTree::Group(input), answers @ ..] => linked(input.stream(), answers),
        _ => unreachable!("only the chain calls this macro"),
    }
}

fn linked(input: TokenStream, answers: &[TokenTree]) -> TokenStream {
    let mut diagnostics = Diagnostics::new();
    let mut source = parse::parse(input, &mut diagnostics);
    let questions = Questions::of(&source);
    answers::adopt(&mut source, &questions, answers, &mut diagnostics);

    let adapters = adapters(&source, &questions);
    let generated = match diagnostics.is_empty() {
        true => crate::generate(&source, diagnostics),
        false => Err(diagnostics),
    };

    let generated = generated.unwrap_or_else(|diagnostics| {
        let errors = diagnostics.into_errors();
        let empty = source.workflows().map(|(item, _)| expand::without_code(item));
        quote!(#(#errors)* #(#empty)*)
    });
    let imports = source.fns().filter_map(|item| item.import.as_ref());
    let imports = imports.map(|Import { origin, handle, .. }| quote!(use #origin as #handle;));
    quote!(#(#imports)* #adapters #generated)
}

fn adapters(source: &Source, questions: &Questions) -> TokenStream {
    let batches = source.functions().filter(|(_, args)| args.batch.is_some());
    let paths = batches.filter_map(|(item, _)| Some((&item.sig.ident, &item.import.as_ref()?.paths)));
    let batches: HashMap<_, _> = paths
        .flat_map(|(name, paths)| paths.iter().map(move |path| (text_of(path), name.to_string())))
        .collect();

    let adapters = called(questions).map(|(at, text)| {
        let adapter = adapter(at, Span::call_site());
        match batches.get(text) {
            Some(name) => quote! {
                fn #adapter<T, U, R>(function: fn(::std::vec::Vec<T>) -> R) -> impl ::core::ops::FnOnce(T) -> ::jointlambda::private::OneCall<R>
                where
                    R: ::core::future::Future<Output = ::std::vec::Vec<U>>,
                {
                    move |item| ::jointlambda::private::one_of_batch(#name, function).call_with(item)
                }
            },
            None => quote!(fn #adapter<F>(function: F) -> F { function }),
        }
    });

    let owner = owner(source);
    quote!(impl #owner { #(#adapters)* })
}

/// The positions and texts of the questions that may be functions.
fn called(questions: &Questions) -> impl Iterator<Item = (usize, &String)> {
    questions
        .0
        .iter()
        .enumerate()
        .filter(|(_, (_, question))| question.is_called)
        .map(|(at, (text, _))| (at, text))
}

fn adapter(question: usize, span: Span) -> Ident {
    format_ident!("__direct{question}", span = span)
}

/// The type that has the adapters: that of the first workflow.
fn owner(source: &Source) -> Option<Ident> {
    let (first, _) = source.workflows().next()?;
    let mut owner = camel_case(&first.sig.ident);
    owner.set_span(Span::call_site());
    Some(owner)
}
