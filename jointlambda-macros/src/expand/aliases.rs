//! Names for the types that functions take and return.
//!
//! rustc checks an item again if any of its tokens has moved, relative to the item. An edit of one function moves all
//! that follow it. So the glue, which takes longest to check, has no token of a function, and uses these names instead.
//!
//! After an edit of one function, rustc then checks only that function again. This needs `#[workflow_mod]`, and an edit below the
//! workflow function and its subroutines. The span of `workflow!` covers the whole block, so each edit changes it. The binary
//! `compile-time` of `bench` shows whether this still works.

use std::collections::HashMap;

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, format_ident, quote};
use syn::{
    Type,
    visit::{self, Visit},
};

use crate::{model::Model, params, shared};

pub(super) struct Aliases<'m> {
    names: HashMap<&'m Type, Ident>,
    /// Their definitions.
    pub(super) items: TokenStream,
}

impl<'m> Aliases<'m> {
    pub(super) fn of(model: &'m Model) -> Self {
        let (mut names, mut items) = (HashMap::new(), TokenStream::new());
        // rustc infers a part of an imported function's types, and so accepts them only inside a body.
        for function in model.functions.iter().filter(|function| function.import.is_none()) {
            let params = function.params.iter().map(|param| params::borrowed(&param.ty).unwrap_or(&param.ty));
            // The output may hide the lifetime of a parameter.
            let output = (!params.clone().any(may_have_lifetime)).then_some(&function.output);
            for ty in params.chain(output) {
                if !names.contains_key(ty) && !may_have_lifetime(ty) {
                    let name = format_ident!("__Type{}", names.len());
                    items.extend(quote! {
                        #[cfg(not(rust_analyzer))]
                        type #name = #ty;
                    });
                    names.insert(ty, name);
                }
            }
        }
        Aliases { names, items }
    }

    /// A type by its name, or as it is written if it has none.
    pub(super) fn name(&self, ty: &Type) -> TokenStream {
        match (self.names.get(ty), params::borrowed(ty).and_then(|target| self.names.get(target))) {
            (Some(name), _) => name.to_token_stream(),
            (_, Some(name)) => quote!(&#name),
            (None, None) => ty.to_token_stream(),
        }
    }
}

/// A signature may leave a lifetime out, and an alias may not.
pub(super) fn may_have_lifetime(ty: &Type) -> bool {
    struct Finder(bool);

    impl Visit<'_> for Finder {
        fn visit_ident(&mut self, ident: &Ident) {
            self.0 |= ident == "Cow";
        }

        fn visit_lifetime(&mut self, _: &syn::Lifetime) {
            self.0 = true;
        }

        fn visit_type(&mut self, ty: &Type) {
            if shared::is_alias(ty) {
                return;
            }

            self.0 |= matches!(ty, Type::Reference(_) | Type::Macro(_) | Type::ImplTrait(_) | Type::Infer(_));
            visit::visit_type(self, ty);
        }
    }

    let mut finder = Finder(matches!(ty, Type::TraitObject(_) | Type::Paren(_)));
    finder.visit_type(ty);
    finder.0
}
