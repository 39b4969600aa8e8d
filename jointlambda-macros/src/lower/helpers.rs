//! The code beside a workflow that the macro can see: the `fn`s, methods and `#[function]`s of its module.
//!
//! Calls are matched by name, because only rustc knows the type of a receiver.

use std::collections::BTreeMap;

use proc_macro2::TokenStream;
use quote::ToTokens;
use syn::{Block, Expr, ExprMethodCall, FnArg, Macro, Pat, Path, Signature, Token, punctuated::Punctuated};

use super::{path_ident, unwrapped};
use crate::source::{Declares, Source};

/// The functions and methods of a module, by name.
#[derive(Debug, Default)]
pub(crate) struct Helpers {
    functions: BTreeMap<String, Vec<Helper>>,
    methods: BTreeMap<String, Vec<Helper>>,
}

/// A function or a method with a body.
#[derive(Debug)]
pub(super) struct Helper {
    /// A receiver is the first, with the name `self`.
    pub(super) params: Vec<Pat>,
    pub(super) body: TokenStream,
}

impl Helpers {
    pub(crate) fn of(source: &Source) -> Self {
        let mut all = Helpers::default();

        for (item, _) in source.functions().filter(|(item, _)| item.import.is_none()) {
            add(&mut all.functions, &item.sig, &item.body);
        }
        for other in
            source.others().filter(|other| matches!(other.declares, None | Some(Declares::Fn { .. })))
        {
            match syn::parse2(other.tokens.clone()) {
                Ok(syn::Item::Fn(item)) => add(&mut all.functions, &item.sig, &item.block),
                Ok(syn::Item::Impl(block)) => {
                    for item in &block.items {
                        if let syn::ImplItem::Fn(method) = item {
                            add(&mut all.methods, &method.sig, &method.block);
                        }
                    }
                }
                _ => {}
            }
        }
        all
    }

    pub(super) fn functions(&self, name: &str) -> &[Helper] {
        self.functions.get(name).map_or(&[], Vec::as_slice)
    }

    pub(super) fn methods(&self, name: &str) -> &[Helper] {
        self.methods.get(name).map_or(&[], Vec::as_slice)
    }

    /// What a path may call: a function by its name alone, or a function of a type.
    pub(super) fn at(&self, path: &Path) -> &[Helper] {
        match &names_of(path)[..] {
            [name] => self.functions(name),
            [owner, name] if owner.starts_with(char::is_uppercase) => self.methods(name),
            _ => &[],
        }
    }
}

impl Helper {
    /// Its body, unless that has a syntax error.
    pub(super) fn block(&self) -> Option<Block> {
        syn::parse2(self.body.clone()).ok()
    }
}

/// An expression without its parentheses, and without the generated call that states its type.
pub(super) fn written(expr: &Expr) -> &Expr {
    match unwrapped(expr) {
        Expr::MethodCall(call) if states_a_type(call) => call.args.first().map_or(expr, written),
        other => other,
    }
}

/// Whether a call is the generated one that returns its argument with a stated type.
pub(super) fn states_a_type(call: &ExprMethodCall) -> bool {
    path_ident(&call.receiver).is_some_and(|name| name == "__typed")
}

/// Whether a call has one of these methods.
pub(super) fn is_one_of(call: &ExprMethodCall, names: &[&str]) -> bool {
    names.contains(&&*call.method.to_string())
}

/// The names in a path.
pub(super) fn names_of(path: &Path) -> Vec<String> {
    path.segments.iter().map(|segment| segment.ident.to_string()).collect()
}

/// Whether a path names a function that the user or a library has written, and no constructor and none of the generated code.
pub(super) fn is_function(path: &Path) -> bool {
    let names = names_of(path);
    let is_generated = names.iter().any(|name| name == "private" || name.starts_with("__"));
    !is_generated && names.last().is_some_and(|name| name != "drop" && name.starts_with(char::is_lowercase))
}

/// The arguments of a macro in a helper, if they are expressions.
pub(super) fn arguments_of(mac: &Macro) -> Punctuated<Expr, Token![,]> {
    mac.parse_body_with(Punctuated::parse_terminated).unwrap_or_default()
}

fn add(to: &mut BTreeMap<String, Vec<Helper>>, sig: &Signature, body: &impl ToTokens) {
    let pattern = |input: &FnArg| match input {
        FnArg::Typed(typed) => (*typed.pat).clone(),
        FnArg::Receiver(_) => syn::parse_quote!(self),
    };

    let helper = Helper { params: sig.inputs.iter().map(pattern).collect(), body: body.to_token_stream() };
    to.entry(sig.ident.to_string()).or_default().push(helper);
}
