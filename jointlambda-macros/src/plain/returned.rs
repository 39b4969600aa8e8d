//! Converts the result of a child where a function returns it. A run ends with an `ErrorChain` in the place of an
//! `anyhow::Error`, so the two types differ even if both functions return an `anyhow::Result`.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote_spanned};
use syn::{
    Block, Expr, Item, ReturnType, Signature, Stmt,
    parse::Parser as _,
    spanned::Spanned as _,
    visit_mut::{self, VisitMut},
};

use crate::{lower::is_result_of_child, params::is_result, subroutines::has_word};

/// The statements of a function with this signature. They stay as they are unless it returns the result of a child.
pub(super) fn converted(sig: &Signature, statements: TokenStream) -> TokenStream {
    let returns_result = matches!(&sig.output, ReturnType::Type(_, ty) if is_result(ty));
    if !returns_result || !has_word(&statements, &["child"]) {
        return statements;
    }
    let Ok(stmts) = Block::parse_within.parse2(statements.clone()) else { return statements };

    let mut body = Block { brace_token: Default::default(), stmts };
    let mut converter = Converter { has_changed: false };
    converter.visit_block_mut(&mut body);
    converter.value_of(&mut body);

    if converter.has_changed { body.stmts.iter().map(Stmt::to_token_stream).collect() } else { statements }
}

struct Converter {
    has_changed: bool,
}

impl Converter {
    fn value_of(&mut self, block: &mut Block) {
        if let Some(Stmt::Expr(last, None)) = block.stmts.last_mut() {
            self.returned(last);
        }
    }

    fn returned(&mut self, value: &mut Expr) {
        match value {
            _ if is_result_of_child(value) => {
                *value = Expr::Verbatim(
                    quote_spanned!(value.span()=> ::jointlambda::private::as_returned(#value)),
                );
                self.has_changed = true;
            }
            Expr::Block(block) => self.value_of(&mut block.block),
            Expr::If(branch) => {
                self.value_of(&mut branch.then_branch);
                branch.else_branch.iter_mut().for_each(|(_, otherwise)| self.returned(otherwise));
            }
            Expr::Match(matched) => matched.arms.iter_mut().for_each(|arm| self.returned(&mut arm.body)),
            _ => {}
        }
    }
}

impl VisitMut for Converter {
    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        match expr {
            Expr::Return(returned) => returned.expr.iter_mut().for_each(|value| self.returned(value)),
            // A `return` in these leaves only them.
            Expr::Async(_) | Expr::Closure(_) => {}
            other => visit_mut::visit_expr_mut(self, other),
        }
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}
}
