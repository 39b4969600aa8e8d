//! Writes the paths by which the chain imports the macro that describes a function or a cloud.
//!
//! A name that a workflow mentions may be a variable, or a function of the block around a `workflow!`. Importing it must not fail then. So
//! such names come through a module that has all names of another one by a glob, and a dummy function for each name that is looked up.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, format_ident, quote};
use syn::Path;

use super::{export::second_name, questions::Question};

/// The modules through which names are looked up.
#[derive(Default)]
pub(super) struct Lookups {
    /// The names that are looked up in the workflow's own module.
    own: Vec<Ident>,
    /// A module for each name that is looked up elsewhere.
    others: Vec<TokenStream>,
}

impl Lookups {
    /// The path of the item that a question is about. A name alone could also mean a macro or an attribute of the prelude.
    pub(super) fn path(&mut self, question: &Question) -> TokenStream {
        let path = question.origin.as_ref().unwrap_or(&question.path);
        match question.path.get_ident().filter(|_| path.get_ident().is_some()) {
            Some(name) => self.in_own_module(name.clone()),
            None => ours(path),
        }
    }

    /// The path of a function's [second name](second_name), if it has one.
    pub(super) fn second_name(&mut self, question: &Question) -> Option<TokenStream> {
        let path = question.origin.as_ref().unwrap_or(&question.path);
        let mut parents = Vec::from_iter(path.segments.iter().map(|segment| &segment.ident));
        let name = second_name(parents.pop()?)?;

        // The lookup is one module further down than the workflow.
        let root = match (path.leading_colon, parents.first()) {
            (_, None) => return Some(self.in_own_module(name)),
            (Some(colons), _) => quote!(#colons),
            (_, Some(first)) if *first == "self" => {
                parents.remove(0);
                quote!(super::)
            }
            (_, Some(first)) if *first == "super" => quote!(super::),
            (None, Some(_)) => TokenStream::new(),
        };

        let module = format_ident!("__lookup{}", self.others.len());
        self.others.push(quote! {
            mod #module {
                use super::*;
                pub(super) use #root #(#parents::)* *;
                pub(super) fn #name() {}
            }
        });
        Some(quote!(#module::#name))
    }

    fn in_own_module(&mut self, mut name: Ident) -> TokenStream {
        name.set_span(Span::call_site().located_at(name.span()));
        if !self.own.contains(&name) {
            self.own.push(name.clone());
        }
        quote!(__lookup::#name)
    }
}

/// The path of the function that a question is about, without the dummies of a lookup.
pub(super) fn function_path(question: &Question) -> TokenStream {
    let path = question.origin.as_ref().unwrap_or(&question.path);
    let own_module = path.get_ident().map(|_| quote!(self::));
    let path = ours(path);
    quote!(#own_module #path)
}

/// A path as this macro's own tokens, which lints skip.
fn ours(path: &Path) -> TokenStream {
    let relocated = path.to_token_stream().into_iter().map(|mut token| {
        if token.to_string() != "$crate" {
            token.set_span(Span::call_site().located_at(token.span()));
        }
        token
    });
    relocated.collect()
}

impl ToTokens for Lookups {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        let Lookups { own, others } = self;
        if !own.is_empty() {
            tokens.extend(quote!(mod __lookup { pub(super) use super::*; #(pub(super) fn #own() {})* }));
        }
        tokens.extend(others.iter().cloned());
    }
}
