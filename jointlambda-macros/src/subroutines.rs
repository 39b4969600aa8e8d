//! Finds what may be a subroutine: the `async` functions without an attribute and the `async` methods that make calls or
//! wait. This goes by tokens and names, because bodies may be half typed.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{Block, Generics, ImplItem, ItemFn, ItemImpl, ItemTrait, Path, Signature, TraitItem, Type};

use crate::{
    lower::is_word,
    source::{Declares, FnItem, Source},
};

/// An `async` function without an attribute, or an `async` method.
#[derive(Clone, Debug)]
pub(crate) struct Declared {
    pub(crate) sig: Signature,
    pub(crate) body: Block,
    /// The attributes of a function. Those of a method are left out.
    pub(crate) attributes: Vec<syn::Attribute>,
    /// Set for what is in an `impl`.
    pub(crate) owner: Option<Owner>,
    /// Whether it makes calls or waits. Only such a one can be inlined.
    pub(crate) suspends: bool,
    /// The names that it calls.
    callees: Callees,
}

/// The head of an `impl`.
#[derive(Clone, Debug)]
pub(crate) struct Owner {
    pub(crate) ty: Type,
    pub(crate) generics: Generics,
    pub(crate) of_trait: Option<Path>,
    /// The names of its associated types.
    pub(crate) types: Vec<String>,
    /// Whether the body is that of the trait, where `Self` is generic.
    pub(crate) is_default: bool,
}

/// The names of what some code calls.
#[derive(Clone, Debug, Default)]
struct Callees {
    /// By a name alone.
    plain: BTreeSet<String>,
    /// By a name with a turbofish, or as the argument of another call.
    generic: BTreeSet<String>,
    /// After a dot or a path.
    methods: BTreeSet<String>,
}

/// All of them: the functions by name, and then the methods in source order.
pub(crate) fn find(source: &Source) -> Vec<Declared> {
    let functions =
        source.others().filter(|other| matches!(other.declares, Some(Declares::Fn { is_async: true, .. })));
    let functions =
        functions.filter_map(|other| syn::parse2::<ItemFn>(source.for_syn(other.tokens.clone())).ok());
    let functions: BTreeMap<_, _> = functions
        .map(|item| {
            (
                item.sig.ident.to_string(),
                Declared { attributes: item.attrs, ..Declared::new(item.sig, *item.block, None) },
            )
        })
        .collect();
    let mut all: Vec<_> = functions.into_values().chain(methods(source)).collect();
    let (named, has_topics) = (
        source.functions().map(|(item, _)| item.sig.ident.to_string()).collect::<BTreeSet<_>>(),
        source.others().any(|other| other.is_topic),
    );
    for one in &mut all {
        let (tokens, Callees { plain, generic, methods }) = (one.tokens(), &one.callees);
        let text = tokens.to_string().replace(' ', "");
        one.suspends = waits(&tokens)
            || ["child::<", ".send::<", "AsyncFn", "Future<"].iter().any(|form| text.contains(form))
            || plain.iter().any(|name| is_word(name))
            || plain.iter().chain(generic).any(|name| named.contains(name))
            || one.owner.is_some()
                && has_topics
                && ["next", "next_or_close"].iter().any(|name| methods.contains(*name))
            || one.owner.is_some() && text.contains(".await") && awaits_a_field(&text);
    }
    mark(&mut all, []);
    all
}

/// Notes that these make calls, and so do all that call them.
pub(crate) fn mark(all: &mut [Declared], callers: impl IntoIterator<Item = usize>) {
    for at in callers {
        all[at].suspends = true;
    }
    while let Some(at) = all.iter().position(|one| {
        !one.suspends && all.iter().any(|callee| callee.suspends && one.callees.include(callee))
    }) {
        all[at].suspends = true;
    }
}

/// The functions that one workflow calls by their names alone, directly or through others. The hash of its definition
/// covers these, even if a call turns out to mean something else.
pub(crate) fn named_by(all: &[Declared], workflow: &FnItem) -> BTreeSet<usize> {
    let is_named = |callees: &Callees, one: &Declared| {
        one.suspends && one.owner.is_none() && callees.plain.contains(&one.sig.ident.to_string())
    };
    reached(all, workflow, is_named)
}

/// All that one workflow may inline.
pub(crate) fn reachable_from(all: &[Declared], workflow: &FnItem) -> BTreeSet<usize> {
    reached(all, workflow, |callees, one| one.suspends && callees.include(one))
}

