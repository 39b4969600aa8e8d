//! The types of a workflow's module that have an attribute of serde which may lose data: a skipped field, or `untagged`.
//!
//! The runtime decides what follows, because only it knows which types are stored, and whether their values can be compared.

use std::collections::BTreeSet;

use proc_macro2::TokenTree;
use quote::ToTokens;
use syn::{Attribute, Data, DeriveInput, Field, Meta};

use crate::{source::Source, subroutines::has_word, value::between_commas};

/// A type that has such an attribute, or holds a type that has one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Doubtful {
    pub(crate) holder: String,
    /// The type with the attribute.
    pub(crate) name: String,
    /// Whether the attribute is `untagged`. Otherwise it skips a field.
    pub(crate) is_untagged: bool,
}

pub(crate) fn find(source: &Source) -> BTreeSet<Doubtful> {
    let declared = source.others().filter(|other| other.type_ident().is_some());
    let types: Vec<DeriveInput> =
        declared.filter_map(|other| syn::parse2(other.tokens.clone()).ok()).collect();

    let mut todo = Vec::new();
    for ty in &types {
        let kinds =
            [fields_of(ty).into_iter().any(is_lost).then_some(false), is_untagged(ty).then_some(true)];
        let name = ty.ident.to_string();
        let doubtful = |is_untagged| Doubtful { holder: name.clone(), name: name.clone(), is_untagged };
        todo.extend(kinds.into_iter().flatten().map(doubtful));
    }

    // The runtime does not see what a tagged enum holds.
    let mut found = BTreeSet::new();
    while let Some(inner) = todo.pop() {
        if found.insert(inner.clone()) {
            let is_held =
                |field: &Field| !is_skipped(field) && has_word(&field.ty.to_token_stream(), &[&inner.holder]);
            let holders = types.iter().filter(|ty| fields_of(ty).into_iter().any(is_held));
            todo.extend(holders.map(|ty| Doubtful { holder: ty.ident.to_string(), ..inner.clone() }));
        }
    }
    found
}

fn fields_of(ty: &DeriveInput) -> Vec<&Field> {
    match &ty.data {
        Data::Struct(item) => item.fields.iter().collect(),
        Data::Enum(item) => item.variants.iter().flat_map(|variant| &variant.fields).collect(),
        Data::Union(_) => Vec::new(),
    }
}

fn is_untagged(ty: &DeriveInput) -> bool {
    let Data::Enum(item) = &ty.data else { return false };
    let mut attributes = item.variants.iter().map(|variant| &variant.attrs).chain([&ty.attrs]);
    attributes.any(|attributes| keys(attributes).any(|key| key == "untagged"))
}

fn is_skipped(field: &Field) -> bool {
    keys(&field.attrs).any(|key| matches!(&*key, "skip" | "skip_serializing" | "skip_deserializing"))
}

/// Whether a field is skipped, can hold data, and is not declared to be a cache.
fn is_lost(field: &Field) -> bool {
    let is_cache =
        |key: String| key == "default=\"cache\"" || key.starts_with("default=") && key.ends_with("::cache\"");
    is_skipped(field)
        && !has_word(&field.ty.to_token_stream(), &["PhantomData"])
        && !keys(&field.attrs).any(is_cache)
}

/// The keys of `#[serde(…)]` with their values, as texts without spaces.
fn keys(attributes: &[Attribute]) -> impl Iterator<Item = String> {
    let lists = attributes.iter().filter_map(|attribute| match &attribute.meta {
        Meta::List(list) if list.path.is_ident("serde") => Some(list.tokens.clone()),
        _ => None,
    });
    lists.flat_map(between_commas).map(|key| key.iter().map(TokenTree::to_string).collect())
}
