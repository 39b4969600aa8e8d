//! Lower-case names in the arms of a `match` that must be constants or variants, although they are declared elsewhere.

use std::collections::{BTreeMap, BTreeSet};

use syn::{
    Block, ExprMatch, Item, Pat, PatIdent,
    visit::{self, Visit},
};

use super::unraw;

/// The names that are only in patterns where a variable would be an error, or would make a later arm unreachable.
pub(in crate::lower) fn constants_in_arms<'a>(
    params: impl Iterator<Item = &'a Pat>,
    bodies: impl Iterator<Item = &'a Block>,
) -> BTreeSet<String> {
    let mut finder = Finder::default();
    params.for_each(|param| finder.visit_pat(param));
    bodies.for_each(|body| finder.visit_block(body));
    let Finder { written, constant } = finder;
    constant.into_iter().filter(|(name, times)| written[name] == *times).map(|(name, _)| name).collect()
}

/// Counts each name in patterns, and how often it must be a constant.
#[derive(Default)]
struct Finder {
    written: BTreeMap<String, usize>,
    constant: BTreeMap<String, usize>,
}

impl<'ast> Visit<'ast> for Finder {
    fn visit_pat_ident(&mut self, pat: &'ast PatIdent) {
        *self.written.entry(unraw(&pat.ident)).or_default() += 1;
        visit::visit_pat_ident(self, pat);
    }

    fn visit_expr_match(&mut self, matched: &'ast ExprMatch) {
        // The arms of a `select!` do not exclude each other.
        if crate::lower::constructs::selected(matched).is_none() {
            for (at, arm) in matched.arms.iter().enumerate() {
                let later: Vec<&Pat> = matched.arms[at + 1..].iter().map(|arm| &arm.pat).collect();
                self.arm(&arm.pat, &later);
            }
        }
        visit::visit_expr_match(self, matched);
    }

    fn visit_item(&mut self, _: &'ast Item) {}
}

impl Finder {
    /// Looks at a pattern, before the patterns in `later`.
    fn arm(&mut self, pat: &Pat, later: &[&Pat]) {
        match pat {
            Pat::Ident(PatIdent { ident, by_ref: None, mutability: None, subpat: None, .. })
                if !later.is_empty() =>
            {
                *self.constant.entry(unraw(ident)).or_default() += 1;
            }
            Pat::Or(or) => {
                let are_names = or.cases.iter().all(|case| matches!(case, Pat::Ident(_)));
                let later: Vec<&Pat> = later.iter().copied().chain(are_names.then_some(pat)).collect();
                or.cases.iter().for_each(|case| self.arm(case, &later));
            }
            Pat::TupleStruct(variant) if variant.elems.len() == 1 => {
                let inside = later.iter().filter_map(|later| match later {
                    Pat::TupleStruct(same) if same.path == variant.path => same.elems.first(),
                    _ => None,
                });
                self.arm(&variant.elems[0], &inside.collect::<Vec<_>>());
            }
            _ => {}
        }
    }
}