/// All that one workflow would inline if they made calls.
pub(crate) fn mentioned_by(all: &[Declared], workflow: &FnItem) -> BTreeSet<usize> {
    reached(all, workflow, Callees::include)
}

fn reached(all: &[Declared], workflow: &FnItem, calls: fn(&Callees, &Declared) -> bool) -> BTreeSet<usize> {
    let first = Callees::of(&workflow.body.to_token_stream());
    let (mut todo, mut found) = (vec![&first], BTreeSet::new());
    while let Some(callees) = todo.pop() {
        for (at, one) in all.iter().enumerate() {
            if calls(callees, one) && found.insert(at) {
                todo.push(&one.callees);
            }
        }
    }
    found
}

fn implementations(source: &Source) -> impl Iterator<Item = ItemImpl> {
    source
        .others()
        .filter(|other| other.declares.is_none())
        .filter_map(|other| syn::parse2(source.for_syn(other.tokens.clone())).ok())
}

/// The functions that the trait of an `impl` declares, if it is in this module.
fn of_trait(source: &Source, item: &ItemImpl) -> Vec<syn::TraitItemFn> {
    let name = item.trait_.as_ref().and_then(|(path, _)| Some(&path.segments.last()?.ident));
    let declared = source.others().filter(|other| name.is_some() && other.type_ident() == name);
    let items = declared
        .filter_map(|other| syn::parse2::<ItemTrait>(other.tokens.clone()).ok())
        .flat_map(|of| of.items);
    items.filter_map(|item| if let TraitItem::Fn(method) = item { Some(method) } else { None }).collect()
}

fn own_methods(item: &ItemImpl) -> impl Iterator<Item = &syn::ImplItemFn> {
    item.items.iter().filter_map(|item| if let ImplItem::Fn(method) = item { Some(method) } else { None })
}

fn methods(source: &Source) -> Vec<Declared> {
    let mut all = Vec::new();
    for item in implementations(source) {
        let owner = |is_default| Owner {
            ty: (*item.self_ty).clone(),
            generics: item.generics.clone(),
            of_trait: item.trait_.as_ref().map(|(path, _)| path.clone()),
            types: item
                .items
                .iter()
                .filter_map(
                    |item| if let ImplItem::Type(ty) = item { Some(ty.ident.to_string()) } else { None },
                )
                .collect(),
            is_default,
        };
        for own in own_methods(&item).filter(|own| own.sig.asyncness.is_some()) {
            all.push(Declared::new(own.sig.clone(), own.block.clone(), Some(owner(false))));
        }
        for inherited in of_trait(source, &item) {
            let is_kept = own_methods(&item).all(|own| own.sig.ident != inherited.sig.ident);
            if let Some(body) = inherited.default.filter(|_| is_kept && inherited.sig.asyncness.is_some()) {
                all.push(Declared::new(inherited.sig, body, Some(owner(true))));
            }
        }
    }
    all
}

/// The methods that a type has both by itself and through a trait, each with that trait. Generic code calls the second,
/// and an inlined copy of it would call the first.
pub(crate) fn shadowed_methods(source: &Source) -> BTreeMap<String, Ident> {
    let all: Vec<_> = implementations(source).collect();
    let mut shadowed = BTreeMap::new();
    for item in &all {
        let Some(name) = item.trait_.as_ref().and_then(|(path, _)| path.segments.last()) else { continue };
        let is_blanket =
            item.generics.type_params().any(|param| Some(&param.ident) == type_name(&item.self_ty));
        let own = all.iter().filter(|own| own.trait_.is_none());
        let own = own.filter(|own| is_blanket || type_name(&own.self_ty) == type_name(&item.self_ty));
        let inherent: Vec<_> = own.flat_map(own_methods).map(|method| &method.sig.ident).collect();
        let methods = own_methods(item).map(|method| method.sig.ident.clone());
        let methods = methods.chain(of_trait(source, item).into_iter().map(|method| method.sig.ident));
        shadowed.extend(
            methods
                .filter(|method| inherent.contains(&method))
                .map(|method| (method.to_string(), name.ident.clone())),
        );
    }
    shadowed
}

/// The last name in the path of a type.
pub(crate) fn type_name(ty: &Type) -> Option<&Ident> {
    match ty {
        Type::Path(path) => Some(&path.path.segments.last()?.ident),
        Type::Group(group) => type_name(&group.elem),
        _ => None,
    }
}

