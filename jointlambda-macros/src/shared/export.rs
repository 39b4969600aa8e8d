//! Exports a function or a cloud, for the workflows of other modules.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::{Mutex, PoisonError},
};

use proc_macro2::{Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens as _, format_ident, quote};
use syn::{LitInt, Visibility, ext::IdentExt as _};

use super::{chain::answering, types::aliases};
use crate::{
    attr::{self, FunctionArgs},
    diagnostics::Diagnostics,
    expand, fragments, positions, resolve,
    source::{CloudItem, FnItem, Source},
};

/// The items that stand beside a valid shared function.
pub(crate) fn function(item: &FnItem, args: &FunctionArgs) -> TokenStream {
    // Only a workflow knows its clouds.
    let unplaced = attr::function(attr::without(&item.keys, &["on", "failover"]), &mut Diagnostics::new());
    let Some(function) = resolve::function(item, &unplaced, &[]) else { return broken(item) };

    let FnItem { vis, sig, doc, keys, .. } = item;
    let description = quote!(function #doc (#keys) #sig);
    let id = unique_id(&sig.ident, &description);
    let yields_name = calls_macro(item.body.to_token_stream(), &sig.ident);
    let exported = exported(vis, &sig.ident, &id, &description, yields_name);

    let allowed = expand::allowed_deprecation(&item.tokens);
    let aliases = aliases(&function, &id);
    let keys = expand::keys(&id, &function, args);
    let checked = fragments::protect_all(quote! {
        #[allow(unexpected_cfgs)]
        #allowed
        const _: () = {
            use ::jointlambda::private as __private;
            pub struct __Owner;
            #aliases
            #keys
        };
    });
    quote!(#exported #checked)
}

/// The items beside a shared function that has an error. Its importers then report nothing more.
pub(crate) fn broken(item: &FnItem) -> TokenStream {
    // An `impl` cannot hold these items, and a standard macro must keep its meaning.
    if item.sig.receiver().is_some() || crate::validate::is_standard_macro(&item.sig.ident) {
        return TokenStream::new();
    }

    let name = &item.sig.ident;
    let description = quote!(broken);
    let yields_name = calls_macro(item.body.to_token_stream(), name);
    exported(&item.vis, name, &unique_id(name, &description), &description, yields_name)
}

/// The items that stand beside a cloud of a module without a workflow.
pub(super) fn cloud(cloud: &CloudItem) -> TokenStream {
    let description = match &cloud.value {
        Some((provider, region)) => {
            let provider = provider.id();
            quote!(cloud #provider #region)
        }
        None => quote!(broken),
    };
    exported(&cloud.vis, &cloud.ident, &unique_id(&cloud.ident, &description), &description, false)
}

/// Refuses what has a meaning only beside a workflow.
pub(super) fn validate_library(source: &Source, diagnostics: &mut Diagnostics) {
    for alias in source.clouds().filter_map(|cloud| cloud.alias.as_ref()) {
        diagnostics.error(
            alias,
            "a module without a workflow declares its clouds itself\nhelp: write `pub use …;` to pass a shared cloud on",
        );
    }

    for other in source.others() {
        if let Some(marked) = other.marked.as_ref().filter(|marked| marked.is_use) {
            diagnostics.error(
                &marked.marker,
                "only a workflow places a function of another module\nhelp: move this `use` into the module of the workflow",
            );
        } else if other.is_topic || other.is_stream {
            diagnostics.error(
                &other.tokens,
                "each workflow marks its own topics and streams\n\
                 help: remove the attribute, and write `#[topic] const NAME: … = this_module::NAME;` beside the workflow, or the same with `#[stream]`",
            );
        }
    }
}

/// Gives a name the macro that describes its item. With `yields_name`, the macro gets only its [second name](second_name), if
/// it has one.
///
/// An editor and rustdoc get no macro, so that the name has one definition. `cfg` needs an `allow` around it, which is the module.
fn exported(
    vis: &Visibility,
    ident: &Ident,
    id: &LitInt,
    description: &TokenStream,
    yields_name: bool,
) -> TokenStream {
    let name = unplaced_name(ident);
    let module = format_ident!("__shared_{}", name.unraw());
    let inner_vis = deeper(vis, 2);

    // Public macros share the root of their crate.
    let unique = format_ident!("__shared_{}", id.to_string());
    let misused = format!(
        "`{name}!` is the hidden macro of the shared function `{name}` here\n\
         note: jointlambda declares a macro with the name of each shared function, which hides a macro from a glob import\n\
         help: call the macro that you mean by its path, or give the function another name"
    );
    let other_calls = quote!(($($other:tt)*) => { ::core::compile_error! { #misused } };);
    let answering = answering(&unique, &quote!(#id #description), &other_calls);
    let export = matches!(vis, Visibility::Public(_)).then(|| quote!(#[macro_export]));

    // rustc refuses a path to a macro that a macro has made, but not its bare name.
    let import = |name: &Ident| quote!(#[cfg(not(any(doc, rust_analyzer)))] #inner_vis use #unique as #name;);
    let (first, second, imported) = match second_name(&name) {
        // Any other import of a name hides that of a glob. rustc warns of that only if the glob also exports another name.
        Some(second) => {
            ((!yields_name).then(|| import(&name)), Some(import(&second)), quote!({first::*, second::*}))
        }
        None => {
            let import = import(&name);
            let for_editor = quote!(#[cfg(rust_analyzer)] #inner_vis use super::super::#name;);
            (Some(quote!(#import #for_editor)), None, quote!(first::#name))
        }
    };

    quote! {
        #[doc(hidden)]
        #[allow(unexpected_cfgs)]
        mod #module {
            #[cfg(not(any(doc, rust_analyzer)))]
            #[doc(hidden)]
            #export
            #answering
            pub(super) mod first { #first }
            pub(super) mod second { #second }
        }
        #[cfg(not(doc))]
        #[doc(hidden)]
        #vis use #module::#imported;
    }
}

/// Whether some code calls a macro by this bare name.
fn calls_macro(code: TokenStream, name: &Ident) -> bool {
    let tokens = Vec::from_iter(code);
    (0..tokens.len()).any(|at| match (&tokens[..at], &tokens[at..]) {
        (_, [TokenTree::Group(group), ..]) => calls_macro(group.stream(), name),
        ([.., one, other], _) if positions::is(one, ':') && positions::is(other, ':') => false,
        (_, [TokenTree::Ident(word), bang, TokenTree::Group(_), ..]) => {
            word == name && positions::is(bang, '!')
        }
        _ => false,
    })
}

/// The macros of widely used crates that a file may import beside a function of the same name.
const COMMON_MACROS: [&str; 24] = [
    "anyhow",
    "bail",
    "counter",
    "debug",
    "enabled",
    "ensure",
    "error",
    "event",
    "eyre",
    "gauge",
    "histogram",
    "html",
    "info",
    "instrument",
    "json",
    "log",
    "params",
    "pin",
    "query",
    "record_all",
    "select",
    "span",
    "trace",
    "warn",
];

/// Another name for the macro of a function that is named like a common macro. Its first name yields to an import of
/// that macro, so a workflow looks for this one first.
pub(super) fn second_name(name: &Ident) -> Option<Ident> {
    COMMON_MACROS
        .iter()
        .any(|common| name == common)
        .then(|| format_ident!("__described_{}", name.to_string()))
}

/// A name without its place, so that rustc and editors do not point there.
fn unplaced_name(ident: &Ident) -> Ident {
    let mut name = ident.clone();
    name.set_span(Span::call_site());
    name
}

/// The same visibility, written some modules further down.
fn deeper(vis: &Visibility, levels: usize) -> TokenStream {
    let up = std::iter::repeat_n(quote!(super), levels);
    match vis {
        Visibility::Inherited => quote!(pub(in #(#up)::*)),
        Visibility::Restricted(within) if within.path.segments[0].ident != "crate" => {
            let rest = within.path.segments.iter().filter(|segment| segment.ident != "self");
            quote!(pub(in #(#up)::* #(::#rest)*))
        }
        _ => quote!(#vis),
    }
}

/// The id of an item. No other item of the program has it.
///
/// It does not depend on the line, so that an edit above the item renames nothing.
fn unique_id(ident: &Ident, description: &TokenStream) -> LitInt {
    static SEEN: Mutex<BTreeMap<u64, u32>> = Mutex::new(BTreeMap::new());

    let mut hasher = DefaultHasher::new();
    #[expect(clippy::disallowed_methods, reason = "cargo recompiles the crate when these change")]
    let package = ["CARGO_CRATE_NAME", "CARGO_PKG_VERSION"].map(std::env::var_os);
    let file = proc_macro::is_available().then(|| ident.span().unwrap().file());
    // A program may contain one package twice, as its unit tests do if a dev-dependency depends on it.
    #[expect(clippy::disallowed_methods, reason = "cargo recompiles the crate when this changes")]
    let build = Vec::from_iter(std::env::args_os().filter(|arg| arg.to_string_lossy().contains("metadata=")));
    (package, build, file, ident.to_string(), description.to_string()).hash(&mut hasher);

    let hash = hasher.finish();
    let mut seen = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
    let count = seen.entry(hash).and_modify(|count| *count += 1).or_default();
    LitInt::new(&format!("0x{hash:016x}_{count:08x}"), Span::call_site())
}
