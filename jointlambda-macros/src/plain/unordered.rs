//! Gives `iter(list).map(…).buffer_unordered(n).collect()` the order of the list in the direct call, as it has in a run.
//!
//! The user's method stays where it is, between one adapter that numbers the futures and one that sorts their results.

use proc_macro2::{Delimiter, Span, TokenStream, TokenTree};
use quote::quote_spanned;

use crate::positions::{is, is_word};

/// The import that the adapters need.
pub(super) fn import() -> TokenStream {
    quote::quote!(
        use ::jointlambda::private::futures::InListOrder as _;
    )
}

/// Adds the adapters to the tokens of one group. Returns whether it has found such a stream.
pub(super) fn keep_order(tokens: &mut Vec<TokenTree>) -> bool {
    let mut has_changed = false;
    for at in (0..tokens.len()).rev() {
        let Some(is_fallible) = collected(&tokens[..at], &tokens[at..]) else { continue };

        let span = Span::call_site().located_at(tokens[at].span());
        let sorting = if is_fallible {
            quote_spanned!(span=> .sorted_until_err())
        } else {
            quote_spanned!(span=> .sorted_by_number())
        };
        tokens.splice(at + 3..at + 3, sorting);
        tokens.splice(at..at, quote_spanned!(span=> .with_numbers()));
        has_changed = true;
    }
    has_changed
}

/// Whether `try_collect` collects the stream, if `rest` begins with its `.buffer_unordered`.
fn collected(before: &[TokenTree], rest: &[TokenTree]) -> Option<bool> {
    let is_arguments = |token: &TokenTree| matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Parenthesis);
    let [dot, method, _, _, collect, ..] = rest else { return None };
    let [.., iter, list, _, map, _] = before else { return None };

    let is_stream = is(dot, '.')
        && is_word(method, "buffer_unordered")
        && is_word(iter, "iter")
        && is_arguments(list)
        && is_word(map, "map");
    let is_fallible = is_word(collect, "try_collect");
    (is_stream && (is_fallible || is_word(collect, "collect"))).then_some(is_fallible)
}
