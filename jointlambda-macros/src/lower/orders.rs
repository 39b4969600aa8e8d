//! Variables that are read from the first element to the last, and again after a call. A `HashMap` has another order
//! then, so that what was made of both would not fit together. Only rustc knows which variables are of such a type.
//!
//! Also variables that are advanced as iterators: a `RangeInclusive` in one forgets that it has ended.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::ToTokens;
use syn::{
    Expr, ExprCall, ExprForLoop, ExprMethodCall, Item,
    visit::{self, Visit},
};

use super::{List, Lowered, Op, Over, SeqId, StateId, VarId, VarSet, flow::jumps_of, unwrapped};

/// Methods that go through all elements.
const IN_ORDER: &[&str] = &[
    "drain",
    "into_iter",
    "into_keys",
    "into_values",
    "iter",
    "iter_mut",
    "keys",
    "retain",
    "values",
    "values_mut",
];

/// The variables that may be read both before and after a call.
pub(crate) fn read_again(lowered: &Lowered) -> VarSet {
    before_and_after(lowered, |reading| reading.vars.clone(), |reading| reading.vars.clone())
}

/// Methods whose result does not depend on the order of a map or a set.
const BY_KEY: &[&str] = &[
    "clone",
    "contains",
    "contains_key",
    "entry",
    "extend",
    "get",
    "get_mut",
    "insert",
    "is_empty",
    "len",
    "remove",
];

/// The variables that a method or a helper gets after a call, and that one of these or a function has got before. The macro cannot see
/// whether such code goes through a `HashMap` in them.
pub(crate) fn used_again(lowered: &Lowered) -> VarSet {
    before_and_after(lowered, |reading| &reading.passed | &reading.sent, |reading| reading.passed.clone())
}

