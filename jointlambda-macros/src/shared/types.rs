//! Aliases for the types in the signature of a shared function. Its own module resolves them, so the workflow's module
//! need not know their names. Both modules derive the same list from the signature.

use proc_macro2::{Ident, Literal, Span, TokenStream};
use quote::quote;
use syn::{LitInt, Type, parse_quote_spanned, spanned::Spanned as _};

use crate::{model::Function, params};

/// The name of the alias for an error of any type. Such an argument is sent as its messages.
pub(crate) const ANY_ERROR: &str = "__AnyError";
/// The name of any other alias.
const PLAIN: &str = "Plain";

/// Writes aliases into the types of the function with this id.
pub(crate) fn use_aliases(function: &mut Function, id: &LitInt) {
    replace(function, id);
}

/// Whether a type is one of these aliases.
pub(crate) fn is_alias(ty: &Type) -> bool {
    let Type::Path(syn::TypePath { qself: Some(_), path, .. }) = ty else { return false };
    path.segments.iter().map(|segment| segment.ident.to_string()).take(3).eq([
        "jointlambda",
        "private",
        "Alias",
    ])
}

/// The definitions of the aliases that a function needs. They name the type `__Owner`.
pub(super) fn aliases(function: &Function, id: &LitInt) -> TokenStream {
    let each = replace(&mut function.clone(), id).into_iter().enumerate().map(|(at, ty)| {
        let at = Literal::usize_unsuffixed(at);
        quote! {
            #[cfg(not(any(doc, rust_analyzer)))]
            impl __private::Alias<__Owner, #ty> for __private::Export<#id, #at> {
                type Plain = #ty;
                type __AnyError = #ty;
            }
        }
    });
    each.collect()
}

/// Returns the types that the aliases stand for.
fn replace(function: &mut Function, id: &LitInt) -> Vec<Type> {
    let mut replacer = Replacer { id, replaced: Vec::new() };
    for param in &mut function.params {
        param.ty = replacer.param(&param.ty);
    }
    function.output = replacer.alias(PLAIN, &function.output);
    replacer.replaced
}

struct Replacer<'a> {
    id: &'a LitInt,
    replaced: Vec<Type>,
}

impl Replacer<'_> {
    /// Keeps the parts of a type that say how its argument is sent.
    fn param(&mut self, ty: &Type) -> Type {
        let span = ty.span();
        if let Some(error) = params::any_error(ty) {
            let alias = self.alias(ANY_ERROR, error);
            return if params::borrowed(ty).is_some() { parse_quote_spanned!(span=> &#alias) } else { alias };
        }

        match (params::borrowed(ty), params::in_option(ty).and_then(params::borrowed)) {
            (Some(target), _) => self.borrow(target),
            (_, Some(target)) => {
                let borrow = self.borrow(target);
                parse_quote_spanned!(span=> ::core::option::Option<#borrow>)
            }
            (None, None) => self.alias(PLAIN, ty),
        }
    }

    fn borrow(&mut self, target: &Type) -> Type {
        let span = target.span();
        let target: Type = match params::unwrapped(target) {
            Type::Slice(slice) => {
                let element = self.alias(PLAIN, &slice.elem);
                parse_quote_spanned!(span=> [#element])
            }
            Type::Path(path) if path.path.is_ident("str") => parse_quote_spanned!(span=> str),
            _ if params::owned(target) != *target => parse_quote_spanned!(span=> ::std::path::Path),
            _ => self.alias(PLAIN, target),
        };
        parse_quote_spanned!(span=> &#target)
    }

    fn alias(&mut self, name: &str, written: &Type) -> Type {
        let id = self.id;
        let at = Literal::usize_unsuffixed(self.replaced.len());
        let span = Span::call_site().located_at(written.span());
        let name = Ident::new(name, span);

        self.replaced.push(written.clone());
        parse_quote_spanned!(span=> <::jointlambda::private::Export<#id, #at> as ::jointlambda::private::Alias<_, _>>::#name)
    }
}
