//! The items that the user wrote, with their tokens: parsed, not yet checked.
//!
//! Data, and ways to walk through it in source order. Nothing here is checked: names may repeat, or be
//! unknown.

use proc_macro2::{Group, Ident, TokenStream};
use syn::{LitStr, Path, Signature, Type, Visibility, ext::IdentExt};

use jointlambda_providers::Provider;

use crate::{
    attr::{self, FunctionArgs, WorkflowArgs},
    fragments,
    shared::{self, Import, Marked},
};

/// The content of a `workflow!`, in source order.
pub(crate) struct Source {
    pub(crate) items: Vec<Item>,
    /// The `async` functions and methods among the other items, as written.
    pub(crate) declared: Vec<crate::subroutines::Declared>,
    /// The paths that were asked for, and are no shared functions.
    pub(crate) missing: Vec<String>,
    /// Whether a `macro_rules!` has written a part of it: see [`fragments`].
    pub(crate) has_fragments: bool,
}

pub(crate) enum Item {
    Cloud(CloudItem),
    Function(Box<FnItem>),
    /// Anything that passes through untouched.
    Other(OtherItem),
    /// One of our items with a syntax error, which rustc reports.
    Broken(BrokenItem),
}

/// `const NAME: Cloud = …;`
pub(crate) struct CloudItem {
    pub(crate) vis: Visibility,
    pub(crate) ident: Ident,
    /// `None` if the initialiser does not have the form `Cloud::aws("…")`. That has been reported, unless it is an alias.
    pub(crate) value: Option<(Provider, LitStr)>,
    /// The initialiser, if it names a shared cloud.
    pub(crate) alias: Option<Path>,
    pub(crate) cfg: Option<TokenStream>,
    pub(crate) tokens: TokenStream,
    /// The type of the constant, if rustc would refuse the initialiser, too. Then a valid cloud of this type
    /// stands in for it.
    pub(crate) stand_in: Option<Box<Type>>,
}

impl CloudItem {
    /// A cloud that comes by `use`.
    pub(crate) fn imported(ident: Ident, provider: Provider, region: LitStr) -> Self {
        CloudItem {
            vis: Visibility::Inherited,
            ident,
            value: Some((provider, region)),
            alias: None,
            cfg: None,
            tokens: TokenStream::new(),
            stand_in: None,
        }
    }
}

/// A function with one of our attributes.
pub(crate) struct FnItem {
    pub(crate) role: Role,
    /// The word `function` or `workflow` of the attribute.
    pub(crate) marker: Ident,
    /// The keys of that attribute, as written.
    pub(crate) keys: TokenStream,
    pub(crate) doc: String,
    pub(crate) vis: Visibility,
    pub(crate) sig: Signature,
    /// `None` for `async fn f();`, which rustc reports.
    pub(crate) body: Option<Group>,
    /// Its other attributes.
    pub(crate) attributes: TokenStream,
    pub(crate) cfg: Option<TokenStream>,
    /// The tokens that are emitted for it.
    pub(crate) tokens: TokenStream,
    /// Set for a function of another module. It has only its keys and its signature.
    pub(crate) import: Option<Import>,
}

pub(crate) enum Role {
    Function(Box<FunctionArgs>),
    Workflow(Box<WorkflowArgs>),
}

pub(crate) struct OtherItem {
    /// `None` if the item has no name, or if its name does not matter here.
    pub(crate) declares: Option<Declares>,
    /// Whether it is a constant with `#[topic]`.
    pub(crate) is_topic: bool,
    /// Whether it is a constant with `#[stream]`.
    pub(crate) is_stream: bool,
    pub(crate) upgrade: Option<Box<crate::upgrade::Upgrade>>,
    pub(crate) marked: Option<Box<Marked>>,
    pub(crate) tokens: TokenStream,
}

/// What an item that passes through declares.
pub(crate) enum Declares {
    /// A `struct`, `enum`, `union`, `type` or `trait`.
    Type(Ident),
    /// A function without an attribute of ours.
    Fn {
        ident: Ident,
        is_async: bool,
    },
    /// A `const` or `static`.
    Constant(Ident),
    Macro(Ident),
}

impl OtherItem {
    pub(crate) fn type_ident(&self) -> Option<&Ident> {
        match &self.declares {
            Some(Declares::Type(ident)) => Some(ident),
            _ => None,
        }
    }
}

pub(crate) struct BrokenItem {
    pub(crate) kind: BrokenKind,
    /// The name, as far as it is typed.
    pub(crate) ident: Option<Ident>,
    pub(crate) tokens: TokenStream,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BrokenKind {
    Cloud,
    Function,
    Workflow,
    /// Another item, without its end.
    Other,
}

impl Source {
    /// Prepares some of its tokens for parsing.
    pub(crate) fn for_syn(&self, tokens: TokenStream) -> TokenStream {
        if self.has_fragments { fragments::for_syn(tokens) } else { tokens }
    }

