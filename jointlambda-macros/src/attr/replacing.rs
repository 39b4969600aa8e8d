//! The keys of a `use` with `#[function]`, which replace those of the function.

use proc_macro2::{Ident, TokenStream, TokenTree};
use quote::quote;

use super::FUNCTION;
use crate::{diagnostics::Diagnostics, suggest, value::between_commas};

/// The other keys say what the function promises, so only its author can choose them.
const REPLACING: [&str; 6] = ["on", "failover", "memory", "cpu", "gpu", "timeout"];

/// Refuses the keys that an importer cannot replace.
pub(crate) fn check_replacing(keys: &TokenStream, diagnostics: &mut Diagnostics) {
    for entry in between_commas(keys.clone()) {
        let Some(TokenTree::Ident(key)) = entry.first() else { continue };
        if FUNCTION.iter().any(|known| key == known.name) && !REPLACING.iter().any(|name| key == name) {
            let options = suggest::all_of(REPLACING);
            diagnostics.error(
                key,
                format!(
                    "a `use` cannot give a function `{key}`\n\
                     note: only the author of a function knows whether such an option is safe\n\
                     help: write the option where the function is declared; the options here are {options}"
                ),
            );
        }
    }
}

/// The names of the keys.
pub(crate) fn names(keys: &TokenStream) -> Vec<String> {
    between_commas(keys.clone()).iter().map(|entry| entry[0].to_string()).collect()
}

/// The keys without some of them. Each is followed by a comma.
pub(crate) fn without(keys: &TokenStream, names: &[&str]) -> TokenStream {
    let kept =
        between_commas(keys.clone()).into_iter().filter(|entry| !names.contains(&&*entry[0].to_string()));
    kept.map(|entry| quote!(#(#entry)*,)).collect()
}

/// The clouds that the keys name. Their mistakes have been reported.
pub(crate) fn clouds_in(keys: &TokenStream) -> Vec<Ident> {
    let mut reported = Diagnostics::new();
    let clouds = super::function(keys.clone(), &mut reported).clouds();
    reported.into_errors();
    clouds
}
