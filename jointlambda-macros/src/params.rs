//! How arguments reach a function or the workflow function. A borrow is serialised from what it points to, and the
//! callee borrows its own copy. An error of any type is sent as its messages.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote, quote_spanned};
use syn::{GenericArgument, PathArguments, Type, parse_quote_spanned, spanned::Spanned};

/// The type that is sent for a parameter.
pub(crate) fn sent(ty: &Type) -> Type {
    if any_error(ty).is_some() {
        return parse_quote_spanned!(ty.span()=> ::jointlambda::ErrorChain);
    }
    match (borrowed(ty), in_option(ty).and_then(borrowed)) {
        (Some(target), _) => owned(target),
        (_, Some(target)) => {
            let owned = owned(target);
            parse_quote_spanned!(ty.span()=> ::core::option::Option<#owned>)
        }
        (None, None) => ty.clone(),
    }
}

/// What is serialised for an argument. `borrow` is a reference to it.
pub(crate) fn sending(ty: &Type, borrow: TokenStream) -> TokenStream {
    match any_error(ty) {
        Some(error) => quote!(<#error as ::jointlambda::private::AnyError>::to_chain(#borrow)),
        None => borrow,
    }
}

/// The argument for a parameter. `value` is a variable with what was sent.
pub(crate) fn received(ty: &Type, value: &impl ToTokens) -> TokenStream {
    let span = ty.span();
    let value = match any_error(ty) {
        Some(error) => quote!(<#error as ::jointlambda::private::AnyError>::from_chain(#value)),
        None => value.to_token_stream(),
    };
    match (borrowed(ty), in_option(ty).and_then(borrowed)) {
        (Some(_), _) => quote_spanned!(span=> &#value),
        (_, Some(target)) if owned(target) == *target => quote_spanned!(span=> #value.as_ref()),
        (_, Some(_)) => quote_spanned!(span=> #value.as_deref()),
        (None, None) => value,
    }
}

/// `T` of `&T`, if the callee can borrow a copy: the borrow is shared, and has no named lifetime.
pub(crate) fn borrowed(ty: &Type) -> Option<&Type> {
    match unwrapped(ty) {
        Type::Reference(reference) if reference.mutability.is_none() => reference
            .lifetime
            .as_ref()
            .is_none_or(|lifetime| lifetime.ident == "_")
            .then_some(&*reference.elem),
        _ => None,
    }
}

/// `T` of `Option<T>`.
pub(crate) fn in_option(ty: &Type) -> Option<&Type> {
    argument_of("Option", ty)
}

/// The owned type for what stands behind a `&`.
pub(crate) fn owned(target: &Type) -> Type {
    let span = target.span();
    match unwrapped(target) {
        Type::Path(path) if path.path.is_ident("str") => parse_quote_spanned!(span=> ::std::string::String),
        Type::Path(path) if path.path.is_ident("Path") || is_path(path, &["path", "Path"]) => {
            parse_quote_spanned!(span=> ::std::path::PathBuf)
        }
        Type::Slice(syn::TypeSlice { elem, .. }) => parse_quote_spanned!(span=> ::std::vec::Vec<#elem>),
        _ => target.clone(),
    }
}

/// The type, or what it borrows, if that is written as `anyhow::Error` or `Box<dyn Error + …>`.
pub(crate) fn any_error(ty: &Type) -> Option<&Type> {
    let ty = borrowed(ty).unwrap_or(ty);
    let is_error = |bound: &syn::TypeParamBound| match bound {
        syn::TypeParamBound::Trait(bound) => {
            bound.path.segments.last().is_some_and(|last| last.ident == "Error")
        }
        _ => false,
    };
    let is_one = match (unwrapped(ty), argument_of("Box", ty)) {
        (_, Some(Type::TraitObject(object))) => {
            object.bounds.len() >= 3 && object.bounds.iter().any(is_error)
        }
        (Type::Path(path), _) => {
            is_path(path, &["anyhow", "Error"]) || is_path(path, &[crate::shared::ANY_ERROR])
        }
        _ => false,
    };
    is_one.then_some(ty)
}

/// Whether a path ends with these names.
fn is_path(path: &syn::TypePath, end: &[&str]) -> bool {
    let names: Vec<String> = path.path.segments.iter().map(|segment| segment.ident.to_string()).collect();
    names.iter().map(String::as_str).collect::<Vec<_>>().ends_with(end)
}

/// `T` of `name<T>`.
pub(crate) fn argument_of<'t>(name: &str, ty: &'t Type) -> Option<&'t Type> {
    let Type::Path(syn::TypePath { qself: None, path, .. }) = unwrapped(ty) else { return None };
    let last = path.segments.last().filter(|last| last.ident == name)?;
    let PathArguments::AngleBracketed(generics) = &last.arguments else { return None };
    match generics.args.first()? {
        GenericArgument::Type(argument) if generics.args.len() == 1 => Some(argument),
        _ => None,
    }
}

pub(crate) fn unwrapped(ty: &Type) -> &Type {
    match ty {
        Type::Group(group) => unwrapped(&group.elem),
        Type::Paren(paren) => unwrapped(&paren.elem),
        other => other,
    }
}

/// Whether a type is written as an `Option`.
pub(crate) fn is_option(ty: &Type) -> bool {
    match ty {
        Type::Group(group) => is_option(&group.elem),
        Type::Path(ty) => ty.path.segments.last().is_some_and(|last| last.ident == "Option"),
        _ => false,
    }
}

/// Whether a type is written as a `Result` whose type of error is known.
pub(crate) fn is_result(ty: &Type) -> bool {
    let is_named = crate::subroutines::type_name(unwrapped(ty)).is_some_and(|name| name == "Result");
    is_named && !crate::subroutines::has_word(&ty.to_token_stream(), &["_"])
}