impl Declared {
    fn new(sig: Signature, body: Block, owner: Option<Owner>) -> Self {
        Declared {
            attributes: Vec::new(),
            callees: Callees::of(&body.to_token_stream()),
            sig,
            body,
            owner,
            suspends: false,
        }
    }

    pub(crate) fn tokens(&self) -> TokenStream {
        let Declared { sig, body, .. } = self;
        quote::quote!(#sig #body)
    }

    /// Whether each use has types of its own, lifetimes left out.
    pub(crate) fn is_generic(&self) -> bool {
        let mut generics = self.owner.iter().map(|owner| &owner.generics).chain([&self.sig.generics]);
        generics.any(|generics| generics.params.len() > generics.lifetimes().count())
            || has_word(&self.sig.inputs.to_token_stream(), &["impl"])
    }
}

impl Callees {
    fn of(tokens: &TokenStream) -> Self {
        let mut callees = Callees { plain: called(tokens), ..Callees::default() };
        callees.add(tokens, false);
        callees
    }

    fn add(&mut self, tokens: &TokenStream, are_arguments: bool) {
        let tokens = crate::fragments::flattened(tokens.clone());
        let is = |at: usize, one_of: &str| matches!(tokens.get(at), Some(TokenTree::Punct(there)) if one_of.contains(there.as_char()));
        for (at, token) in tokens.iter().enumerate() {
            let has_arguments = matches!(tokens.get(at + 1), Some(TokenTree::Group(group)) if group.delimiter() == Delimiter::Parenthesis);
            let has_turbofish = is(at + 1, ":") && is(at + 3, "<");
            let is_argument = are_arguments && (at + 1 == tokens.len() || is(at + 1, ","));
            match token {
                TokenTree::Group(group) => {
                    self.add(&group.stream(), group.delimiter() == Delimiter::Parenthesis)
                }
                TokenTree::Ident(name)
                    if at > 0 && is(at - 1, ".:") && (has_arguments || has_turbofish || is_argument) =>
                {
                    self.methods.insert(name.to_string());
                }
                TokenTree::Ident(name) if has_turbofish || is_argument => {
                    _ = self.generic.insert(name.to_string())
                }
                _ => {}
            }
        }
    }

    fn include(&self, callee: &Declared) -> bool {
        let name = callee.sig.ident.to_string();
        match callee.owner {
            Some(_) => self.methods.contains(&name),
            None => self.plain.contains(&name) || self.generic.contains(&name),
        }
    }
}

/// Whether a function has an answer or a message to wait for.
fn waits(tokens: &TokenStream) -> bool {
    has_word(tokens, &["Answer", "Answers", "Messages", "callback", "callbacks"])
}

/// Whether code without spaces awaits a field, or gives one a time limit, as it would an `Answer`.
fn awaits_a_field(text: &str) -> bool {
    text.contains(".within(") || text.match_indices(".await").any(|(at, _)| !text[..at].ends_with([')', '}']))
}

/// Whether one of the words is among the tokens.
pub(crate) fn has_word(tokens: &TokenStream, words: &[&str]) -> bool {
    tokens.clone().into_iter().any(|token| match token {
        TokenTree::Ident(ident) => words.iter().any(|word| ident == word),
        TokenTree::Group(group) => has_word(&group.stream(), words),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}

/// The names that are called by themselves.
pub(crate) fn called(tokens: &TokenStream) -> BTreeSet<String> {
    let tokens = crate::fragments::flattened(tokens.clone());
    let mut names = BTreeSet::new();
    for (at, token) in tokens.iter().enumerate() {
        match token {
            TokenTree::Ident(name) if is_call(&tokens, at) => _ = names.insert(name.to_string()),
            TokenTree::Group(group) => names.extend(called(&group.stream())),
            _ => {}
        }
    }
    names
}

/// Whether the name at `at` is called, and is neither a method nor the end of a path.
pub(crate) fn is_call(tokens: &[TokenTree], at: usize) -> bool {
    let is = |back: usize, punct: char| match at.checked_sub(back).map(|at| &tokens[at]) {
        Some(TokenTree::Punct(there)) => there.as_char() == punct,
        _ => false,
    };
    let is_declared =
        matches!(at.checked_sub(1).map(|at| &tokens[at]), Some(TokenTree::Ident(word)) if word == "fn");
    let is_part = (is(1, '.') && !is(2, '.')) || (is(1, ':') && is(2, ':'));
    let has_arguments = matches!(tokens.get(at + 1), Some(TokenTree::Group(group)) if group.delimiter() == Delimiter::Parenthesis);
    has_arguments && !is_part && !is_declared
}
