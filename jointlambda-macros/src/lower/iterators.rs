//! Variables that are advanced as iterators: a `RangeInclusive` in one forgets that it has ended.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::ToTokens;
use syn::{
    Expr, ExprForLoop, ExprMethodCall, Item,
    visit::{self, Visit},
};

use super::{Lowered, VarId, VarSet, unwrapped, walk};

/// Methods that advance an iterator in place.
const ADVANCING: &[&str] = &[
    "all",
    "any",
    "by_ref",
    "find",
    "find_map",
    "next",
    "next_back",
    "nth",
    "nth_back",
    "position",
    "try_fold",
    "try_for_each",
];

/// The variables that are advanced as an iterator, or have a part that is: directly, or by a method in `methods`.
pub(crate) fn advanced(lowered: &Lowered, methods: &BTreeSet<String>) -> VarSet {
    let mut receivers = Receivers { lowered, found: Vec::new() };
    for op in lowered.states.iter().flat_map(|state| walk::ops(lowered, state.seq)) {
        walk::visit_op(op, &mut receivers);
    }

    let is_advancing = |method: &String| ADVANCING.contains(&&**method) || methods.contains(method);
    receivers
        .found
        .into_iter()
        .filter(|(var, method)| lowered.vars[*var].mutable && is_advancing(method))
        .map(|(var, _)| var)
        .collect()
}

/// The names of the methods in these items that advance an iterator in a field of `self`.
pub(crate) fn advancing_methods(items: impl Iterator<Item = TokenStream>) -> BTreeSet<String> {
    let impls = items.filter_map(|item| syn::parse2::<syn::ItemImpl>(item).ok());
    let methods = impls.flat_map(|item| item.items).filter_map(|item| match item {
        syn::ImplItem::Fn(method) => Some(method),
        _ => None,
    });
    let advances = |method: &syn::ImplItemFn| {
        let body = method.block.to_token_stream().to_string().replace(char::is_whitespace, "");
        body.split("self.").skip(1).any(|after| {
            let place = after.split('(').next().unwrap_or_default();
            place.split_once('.').is_some_and(|(_, method)| ADVANCING.contains(&method))
        })
    };
    methods.filter(advances).map(|method| method.sig.ident.to_string()).collect()
}

/// The variables that methods are called on, or on their fields. A `for` over `&mut` counts as `next`.
struct Receivers<'a> {
    lowered: &'a Lowered,
    found: Vec<(VarId, String)>,
}

impl Receivers<'_> {
    fn receives(&mut self, place: &Expr, method: String) {
        match unwrapped(place) {
            Expr::Field(field) => self.receives(&field.base, method),
            Expr::Reference(reference) => self.receives(&reference.expr, method),
            root => self.found.extend(self.lowered.names.of_path(root).map(|var| (var, method))),
        }
    }
}

impl<'ast> Visit<'ast> for Receivers<'_> {
    fn visit_expr_method_call(&mut self, call: &'ast ExprMethodCall) {
        self.receives(&call.receiver, call.method.to_string());
        visit::visit_expr_method_call(self, call);
    }

    fn visit_expr_for_loop(&mut self, looped: &'ast ExprForLoop) {
        if matches!(unwrapped(&looped.expr), Expr::Reference(to) if to.mutability.is_some()) {
            self.receives(&looped.expr, "next".to_owned());
        }
        visit::visit_expr_for_loop(self, looped);
    }

    fn visit_item(&mut self, _: &'ast Item) {}
}
