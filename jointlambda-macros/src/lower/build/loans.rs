//! The variables that a branch returns beside its value: see [`loans`](crate::lower::loans).

use proc_macro2::{Ident, Span};
use syn::{Expr, parse_quote};

use super::Builder;
use crate::lower::{Op, RegionId, VarId};

impl Builder<'_> {
    pub(super) fn returned_loans(&self, region: RegionId) -> Vec<VarId> {
        self.loans.get(&region).into_iter().flat_map(|loan| &loan.returned).copied().collect()
    }

    /// What this branch returns with this value. A borrow cannot be a part of that, so a `&str` goes as a `String`.
    pub(super) fn with_loans(&self, value: Expr) -> Expr {
        let returned = |var: VarId| -> Expr {
            let path = self.path(var);
            if self.out.vars[var].is_str { parse_quote!(::std::string::String::from(#path)) } else { path }
        };

        let loans: Vec<_> = self.returned_loans(self.region).into_iter().map(returned).collect();
        if loans.is_empty() { value } else { parse_quote!((#value, (#(#loans,)*))) }
    }

    /// Gives the variables that a branch has returned their new values. Returns an expression for its own value.
    pub(super) fn without_loans(&mut self, region: RegionId, returned: Expr) -> Expr {
        let loans = self.returned_loans(region);
        if loans.is_empty() {
            return returned;
        }

        let copies = Ident::new("__copies", Span::mixed_site());
        let values = loans.iter().zip((0..).map(syn::Index::from)).map(|(&var, at)| -> Expr {
            let value = parse_quote!((#returned.1).#at);
            if self.out.vars[var].is_str { parse_quote!(#copies.keep_text(#value)) } else { value }
        });
        let places = loans.iter().map(|&var| self.path(var));

        self.push(Op::Glue(parse_quote!((#(#places,)*) = (#(#values,)*);)));
        parse_quote!(#returned.0)
    }
}
