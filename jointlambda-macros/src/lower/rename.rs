//! Gives every binding of the body a unique name, so that later passes can go by name alone.
//!
//! The first binding of a name keeps it. A later one becomes `name__2`, with the user's span. The first one
//! is renamed, too, if the name also means a function or a constant. This pass does not change what a name
//! means, and leaves items alone.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{Ident, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{
    Arm, Block, Expr, ExprAwait, ExprCall, ExprClosure, ExprForLoop, ExprIf, ExprLet, ExprPath, ExprStruct,
    ExprWhile, Item, Local, Macro, Pat, PatIdent, Stmt,
    visit_mut::{self, VisitMut},
};

use super::{
    List, RegionId, Subroutine, Var, VarId,
    constructs::is_glue,
    format::{self, unraw},
    shadows::{self, Given},
};

mod closures;
mod constants;
mod macros;
mod pattern;
mod value;

pub(super) use constants::constants_in_arms;
use pattern::Binder;
use value::{is_borrow, is_mutable_borrow, is_name, text_of};

/// The variables of a body whose names are unique.
#[derive(Clone)]
pub(super) struct Renamed {
    /// In source order.
    pub(super) vars: List<VarId, Var>,
    /// Names that mean a variable in one place, and something else in the code between calls.
    pub(super) ambiguous: BTreeSet<String>,
    /// Whether a macro may look at the name of a variable.
    pub(super) is_looked_at: bool,
    /// Each use of a subroutine, by the name that its call has now.
    pub(super) uses: BTreeMap<String, Subroutine>,
    /// The variables that statement macros get, in source order.
    pub(super) given_to_macros: Vec<Given>,
}

/// Whether a statement macro is taken to declare again the variables that it gets: see [`shadows`].
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Shadows {
    Ignored,
    Supposed,
}

