//! Splits a chain of `let` conditions before each call. A state can end only before a condition, and not inside one.

use syn::{
    BinOp, Expr, ExprBinary, ExprBlock, ExprIf, parse_quote_spanned, spanned::Spanned, visit_mut::VisitMut,
};

use super::Fill;
use crate::lower::build::{has_let, suspends};

/// Rewrites an `if` or a `while` whose chain has a call after its first condition.
pub(super) fn split(expr: &mut Expr) {
    match expr {
        Expr::While(looped) if halves(&looped.cond).is_some() => {
            let label = &looped.label;
            let mut rewritten = parse_quote_spanned! {looped.while_token.span=>
                #label loop { if condition { body } else { break; } }
            };
            Fill(&[("condition", &looped.cond), ("body", &block(&looped.body))])
                .visit_expr_mut(&mut rewritten);
            *expr = rewritten;
        }
        Expr::If(branch) if let Some((first, rest)) = halves(&branch.cond) => {
            *expr = nested(branch, &first, &rest);
            // Without an `else`, the outer `if` has the rest of the chain, with its other calls.
            split(expr);
        }
        _ => {}
    }
}

/// Two `if`s, which share the `else`.
fn nested(branch: &ExprIf, first: &Expr, rest: &Expr) -> Expr {
    let then = block(&branch.then_branch);
    let mut parts = vec![("first", first), ("rest", rest), ("then", &then)];

    let mut nested = match &branch.else_branch {
        None => parse_quote_spanned!(branch.span()=> if first { if rest { then } }),
        Some((_, otherwise)) => {
            parts.push(("otherwise", otherwise));
            parse_quote_spanned!(branch.span()=> '__chain: { if first { if rest { break '__chain then; } } otherwise })
        }
    };
    Fill(&parts).visit_expr_mut(&mut nested);
    nested
}

/// The conditions before the last call of a chain, and the others. `None` if only the first one has a call.
fn halves(chain: &Expr) -> Option<(Expr, Expr)> {
    has_let(chain).then(|| cut(chain))?
}

fn cut(chain: &Expr) -> Option<(Expr, Expr)> {
    let Expr::Binary(and @ ExprBinary { op: BinOp::And(_), .. }) = chain else { return None };
    if suspends(&and.right) {
        return Some(((*and.left).clone(), (*and.right).clone()));
    }

    let (first, rest) = cut(&and.left)?;
    Some((first, Expr::Binary(ExprBinary { left: Box::new(rest), ..and.clone() })))
}

fn block(block: &syn::Block) -> Expr {
    Expr::Block(ExprBlock { attrs: Vec::new(), label: None, block: block.clone() })
}
