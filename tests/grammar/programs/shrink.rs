//! Makes a wrong program smaller, as long as it still shows the same kind of fault.

use quote::ToTokens;
use syn::{
    Block, Expr, Item, Stmt, parse_quote,
    visit_mut::{self, VisitMut},
};

use crate::{
    batch::{Fate, Source, judge_all},
    grammar::{Written, module_in},
    rustc::Emit,
};

/// The most rounds.
const ROUNDS: usize = 25;
/// How many smaller programs are compiled together.
const AT_ONCE: usize = 60;

/// Returns the smallest program found, and its fault.
pub(crate) fn told(written: &Written, fate: &Fate) -> String {
    let (mut body, mut fate) = (written.body.clone(), fate.clone());
    let Written { name, returns, setting, .. } = written;
    let emit = if matches!(fate, Fate::Differs(_)) { Emit::Program } else { Emit::Errors };
    for _ in 0..ROUNDS {
        let Ok(block) = syn::parse_str::<Block>(&body) else { break };
        let mut smaller = smaller(&block);
        // Some variants are no Rust, such as a `let … else` whose value has become a block.
        smaller.retain(|body| syn::parse_str::<Block>(body).is_ok());
        smaller.sort_by_key(String::len);
        // Takes candidates from the whole range, because the smallest one rarely works.
        let step = smaller.len().div_ceil(AT_ONCE).max(1);
        let found = (0..step).find_map(|first| {
            let some: Vec<&String> = smaller.iter().skip(first).step_by(step).collect();
            let names: Vec<String> = (0..some.len()).map(|at| format!("{name}_{at}")).collect();
            let source = |(name, body)| Source { name, body, returns: *returns, setting: *setting };
            let sources: Vec<_> =
                names.iter().map(|name| &**name).zip(some.iter().map(|body| &***body)).map(source).collect();
            let fates = judge_all(&format!("smaller_{name}"), &sources, emit);
            let at = fates.iter().position(|other| other.is_like(&fate))?;
            Some((some[at].clone(), fates[at].clone()))
        });
        let Some(found) = found else { break };
        (body, fate) = found;
    }
    let text = module_in(*setting, name, &body, *returns, true);
    let function: Result<syn::File, _> = syn::parse_str(&format!("async fn program() {body}"));
    format!("{fate:?}\n{}\n{text}", function.map_or(String::new(), |file| prettyplease::unparse(&file)))
}

/// All variants of the body in which one part is missing, or replaced by a smaller one.
fn smaller(block: &Block) -> Vec<String> {
    let mut all = Vec::new();
    for at in 0.. {
        let mut edited = block.clone();
        let mut edit = Edit { left: at, is_done: false };
        edit.visit_block_mut(&mut edited);
        if !edit.is_done {
            return all;
        }
        all.push(edited.into_token_stream().to_string());
    }
    all
}

/// Makes the change with this number.
struct Edit {
    left: usize,
    is_done: bool,
}

impl Edit {
    /// Whether the next possible change is the one to make.
    fn is_next(&mut self) -> bool {
        let is_next = !self.is_done && self.left == 0;
        self.is_done |= is_next;
        self.left = self.left.saturating_sub(1);
        is_next
    }
}

impl VisitMut for Edit {
    fn visit_block_mut(&mut self, block: &mut Block) {
        for length in [4, 2, 1] {
            for at in 0..(block.stmts.len() + 1).saturating_sub(length) {
                if self.is_next() {
                    block.stmts.drain(at..at + length);
                    return;
                }
            }
        }
        for at in 0..block.stmts.len() {
            // Replaces a block with its statements.
            if let Stmt::Expr(inner, _) = &block.stmts[at]
                && let Some(inner) = blocks(inner).into_iter().next()
                && self.is_next()
            {
                block.stmts.splice(at..=at, inner.stmts);
                return;
            }
        }
        visit_mut::visit_block_mut(self, block);
    }

    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        if self.is_done {
            return;
        }
        if !matches!(expr, Expr::Lit(_) | Expr::Path(_) | Expr::Closure(_)) && self.is_next() {
            *expr = parse_quote!(1_u64);
            return;
        }
        for inner in parts(expr) {
            if self.is_next() {
                *expr = inner;
                return;
            }
        }
        visit_mut::visit_expr_mut(self, expr);
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}
}

/// The blocks of an expression.
fn blocks(expr: &Expr) -> Vec<Block> {
    match expr {
        Expr::Block(block) => vec![block.block.clone()],
        Expr::If(branch) => vec![branch.then_branch.clone()],
        Expr::ForLoop(looped) => vec![looped.body.clone()],
        Expr::While(looped) => vec![looped.body.clone()],
        Expr::Loop(looped) => vec![looped.body.clone()],
        _ => Vec::new(),
    }
}

/// The direct subexpressions of an expression, and its blocks.
fn parts(expr: &Expr) -> Vec<Expr> {
    struct Parts(Vec<Expr>);
    impl VisitMut for Parts {
        fn visit_expr_mut(&mut self, expr: &mut Expr) {
            self.0.push(expr.clone());
        }
        fn visit_block_mut(&mut self, _: &mut Block) {}
    }
    let mut parts = Parts(blocks(expr).into_iter().map(|block| parse_quote!(#block)).collect());
    visit_mut::visit_expr_mut(&mut parts, &mut expr.clone());
    parts.0
}