fn before_and_after(
    lowered: &Lowered,
    before: fn(&Reading<'_>) -> VarSet,
    after: fn(&Reading<'_>) -> VarSet,
) -> VarSet {
    let states = lowered.states.map(|state| {
        let mut reading = Reading::of(lowered);
        reading.seq(state.seq);
        reading
    });
    let mut again = VarSet::new();
    let later = lowered.states.ids().map(|state| &after(&states[state]) & &lowered.states[state].live_in);
    let later: List<StateId, VarSet> = later.collect();
    let candidates: VarSet = later.iter().flatten().copied().collect();

    for first in states.iter() {
        let earlier = &before(first) & &candidates;
        if earlier.is_subset(&again) {
            continue;
        }

        let (mut seen, mut todo) = (BTreeSet::new(), first.next.clone());
        while let Some(state) = todo.pop_first() {
            if seen.insert(state) {
                again.extend(later[state].intersection(&earlier));
                todo.extend(&states[state].next);
            }
        }
    }
    again
}

/// Methods that advance an iterator in place.
const ADVANCING: &[&str] = &[
    "all",
    "any",
    "by_ref",
    "find",
    "find_map",
    "next",
    "next_back",
    "nth",
    "nth_back",
    "position",
    "try_fold",
    "try_for_each",
];

/// The variables that are advanced as an iterator, or have a part that is: directly, or by a method in `methods`.
pub(crate) fn advanced(lowered: &Lowered, methods: &BTreeSet<String>) -> VarSet {
    let states = lowered.states.iter().map(|state| {
        let mut reading = Reading::of(lowered);
        reading.seq(state.seq);
        reading.receivers
    });
    let is_advancing = |method: &String| ADVANCING.contains(&&**method) || methods.contains(method);
    states
        .flatten()
        .filter(|(var, method)| lowered.vars[*var].mutable && is_advancing(method))
        .map(|(var, _)| var)
        .collect()
}

/// The names of the methods in these items that advance an iterator in a field of `self`.
pub(crate) fn advancing_methods(items: impl Iterator<Item = TokenStream>) -> BTreeSet<String> {
    let impls = items.filter_map(|item| syn::parse2::<syn::ItemImpl>(item).ok());
    let methods = impls.flat_map(|item| item.items).filter_map(|item| match item {
        syn::ImplItem::Fn(method) => Some(method),
        _ => None,
    });
    let advances = |method: &syn::ImplItemFn| {
        let body = method.block.to_token_stream().to_string().replace(char::is_whitespace, "");
        body.split("self.").skip(1).any(|after| {
            let place = after.split('(').next().unwrap_or_default();
            place.split_once('.').is_some_and(|(_, method)| ADVANCING.contains(&method))
        })
    };
    methods.filter(advances).map(|method| method.sig.ident.to_string()).collect()
}

/// What a state reads in order, and the states that can follow it.
struct Reading<'a> {
    lowered: &'a Lowered,
    vars: VarSet,
    /// The variables that code outside of the workflow function gets, or whose fields are read in order.
    passed: VarSet,
    /// The variables that a `#[function]` gets.
    sent: VarSet,
    next: BTreeSet<StateId>,
    /// The variables that methods are called on, or on their fields. A `for` over `&mut` counts as `next`.
    receivers: Vec<(VarId, String)>,
}

impl<'a> Reading<'a> {
    fn of(lowered: &'a Lowered) -> Self {
        Reading {
            lowered,
            vars: VarSet::new(),
            passed: VarSet::new(),
            sent: VarSet::new(),
            next: BTreeSet::new(),
            receivers: Vec::new(),
        }
    }

    fn receives(&mut self, place: &Expr, method: String) {
        match unwrapped(place) {
            Expr::Field(field) => self.receives(&field.base, method),
            Expr::Reference(reference) => self.receives(&reference.expr, method),
            root => self.receivers.extend(self.lowered.names.of_path(root).map(|var| (var, method))),
        }
    }

    fn seq(&mut self, seq: SeqId) {
        let lowered = self.lowered;
        for op in &lowered.seqs[seq].ops {
            self.op(op);
            self.next.extend(jumps_of(op).iter().map(|&jump| lowered.jumps[jump].target.state));
        }
    }

    fn op(&mut self, op: &Op) {
        match op {
            Op::Glue(stmt) => self.visit_stmt(stmt),
            Op::LetElse { local, otherwise } => {
                self.visit_local(local);
                self.seq(*otherwise);
            }
            Op::If { cond, then, otherwise, .. } => {
                self.visit_expr(cond);
                self.seq(*then);
                self.seq(*otherwise);
            }
            Op::Match { scrutinee, arms, .. } => {
                self.visit_expr(scrutinee);
                arms.iter().for_each(|(_, seq)| self.seq(*seq));
            }
            Op::Block { body, .. } => self.seq(*body),
            Op::Goto(target) => _ = self.next.insert(target.state),
            Op::Call { args, resume, .. } => {
                args.iter().for_each(|arg| self.visit_expr(arg));
                self.sent.extend(args.iter().filter_map(|arg| whole(self.lowered, arg)));
                self.next.insert(*resume);
            }
            Op::Wait { on, resume, .. } => {
                self.visit_expr(on);
                self.next.insert(*resume);
            }
            Op::Fork { over, resume, .. } => {
                match over {
                    Over::Items { items, branch, .. } => {
                        self.visit_expr(items);
                        self.seq(*branch);
                    }
                    Over::Branches(branches) => branches.iter().for_each(|&branch| self.seq(branch)),
                }
                self.next.insert(*resume);
            }
            Op::Value(expr) | Op::Return(expr) => self.visit_expr(expr),
            Op::Outcome { .. } | Op::Branches { .. } | Op::BeginTurn(_) => {}
        }
    }

    fn read(&mut self, expr: &Expr) {
        let expr = match unwrapped(expr) {
            Expr::Reference(reference) => unwrapped(&reference.expr),
            other => other,
        };
        self.vars.extend(self.lowered.names.of_path(expr));

        let mut root = expr;
        while let Expr::Field(field) = root {
            root = unwrapped(&field.base);
        }
        self.passed.extend(self.lowered.names.of_path(root));
    }
}

/// The variable that an argument is, borrows or clones.
fn whole(lowered: &Lowered, argument: &Expr) -> Option<VarId> {
    match unwrapped(argument) {
        Expr::Reference(reference) => whole(lowered, &reference.expr),
        Expr::MethodCall(call) if call.method == "clone" => whole(lowered, &call.receiver),
        other => lowered.names.of_path(other),
    }
}

impl<'ast> Visit<'ast> for Reading<'_> {
    fn visit_expr_method_call(&mut self, call: &'ast ExprMethodCall) {
        self.receives(&call.receiver, call.method.to_string());
        if IN_ORDER.iter().any(|name| call.method == name) {
            self.read(&call.receiver);
        } else if !BY_KEY.iter().any(|name| call.method == name) {
            self.passed.extend(whole(self.lowered, &call.receiver));
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_expr_call(&mut self, call: &'ast ExprCall) {
        // A macro is parsed as a call, and `Ok` or `Some` only wraps a value.
        if matches!(&*call.func, Expr::Path(path) if path.path.segments.last().is_some_and(|last| last.ident.to_string().starts_with(char::is_lowercase)))
        {
            self.passed.extend(call.args.iter().filter_map(|arg| whole(self.lowered, arg)));
        }
        visit::visit_expr_call(self, call);
    }

    fn visit_expr_for_loop(&mut self, looped: &'ast ExprForLoop) {
        self.read(&looped.expr);
        if matches!(unwrapped(&looped.expr), Expr::Reference(to) if to.mutability.is_some()) {
            self.receives(&looped.expr, "next".to_owned());
        }
        visit::visit_expr_for_loop(self, looped);
    }

    fn visit_item(&mut self, _: &'ast Item) {}
}
