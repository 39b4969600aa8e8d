//! Adds two first statements to each `#[function]`. With the first, the runtime notices a call from another function. The
//! second is empty unless the feature `testing` is on. Then a test sees each call and can replace the function, also in
//! the direct call of the workflow function.
//!
//! The statements are located in their function. Otherwise rustc would check all functions again after an edit of one.

use std::collections::HashSet;

use proc_macro2::{Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::{FnArg, LitStr, Pat, Type, ext::IdentExt as _, parse_quote};

use crate::{
    attr::FunctionArgs,
    fragments,
    lower::captures,
    params,
    source::{FnItem, Role},
    subroutines::has_word,
};

/// The tokens of a function, with these statements.
pub(crate) fn with_first_statement(item: &FnItem) -> TokenStream {
    let (Role::Function(keys), Some(body)) = (&item.role, &item.body) else {
        return fragments::protect(item.tokens.clone());
    };
    let here = Span::call_site().located_at(body.span_open());
    let (mut sig, mut params, mut patterns) = (item.sig.clone(), Vec::new(), Vec::new());
    for (at, input) in sig.inputs.iter_mut().enumerate() {
        let FnArg::Typed(param) = input else { continue };
        let name = match &*param.pat {
            // An editor must not take this use for the user's.
            Pat::Ident(pat) if pat.by_ref.is_none() && pat.subpat.is_none() => {
                let mut name = pat.ident.clone();
                name.set_span(here.resolved_at(name.span()));
                name
            }
            pattern => {
                let name = private(&format!("__argument{at}"), here);
                patterns.push(quote_spanned!(here=> let #pattern = #name;));
                *param.pat = parse_quote!(#name);
                name
            }
        };
        params.push((name, (*param.ty).clone()));
    }
    let args = params.iter().map(|(name, ty)| params::sending(ty, quote_spanned!(here=> &#name)));
    let mocked = private("mocked", here);
    let call = call_of_mock(&mocked, &params, here);
    let running = private("_running", here);
    let is_shared = keys.shared.is_some();
    let (callee, alias) = own_name(item, here);
    let nested = unless_nested(item, keys, &callee, &params, here);
    let first = quote_spanned! {here=>
        #nested
        ::jointlambda::private::in_tests! {
            let #running = match ::jointlambda::private::enter({
                use ::jointlambda::private::{Known as __Known, inventory as __inventory};
                const __KNOWN: __Known = __Known { path: || __Known::path_around(&|| ()), is_shared: #is_shared };
                __inventory::submit! { __KNOWN }
                &__KNOWN
            }, &|| {
                use ::jointlambda::private::AnyArgs as _;
                ::jointlambda::private::Args((#(#args,)*)).encoded()
            }) {
                ::core::ops::ControlFlow::Break(#mocked) => return #call,
                ::core::ops::ControlFlow::Continue(running) => running,
            };
        }
    };
    let unused = unused_parameters(item, keys, here);
    let statements =
        after_inner_attributes(fragments::protect(body.stream()), &quote!(#first #(#patterns)* #unused));
    let new = fragments::regrouped(body, statements);
    let sig = fragments::protect_all(sig.into_token_stream());
    let (attributes, vis) = (&item.attributes, &item.vis);
    quote!(#attributes #vis #sig #new #alias)
}

/// Puts some statements at the beginning of a body.
pub(crate) fn after_inner_attributes(body: TokenStream, first: &TokenStream) -> TokenStream {
    let tokens = Vec::from_iter(body);
    let is_inner = |attribute: &&[TokenTree]| match attribute {
        [TokenTree::Punct(pound), TokenTree::Punct(_), _] => pound.as_char() == '#',
        _ => false,
    };
    let (inner, rest) = tokens.split_at(3 * tokens.chunks(3).take_while(is_inner).count());
    quote!(#(#inner)* #first #(#rest)*)
}

/// A name for the function inside its own body. If its name has another meaning there, this also returns the import of
/// another name.
fn own_name(item: &FnItem, here: Span) -> (Ident, Option<TokenStream>) {
    let text = item.sig.ident.to_string();
    let mut own = item.sig.ident.clone();
    own.set_span(here.resolved_at(item.sig.ident.span()));

    let is_hidden = has_word(&item.sig.inputs.to_token_stream(), &[&text])
        || has_word(&item.body.to_token_stream(), &[&text, "use"]);
    if !is_hidden {
        return (own, None);
    }
    let callee = format_ident!("__{}", own.unraw(), span = here);
    let alias = quote!(use #own as #callee;);
    (callee, Some(alias))
}

/// The statement that makes a nested call begin again, inside a future of the runtime.
fn unless_nested(
    item: &FnItem,
    keys: &FunctionArgs,
    callee: &Ident,
    params: &[(Ident, Type)],
    here: Span,
) -> TokenStream {
    let text = item.sig.ident.to_string();
    let guarantee = match keys.guarantee().map(|key| LitStr::new(key, here)) {
        Some(key) => quote_spanned!(here=> ::core::option::Option::Some(#key)),
        None => quote_spanned!(here=> ::core::option::Option::None),
    };
    let (names, text) = (params.iter().map(|(name, _)| name), LitStr::new(&text, here));
    let [level, nested] = ["_level", "nested"].map(|name| private(name, here));
    quote_spanned! {here=>
        let #level = match ::jointlambda::private::begin(&::jointlambda::private::Declared { name: #text, guarantee: #guarantee }) {
            ::core::ops::ControlFlow::Break(#nested) => return #nested.run(#callee(#(#names),*)).await,
            ::core::ops::ControlFlow::Continue(#level) => #level,
        };
    }
}

/// Binds each parameter again that neither the body nor the limit uses. Our statements use them all, and rustc shall still warn.
fn unused_parameters(item: &FnItem, keys: &FunctionArgs, here: Span) -> TokenStream {
    let body = &item.body;
    let of_limit = keys.limit.iter().flat_map(|limit| &limit.methods).map(|(_, argument)| argument);
    let (mut used, inputs) = (HashSet::new(), item.sig.inputs.iter());
    add_names(quote!(#body #(#of_limit)*), &mut used);

    let unused = inputs.filter_map(|input| match input {
        FnArg::Typed(syn::PatType { pat, attrs, .. }) if let Pat::Ident(pat) = &**pat => {
            let name = &pat.ident;
            let is_unused = !name.to_string().starts_with('_') && !used.contains(&name.unraw().to_string());
            (is_unused && attrs.is_empty() && pat.by_ref.is_none())
                .then(|| quote_spanned!(here=> let #name = #name;))
        }
        _ => None,
    });
    unused.collect()
}

/// Adds the names that may be variables. Those of fields and methods are left out.
fn add_names(tokens: TokenStream, names: &mut HashSet<String>) {
    let mut dots = 0;
    for token in tokens {
        match &token {
            TokenTree::Ident(name) if dots != 1 => _ = names.insert(name.unraw().to_string()),
            TokenTree::Group(group) => add_names(group.stream(), names),
            TokenTree::Literal(text) => {
                names.extend(captures(&text.to_string()).into_iter().map(|(_, name)| name.to_owned()))
            }
            _ => {}
        }
        dots = if crate::positions::is(&token, '.') { dots + 1 } else { 0 };
    }
}

/// Calls the mock with the arguments. For a borrowed one it gets a borrow of a copy.
fn call_of_mock(mocked: &Ident, params: &[(Ident, Type)], here: Span) -> TokenStream {
    let copies = private("copies", here);
    let borrows = |ty: &Type| params::borrowed(params::in_option(ty).unwrap_or(ty)).is_some();
    let args = params.iter().enumerate().map(|(at, (name, ty))| {
        let at = syn::Index { span: here, ..at.into() };
        match params::borrowed(ty) {
            Some(error) if params::any_error(ty).is_some() => {
                let copy = params::received(error, &quote_spanned!(here=> #copies.#at.clone()));
                quote_spanned!(here=> #mocked.leak(#copy))
            }
            _ if borrows(ty) => params::received(ty, &quote_spanned!(here=> #copies.#at)),
            _ => quote!(#name),
        }
    });
    let (types, sent) = (params.iter().map(|(_, ty)| ty), params.iter().map(|(_, ty)| params::sent(ty)));
    let copied = params.iter().any(|(_, ty)| borrows(ty)).then(|| {
        quote_spanned! {here=>
            use ::jointlambda::private::AnyArgs as _;
            let #copies = ::jointlambda::private::Encoded::<(#(#sent,)*)>::new(&#mocked.args).decoded();
            let #copies = #mocked.leak(#copies.expect("the arguments can be decoded"));
        }
    });
    quote_spanned!(here=> { #copied #mocked.call::<(#(#types,)*), _>((#(#args,)*)) })
}

/// A variable that the user's code cannot name.
fn private(name: &str, here: Span) -> Ident {
    Ident::new(name, Span::mixed_site().located_at(here))
}
