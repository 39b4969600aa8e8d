//! Rewrites some calls in the emitted workflow function and its subroutines. A batch function takes a `Vec`, so `f(t)`
//! becomes a call with a `Vec` of one element. The argument of `sleep_until` is converted, an awaited `try_join_all` becomes one
//! that means the same at any width, and `buffer_unordered` keeps the order of its list. Everything else stays as written, token for token.
//!
//! This module works on tokens. So it finds calls inside `join!` and other macros, too, and keeps the spans. It reports
//! nothing.

mod returned;
mod signals;
mod unordered;

use std::{cell::Cell, collections::HashSet};

use proc_macro2::{Delimiter, Group, Ident, Spacing, TokenStream, TokenTree};
use quote::{ToTokens as _, quote, quote_spanned};

use crate::{
    fragments::{self, regrouped},
    positions::{Place, is_word},
    shared::Direct,
    source::{Declares, Item, OtherItem, Role, Source},
    subroutines::{is_call, reachable_from},
    value::between_commas,
};

/// Rewrites the tokens that are emitted for the workflow function and its subroutines.
pub(crate) fn rewrite(source: &mut Source, direct: &Direct) {
    let batches = source.functions().filter(|(_, args)| args.batch.is_some());
    let declared =
        source.fns().map(|item| &item.sig.ident).chain(source.declared.iter().map(|one| &one.sig.ident));
    let declared = declared
        .chain(source.others().filter_map(|other| other.marked.as_ref()).flat_map(|marked| &marked.names));
    let rewriter = Rewriter {
        batches: batches.map(|(item, _)| item.sig.ident.to_string()).collect(),
        has_own_try_join_all: declared.into_iter().any(|name| name == TRY_JOIN_ALL),
        direct,
        orders_stream: Cell::new(false),
    };

    let inlined = source.workflows().flat_map(|(item, _)| reachable_from(&source.declared, item));
    let inlined =
        inlined.map(|at| &source.declared[at]).map(|one| (one.owner.is_some(), one.sig.ident.to_string()));
    let inlined: HashSet<_> = inlined.collect();
    for item in &mut source.items {
        let (tokens, has_methods) = match item {
            Item::Function(item) if matches!(item.role, Role::Workflow(_)) => (&mut item.tokens, false),
            Item::Other(OtherItem { declares: Some(Declares::Fn { ident, .. }), tokens, .. })
                if inlined.contains(&(false, ident.to_string())) =>
            {
                (tokens, false)
            }
            Item::Other(OtherItem { declares: None | Some(Declares::Type(_)), tokens, .. })
                if inlined.iter().any(|(is_method, _)| *is_method) =>
            {
                (tokens, true)
            }
            _ => continue,
        };
        let mut trees: Vec<TokenTree> = std::mem::take(tokens).into_iter().collect();
        if has_methods && let Some(TokenTree::Group(body)) = trees.last_mut() {
            *body = regrouped(body, in_methods(body.stream(), &inlined, &rewriter));
        } else if let [head @ .., TokenTree::Group(body)] = &trees[..] {
            trees = head.iter().cloned().chain(rewriter.body(head, body)).collect();
        }
        *tokens = trees.into_iter().collect();
    }
}

/// Rewrites the bodies of the methods in an `impl` or a trait that are `inlined`.
fn in_methods(items: TokenStream, inlined: &HashSet<(bool, String)>, rewriter: &Rewriter<'_>) -> TokenStream {
    let trees = Vec::from_iter(fragments::protect(items.into_iter().map(fragments::block)));
    let mut rewritten = TokenStream::new();
    let mut is_inlined = false;

    for at in 0..trees.len() {
        match &trees[at..] {
            [TokenTree::Ident(first), TokenTree::Ident(second), TokenTree::Ident(name), ..]
                if first == "async" && second == "fn" =>
            {
                is_inlined = inlined.contains(&(true, name.to_string()));
            }
            [TokenTree::Punct(end), ..] if end.as_char() == ';' => is_inlined = false,
            [TokenTree::Group(body), ..]
                if body.delimiter() == Delimiter::Brace && std::mem::take(&mut is_inlined) =>
            {
                rewritten.extend(rewriter.body(&trees[..at], body));
                continue;
            }
            _ => {}
        }
        rewritten.extend([trees[at].clone()]);
    }
    rewritten
}

