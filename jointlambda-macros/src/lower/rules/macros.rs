//! Parses macros in the body if their tokens are a list of expressions. So later passes see only expressions.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::{ToTokens, quote_spanned};
use syn::{
    Block, Expr, ExprCall, ExprMacro, Item, Stmt, Token,
    parse::Parser as _,
    punctuated::Punctuated,
    spanned::Spanned,
    visit_mut::{self, VisitMut},
};

use super::{Checker, namesakes::Namesakes};
use crate::{
    diagnostics::Diagnostics,
    lower::{
        build::suspends,
        constructs::{JOINING_FAST, join_named},
        format::evaluates,
        imported::Origin,
    },
    model::Model,
};

/// Parses the macros of the body. A macro that cannot be parsed stays as it is. If it has calls or jumps in
/// it, it is refused.
pub(in crate::lower) fn parse(model: &Model, body: &mut Block, diagnostics: &mut Diagnostics) {
    let namesakes = Namesakes::of(model, body);
    Parser { model, namesakes, is_in_closure: false, diagnostics }.visit_block_mut(body);
}

struct Parser<'a> {
    model: &'a Model,
    namesakes: Namesakes<'a>,
    /// Whether a `return` here leaves only a closure without calls.
    is_in_closure: bool,
    diagnostics: &'a mut Diagnostics,
}

impl VisitMut for Parser<'_> {
    fn visit_stmt_mut(&mut self, stmt: &mut Stmt) {
        // Later passes expect a macro statement as an expression statement.
        if let Stmt::Macro(mac) = stmt {
            let expr = Expr::Macro(ExprMacro { attrs: mac.attrs.clone(), mac: mac.mac.clone() });
            *stmt = Stmt::Expr(expr, mac.semi_token);
        }
        visit_mut::visit_stmt_mut(self, stmt);
    }

    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        self.parse_macro(expr);
        match expr {
            Expr::Call(call) if matches!(&*call.func, Expr::Macro(_)) => {
                call.args.iter_mut().for_each(|arg| self.visit_expr_mut(arg));
            }
            _ => visit_mut::visit_expr_mut(self, expr),
        }
    }

    fn visit_expr_closure_mut(&mut self, closure: &mut syn::ExprClosure) {
        let around = std::mem::replace(&mut self.is_in_closure, closure.asyncness.is_none());
        visit_mut::visit_expr_closure_mut(self, closure);
        self.is_in_closure = around;
    }

    fn visit_expr_async_mut(&mut self, block: &mut syn::ExprAsync) {
        let around = std::mem::replace(&mut self.is_in_closure, false);
        visit_mut::visit_expr_async_mut(self, block);
        self.is_in_closure = around;
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}
}

