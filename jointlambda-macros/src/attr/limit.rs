//! Reads `limit = CONSTANT.of(key).cost(…).lane(…).priority(…)`.

use proc_macro2::Ident;
use syn::{Expr, ExprMethodCall, ExprPath};

use super::{Entry, Shape};
use crate::diagnostics::Diagnostics;

pub(super) const EXAMPLE: &str = "limit = TENANT.of(&tenant)";
const METHODS: [&str; 4] = ["of", "cost", "lane", "priority"];

/// The limit of a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Limit {
    /// The word `limit`.
    pub(crate) word: Ident,
    /// The constant that declares it.
    pub(crate) constant: ExprPath,
    /// The methods after it with their arguments, in order.
    pub(crate) methods: Vec<(Ident, Expr)>,
}

pub(super) fn read(entry: &Entry, diagnostics: &mut Diagnostics) -> Option<Limit> {
    let mut rest =
        if let Shape::Value(tokens) = &entry.shape { syn::parse2(tokens.clone()).ok() } else { None };
    let mut methods: Vec<(Ident, Expr)> = Vec::new();
    while let Some(Expr::MethodCall(ExprMethodCall { receiver, method, args, .. })) = rest {
        let mistake = if !METHODS.iter().any(|name| method == name) {
            format!(
                "a function's `limit` has no method `{method}`\n\
                 note: the attribute says only what one call needs\n\
                 help: write `of`, `cost`, `lane` or `priority`; the numbers of the limit, such as `.at_once(…)`, belong in its `Limit` constant"
            )
        } else if args.len() != 1 {
            format!("`{method}` takes one argument\nhelp: write `{EXAMPLE}`, or `limit = MODEL.cost(tokens)`")
        } else if methods.iter().any(|(other, _)| *other == method) {
            format!(
                "`{method}` is given twice\nhelp: keep one; to combine several values into one limit key, use `format!`"
            )
        } else {
            methods.insert(0, (method, args[0].clone()));
            rest = Some(*receiver);
            continue;
        };
        diagnostics.error(&method, mistake);
        return None;
    }
    let Some(Expr::Path(constant)) = rest else {
        entry.wrong("one constant of the type `Limit`, and methods after it", EXAMPLE, diagnostics);
        return None;
    };
    Some(Limit { word: entry.word.clone(), constant, methods })
}