/// The argument of `sleep_until`, converted into the type that it takes.
pub(crate) fn converted(time: &TokenStream) -> TokenStream {
    let span = syn::spanned::Spanned::span(time);
    let import = quote!(
        use ::jointlambda::private::AnyTime as _;
    );
    quote_spanned!(span=> {
        #import
        ::jointlambda::private::Time(#time).converted()
    })
}

const TRY_JOIN_ALL: &str = "try_join_all";

struct Rewriter<'a> {
    /// The names of the module's batch functions.
    batches: HashSet<String>,
    has_own_try_join_all: bool,
    direct: &'a Direct,
    /// Whether the body that is being rewritten has a `buffer_unordered`.
    orders_stream: Cell<bool>,
}

impl Rewriter<'_> {
    /// Rewrites the body of a function. The tokens before it end with its signature.
    fn body(&self, before: &[TokenTree], body: &Group) -> TokenStream {
        let start =
            before.iter().rposition(|token| matches!(token, TokenTree::Ident(word) if word == "async"));
        let (bounds, statements) = match syn::parse2(before[start.unwrap_or(0)..].iter().cloned().collect()) {
            Ok(sig) => (signals::bounds(&sig, &body.stream()), returned::converted(&sig, body.stream())),
            Err(_) => (TokenStream::new(), body.stream()),
        };

        let statements = self.code(statements, Some(Place::Code));
        let statements = match self.orders_stream.take() {
            true => crate::entered::after_inner_attributes(statements, &unordered::import()),
            false => statements,
        };

        let body = regrouped(body, statements);
        quote!(#bounds #body)
    }

    /// Rewrites the tokens in one pair of brackets. They have no place inside a nested function, which is no part of the workflow.
    fn code(&self, tokens: TokenStream, place: Option<Place>) -> TokenStream {
        let tokens = with_plain_callees(tokens);
        let mut out = Vec::with_capacity(tokens.len());
        let mut is_in_function = false;

        for (at, token) in tokens.iter().enumerate() {
            let (before, after) = (&tokens[..at], &tokens[at + 1..]);
            is_in_function |= is_word(token, "fn") && matches!(after.first(), Some(TokenTree::Ident(_)));

            match token {
                TokenTree::Ident(name)
                    if self.batches.contains(&name.to_string()) && is_call(&tokens, at) =>
                {
                    let text = name.to_string();
                    out.extend(
                        quote_spanned!(name.span()=> ::jointlambda::private::one_of_batch(#text, #name).call_with),
                    );
                }
                TokenTree::Group(group) => {
                    let inner = place
                        .filter(|_| !is_in_function)
                        .map(|place| place.inside(group, before, after, &|_| false));
                    is_in_function &= group.delimiter() != Delimiter::Brace;

                    let mut content = self.code(group.stream(), inner);
                    if group.delimiter() == Delimiter::Parenthesis
                        && between_commas(content.clone()).len() == 1
                    {
                        if is_sleep_until(before) {
                            content = converted(&content);
                        }
                        let is_awaited =
                            |start| place.is_some_and(|place| place.awaits(&tokens[..start], after, true));
                        self.replace_callee(&mut out, group, start_of_path(before).is_some_and(is_awaited));
                    }
                    out.push(regrouped(group, content).into());
                }
                other => out.push(other.clone()),
            }
        }

        if place.is_some() && unordered::keep_order(&mut out) {
            self.orders_stream.set(true);
        }
        fragments::protect_rebuilt(out).into_iter().collect()
    }

    /// Replaces the path at the end of the tokens, which is called with one argument. A `try_join_all` that the workflow does not
    /// wait for may be any function. For one that it waits for, the glue checks that it is the one of `futures`.
    fn replace_callee(&self, tokens: &mut Vec<TokenTree>, arguments: &Group, is_awaited: bool) {
        let Some(start) = start_of_path(tokens) else { return };
        let path = &tokens[start..];
        let Some(TokenTree::Ident(name)) = path.last() else { return };

        if name == TRY_JOIN_ALL && is_awaited && !(self.has_own_try_join_all && path.len() == 1) {
            // clippy gets no glue, so only this call uses the import there.
            let ours = quote_spanned!(name.span()=> ::jointlambda::private::futures::#name);
            let callee = quote!(::core::cfg_select! { clippy => { #(#path)* } _ => { #ours } });
            tokens.splice(start.., quote!((#callee)));
        } else if let Some(callee) = self.direct.callee(path, arguments) {
            tokens.splice(start.., callee);
        }
    }
}

/// The tokens, with the content of each `$step:path` that is called.
fn with_plain_callees(tokens: TokenStream) -> Vec<TokenTree> {
    let mut plain: Vec<TokenTree> = Vec::new();
    for token in tokens {
        if matches!(&token, TokenTree::Group(group) if group.delimiter() == Delimiter::Parenthesis)
            && let Some(path) =
                plain.last().and_then(fragments::content).filter(|path| start_of_path(path) == Some(0))
        {
            plain.pop();
            plain.extend(path);
        }
        plain.push(token);
    }
    plain
}

/// Where the path of a function begins that ends the tokens. `None` for a method, or the name in a declaration.
pub(crate) fn start_of_path(tokens: &[TokenTree]) -> Option<usize> {
    let is = |token: &TokenTree, char| matches!(token, TokenTree::Punct(punct) if punct.as_char() == char);
    let is_segment = |name: &Ident| {
        ["crate", "$crate", "self", "super"].iter().any(|root| name == root)
            || syn::parse2::<Ident>(name.to_token_stream()).is_ok()
    };

    match tokens {
        [.., TokenTree::Ident(word), TokenTree::Ident(_)] if word == "fn" => None,
        [.., before, dot, TokenTree::Ident(_)] if is(dot, '.') && !is(before, '.') => None,
        [before @ .., TokenTree::Punct(first), second, TokenTree::Ident(_)]
            if first.as_char() == ':' && first.spacing() == Spacing::Joint && is(second, ':') =>
        {
            match before.last() {
                Some(TokenTree::Ident(segment)) if is_segment(segment) => start_of_path(before),
                _ => Some(before.len()),
            }
        }
        [before @ .., TokenTree::Ident(_)] => Some(before.len()),
        _ => None,
    }
}

/// Whether the tokens end with the name `sleep_until`, alone or after `prelude::`.
fn is_sleep_until(tokens: &[TokenTree]) -> bool {
    let is =
        |token: &TokenTree, text: &str| !matches!(token, TokenTree::Group(_)) && token.to_string() == text;
    match tokens {
        [.., before, one, other, name] if is(one, ":") && is(other, ":") => {
            is(name, "sleep_until") && is(before, "prelude")
        }
        [.., before, name] => is(name, "sleep_until") && !is(before, ".") && !is(before, "fn"),
        [name] => is(name, "sleep_until"),
        [] => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calls_by_the_bare_name_are_rewritten() {
        let direct = &Direct::default();
        let rewriter = Rewriter {
            batches: HashSet::from(["f".to_owned()]),
            has_own_try_join_all: false,
            direct,
            orders_stream: Cell::default(),
        };
        let rewritten = |text: &str| rewriter.code(text.parse().unwrap(), Some(Place::Code)).to_string();
        let call = ":: jointlambda :: private :: one_of_batch (\"f\" , f) . call_with";
        for (written, calls) in [
            ("f(x).await", 1),
            ("join!(f(f(x).await), g(x))", 2),
            ("S { a: f(x).await }", 1),
            ("0..f(x).await", 1),
            ("x.f(y); m::f(y); f!(y); f; fn f(x: u8) {}", 0),
        ] {
            assert_eq!(rewritten(written).matches(call).count(), calls, "{written}");
        }
    }
}
