//! Functions and clouds in other modules and crates.
//!
//! A macro sees only its own tokens. So an exported name means two things: the item, and a macro that describes it. One `use`
//! imports both. A workflow asks each path that it awaits and does not know, by a chain of these macros. The last one calls
//! `link`, which has one flat module again. With the id in a description, generated code reaches the function's types and keys.
//!
//! The function's module implements traits for `Export<ID>`, with aliases of the types, and with constants for all that may be
//! private, such as its limit and its policy. So the workflow reaches them without a path, and no name clashes with a module or a
//! crate.
//!
//! A module that has to ask emits its items at once, so an editor sees them and the workflow's type. A module without an unknown
//! path expands in one pass.
//!
//! The hash covers signatures as they are written, so a function can move to another module. Equal texts of types count once only
//! if they are one type. The generated code checks that each path means the same function in the workflow's body.
//!
//! Subroutines are not shared. Their methods would resolve in the importing module, where another trait or a private method can
//! silently give them another meaning.

mod answers;
mod awaited;
mod chain;
mod export;
mod lookups;
mod questions;
mod types;

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens as _, quote};
use syn::{LitInt, Path};

pub(crate) use self::{
    chain::{Direct, ask, link},
    export::{broken, function as export},
    questions::{Marked, Questions},
    types::{ANY_ERROR, is_alias, use_aliases},
};
use crate::{
    diagnostics::Diagnostics,
    fallback::fallback,
    source::{BrokenKind, Item, Role, Source},
    validate::{self, Scope},
};

/// Where a function of another module comes from.
#[derive(Clone, Debug)]
pub(crate) struct Import {
    /// The id in its description.
    pub(crate) id: LitInt,
    /// Its name in the generated code.
    pub(crate) handle: Ident,
    /// The path from which the generated code imports that name.
    origin: TokenStream,
    /// The paths by which it is called.
    pub(crate) paths: Vec<Path>,
    /// The clouds that its own keys name, each with its position in their list. The workflow must mean the same ones.
    pub(crate) clouds: Vec<(usize, Ident)>,
    /// Whether the workflow's module gives it another `timeout`.
    pub(crate) has_own_timeout: bool,
}

impl Import {
    /// One of the constants that its module has compiled.
    pub(crate) fn part(&self, name: &str) -> TokenStream {
        let id = &self.id;
        let span = self.handle.span();
        let name = Ident::new(name, span);
        quote::quote_spanned!(span=> <::jointlambda::private::Export<#id> as ::jointlambda::private::SharedKeys<_>>::#name)
    }
}

/// A path as the key of a map, and for messages.
pub(crate) fn text_of(path: &Path) -> String {
    path.to_token_stream().to_string().replace(' ', "")
}

/// Whether a module is there for other modules. Otherwise it lacks a `#[workflow]`, or has one.
pub(crate) fn is_library(source: &Source) -> bool {
    let has_workflow =
        source.workflows().next().is_some() || source.broken(BrokenKind::Workflow).next().is_some();
    let visibilities = source.fns().map(|item| &item.vis).chain(source.clouds().map(|cloud| &cloud.vis));
    let is_visible = visibilities.into_iter().any(|vis| !matches!(vis, syn::Visibility::Inherited));

    !has_workflow && is_visible && source.declared.iter().all(|one| !one.suspends)
}

/// Emits the items of a module without a workflow, and exports its functions and clouds.
pub(crate) fn library(mut source: Source, mut diagnostics: Diagnostics) -> TokenStream {
    for item in &mut source.items {
        if let Item::Function(item) = item
            && let Role::Function(args) = &mut item.role
        {
            args.shared = Some(item.marker.clone());
        }
    }

    export::validate_library(&source, &mut diagnostics);
    validate::validate(&source, Scope::WithoutClouds, &mut diagnostics);

    let clouds: TokenStream = source.clouds().map(export::cloud).collect();
    if !diagnostics.is_empty() {
        let items = fallback(&source, diagnostics);
        return quote!(#items #clouds);
    }

    let items = source.items.iter().map(Item::emitted);
    quote!(#(#items)* #clouds)
}
