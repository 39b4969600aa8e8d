//! Exports a function or a cloud, for the workflows of other modules.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::{Mutex, PoisonError},
};

use proc_macro2::{Ident, Span, TokenStream};
use quote::{format_ident, quote};
use syn::{Visibility, ext::IdentExt as _};

use super::{
    chain::answering,
    types::{Alias, aliases},
};
use crate::{
    attr::{self, FunctionArgs},
    diagnostics::Diagnostics,
    expand, resolve,
    source::{CloudItem, FnItem, Source},
};

/// The items that stand beside a valid shared function.
pub(crate) fn function(item: &FnItem, args: &FunctionArgs) -> TokenStream {
    // Only a workflow knows its clouds.
    let unplaced = attr::function(attr::without(&item.keys, &["on", "failover"]), &mut Diagnostics::new());
    let Some(function) = resolve::function(item, &unplaced, &[]) else { return broken(item) };

    let FnItem { vis, sig, doc, keys, .. } = item;
    let name = unplaced_name(&sig.ident);
    let inner_vis = deeper(vis, 2);
    let mut beside = TokenStream::new();
    let mut inside = quote!(#inner_vis use super::super::#name as function; pub struct Parts;);

    for Alias { name: alias, ty } in aliases(&function) {
        let outer = format_ident!("__{}_{alias}", name.unraw());
        beside.extend(quote!(#[doc(hidden)] #vis type #outer = #ty;));
        inside.extend(quote!(#inner_vis use super::super::#outer as #alias;));
    }

    let exported = exported(vis, &sig.ident, &quote!(function #doc (#keys) #sig), Some(&inside));
    let module = module_of(&name);
    let parts = expand::parts(&quote!(#module::#name::Parts), &function, args);
    let checked = crate::fragments::protect_all(quote!(#beside #parts));
    quote!(#exported #checked)
}

/// The items beside a shared function that has an error. Its importers then report nothing more.
pub(crate) fn broken(item: &FnItem) -> TokenStream {
    // An `impl` cannot hold these items, and a standard macro must keep its meaning.
    if item.sig.receiver().is_some() || crate::validate::is_standard_macro(&item.sig.ident) {
        return TokenStream::new();
    }
    exported(&item.vis, &item.sig.ident, &quote!(broken), None)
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
    exported(&cloud.vis, &cloud.ident, &description, None)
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

/// Gives a name its macro, and the hidden module with these items.
///
/// An editor and rustdoc get neither, so that the name has one definition. `cfg` needs an `allow` around it, which is the outer module.
fn exported(
    vis: &Visibility,
    ident: &Ident,
    description: &TokenStream,
    items: Option<&TokenStream>,
) -> TokenStream {
    let name = unplaced_name(ident);
    let module = module_of(&name);
    let inner_vis = deeper(vis, 1);

    let id = unique_name(ident, description);
    let answering = answering(&id, &quote!(#id #description));
    let export = matches!(vis, Visibility::Public(_)).then(|| quote!(#[macro_export]));
    let second = second_name(&name)
        .map(|second| quote!(#[cfg(not(any(doc, rust_analyzer)))] #inner_vis use self::#name as #second;));
    let items =
        items.map(|items| quote!(#[cfg(not(any(doc, rust_analyzer)))] #inner_vis mod #name { #items }));

    // Any other import of a name hides that of a glob.
    let imported = if second.is_some() { quote!(*) } else { quote!(#name) };

    quote! {
        #[doc(hidden)]
        #[allow(unexpected_cfgs)]
        mod #module {
            #[cfg(rust_analyzer)]
            #inner_vis use super::#name;
            #[cfg(not(any(doc, rust_analyzer)))]
            #[doc(hidden)]
            #export
            #answering
            // rustc refuses a path to a macro that a macro has made, but not its bare name.
            #[cfg(not(any(doc, rust_analyzer)))]
            #inner_vis use #id as #name;
            #second
            #items
        }
        #[cfg(not(doc))]
        #[doc(hidden)]
        #vis use #module::#imported;
    }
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

/// Another name for the macro and the module of a function that is named like a common macro. Its first name yields to an import of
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

fn module_of(name: &Ident) -> Ident {
    format_ident!("__shared_{}", name.unraw())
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

/// The name of an item's macro, which also identifies the item. Public macros share the root of their crate.
///
/// It does not depend on the line, so that an edit above the item renames nothing.
fn unique_name(ident: &Ident, description: &TokenStream) -> Ident {
    static SEEN: Mutex<BTreeMap<u64, u32>> = Mutex::new(BTreeMap::new());

    let mut hasher = DefaultHasher::new();
    #[expect(clippy::disallowed_methods, reason = "cargo recompiles the crate when these change")]
    let package = ["CARGO_CRATE_NAME", "CARGO_PKG_VERSION"].map(std::env::var_os);
    let file = proc_macro::is_available().then(|| ident.span().unwrap().file());
    (package, file, ident.to_string(), description.to_string()).hash(&mut hasher);

    let hash = hasher.finish();
    let mut seen = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
    let count = seen.entry(hash).and_modify(|count| *count += 1).or_default();
    format_ident!("__shared_{hash:016x}_{count}")
}
