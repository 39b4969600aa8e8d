//! What the glue tells rustc and the runtime, so that storage changes no value.

use std::collections::BTreeSet;

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::Type;

use super::{Glue, ident, ident_at, returns, typed};
use crate::{
    doubtful::Doubtful,
    expand::aliases::may_have_lifetime,
    lower::{Escape, Origin, Reread, VarId, escapes},
    params,
};

/// The name of the value that checks the arguments of a call.
pub(super) fn args_check() -> Ident {
    ident("__check")
}

/// The method of `ArgsCheck` for a parameter, and the type that it compares. `None` for a text, an error and a type with a lifetime.
pub(super) fn compared_in(param: &Type) -> Option<(Ident, &Type)> {
    let optional = params::in_option(param).and_then(params::borrowed);
    let (method, ty) = match optional.or(params::borrowed(param)).map(params::unwrapped) {
        None => ("owned", param),
        Some(Type::Slice(slice)) => {
            (if optional.is_some() { "optional_slice" } else { "slice" }, &*slice.elem)
        }
        Some(target) if params::owned(target) != *target => return None,
        Some(target) => (if optional.is_some() { "optional" } else { "borrowed" }, target),
    };

    let is_compared = params::any_error(param).is_none() && !may_have_lifetime(ty);
    is_compared.then(|| (Ident::new(method, Span::call_site()), ty))
}

impl Glue<'_> {
    /// How to compare the values of each type that is stored. The variables come first.
    pub(super) fn comparers(&self) -> TokenStream {
        let variables =
            self.hoisted.iter().map(|&var| match (self.witness(var), self.lowered.vars[var].is_list) {
                (witness, true) => quote!(#witness.leaf_of_list()),
                (witness, false) => quote!(#witness.leaf()),
            });
        let branches = self.lowered.regions.ids().skip(1).map(returns).map(|witness| quote!(#witness.leaf()));

        let typed = typed();
        let topics = self.lowered.topics.iter().flat_map(|topic| {
            [
                quote!(__private::messages_of(#typed.of(&#topic))),
                quote!(__private::replies_of(#typed.of(&#topic))),
            ]
        });

        let workflow = &self.model.workflow.type_ident;
        let input = quote!(<#workflow as __private::Workflow>::Input);
        let alone = |ty: &TokenStream| quote!(__private::Compared::<#ty>::ALONE);
        let compensations = self.model.workflow.is_child.then(|| alone(&input));
        let compensations = compensations.map(|input| quote!(#input.compensations()));

        let functions = &self.model.functions;
        let params = functions.iter().flat_map(|function| &function.params);
        let retried = functions.iter().filter(|function| function.placement.retry.is_declared);
        let signatures = params
            .filter_map(|param| Some(compared_in(&param.ty)?.1))
            .chain(retried.map(|function| &function.output));

        let mut known = BTreeSet::new();
        let types = signatures
            .filter(|ty| !may_have_lifetime(ty))
            .map(|ty| self.aliases.name(ty))
            .chain(self.lowered.answers.iter().map(ToTokens::to_token_stream))
            .chain([input, quote!(<#workflow as __private::Workflow>::Output)])
            .filter(|ty| known.insert(ty.to_string()));

        let all =
            variables.chain(branches).chain(topics).chain(compensations).chain(types.map(|ty| alone(&ty)));
        quote!(::std::vec![#((&&&&&#all).comparer()),*])
    }

    pub(super) fn doubtful(&self) -> TokenStream {
        let all = self.model.doubtful.iter().map(|Doubtful { holder, name, is_untagged }| {
            quote!(__private::Doubtful {
                module: ::core::module_path!(),
                holder: #holder,
                name: #name,
                is_untagged: #is_untagged,
            })
        });
        quote!(&[#(#all),*])
    }

    /// The table of the parts of variables that are read before and after a call.
    pub(super) fn rereads(&self, rereads: &BTreeSet<Reread>) -> TokenStream {
        let is_stored = |var: &VarId| self.hoisted.contains(var);
        let stored =
            rereads.iter().filter(|one| is_stored(&one.var) && one.kept_in.as_ref().is_none_or(is_stored));

        let all = stored.map(|Reread { var, field, is_deep, kept_in, .. }| {
            let var = self.index(*var);
            let kept_in = match kept_in.map(|var| self.index(var)) {
                Some(index) => quote!(::core::option::Option::Some(#index)),
                None => quote!(::core::option::Option::None),
            };
            quote!(__private::Reread { var: #var, field: #field, is_deep: #is_deep, kept_in: #kept_in })
        });
        quote!(&[#(#all),*])
    }

    /// Refuses to pass an error that has lost its type to code that may ask for the type.
    pub(super) fn stored_errors(&self) -> TokenStream {
        let checks =
            escapes(self.model, self.lowered).into_iter().map(|(Escape { origin, is_receiver }, span)| {
                let span = span.resolved_at(Span::mixed_site());
                let witness = match origin {
                    Origin::Variable(var) => ident_at(&self.witness(var), span).into_token_stream(),
                    Origin::Branch(region) => ident_at(&returns(region), span).into_token_stream(),
                    Origin::Parameter => {
                        let copies = ident("__copies");
                        quote!(__private::var::<__private::BoxError, _>(&#copies, 0))
                    }
                };

                let method = Ident::new(if is_receiver { "stored_error" } else { "stored_errors" }, span);
                let kind = Ident::new("__kind", span);
                quote_spanned!(span=> let #kind: _ = #witness.#method(); __private::may_pass_on(#kind);)
            });
        checks.collect()
    }
}
