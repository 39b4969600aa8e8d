//! Handles the fragments that a `macro_rules!` passes to us, such as `$rate:expr` or `$body:block`.
//!
//! A fragment arrives in an invisible group. rustc ignores that group once a procedural macro has rebuilt the tokens around it
//! (rust-lang/rust#67062), so `n * $rate` with `1 + 1` would mean `n * 1 + 1`. Therefore all code that we rebuild passes through
//! [`protect`]. Parsing and lowering keep the groups, because syn respects them and the hash of a definition covers them.

use proc_macro2::{Delimiter, Group, Punct, Spacing, Span, TokenStream, TokenTree};
use quote::{quote, quote_spanned};
use syn::{BinOp, Expr};

use crate::lower::is_of_std;

/// The tokens inside a fragment. `None` for any other token.
pub(crate) fn content(token: &TokenTree) -> Option<Vec<TokenTree>> {
    match token {
        TokenTree::Group(group) if group.delimiter() == Delimiter::None => Some(alone(group.stream())),
        _ => None,
    }
}

/// The tokens, or the content of the fragment that is all they have.
pub(crate) fn alone(tokens: impl IntoIterator<Item = TokenTree>) -> Vec<TokenTree> {
    let tokens = Vec::from_iter(tokens);
    match &tokens[..] {
        [one] => content(one).unwrap_or(tokens),
        _ => tokens,
    }
}

/// The tokens with each fragment replaced by its content. This loses precedence, so it only serves a search for names.
pub(crate) fn flattened(tokens: TokenStream) -> Vec<TokenTree> {
    let mut flat = Vec::new();
    for token in tokens {
        match &token {
            TokenTree::Group(group) if group.delimiter() == Delimiter::None => {
                flat.extend(flattened(group.stream()))
            }
            _ => flat.push(token),
        }
    }
    flat
}

/// The braces of a `$body:block`, or else the token itself.
pub(crate) fn block(token: TokenTree) -> TokenTree {
    match content(&token).as_deref() {
        Some([braces @ TokenTree::Group(group)]) if group.delimiter() == Delimiter::Brace => braces.clone(),
        _ => token,
    }
}

/// Whether there is a fragment at any depth.
pub(crate) fn are_in(tokens: TokenStream) -> bool {
    tokens.into_iter().any(
        |token| matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::None || are_in(group.stream())),
    )
}

/// Spells out the fragments that syn would misread.
pub(crate) fn for_syn(tokens: TokenStream) -> TokenStream {
    end_statements(at_any_depth(tokens, spell_out), Delimiter::None)
}

/// Makes the fragments among these tokens keep their meaning after a rebuild. Those inside other groups stay as they are.
pub(crate) fn protect(tokens: impl IntoIterator<Item = TokenTree>) -> TokenStream {
    protect_level(Vec::from_iter(tokens)).into_iter().collect()
}

/// The same for code whose groups are all rebuilt.
pub(crate) fn protect_all(tokens: TokenStream) -> TokenStream {
    at_any_depth(tokens, protect_rebuilt)
}

/// The same for one level of such code, whose inner levels are protected already.
pub(crate) fn protect_rebuilt(tokens: Vec<TokenTree>) -> Vec<TokenTree> {
    protect_level(pass_to_macros(tokens))
}

fn at_any_depth(tokens: TokenStream, change: fn(Vec<TokenTree>) -> Vec<TokenTree>) -> TokenStream {
    let inner = tokens.into_iter().map(|token| match token {
        TokenTree::Group(group) => regrouped(&group, at_any_depth(group.stream(), change)).into(),
        other => other,
    });
    change(inner.collect()).into_iter().collect()
}

/// A group with the delimiters and the place of another.
pub(crate) fn regrouped(group: &Group, content: TokenStream) -> Group {
    let mut new = Group::new(group.delimiter(), content);
    new.set_span(group.span());
    new
}

fn protect_level(tokens: Vec<TokenTree>) -> Vec<TokenTree> {
    let mut tokens = spell_out(tokens);
    for at in 0..tokens.len() {
        if let Some(inner) = content(&tokens[at])
            && needs_parentheses(&inner, &tokens[..at], &tokens[at + 1..])
        {
            tokens[at] = in_parentheses(&tokens[at], inner);
        }
    }
    tokens
}

