//! Finds the name under which the user's package depends on jointlambda.
//!
//! Generated code always writes `::jointlambda`. If `Cargo.toml` renames the dependency, one last pass replaces that name.

use std::{cell::RefCell, path::Path};

use proc_macro_crate::FoundCrate;
use proc_macro2::{Ident, TokenStream, TokenTree};

use crate::fragments::regrouped;

const USUAL: &str = "jointlambda";

thread_local! {
    /// The other name, during an expansion in a package that has one. An editor expands many packages in one process.
    static RENAMED: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs an expansion, and makes its paths fit the user's package.
pub(crate) fn expand(expansion: impl FnOnce() -> TokenStream) -> TokenStream {
    RENAMED.set(renamed());
    let expanded = expansion();

    match RENAMED.take() {
        Some(name) => replace(&expanded, &name).unwrap_or(expanded),
        None => expanded,
    }
}

/// Whether the first name of a path is that of jointlambda.
pub(crate) fn is_ours(root: &Ident) -> bool {
    root == USUAL || RENAMED.with_borrow(|renamed| renamed.as_ref().is_some_and(|name| root == name))
}

#[expect(clippy::disallowed_methods, reason = "cargo recompiles the crate when its manifest changes")]
fn renamed() -> Option<String> {
    let folder = std::env::var_os("CARGO_MANIFEST_DIR")?;

    // The full search starts cargo once more, so the usual manifest is spared that.
    let manifest = std::fs::read_to_string(Path::new(&folder).join("Cargo.toml")).ok()?;
    if manifest
        .lines()
        .any(|line| line.strip_prefix(USUAL).is_some_and(|rest| rest.starts_with([' ', '=', '.'])))
    {
        return None;
    }

    match proc_macro_crate::crate_name(USUAL) {
        Ok(FoundCrate::Name(name)) if name != USUAL => Some(name),
        _ => None,
    }
}

/// The tokens with another name after each `::` that precedes the usual one. `None` if there is none, because a rebuilt group
/// would lose its [fragments](crate::fragments).
fn replace(tokens: &TokenStream, name: &str) -> Option<TokenStream> {
    let mut tokens = Vec::from_iter(tokens.clone());
    let mut has_changed = false;

    for at in 0..tokens.len() {
        let replaced = match (&tokens[..at], &tokens[at]) {
            (_, TokenTree::Group(group)) => {
                replace(&group.stream(), name).map(|inner| regrouped(group, inner).into())
            }
            ([.., TokenTree::Punct(first), TokenTree::Punct(second)], TokenTree::Ident(root))
                if [first, second].iter().all(|colon| colon.as_char() == ':') && root == USUAL =>
            {
                Some(Ident::new(name, root.span()).into())
            }
            _ => None,
        };
        if let Some(replaced) = replaced {
            tokens[at] = replaced;
            has_changed = true;
        }
    }
    has_changed.then(|| tokens.into_iter().collect())
}
