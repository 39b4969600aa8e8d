//! Reads the values of attribute keys: one token becomes a number, a duration or a name.
//!
//! A reader returns `None` for a token of the wrong kind. It reports nothing, because only the caller knows
//! the key.

use std::{fmt::Display, str::FromStr};

use proc_macro2::{Delimiter, Ident, Span, TokenStream, TokenTree};
use syn::Lit;

use crate::fragments;

/// A value and where it is written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WithSpan<T> {
    pub(crate) value: T,
    pub(crate) span: Span,
}

/// The form that [`duration`] reads, in prose.
pub(crate) const DURATION: &str = "a duration: text of a number and a unit from `ms` to `weeks`";

/// `2048`, `2_048`; no suffix.
pub(crate) fn whole<N: FromStr<Err: Display>>(token: &TokenTree) -> Option<N> {
    match literal(token)? {
        Lit::Int(int) if int.suffix().is_empty() => int.base10_parse().ok(),
        _ => None,
    }
}

/// `2`, `0.5`, `0.125` → thousandths. Reads digit by digit, because binary fractions would round.
pub(crate) fn thousandths(token: &TokenTree) -> Option<u32> {
    let digits = match literal(token)? {
        Lit::Int(int) if int.suffix().is_empty() => int.base10_digits().to_owned(),
        Lit::Float(float) if float.suffix().is_empty() => float.base10_digits().to_owned(),
        _ => return None,
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > 3 {
        return None;
    }
    let fraction = format!("{fraction:0<3}").parse::<u32>().ok()?;
    whole.parse::<u32>().ok()?.checked_mul(1000)?.checked_add(fraction)
}

/// `"500ms"`, `"90s"`, `"15m"` → milliseconds.
pub(crate) fn duration(token: &TokenTree) -> Option<u64> {
    jointlambda_providers::span::milliseconds(&text(token)?)
}

/// `"text"`.
pub(crate) fn text(token: &TokenTree) -> Option<String> {
    match literal(token)? {
        Lit::Str(text) => Some(text.value()),
        _ => None,
    }
}

/// A name.
pub(crate) fn name(token: &TokenTree) -> Option<Ident> {
    match token {
        TokenTree::Ident(ident) => Some(ident.clone()),
        _ => None,
    }
}

/// The word `before`.
pub(crate) fn before(token: &TokenTree) -> Option<()> {
    name(token).filter(|word| word == "before").map(drop)
}

/// The word `public`.
pub(crate) fn public(token: &TokenTree) -> Option<()> {
    name(token).filter(|word| word == "public").map(drop)
}

/// Whether it is `"hold"`, and not `"restart"`.
pub(crate) fn holds(token: &TokenTree) -> Option<bool> {
    match &*text(token)? {
        "hold" => Some(true),
        "restart" => Some(false),
        _ => None,
    }
}

/// `[…]`.
pub(crate) fn list(token: &TokenTree) -> Option<TokenStream> {
    match token {
        TokenTree::Group(group) if group.delimiter() == Delimiter::Bracket => Some(group.stream()),
        _ => None,
    }
}

/// The tokens between commas. A comma at the end adds nothing. After two commas in a row, the second is a
/// part of its own. A part that is one fragment of a `macro_rules!` is replaced by its content.
pub(crate) fn between_commas(tokens: TokenStream) -> Vec<Vec<TokenTree>> {
    let mut parts = Vec::new();
    let mut part = Vec::new();
    for token in tokens {
        match &token {
            TokenTree::Punct(comma) if comma.as_char() == ',' => {
                if part.is_empty() {
                    parts.push(vec![token]);
                } else {
                    parts.push(fragments::alone(std::mem::take(&mut part)));
                }
            }
            _ => part.push(token),
        }
    }
    if !part.is_empty() {
        parts.push(fragments::alone(part));
    }
    parts
}

fn literal(token: &TokenTree) -> Option<Lit> {
    match token {
        TokenTree::Literal(literal) => Some(Lit::new(literal.clone())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(text: &str) -> TokenTree {
        text.parse::<TokenStream>().unwrap().into_iter().next().unwrap()
    }

    #[test]
    fn a_duration_is_a_text_with_a_unit() {
        assert_eq!(duration(&token("\"500ms\"")), Some(500));
        assert_eq!(duration(&token("\"90s\"")), Some(90_000));
        assert_eq!(duration(&token("\"15m\"")), Some(900_000));
        assert_eq!(duration(&token("\"0s\"")), Some(0));
        assert_eq!(duration(&token("\"2 minutes\"")), Some(120_000));
        for wrong in ["\"\"", "\"90\"", "\"s\"", "\"-1s\"", "\"1 year\"", "90", "x"] {
            assert_eq!(duration(&token(wrong)), None, "{wrong}");
        }
        assert_eq!(duration(&token("\"18446744073709551615m\"")), None, "overflow");
    }

    #[test]
    fn cpu_is_read_without_rounding() {
        assert_eq!(thousandths(&token("0.05")), Some(50));
        assert_eq!(thousandths(&token("0.15")), Some(150));
        assert_eq!(thousandths(&token("16")), Some(16_000));
        assert_eq!(thousandths(&token("1.")), Some(1_000));
        assert_eq!(thousandths(&token("1.2500")), Some(1_250));
        for wrong in ["0.0001", "1f32", "1e3", "\"1\"", "5000000"] {
            assert_eq!(thousandths(&token(wrong)), None, "{wrong}");
        }
    }

    #[test]
    fn a_suffix_is_not_a_unit() {
        assert_eq!(whole(&token("2_048")), Some(2048));
        assert_eq!(whole::<u32>(&token("2GB")), None);
        assert_eq!(whole::<u32>(&token("2.0")), None);
        assert_eq!(whole::<u32>(&token("4294967296")), None);
        assert_eq!(whole(&token("4294967296")), Some(1_u64 << 32));
    }

    #[test]
    fn commas_separate() {
        let parts = |text: &str| between_commas(text.parse().unwrap()).len();
        assert_eq!(parts(""), 0);
        assert_eq!(parts("a = 1, b(c, d),"), 2);
        assert_eq!(parts("a,,b"), 3);
    }
}