    pub(crate) fn clouds(&self) -> impl Iterator<Item = &CloudItem> {
        self.items.iter().filter_map(|item| match item {
            Item::Cloud(cloud) => Some(cloud),
            _ => None,
        })
    }

    /// Functions and workflows.
    pub(crate) fn fns(&self) -> impl Iterator<Item = &FnItem> {
        self.items.iter().filter_map(|item| match item {
            Item::Function(function) => Some(&**function),
            _ => None,
        })
    }

    pub(crate) fn functions(&self) -> impl Iterator<Item = (&FnItem, &FunctionArgs)> {
        self.fns().filter_map(|item| match &item.role {
            Role::Function(args) => Some((item, &**args)),
            Role::Workflow(_) => None,
        })
    }

    pub(crate) fn workflows(&self) -> impl Iterator<Item = (&FnItem, &WorkflowArgs)> {
        self.fns().filter_map(|item| match &item.role {
            Role::Workflow(args) => Some((item, &**args)),
            Role::Function(_) => None,
        })
    }

    pub(crate) fn others(&self) -> impl Iterator<Item = &OtherItem> {
        self.items.iter().filter_map(|item| match item {
            Item::Other(other) => Some(other),
            _ => None,
        })
    }

    /// The names of clouds in all attributes, as written.
    pub(crate) fn clouds_named(&self) -> Vec<Ident> {
        let marked = self.others().filter_map(|other| other.marked.as_ref());
        let of_marked = marked.flat_map(|marked| attr::clouds_in(&marked.keys));
        let homes = self.workflows().filter_map(|(_, args)| args.home.ident().cloned());
        self.functions().flat_map(|(_, args)| args.clouds()).chain(of_marked).chain(homes).collect()
    }

    pub(crate) fn broken(&self, kind: BrokenKind) -> impl Iterator<Item = &BrokenItem> {
        self.items.iter().filter_map(move |item| match item {
            Item::Broken(broken) if broken.kind == kind => Some(broken),
            _ => None,
        })
    }
}

impl Item {
    /// The item as it is emitted.
    pub(crate) fn emitted(&self) -> TokenStream {
        match self {
            Item::Function(item) => {
                let tokens = crate::entered::with_first_statement(item);
                let exported = item.shared().map(|args| shared::export(item, args));
                quote::quote!(#tokens #exported)
            }
            other => fragments::protect(other.tokens().clone()),
        }
    }

    /// The user's tokens, without our attributes.
    pub(crate) fn tokens(&self) -> &TokenStream {
        match self {
            Item::Cloud(item) => &item.tokens,
            Item::Function(item) => &item.tokens,
            Item::Other(item) => &item.tokens,
            Item::Broken(item) => &item.tokens,
        }
    }
}

impl FnItem {
    /// Its keys, if it is a function that this module exports.
    pub(crate) fn shared(&self) -> Option<&FunctionArgs> {
        match &self.role {
            Role::Function(args) if args.shared.is_some() && self.import.is_none() => Some(args),
            _ => None,
        }
    }

    /// The texts of the paths by which this module calls it.
    pub(crate) fn paths(&self) -> Vec<String> {
        match &self.import {
            Some(import) => import.paths.iter().map(shared::text_of).collect(),
            None => vec![self.sig.ident.to_string()],
        }
    }

    /// The attribute in prose.
    pub(crate) fn role_name(&self) -> &'static str {
        match self.role {
            Role::Function(_) => "a `#[function]`",
            Role::Workflow(_) => "a `#[workflow]`",
        }
    }
}

/// The type that stands for the workflow: its name in CamelCase.
pub(crate) fn camel_case(ident: &Ident) -> Ident {
    let name = ident.unraw().to_string();
    let mut camel = String::new();
    for word in name.split('_') {
        let mut letters = word.chars();
        camel.extend(letters.next().into_iter().flat_map(char::to_uppercase));
        camel.extend(letters);
    }
    if camel == "Self" || !camel.starts_with(|first: char| first.is_alphabetic()) {
        camel = format!("Workflow{camel}");
    }
    Ident::new(&camel, ident.span())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn camel(name: &str) -> String {
        camel_case(&syn::parse_str::<Ident>(name).unwrap()).to_string()
    }

    #[test]
    fn the_type_is_the_name_in_camel_case() {
        assert_eq!(camel("video_analytics"), "VideoAnalytics");
        assert_eq!(camel("step2_done"), "Step2Done");
        assert_eq!(camel("_hidden__name_"), "HiddenName");
        assert_eq!(camel("r#match"), "Match");
        assert_eq!(camel("écoute"), "Écoute");
    }

    #[test]
    fn a_name_that_gives_no_type_name_gets_a_prefix() {
        assert_eq!(camel("_1"), "Workflow1");
        assert_eq!(camel("__"), "Workflow");
        assert_eq!(camel("self_"), "WorkflowSelf");
    }
}