/// Rewrites a `let` statement, the type in `$ty::new()`, and the alternatives in `name @ $pattern` as ordinary tokens.
fn spell_out(tokens: Vec<TokenTree>) -> Vec<TokenTree> {
    let mut spelled = Vec::with_capacity(tokens.len());
    for (at, token) in tokens.iter().enumerate() {
        let Some(inner) = content(token) else {
            spelled.push(token.clone());
            continue;
        };
        let after = &tokens[at + 1..];

        if inner.first().is_some_and(|first| is_word(first, "let")) {
            let has_end = [inner.last(), after.first()].into_iter().flatten().any(|end| is(end, ";"));
            spelled.extend(inner);
            spelled.extend((!has_end).then(|| Punct::new(';', Spacing::Alone).into()));
        } else if begins_with(after, "::")
            && inner.iter().any(|part| is(part, "<&") || matches!(part, TokenTree::Group(_)))
        {
            spelled.extend(quote_spanned!(token.span()=> <#token>));
        } else if spelled.last().is_some_and(|last| is(last, "@")) && inner.iter().any(|part| is(part, "|")) {
            spelled.push(in_parentheses(token, inner));
        } else {
            spelled.push(token.clone());
        }
    }
    spelled
}

/// Gives real braces to a statement or a match arm that is a fragment and ends with a block. rustc needs no `;` or `,` after
/// such a fragment, but syn does. `around` is the delimiter of the tokens.
fn end_statements(tokens: TokenStream, around: Delimiter) -> TokenStream {
    let mut ended: Vec<TokenTree> = Vec::new();
    let mut tokens = tokens.into_iter().peekable();

    while let Some(token) = tokens.next() {
        let TokenTree::Group(group) = &token else {
            ended.push(token);
            continue;
        };
        let token = TokenTree::from(regrouped(group, end_statements(group.stream(), group.delimiter())));

        let lacks_end = around == Delimiter::Brace
            && begins_statement(&ended)
            && tokens.peek().is_some_and(|next| !is(next, ",;.?"));
        ended.push(match content(&token).filter(|inner| lacks_end && ends_with_block(inner)) {
            Some(inner) if inner.len() > 1 => {
                Group::new(Delimiter::Brace, inner.into_iter().collect()).into()
            }
            Some(_) => block(token),
            None => token,
        });
    }
    ended.into_iter().collect()
}

/// Whether a statement or the body of a match arm comes after these tokens.
fn begins_statement(before: &[TokenTree]) -> bool {
    match before {
        [] => true,
        [.., TokenTree::Group(group)] => matches!(group.delimiter(), Delimiter::Brace | Delimiter::None),
        [.., last] if is(last, ";") => true,
        _ => begins_with(&before[before.len().saturating_sub(2)..], "=>"),
    }
}

/// Whether the tokens are an expression that needs no `;` to be a statement.
fn ends_with_block(tokens: &[TokenTree]) -> bool {
    use Expr::{Block, Const, ForLoop, If, Loop, Match, Unsafe, While};

    let expr = syn::parse2(tokens.iter().cloned().collect());
    matches!(expr, Ok(Block(_) | Const(_) | ForLoop(_) | If(_) | Loop(_) | Match(_) | Unsafe(_) | While(_)))
}

/// Whether a fragment would mean something else without its group. Patterns and types that need parentheses read as expressions too.
fn needs_parentheses(inner: &[TokenTree], before: &[TokenTree], after: &[TokenTree]) -> bool {
    if inner.len() < 2 || stands_alone(before, after) {
        return false;
    }
    let Ok(expr) = syn::parse2::<Expr>(inner.iter().cloned().collect()) else { return false };

    let has_arguments =
        matches!(after.first(), Some(TokenTree::Group(group)) if group.delimiter() == Delimiter::Parenthesis);
    let has_index =
        matches!(after.first(), Some(TokenTree::Group(group)) if group.delimiter() == Delimiter::Bracket);
    let has_postfix = has_arguments
        || has_index
        || after.first().is_some_and(|next| is(next, ".?")) && !begins_with(after, "..");
    let has_braces = inner
        .iter()
        .any(|part| matches!(part, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace));

    match expr {
        Expr::Range(range) => range.start.is_some() || range.end.is_some(),
        Expr::Assign(_)
        | Expr::Binary(_)
        | Expr::Break(_)
        | Expr::Cast(_)
        | Expr::Closure(_)
        | Expr::Return(_) => true,
        Expr::Lit(_) | Expr::RawAddr(_) | Expr::Reference(_) | Expr::Unary(_) => has_postfix || has_braces,
        // These may also be statements, which the next statement follows without an operator.
        Expr::ForLoop(_)
        | Expr::If(_)
        | Expr::Loop(_)
        | Expr::Macro(_)
        | Expr::Match(_)
        | Expr::Unsafe(_)
        | Expr::While(_) => {
            let goes_on =
                |next: &TokenTree| is(next, ".?+-*/%^&|<>=") || is_word(next, "as") || is_word(next, "else");
            has_braces && after.first().is_some_and(goes_on)
        }
        Expr::Field(_) => has_arguments || has_braces,
        // The braces of a struct would begin the block of an `if` or a `match`.
        _ => has_braces,
    }
}

/// Whether no operator stands on either side of a fragment.
fn stands_alone(before: &[TokenTree], after: &[TokenTree]) -> bool {
    let begins = match before {
        [.., TokenTree::Punct(first), second] if first.spacing() == Spacing::Joint => {
            first.as_char() == '=' && is(second, ">")
        }
        [.., last] => is(last, ",;:="),
        [] => true,
    };
    begins && after.first().is_none_or(|next| is(next, ",;"))
}

/// rustc does not call parentheses unused if a macro has written them.
fn in_parentheses(fragment: &TokenTree, inner: Vec<TokenTree>) -> TokenTree {
    let mut group = Group::new(Delimiter::Parenthesis, inner.into_iter().collect());
    group.set_span(Span::call_site().located_at(fragment.span()));
    group.into()
}

/// Turns the operations among the arguments of the user's macros into real fragments again. Such a macro may put a `$x:tt` beside an
/// operator, which needs a group, or pass it to `stringify!`, which would show parentheses.
fn pass_to_macros(tokens: Vec<TokenTree>) -> Vec<TokenTree> {
    let mut passed: Vec<TokenTree> = Vec::with_capacity(tokens.len());
    for token in tokens {
        let TokenTree::Group(arguments) = &token else {
            passed.push(token);
            continue;
        };
        let Some(start) =
            start_of_macro(&passed).filter(|_| arguments.stream().into_iter().any(|one| is_operation(&one)))
        else {
            passed.push(token);
            continue;
        };

        let (mut parts, mut plain) = (TokenStream::new(), Vec::new());
        for argument in arguments.stream() {
            if is_operation(&argument) {
                parts.extend(quote!([#(#plain)*] { #argument }));
                plain.clear();
            } else {
                plain.push(argument);
            }
        }

        let path = passed.split_off(start);
        passed.extend(quote!(::jointlambda::private::with_fragments!));
        passed.push(regrouped(arguments, quote!([#(#path)*] #parts => [#(#plain)*])).into());
    }
    passed
}

/// Where the path of a macro begins, if the tokens end with that path and its `!`. The macros of `std` take whole expressions.
fn start_of_macro(tokens: &[TokenTree]) -> Option<usize> {
    let [path @ .., bang] = tokens else { return None };
    let Some(TokenTree::Ident(name)) = path.last().filter(|_| is(bang, "!")) else { return None };
    let is_keyword = syn::parse2::<syn::Ident>(quote!(#name)).is_err();
    crate::plain::start_of_path(path).filter(|_| !is_keyword && !is_of_std(&name.to_string()))
}

/// Whether a token is a fragment that can only be an expression with an operator. `1 | 2` may also be a pattern.
fn is_operation(token: &TokenTree) -> bool {
    match content(token).map(|inner| syn::parse2(inner.into_iter().collect())) {
        Some(Ok(Expr::Binary(binary))) => !matches!(binary.op, BinOp::BitOr(_)),
        Some(Ok(Expr::Cast(_))) => true,
        _ => false,
    }
}

fn is(token: &TokenTree, one_of: &str) -> bool {
    matches!(token, TokenTree::Punct(punct) if one_of.contains(punct.as_char()))
}

fn is_word(token: &TokenTree, word: &str) -> bool {
    matches!(token, TokenTree::Ident(ident) if ident == word)
}

/// Whether the tokens begin with an operator of two characters.
fn begins_with(tokens: &[TokenTree], operator: &str) -> bool {
    matches!(tokens, [first, second, ..] if is(first, &operator[..1]) && is(second, &operator[1..]))
}