impl Parser<'_> {
    /// Makes the `return` in a `bail!` or `ensure!` visible. The macro itself runs in a closure, and makes the error.
    fn returning(&mut self, name: &str, mac: &syn::Macro) -> Option<Expr> {
        let (path, span) = (&mac.path, mac.path.span());
        let error = proc_macro2::Ident::new("__error", span);
        let returns = |mac: TokenStream| {
            quote_spanned! {span=>
                if let ::core::result::Result::Err(#error) = (|| { #mac; ::core::result::Result::Ok(()) })() {
                    return ::core::result::Result::Err(#error);
                }
            }
        };
        let split = |input: syn::parse::ParseStream<'_>| {
            Ok((input.parse::<Expr>()?, input.parse::<Option<Token![,]>>()?, input.parse::<TokenStream>()?))
        };
        let split = split.parse2(mac.tokens.clone());
        let message =
            split.as_ref().ok().filter(|_| name == "ensure").map_or(&mac.tokens, |(.., message)| message);
        let parts =
            Punctuated::<Expr, Token![,]>::parse_terminated.parse2(message.clone()).unwrap_or_default();
        if let Some(call) = parts.iter().find(|part| suspends(part)) {
            self.diagnostics.error(
                call,
                format!(
                    "the message of `{name}!` cannot have a call in it\n\
                     note: jointlambda evaluates this macro inside a closure, where calls are not allowed\n\
                     help: make the call first, in a `let`, and pass the variable to `bail!`; instead of `ensure!`, write an `if` around both"
                ),
            );
            return None;
        }
        let (checked, bailing) = match split {
            Ok((condition, _, message)) if name == "ensure" && !message.is_empty() => (
                quote_spanned!(span=> if !(#condition)),
                returns(quote_spanned!(span=> #path!(false, #message))),
            ),
            Ok((condition, ..)) if name == "ensure" && suspends(&condition) => {
                self.diagnostics.error(
                    &condition,
                    "without a message, `ensure!` shows its condition, which cannot have a call in it\n\
                 help: add a message",
                );
                return None;
            }
            _ if name == "ensure" => return syn::parse2(returns(mac.to_token_stream())).ok(),
            _ => (TokenStream::new(), returns(mac.to_token_stream())),
        };
        syn::parse2(quote_spanned!(span=> #checked { #bailing ::core::unreachable!() })).ok()
    }

    /// Turns a macro whose tokens are a list of expressions into a call of the macro, and `matches!` into a
    /// `match`.
    fn parse_macro(&mut self, expr: &mut Expr) {
        let Expr::Macro(ExprMacro { mac, attrs }) = expr else { return };
        let name = mac.path.segments.last().map(|s| s.ident.to_string()).unwrap_or_default();
        if self.namesakes.is_own(mac) {
            return self.refuse_control(mac, &name);
        }

        let is_foreign = self.namesakes.imported.origin(&mac.path) == Origin::Foreign;
        if name == "join" || name == "try_join" {
            choose_join(mac, is_foreign);
        } else if is_foreign {
            self.diagnostics.error(
                &mac.path,
                match name.starts_with("select") {
                    true => format!(
                        "this `{name}!` has rules of its own for futures that have ended\n\
 help: write `jointlambda::select!`, without `.fuse()`"
                    ),
                    false => format!(
                        "this `{name}!` is another crate's, which leaves branches before they end\n\
 help: use jointlambda's, `jointlambda::prelude::{name}!`"
                    ),
                },
            );
            return;
        }
        match name.as_str() {
            "select" => {
                match (|input: syn::parse::ParseStream<'_>| super::select::parse(mac, input))
                    .parse2(mac.tokens.clone())
                {
                    Ok(matched) => *expr = matched,
                    Err(error) => self.diagnostics.error_instead_of_rustc(
                        error.span(),
                        format!(
                            "this is no arm of `select!`: {error}\nhelp: write `pattern = future => handler,`"
                        ),
                    ),
                }
                return;
            }
            "bail" | "ensure" if !self.is_in_closure => {
                if let Some(returning) = self.returning(&name, mac) {
                    *expr = returning;
                }
                return;
            }
            // `stringify!` needs its tokens as they are written.
            "stringify" => return,
            "matches" => {
                if let Ok(matched) = as_match.parse2(mac.tokens.clone()) {
                    *expr = matched;
                    return;
                }
            }
            _ => {}
        }
        match Punctuated::<Expr, Token![,]>::parse_terminated.parse2(mac.tokens.clone()) {
            Ok(args) => {
                let mut bare = mac.clone();
                bare.tokens = TokenStream::new();
                let func = Expr::Macro(ExprMacro { attrs: Vec::new(), mac: bare });
                *expr = Expr::Call(ExprCall {
                    attrs: attrs.clone(),
                    func: Box::new(func),
                    paren_token: syn::token::Paren(mac.path.span()),
                    args,
                });
            }
            Err(_) if join_named(&mac.path).is_some() => self.cannot_follow(mac, &name),
            Err(_) => self.refuse_control(mac, &name),
        }
    }

    /// Reports a macro that stays as it is, if it has calls or jumps in it.
    fn refuse_control(&mut self, mac: &syn::Macro, name: &str) {
        if has_control(mac.tokens.clone(), self.model) {
            self.cannot_follow(mac, name);
        }
    }

    fn cannot_follow(&mut self, mac: &syn::Macro, name: &str) {
        self.diagnostics.error(
            &mac.path,
            format!("calls, `?`, `return` and `break` inside `{name}!` cannot be followed\n\
                note: the arguments of this macro are not plain Rust expressions, so jointlambda cannot analyse them\n\
                help: write out what the macro does; if it evaluates the value exactly once, put that in a `let` before it"),
        );
    }
}

/// Removes `biased;` or `fail_fast;` from a `join!` or a `try_join!`. One that stops at the first `Err` gets another name.
fn choose_join(mac: &mut syn::Macro, is_foreign: bool) {
    let tokens: Vec<TokenTree> = mac.tokens.clone().into_iter().collect();
    let mut fails_fast = is_foreign;
    if let [TokenTree::Ident(word), TokenTree::Punct(end), branches @ ..] = &tokens[..]
        && end.as_char() == ';'
    {
        fails_fast |= word == "fail_fast";
        mac.tokens = branches.iter().cloned().collect();
    }
    if let Some(name) = mac.path.segments.last_mut().filter(|name| fails_fast && name.ident == "try_join") {
        name.ident = proc_macro2::Ident::new(JOINING_FAST, name.ident.span());
    }
}

impl Checker<'_> {
    /// The glue makes a call in a macro's arguments before the macro, and once. So a call is allowed only
    /// where plain Rust does the same.
    pub(super) fn macro_arguments(&mut self, call: &ExprCall, name: &str) {
        let wrong = call.args.iter().enumerate().find(|(i, arg)| !evaluates(name, *i) && suspends(arg));
        let Some((at, _)) = wrong else { return };
        let message = if evaluates(name, 0) && at > 0 {
            format!(
                "the message of `{name}!` is made only when it fails, so no function can be called in it\nhelp: write `if … {{ }}` around the call and a `panic!`"
            )
        } else if name.starts_with("debug_") {
            format!(
                "`{name}!` does nothing in a release build, so no function can be called in it\nhelp: write `if cfg!(debug_assertions) {{ }}` around the call and an `assert!`"
            )
        } else {
            format!(
                "`{name}!` may evaluate what is in it never, later, or twice, so no function can be called in it\n\
                 note: jointlambda does not know what your macro does with its arguments\n\
                 help: write out what the macro does; if it evaluates the call exactly once, call before it, in a `let`"
            )
        };
        self.error(&call.func, message);
    }
}

/// `matches!(EXPR, PATTERN [if GUARD] [,])` as a `match`.
fn as_match(input: syn::parse::ParseStream<'_>) -> syn::Result<Expr> {
    let scrutinee: Expr = input.parse()?;
    input.parse::<Token![,]>()?;
    let pattern = syn::Pat::parse_multi_with_leading_vert(input)?;
    let guard = input.parse::<Option<Token![if]>>()?.map(|_| input.parse::<Expr>()).transpose()?;
    input.parse::<Option<Token![,]>>()?;
    let guard = guard.map(|guard| quote::quote!(if #guard));
    syn::parse2(quote::quote!(match #scrutinee { #pattern #guard => true, _ => false }))
}

/// Whether the tokens have calls of functions in them, or jumps out of the glue.
fn has_control(tokens: TokenStream, model: &Model) -> bool {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    tokens.iter().enumerate().any(|(at, token)| match token {
        TokenTree::Ident(ident) => {
            let is_called = matches!(
                tokens.get(at + 1),
                Some(TokenTree::Group(group)) if group.delimiter() == Delimiter::Parenthesis
            );
            ["await", "return", "break", "continue"].contains(&&*ident.to_string())
                || (is_called && model.function(ident).is_some())
        }
        TokenTree::Punct(punct) => punct.as_char() == '?',
        TokenTree::Group(group) => has_control(group.stream(), model),
        // `{:?}` is in a literal.
        TokenTree::Literal(_) => false,
    })
}
