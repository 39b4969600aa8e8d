//! Aliases for the types in the signature of a shared function. Its own module resolves them, so the workflow's module
//! need not know their names. Both modules derive the same list from the signature.

use proc_macro2::{Ident, Span};
use quote::format_ident;
use syn::{Type, parse_quote_spanned, spanned::Spanned as _};

use crate::{model::Function, params};

/// How the alias of an error of any type begins. Such an argument is sent as its messages.
pub(crate) const ANY_ERROR: &str = "__AnyError";

pub(super) struct Alias {
    pub(super) name: Ident,
    pub(super) ty: Type,
}

/// Writes aliases in the module `handle` into the types of a function.
pub(crate) fn use_aliases(function: &mut Function, handle: &Ident) {
    replace(function, handle);
}

/// The aliases that a function needs.
pub(super) fn aliases(function: &Function) -> Vec<Alias> {
    replace(&mut function.clone(), &format_ident!("unused"))
}

fn replace(function: &mut Function, handle: &Ident) -> Vec<Alias> {
    let mut replacer = Replacer { handle, aliases: Vec::new() };
    for param in &mut function.params {
        param.ty = replacer.param(&param.ty);
    }
    function.output = replacer.alias("T", &function.output);
    replacer.aliases
}

struct Replacer<'a> {
    handle: &'a Ident,
    aliases: Vec<Alias>,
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
            (None, None) => self.alias("T", ty),
        }
    }

    fn borrow(&mut self, target: &Type) -> Type {
        let span = target.span();
        let target: Type = match params::unwrapped(target) {
            Type::Slice(slice) => {
                let element = self.alias("T", &slice.elem);
                parse_quote_spanned!(span=> [#element])
            }
            Type::Path(path) if path.path.is_ident("str") => parse_quote_spanned!(span=> str),
            _ if params::owned(target) != *target => parse_quote_spanned!(span=> ::std::path::Path),
            _ => self.alias("T", target),
        };
        parse_quote_spanned!(span=> &#target)
    }

    fn alias(&mut self, prefix: &str, written: &Type) -> Type {
        let handle = self.handle;
        let span = written.span();
        let name = format_ident!("{prefix}{}", self.aliases.len(), span = Span::call_site().located_at(span));
        let used = parse_quote_spanned!(span=> #handle::#name);

        self.aliases.push(Alias { name, ty: written.clone() });
        used
    }
}