/// Renames the variables in the parameters and the body. A call of one of the `callees` always means that
/// function: `hidden` has checked it.
pub(super) fn rename(
    params: &mut [Pat],
    body: &mut Block,
    subroutines: &[Subroutine],
    callees: &BTreeSet<String>,
    constants: &BTreeSet<String>,
    shadows: Shadows,
) -> Renamed {
    let mut written = BTreeSet::new();
    params.iter().for_each(|param| words(param.to_token_stream(), &mut written));
    words(body.to_token_stream(), &mut written);
    for Subroutine { key, params, output, body, .. } in subroutines {
        let params = params.iter().map(|crate::model::Param { pat, ty }| quote::quote!(#pat #ty));
        words(quote::quote!(#key #(#params)* #output #body), &mut written);
    }
    // This pass finds the names that also mean something other than a variable. A second pass is needed only
    // if a variable has such a name, which is rare.
    let before = (params.to_vec(), body.clone());
    let mut renamer =
        Renamer { subroutines, shadows, ..Renamer::new(&written, callees, constants, BTreeSet::new()) };
    renamer.rename_all(params, body);
    let mut other: BTreeSet<String> = renamer.unresolved.union(&renamer.called).cloned().collect();
    other.extend(renamer.contested());
    if renamer.vars.iter().any(|var| other.contains(&unraw(&var.ident))) {
        params.clone_from_slice(&before.0);
        *body = before.1;
        renamer = Renamer { subroutines, shadows, ..Renamer::new(&written, callees, constants, other) };
        renamer.rename_all(params, body);
    }
    let of_vars: BTreeSet<&String> = renamer.vars.iter().filter_map(|var| var.user.as_ref()).collect();
    let ambiguous = renamer.unresolved.iter().filter(|name| of_vars.contains(name)).cloned().collect();
    let Renamer { looked_at, vars, uses, given_to_macros, .. } = renamer;
    Renamed { ambiguous, is_looked_at: !looked_at.is_empty(), vars, uses, given_to_macros }
}

/// Names that do not mean what later passes take them for.
pub(super) struct Misnamed {
    /// Variables that are in scope where a callee of the same name is called.
    pub(super) hiding: Vec<Ident>,
    /// Variables that a macro seems to declare, and that a call would lose.
    pub(super) by_macros: Vec<Ident>,
}

/// Finds the variables that hide a callee, and those that a macro seems to declare.
pub(super) fn misnamed(
    params: &[Pat],
    body: &Block,
    callees: &BTreeSet<String>,
    constants: &BTreeSet<String>,
) -> Misnamed {
    let nothing = BTreeSet::new();
    let mut renamer = Renamer::new(&nothing, callees, constants, BTreeSet::new());
    renamer.rename_all(&mut params.to_vec(), &mut body.clone());
    let hiding = renamer.hiding.iter().map(|&var| &renamer.vars[var]);
    let hiding = hiding.map(|var| Ident::new(var.user.as_deref().unwrap_or("_"), var.ident.span()));
    Misnamed { hiding: hiding.collect(), by_macros: renamer.lost }
}

/// Every identifier in the tokens.
fn words(tokens: TokenStream, found: &mut BTreeSet<String>) {
    for token in tokens {
        match token {
            TokenTree::Ident(ident) => _ = found.insert(unraw(&ident)),
            TokenTree::Group(group) => words(group.stream(), found),
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
}

struct Renamer<'a> {
    /// From the user's names to ours, the innermost scope last.
    scopes: Vec<BTreeMap<String, String>>,
    /// For each scope, the names that the user's macros may have declared, and whether a call came after
    /// that.
    by_macros: Vec<BTreeMap<String, bool>>,
    /// Uses of a name in `by_macros` after a call, and places where a macro may hide another variable.
    lost: Vec<Ident>,
    /// Names that no further variable can get.
    taken: BTreeSet<String>,
    /// The last number that was added to each name. All smaller numbers are taken.
    counts: BTreeMap<String, usize>,
    /// The identifiers of the body.
    written: &'a BTreeSet<String>,
    callees: &'a BTreeSet<String>,
    /// Constants that are written like variables.
    constants: &'a BTreeSet<String>,
    /// The variables that hide a callee where it is called.
    hiding: BTreeSet<VarId>,
    /// The callees that are called.
    called: BTreeSet<String>,
    /// Names that were looked up where they are not variables.
    unresolved: BTreeSet<String>,
    /// The names of variables that a macro may look at.
    looked_at: BTreeSet<String>,
    /// Whether the visitor is inside a macro that may look at names.
    is_in_macro: bool,
    vars: List<VarId, Var>,
    subroutines: &'a [Subroutine],
    uses: BTreeMap<String, Subroutine>,
    /// The closures that were given to subroutines, by our name of the parameter.
    closures: BTreeMap<String, closures::Given>,
    shadows: Shadows,
    given_to_macros: Vec<Given>,
}

impl<'a> Renamer<'a> {
    fn new(
        written: &'a BTreeSet<String>,
        callees: &'a BTreeSet<String>,
        constants: &'a BTreeSet<String>,
        taken: BTreeSet<String>,
    ) -> Self {
        Renamer {
            scopes: vec![BTreeMap::new()],
            by_macros: vec![BTreeMap::new()],
            lost: Vec::new(),
            taken,
            counts: BTreeMap::new(),
            written,
            callees,
            constants,
            hiding: BTreeSet::new(),
            called: BTreeSet::new(),
            unresolved: BTreeSet::new(),
            looked_at: BTreeSet::new(),
            is_in_macro: false,
            vars: List::default(),
            subroutines: &[],
            uses: BTreeMap::new(),
            closures: BTreeMap::new(),
            shadows: Shadows::Ignored,
            given_to_macros: Vec::new(),
        }
    }

    /// Whether a name alone in a pattern is a constant or a variant. That is so if a constant of that name is
    /// declared here, or if the name begins with a capital and no variable has it.
    fn is_constant(&self, ident: &Ident) -> bool {
        let name = unraw(ident);
        self.constants.contains(&name)
            || (name.starts_with(char::is_uppercase) && self.resolve(&name).is_none())
    }

    fn rename_all(&mut self, params: &mut [Pat], body: &mut Block) {
        for param in params {
            self.bind_plainly(param);
        }
        self.visit_block_mut(body);
    }

    /// The names that several variables have, and that a macro may look at. No variable keeps such a name, so
    /// that any of them can get it back.
    fn contested(&self) -> Vec<String> {
        let count = |name: &String| self.vars.iter().filter(|var| var.user.as_ref() == Some(name)).count();
        self.looked_at.iter().filter(|name| count(name) > 1).cloned().collect()
    }

    fn scoped(&mut self, inner: impl FnOnce(&mut Self)) {
        self.scopes.push(BTreeMap::new());
        self.by_macros.push(BTreeMap::new());
        inner(self);
        self.by_macros.pop();
        self.scopes.pop();
    }

    fn resolve(&self, name: &str) -> Option<&String> {
        self.scopes.iter().rev().find_map(|scope| scope.get(name))
    }

    fn rename(&mut self, ident: &mut Ident) {
        let name = unraw(ident);
        match self.resolve(&name) {
            Some(ours) if *ours != name => *ident = Ident::new(ours, ident.span()),
            Some(_) => {}
            None => {
                self.unresolved.insert(name);
                return;
            }
        }
        if self.is_in_macro {
            self.looked_at.insert(name);
        }
    }

    /// Declares the variables in the pattern of a `let` or a parameter. A name alone is a variable there,
    /// even if it begins with a capital.
    fn bind_plainly(&mut self, pat: &mut Pat) {
        match pat {
            Pat::Ident(ident) if ident.subpat.is_none() => self.declare(ident, None),
            other => Binder { renamer: self, may_fail: false }.visit_pat_mut(other),
        }
    }

    /// Declares the variables that a pattern binds.
    fn bind(&mut self, pat: &mut Pat) {
        Binder { renamer: self, may_fail: true }.visit_pat_mut(pat);
    }

    fn declare(&mut self, pat: &mut PatIdent, ty: Option<syn::Type>) {
        let name = unraw(&pat.ident);
        let mut ours = name.clone();
        let mut count = 1;
        while self.taken.contains(&ours) || (count > 1 && self.written.contains(&ours)) {
            count = self.counts.get(&name).map_or(count, |&last| count.max(last)) + 1;
            ours = format!("{name}__{count}");
        }
        if count > 1 {
            self.counts.insert(name.clone(), count);
        }
        self.taken.insert(ours.clone());
        if ours != name {
            pat.ident = Ident::new(&ours, pat.ident.span());
        }
        self.vars.push(Var {
            ident: pat.ident.clone(),
            mutable: pat.mutability.is_some(),
            ty,
            region: RegionId::WORKFLOW,
            borrows: pat.by_ref.is_some(),
            borrows_mutably: pat.by_ref.is_some() && pat.mutability.is_some(),
            keeps_temporaries: false,
            user: Some(name.clone()),
            may_be_constant: false,
            is_element: false,
            is_list: false,
            text: None,
            is_str: false,
            reported_at: None,
        });
        self.scopes.last_mut().expect("there is a scope").insert(name, ours);
    }

    /// Renames the arguments of a call. If it calls a subroutine, renames a copy of that, which sees none of the caller's
    /// variables.
    fn arguments_and_callee(&mut self, call: &mut ExprCall) {
        let called =
            super::path_ident(&call.func).and_then(|name| super::instances::position(self.subroutines, name));
        let Some(mut copy) = called.map(|at| self.subroutines[at].clone()) else {
            return call.args.iter_mut().for_each(|arg| self.visit_expr_mut(arg));
        };
        let given = self.take_closures(call, &mut copy);
        call.args.iter_mut().for_each(|arg| self.visit_expr_mut(arg));
        self.in_scopes(Vec::new(), |this| {
            copy.params.iter_mut().for_each(|param| this.bind_plainly(&mut param.pat));
            given.into_iter().for_each(|(name, closure)| this.bind_closure(name, closure));
            this.visit_block_mut(&mut copy.body);
        });
        self.name_use(call, copy);
    }

    /// Visits code that sees other variables than the current place, in a new scope.
    fn in_scopes(&mut self, scopes: Vec<BTreeMap<String, String>>, inner: impl FnOnce(&mut Self)) {
        let around = (std::mem::replace(&mut self.scopes, scopes), std::mem::take(&mut self.by_macros));
        self.scoped(inner);
        (self.scopes, self.by_macros) = around;
    }

    /// Gives a call a name of its own, which stands for this copy of a subroutine.
    fn name_use(&mut self, call: &mut ExprCall, copy: Subroutine) {
        let span = syn::spanned::Spanned::span(&call.func);
        let name = Ident::new(&format!("{}__use{}", unraw(&copy.name), self.uses.len()), span);
        *call.func = syn::parse_quote!(#name);
        self.uses.insert(name.to_string(), copy);
    }

    /// Visits the condition of an `if` or `while`. The code after it sees the variables of its `let`s.
    fn condition(&mut self, cond: &mut Expr) {
        match cond {
            Expr::Let(ExprLet { pat, expr, .. }) => {
                self.visit_expr_mut(expr);
                self.bind(pat);
            }
            Expr::Binary(binary) if matches!(binary.op, syn::BinOp::And(_)) => {
                self.condition(&mut binary.left);
                self.condition(&mut binary.right);
            }
            other => self.visit_expr_mut(other),
        }
    }
}

/// `Point { x }` becomes `Point { x: … }` once the value is no longer `x`.
pub(super) fn with_colon(field: &mut syn::FieldValue) {
    if let (None, syn::Member::Named(name)) = (field.colon_token, &field.member)
        && super::path_ident(&field.expr) != Some(name)
    {
        field.colon_token = Some(syn::Token![:](name.span()));
    }
}

impl VisitMut for Renamer<'_> {
    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        if self.closures.is_empty() || !self.use_closure(expr) {
            visit_mut::visit_expr_mut(self, expr);
        }
    }

    fn visit_block_mut(&mut self, block: &mut Block) {
        self.scoped(|this| {
            let suspends = super::build::block_suspends(block);
            let last = block.stmts.len().saturating_sub(1);
            for (at, mut stmt) in std::mem::take(&mut block.stmts).into_iter().enumerate() {
                // No statement comes after the value of a block.
                let is_value = at == last && matches!(stmt, Stmt::Expr(_, None));
                let given = if is_value { Vec::new() } else { format::given_to_macro(&stmt) };
                this.visit_stmt_mut(&mut stmt);

                let supposed = this.note_given(&stmt, &given);
                block.stmts.extend([stmt].into_iter().chain(supposed));
                if suspends {
                    this.declared_by_macro(given);
                }
            }
        });
    }

    fn visit_expr_await_mut(&mut self, awaited: &mut ExprAwait) {
        visit_mut::visit_expr_await_mut(self, awaited);
        self.by_macros.iter_mut().flat_map(BTreeMap::values_mut).for_each(|is_after| *is_after = true);
    }

    fn visit_local_mut(&mut self, local: &mut Local) {
        let borrows = local.init.as_ref().is_some_and(|init| is_borrow(super::unwrapped(&init.expr)));
        let is_mutable =
            local.init.as_ref().is_some_and(|init| is_mutable_borrow(super::unwrapped(&init.expr)));
        if let Some(init) = &mut local.init {
            self.visit_expr_mut(&mut init.expr);
            if let Some((_, diverge)) = &mut init.diverge {
                self.visit_expr_mut(diverge);
            }
        }
        let text = local.init.as_ref().and_then(|init| text_of(super::unwrapped(&init.expr)));
        let text = text.filter(|_| is_name(&local.pat));
        let before = self.vars.next_id();
        // With an `else`, a name alone may be a constant, or a variant.
        match &local.init {
            Some(init) if init.diverge.is_some() => self.bind(&mut local.pat),
            _ => self.bind_plainly(&mut local.pat),
        }
        if let [var] = self.vars.since_mut(before) {
            var.borrows |= borrows;
            var.borrows_mutably |= is_mutable;
            var.is_str = matches!(text, Some(syn::Lit::Str(_)));
            var.text = text.filter(|_| !var.mutable);
        }
    }

    fn visit_expr_closure_mut(&mut self, closure: &mut ExprClosure) {
        self.scoped(|this| {
            for input in &mut closure.inputs {
                this.bind_plainly(input);
            }
            this.visit_expr_mut(&mut closure.body);
        });
    }

    fn visit_arm_mut(&mut self, arm: &mut Arm) {
        self.scoped(|this| {
            this.bind(&mut arm.pat);
            this.visit_expr_mut(&mut arm.body);
        });
    }

    fn visit_expr_if_mut(&mut self, expr: &mut ExprIf) {
        self.scoped(|this| {
            this.condition(&mut expr.cond);
            this.visit_block_mut(&mut expr.then_branch);
        });
        if let Some((_, otherwise)) = &mut expr.else_branch {
            self.visit_expr_mut(otherwise);
        }
    }

    fn visit_expr_while_mut(&mut self, expr: &mut ExprWhile) {
        self.scoped(|this| {
            this.condition(&mut expr.cond);
            this.visit_block_mut(&mut expr.body);
        });
    }

    fn visit_expr_for_loop_mut(&mut self, expr: &mut ExprForLoop) {
        self.visit_expr_mut(&mut expr.expr);
        self.scoped(|this| {
            this.bind(&mut expr.pat);
            this.visit_block_mut(&mut expr.body);
        });
    }

    fn visit_expr_path_mut(&mut self, path: &mut ExprPath) {
        if path.qself.is_none() && path.path.leading_colon.is_none() && path.path.segments.len() == 1 {
            let ident = &mut path.path.segments[0].ident;
            let name = unraw(ident);
            if self.resolve(&name).is_none()
                && self.by_macros.iter().any(|names| names.get(&name) == Some(&true))
            {
                self.lost.push(ident.clone());
            }
            self.rename(ident);
        }
    }

    fn visit_expr_call_mut(&mut self, call: &mut ExprCall) {
        let Some(name) = format::macro_name(call) else {
            match super::callee(&call.func).map(unraw) {
                Some(callee) if self.callees.contains(&callee) => {
                    if let Some(ours) = self.resolve(&callee) {
                        let found = self.vars.ids().find(|&var| unraw(&self.vars[var].ident) == *ours);
                        self.hiding.extend(found);
                    }
                    if is_glue(&callee) {
                        self.unresolved.insert(callee.clone());
                    }
                    self.called.insert(callee);
                }
                _ => self.visit_expr_mut(&mut call.func),
            }
            return self.arguments_and_callee(call);
        };
        self.within(&name, |this| this.arguments(&name, call));
    }

    fn visit_expr_struct_mut(&mut self, expr: &mut ExprStruct) {
        visit_mut::visit_expr_struct_mut(self, expr);
        expr.fields.iter_mut().for_each(with_colon);
    }

    fn visit_macro_mut(&mut self, mac: &mut Macro) {
        let name = mac.path.segments.last().map(|segment| segment.ident.to_string()).unwrap_or_default();
        if name != "stringify" {
            self.within(&name, |this| {
                mac.tokens = this.tokens(std::mem::take(&mut mac.tokens), format::may_capture(&name));
            });
        }
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}
}
