//! Finds the statement macros that must not declare a variable again.
//!
//! A macro that gets `x` may expand to `let x = …`, which no pass can see. Both variables then have one name, and a state
//! would store the inner one in the place of the outer. That matters only if the outer one is read again.
//!
//! So this lowers the body once more, as if each such macro did declare its variables, and asks which outer ones are live
//! there. For these the glue gets a guard, and rustc refuses the macro if it declares one.

use std::collections::BTreeSet;

use proc_macro2::Ident;
use syn::{Expr, Stmt, parse_quote};

use super::{Lowered, VarSet, format::macro_name, live, mentions::Names, path_ident};

/// The name of the function that marks a supposed declaration.
const MARKER: &str = "__jointlambda_shadow";

/// A macro, and a variable that a statement gives it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Given {
    macro_name: String,
    pub(crate) variable: Ident,
}

impl Given {
    pub(super) fn new(stmt: &Stmt, variable: Ident) -> Option<Self> {
        Some(Given { macro_name: name_of_macro(stmt)?, variable })
    }

    /// Whether a statement calls the macro with the variable.
    pub(crate) fn is_in(&self, stmt: &Stmt) -> bool {
        name_of_macro(stmt).is_some_and(|name| name == self.macro_name)
            && super::format::given_to_macro(stmt).iter().any(|given| given.ident == self.variable)
    }
}

fn name_of_macro(stmt: &Stmt) -> Option<String> {
    match stmt {
        Stmt::Expr(Expr::Call(call), _) => macro_name(call),
        Stmt::Expr(Expr::Macro(mac), _) => Some(mac.mac.path.segments.last()?.ident.to_string()),
        _ => None,
    }
}

/// The statement that supposes a declaration of the variable with this number among all that macros get.
pub(super) fn supposed(number: usize, variable: &Ident) -> Stmt {
    let marker = Ident::new(MARKER, variable.span());
    parse_quote!(let #variable = #marker(#number, #variable);)
}

/// The number of a supposed declaration, if a state would lose one of its two variables.
pub(super) fn number_if_lost(lowered: &Lowered, names: &Names, stmt: &Stmt, after: &VarSet) -> Option<usize> {
    let Stmt::Local(local) = stmt else { return None };
    let Expr::Call(call) = &*local.init.as_ref()?.expr else { return None };
    path_ident(&call.func).filter(|name| *name == MARKER)?;
    let Expr::Lit(syn::ExprLit { lit: syn::Lit::Int(number), .. }) = &call.args[0] else { return None };

    // A text is not stored, but written again in each state.
    let outer = names.of_path(&call.args[1])?;
    let is_rewritten =
        lowered.vars[outer].text.is_some() && !names.of_pat(&local.pat).binds.is_disjoint(after);
    (after.contains(&outer) || is_rewritten).then(|| number.base10_parse().ok())?
}

/// Those of the variables that need a guard. `supposing` is the body with the supposed declarations.
pub(super) fn guarded(given: &[Given], supposing: &Lowered) -> BTreeSet<Given> {
    live::lost_shadows(supposing).into_iter().map(|number| given[number].clone()).collect()
}
