//! Finds format strings in macros, and the variables that they capture.

use std::ops::Range;

use proc_macro2::{Ident, Spacing, TokenTree};
use quote::ToTokens;
use syn::{Expr, ExprCall, ExprLit, Lit, LitStr, Stmt, punctuated::Punctuated};

/// Whether the argument at `index` of the macro `name` is its format string, if it is a literal.
///
/// In an unknown macro, any literal may be one.
pub(super) fn is_format(name: &str, index: usize) -> bool {
    match name {
        "format" | "format_args" | "print" | "println" | "eprint" | "eprintln" | "panic" | "todo"
        | "unimplemented" | "unreachable" | "anyhow" | "eyre" => index == 0,
        "write" | "writeln" | "assert" | "debug_assert" => index == 1,
        "assert_eq" | "assert_ne" | "debug_assert_eq" | "debug_assert_ne" => index == 2,
        "vec" | "dbg" | "concat" | "stringify" | "include_str" | "include_bytes" | "env" | "option_env"
        | "matches" | "json" => false,
        _ => true,
    }
}

/// Whether the macro formats, and so only borrows its arguments.
pub(super) fn borrows(name: &str) -> bool {
    may_capture(name) && !is_format(name, 3)
}

/// Whether the macro evaluates the argument at `index` exactly once and immediately, so that it can have a
/// call in it.
pub(crate) fn evaluates(name: &str, index: usize) -> bool {
    match name {
        "format" | "format_args" | "print" | "println" | "eprint" | "eprintln" | "panic" | "todo"
        | "unimplemented" | "unreachable" | "anyhow" | "eyre" | "write" | "writeln" | "vec" | "dbg"
        | "json" | "join" | "try_join" | "race" => true,
        "assert" => index == 0,
        "assert_eq" | "assert_ne" => index < 2,
        _ => false,
    }
}

/// Whether the macro is one of `std`'s, or as harmless. Of these, only macros that write change a variable.
pub(crate) fn is_of_std(name: &str) -> bool {
    evaluates(name, 0)
        || matches!(
            name,
            "matches"
                | "concat"
                | "stringify"
                | "include_str"
                | "include_bytes"
                | "env"
                | "option_env"
                | "line"
                | "debug_assert"
                | "debug_assert_eq"
                | "debug_assert_ne"
        )
}

/// Whether the value of the macro may depend on the names in it, as with `stringify!`. Macros that log give
/// no value.
pub(super) fn may_look_at_names(name: &str) -> bool {
    !(is_of_std(name) || matches!(name, "trace" | "debug" | "info" | "warn" | "error"))
}

/// Whether any literal in the macro may be a format string, whose captures are variables.
pub(super) fn may_capture(name: &str) -> bool {
    (0..=2).any(|index| is_format(name, index))
}

/// Whether the identifier at `at` in a macro's tokens may be a variable, and not a field, a method, a part of
/// a path or a label.
pub(super) fn may_be_variable(tokens: &[TokenTree], at: usize) -> bool {
    let is = |at: Option<usize>, punct: char| {
        at.and_then(|at| tokens.get(at))
            .is_some_and(|token| matches!(token, TokenTree::Punct(p) if p.as_char() == punct))
    };
    let (one, two) = (at.checked_sub(1), at.checked_sub(2));
    let after_dot = is(one, '.') && !is(two, '.');
    let in_path = (is(one, ':') && is(two, ':')) || (is(Some(at + 1), ':') && is(Some(at + 2), ':'));
    !(after_dot || in_path || is(one, '\''))
}

/// The name of the macro whose tokens the group at `at` holds.
pub(super) fn inner_macro(tokens: &[TokenTree], at: usize) -> Option<String> {
    match tokens.get(at.checked_sub(2)?..at)? {
        [TokenTree::Ident(name), TokenTree::Punct(bang)] if bang.as_char() == '!' => Some(name.to_string()),
        _ => None,
    }
}

/// Whether the macro never returns.
pub(super) fn diverges(name: &str) -> bool {
    matches!(name, "panic" | "unreachable" | "todo" | "unimplemented")
}

/// The name of the macro, when the call is a macro that `rules` has parsed.
pub(super) fn macro_name(call: &ExprCall) -> Option<String> {
    match &*call.func {
        Expr::Macro(mac) => mac.mac.path.segments.last().map(|segment| segment.ident.to_string()),
        _ => None,
    }
}

/// A name that a statement passes to a user's macro. The macro may declare a variable of that name.
pub(super) struct PassedName {
    pub(super) ident: Ident,
    /// Whether it is followed by `=`.
    pub(super) has_value: bool,
    /// Whether no field or method follows it.
    pub(super) is_whole: bool,
}

