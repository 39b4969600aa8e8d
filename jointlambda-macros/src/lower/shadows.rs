//! Finds the statement macros that would do harm by declaring a variable again.
//!
//! A macro that gets `x` may expand to `let x = …`, which no pass can see. Both variables then have one name, and a state
//! would store the inner one in the place of the outer. That matters only if the outer one is read again.
//!
//! So this lowers the body once more, as if each such macro did declare its variables, and asks which outer ones are live
//! there. For each of these the glue gets a [`Guard`].

use std::collections::BTreeMap;

use proc_macro2::{Ident, LineColumn};
use syn::{Expr, Stmt, parse_quote, spanned::Spanned as _};

use super::{
    Lowered, Op, VarId, VarSet, arm::mentioned_by, declared_by, format::macro_name, live, mentions::Names,
    path_ident,
};

/// The name of the function that marks a supposed declaration.
const MARKER: &str = "__jointlambda_shadow";

/// A macro, and a variable that a statement gives it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Given {
    macro_name: String,
    /// Where the statement is, because the same call may need another guard elsewhere.
    at: LineColumn,
    pub(crate) variable: Ident,
}

/// Parts of the names of macros that only clone.
const CLONING: [&str; 4] = ["clon", "copy", "dup", "enclose"];

/// How the glue keeps the outer variable safe from a macro, from the mildest way to the strictest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Guard {
    /// The outer variable is stored before the macro. Only the rest of this state can use an inner one.
    StoreFirst,
    /// Both would share one place, which is right for a clone. The run fails if the macro has changed the value after all.
    Compare,
    /// rustc refuses the macro if it declares the variable.
    Refuse,
}

impl Given {
    fn seems_to_clone(&self) -> bool {
        CLONING.iter().any(|part| self.macro_name.contains(part)) && !self.macro_name.contains("mut")
    }

    pub(super) fn new(stmt: &Stmt, variable: Ident) -> Option<Self> {
        Some(Given { macro_name: name_of_macro(stmt)?, at: stmt.span().start(), variable })
    }

    /// Whether a statement calls the macro with the variable.
    pub(crate) fn is_in(&self, stmt: &Stmt) -> bool {
        name_of_macro(stmt).is_some_and(|name| name == self.macro_name)
            && stmt.span().start() == self.at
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

/// The number of a supposed declaration, and its outer variable.
fn declaration(names: &Names, stmt: &Stmt) -> Option<(usize, VarId)> {
    let Stmt::Local(local) = stmt else { return None };
    let Expr::Call(call) = &*local.init.as_ref()?.expr else { return None };
    path_ident(&call.func).filter(|name| *name == MARKER)?;
    let Expr::Lit(syn::ExprLit { lit: syn::Lit::Int(number), .. }) = &call.args[0] else { return None };
    Some((number.base10_parse().ok()?, names.of_path(&call.args[1])?))
}

/// The number of a supposed declaration, if a state would lose one of its two variables.
pub(super) fn number_if_lost(lowered: &Lowered, names: &Names, stmt: &Stmt, after: &VarSet) -> Option<usize> {
    let (number, outer) = declaration(names, stmt)?;
    let Stmt::Local(local) = stmt else { return None };

    // A text is not stored, but written again in each state.
    let is_rewritten =
        lowered.vars[outer].text.is_some() && !names.of_pat(&local.pat).binds.is_disjoint(after);
    (after.contains(&outer) || is_rewritten).then_some(number)
}

/// Those of the variables that need a guard. `supposing` is the body with the supposed declarations.
pub(super) fn guarded(given: &[Given], supposing: &Lowered) -> BTreeMap<Given, Guard> {
    let mut guards = BTreeMap::new();
    for number in live::lost_shadows(supposing) {
        let guard = milder_guard(number, &given[number], supposing).unwrap_or(Guard::Refuse);
        let strictest = guards.entry(given[number].clone()).or_insert(guard);
        *strictest = guard.max(*strictest);
    }
    guards
}

/// The guard for a supposed declaration that needs no refusal. That takes an outer variable which nothing can change.
fn milder_guard(number: usize, given: &Given, supposing: &Lowered) -> Option<Guard> {
    let mut rests = supposing.seqs.iter().flat_map(|seq| (0..seq.ops.len()).map(|at| &seq.ops[at..]));
    let (stmt, outer, later) = rests.find_map(|ops| match ops {
        [Op::Glue(stmt), later @ ..] => declaration(&supposing.names, stmt)
            .filter(|found| found.0 == number)
            .map(|(_, outer)| (stmt, outer, later)),
        _ => None,
    })?;
    if supposing.vars[outer].mutable || supposing.vars[outer].text.is_some() {
        return None;
    }

    let travels = |var: VarId| supposing.states.iter().any(|state| state.live_in.contains(&var));
    let inner_travels = declared_by(supposing, stmt).into_iter().any(travels);
    if !inner_travels && later.iter().all(|op| !mentioned_by(supposing, op).contains(&outer)) {
        return Some(Guard::StoreFirst);
    }
    (given.seems_to_clone() && travels(outer)).then_some(Guard::Compare)
}