/// The names that a statement passes to an unknown macro. Macros that log declare nothing.
pub(super) fn given_to_macro(stmt: &Stmt) -> Vec<PassedName> {
    let is_known = |name: &str| {
        is_of_std(name) || matches!(name, "trace" | "debug" | "info" | "warn" | "error" | "event" | "span")
    };
    let tokens = match stmt {
        Stmt::Expr(Expr::Call(call), _) if macro_name(call).is_some_and(|name| !is_known(&name)) => {
            call.args.to_token_stream()
        }
        Stmt::Expr(Expr::Macro(mac), _) => mac.mac.tokens.clone(),
        _ => return Vec::new(),
    };
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    let is_alone = |token: &TokenTree| match token {
        TokenTree::Punct(punct) => punct.as_char() == '=' && punct.spacing() == Spacing::Alone,
        _ => false,
    };
    let names = tokens.iter().enumerate().filter_map(|(at, token)| match token {
        TokenTree::Ident(ident) if may_be_variable(&tokens, at) => {
            let next = tokens.get(at + 1);
            let is_whole = !matches!(next, Some(TokenTree::Punct(dot)) if dot.as_char() == '.');
            Some(PassedName { ident: ident.clone(), has_value: next.is_some_and(is_alone), is_whole })
        }
        _ => None,
    });
    names.filter(|given| unraw(&given.ident).starts_with(char::is_lowercase)).collect()
}

/// The format strings among the arguments of a parsed macro, and the names of its `name = value` arguments.
/// These names are not variables that the strings capture.
pub(super) fn strings<'a, P>(
    name: &str,
    args: &'a Punctuated<Expr, P>,
) -> (impl Iterator<Item = (usize, &'a LitStr)> + use<'a, P>, Vec<String>) {
    let named = args.iter().filter_map(|arg| match arg {
        Expr::Assign(assign) => super::path_ident(&assign.left).map(unraw),
        _ => None,
    });
    let name = name.to_owned();
    let strings = args.iter().enumerate().filter_map(move |(i, arg)| match arg {
        Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) if is_format(&name, i) => Some((i, text)),
        _ => None,
    });
    (strings, named.collect())
}

/// A name without the `r#` of a raw identifier.
pub(super) fn unraw(ident: &syn::Ident) -> String {
    let name = ident.to_string();
    name.strip_prefix("r#").map(str::to_owned).unwrap_or(name)
}

/// The variables that a format string captures: `{name}`, `{name:…}`, `{…:width$}`.
pub(super) fn captured(text: &LitStr) -> Vec<String> {
    let text = text.to_token_stream().to_string();
    captures(&text).into_iter().map(|(_, name)| name.to_owned()).collect()
}

/// The captures in the source text of a literal: the place of each name, and the name.
pub(crate) fn captures(text: &str) -> Vec<(Range<usize>, &str)> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(open) = text[at..].find('{') {
        let open = at + open;
        at = open + 1;
        if text[at..].starts_with('{') {
            at += 1;
            continue;
        }
        if is_escape(text, open) {
            continue;
        }
        let end = name_end(text, at);
        let after = text[end..].trim_start();
        if after.starts_with(['}', ':']) && is_name(&text[at..end]) {
            found.push((at..end, &text[at..end]));
        }
        // `:}>9` fills with `}`.
        let mut part = text.len() - after.len();
        let mut form = after.strip_prefix(':').unwrap_or_default().char_indices();
        if let (Some(_), Some((fill, '<' | '^' | '>'))) = (form.next(), form.next()) {
            part += 1 + fill;
        }
        let close = text[part..].find('}').map_or(text.len(), |close| part + close);
        while part < close {
            let stop = name_end(text, part);
            if stop > part && text[stop..].starts_with('$') && is_name(&text[part..stop]) {
                found.push((part..stop, &text[part..stop]));
            }
            part = stop.max(part) + text[stop.max(part)..].chars().next().map_or(1, char::len_utf8);
        }
        at = close.min(text.len());
    }
    found
}

/// Whether the brace at `open` belongs to a `\u{…}`.
fn is_escape(text: &str, open: usize) -> bool {
    let Some(before) = text[..open].strip_suffix('u') else { return false };
    let backslashes = before.len() - before.trim_end_matches('\\').len();
    !text.starts_with('r') && backslashes % 2 == 1
}

fn name_end(text: &str, from: usize) -> usize {
    text[from..].find(|c: char| !(c.is_alphanumeric() || c == '_')).map_or(text.len(), |end| from + end)
}

fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_alphabetic() || c == '_')
}

#[cfg(test)]
mod tests {
    use super::captures;

    fn names(text: &str) -> Vec<&str> {
        captures(text).into_iter().map(|(_, name)| name).collect()
    }

    #[test]
    fn captures_are_found_where_they_are() {
        assert_eq!(
            names("a {x} {{no}} {y:?} {0} {} {z:>width$.p$} {:q$}"),
            ["x", "y", "z", "width", "p", "q"]
        );
        assert_eq!(captures("{{x}} {x}"), [(7..8, "x")]);
        assert_eq!(names(r#""\u{e9} {é} {""#), ["é"]);
        assert_eq!(names(r#""\\u{a} {b } {c:}>w$} {d}""#), ["a", "b", "c", "w", "d"]);
        assert_eq!(names(r#"r"\u{a}""#), ["a"]);
        assert!(names("{").is_empty() && names("{x").is_empty() && names("").is_empty());
    }
}
