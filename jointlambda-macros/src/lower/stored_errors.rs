//! Finds where an error that may have been stored reaches code that the macro cannot see, or that downcasts. An `anyhow::Error` or a
//! boxed error has lost its type by then. Only rustc knows which values hold such an error.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::Span;
use syn::{
    Expr, ExprCall, ExprForLoop, ExprLet, ExprMatch, ExprMethodCall, Item, Local, Macro, Pat, Path,
    spanned::Spanned, visit::Visit,
};

use super::{
    Lowered, Op, Outcomes, RegionId, VarId,
    downcasts::has_downcast,
    helpers::{Helper, Helpers, arguments_of, is_function, is_one_of, names_of, states_a_type, written},
    path_ident, walk,
};
use crate::{model::Model, params};

/// Methods whose result holds the errors of their receiver.
const KEEPING: &[&str] = &[
    "as_deref",
    "as_mut",
    "as_ref",
    "chain",
    "context",
    "enumerate",
    "err",
    "expect_err",
    "first",
    "get",
    "into_iter",
    "iter",
    "last",
    "next",
    "pop",
    "root_cause",
    "source",
    "take",
    "unwrap_err",
    "with_context",
    "zip",
];
/// Methods of `Result` that give the error to a closure.
const WITH_ERROR: &[&str] = &["inspect_err", "is_err_and", "map_err", "or_else", "unwrap_or_else"];
/// Methods of options and iterators that give an element to a closure.
const WITH_ELEMENT: &[&str] = &["all", "any", "filter", "find", "for_each", "is_none_or", "is_some_and"];
/// Other methods that do not ask for the type of their receiver or their arguments. The macro reports a downcast by itself.
const HARMLESS: &[&str] = &[
    "and",
    "append",
    "backtrace",
    "downcast",
    "downcast_mut",
    "downcast_ref",
    "extend",
    "fmt",
    "get_or_insert",
    "insert",
    "into",
    "is",
    "map_or",
    "ok_or",
    "or",
    "push",
    "push_back",
    "push_front",
    "replace",
    "then_some",
    "to_string",
    "unwrap_or",
];
/// How the paths of the functions begin that do not ask for it either.
const HARMLESS_OWNERS: &[&str] = &[
    "Arc",
    "Box",
    "Error",
    "ErrorChain",
    "Into",
    "Option",
    "Result",
    "ToString",
    "Vec",
    "anyhow",
    "core",
    "jointlambda",
    "std",
];

/// Where a value was read from storage.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    Variable(VarId),
    /// The result of a branch.
    Branch(RegionId),
    /// A parameter of a `#[function]` whose type is such an error.
    Parameter,
}

/// A stored value that gets out of the macro's sight.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Escape {
    pub(crate) origin: Origin,
    /// Whether this counts only if the value is the error itself. Any other value has methods that the macro does not know.
    pub(crate) is_receiver: bool,
}

/// The first place of each escape.
pub(crate) fn escapes(model: &Model, lowered: &Lowered) -> BTreeMap<Escape, Span> {
    let mut found = BTreeMap::new();
    let mut followed = Followed::new();

    for state in lowered.order.iter().map(|&state| &lowered.states[state]) {
        let stored =
            |&var: &VarId| (lowered.vars[var].ident.to_string(), Holder::of([Origin::Variable(var)]));
        let holders = state.live_in.iter().map(stored).collect();

        let mut tracker =
            Tracker { helpers: &model.seen_code, holders, followed: &mut followed, found: &mut found };
        walk::ops(lowered, state.seq).into_iter().for_each(|op| tracker.op(lowered, op));
    }

    let mut tracker = Tracker {
        helpers: &model.seen_code,
        holders: BTreeMap::new(),
        followed: &mut followed,
        found: &mut found,
    };
    for function in &model.functions {
        let errors =
            function.params.iter().enumerate().filter(|(_, param)| params::any_error(&param.ty).is_some());
        let body = model.seen_code.functions(&function.ident.to_string());

        for (at, param) in errors.filter(|_| !body.is_empty()) {
            tracker.passes(&Holder::of([Origin::Parameter]).with(Part::Error), body, at, param.ty.span());
        }
    }
    found
}

/// A value that may hold a stored error.
#[derive(Clone)]
struct Holder {
    origins: Vec<Origin>,
    part: Part,
}

/// How a value is related to the stored one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Whole,
    /// A tuple with one element from each origin.
    Tuple,
    /// The error in it.
    Error,
    /// Something that holds its errors.
    Holding,
    /// Another part, which holds an error only if it has an `Err`.
    Other,
}

/// Whether the parameter at a position gets out of sight in a helper: as an argument, and as a receiver.
type Followed = BTreeMap<(*const Helper, usize, Part), BTreeSet<bool>>;

struct Tracker<'a> {
    helpers: &'a Helpers,
    holders: BTreeMap<String, Holder>,
    followed: &'a mut Followed,
    found: &'a mut BTreeMap<Escape, Span>,
}

impl Holder {
    fn of(origins: impl IntoIterator<Item = Origin>) -> Self {
        Holder { origins: origins.into_iter().collect(), part: Part::Whole }
    }

    fn of_branches(outcomes: &Outcomes) -> Self {
        match outcomes {
            Outcomes::Map { region, .. } => Holder::of([Origin::Branch(*region)]).inner(),
            Outcomes::Tuple { regions, .. }
            | Outcomes::UntilErr { regions }
            | Outcomes::Winner { regions } => {
                let is_tuple = matches!(outcomes, Outcomes::Tuple { fallible: false, .. });
                let part = if is_tuple { Part::Tuple } else { Part::Holding };
                Holder::of(regions.iter().copied().map(Origin::Branch)).with(part)
            }
            Outcomes::Caught(_) | Outcomes::Waited(_) => Holder::of([]),
        }
    }

    fn with(self, part: Part) -> Self {
        Holder { part, ..self }
    }

    /// An element of this value, or a view of it.
    fn inner(self) -> Self {
        if self.part == Part::Other { self } else { self.with(Part::Holding) }
    }
}

impl Tracker<'_> {
    fn op(&mut self, lowered: &Lowered, op: &Op) {
        walk::visit_op(op, self);

        match op {
            Op::Branches { var, from } => {
                self.holders.insert(lowered.vars[*var].ident.to_string(), Holder::of_branches(from));
            }
            Op::Match { scrutinee, arms, .. } => {
                arms.iter().for_each(|(pat, _)| self.bind(pat, self.holder(scrutinee)));
            }
            _ => {}
        }
    }

    fn holder(&self, expr: &Expr) -> Option<Holder> {
        match written(expr) {
            Expr::Reference(inner) => self.holder(&inner.expr),
            Expr::Unary(inner) => self.holder(&inner.expr),
            Expr::Index(index) => self.holder(&index.expr).map(Holder::inner),
            // Of a `Result`, these give the value and not the error.
            Expr::MethodCall(call) if is_one_of(call, &["expect", "unwrap"]) => {
                match written(&call.receiver) {
                    Expr::MethodCall(inner) if is_one_of(inner, &["err", "source"]) => {
                        self.holder(&call.receiver)
                    }
                    _ => None,
                }
            }
            Expr::MethodCall(call) if is_one_of(call, &["expect_err", "root_cause", "unwrap_err"]) => {
                self.holder(&call.receiver).map(|holder| holder.with(Part::Error))
            }
            Expr::MethodCall(call) if call.method == "zip" => {
                let lists = std::iter::once(&*call.receiver).chain(&call.args);
                let origins = lists.filter_map(|list| self.holder(list)).flat_map(|holder| holder.origins);
                Some(Holder::of(origins).with(Part::Other))
            }
            Expr::MethodCall(call) if is_one_of(call, KEEPING) => {
                self.holder(&call.receiver).map(Holder::inner)
            }
            other => self.holders.get(&path_ident(other)?.to_string()).cloned(),
        }
    }

    /// Gives the names in a pattern their parts of a value.
    fn bind(&mut self, pat: &Pat, holder: Option<Holder>) {
        match pat {
            Pat::Ident(name) => match holder {
                Some(holder) => _ = self.holders.insert(name.ident.to_string(), holder),
                None => _ = self.holders.remove(&name.ident.to_string()),
            },
            Pat::TupleStruct(variant) => {
                let holder = holder.map(|holder| match names_of(&variant.path).last().map(String::as_str) {
                    Some("Err") => holder.with(Part::Error),
                    Some("Some") => holder.inner(),
                    _ => holder.with(Part::Other),
                });
                variant.elems.iter().for_each(|part| self.bind(part, holder.clone()));
            }
            Pat::Tuple(tuple) => {
                for (at, part) in tuple.elems.iter().enumerate() {
                    let element = |all: Holder| match all.part {
                        Part::Tuple if all.origins.len() == tuple.elems.len() => {
                            Holder::of([all.origins[at]])
                        }
                        _ => all.with(Part::Other),
                    };
                    self.bind(part, holder.clone().map(element));
                }
            }
            Pat::Reference(inner) => self.bind(&inner.pat, holder),
            Pat::Type(inner) => self.bind(&inner.pat, holder),
            Pat::Guard(inner) => self.bind(&inner.pat, holder),
            _ => {}
        }
    }

    fn escapes(&mut self, holder: &Holder, is_receiver: bool, span: Span) {
        for &origin in &holder.origins {
            self.found.entry(Escape { origin, is_receiver }).or_insert(span);
        }
    }

    /// Follows a value into some helpers. If there is no helper, code that the macro cannot see gets the value.
    fn passes(&mut self, holder: &Holder, helpers: &[Helper], at: usize, span: Span) {
        if helpers.is_empty() && holder.part != Part::Other {
            self.escapes(holder, false, span);
        }
        for helper in helpers {
            for is_receiver in self.follow(helper, at, holder.part) {
                self.escapes(holder, is_receiver, span);
            }
        }
    }

    fn passes_to_path(&mut self, holder: &Holder, path: &Path, at: usize) {
        let is_harmless =
            matches!(&names_of(path)[..], [owner, _, ..] if HARMLESS_OWNERS.contains(&&**owner));
        if is_function(path) && !is_harmless {
            self.passes(holder, self.helpers.at(path), at, path.span());
        }
    }

    fn follow(&mut self, helper: &Helper, at: usize, part: Part) -> BTreeSet<bool> {
        let key = (std::ptr::from_ref(helper), at, part);
        if let Some(known) = self.followed.get(&key) {
            return known.clone();
        }
        // A helper that calls itself adds nothing.
        self.followed.insert(key, BTreeSet::new());
        let (Some(param), Some(block)) = (helper.params.get(at), helper.block()) else {
            return BTreeSet::new();
        };

        let mut found = BTreeMap::new();
        let mut tracker = Tracker {
            helpers: self.helpers,
            holders: BTreeMap::new(),
            followed: self.followed,
            found: &mut found,
        };
        tracker.bind(param, Some(Holder::of([Origin::Parameter]).with(part)));
        tracker.visit_block(&block);

        let downcasts = (part != Part::Other && has_downcast(&helper.body)).then_some(false);
        let ways: BTreeSet<bool> =
            found.into_keys().map(|escape| escape.is_receiver).chain(downcasts).collect();
        self.followed.insert(key, ways.clone());
        ways
    }
}

impl<'ast> Visit<'ast> for Tracker<'_> {
    fn visit_expr_method_call(&mut self, call: &'ast ExprMethodCall) {
        self.visit_expr(&call.receiver);

        let span = call.method.span();
        let helpers = self.helpers.methods(&call.method.to_string());
        let receiver = self.holder(&call.receiver);
        let is_known = states_a_type(call) || is_one_of(call, KEEPING) || is_one_of(call, HARMLESS);

        if let Some(holder) = receiver.as_ref().filter(|_| !is_known) {
            match holder.part {
                _ if !helpers.is_empty() => self.passes(holder, helpers, 0, span),
                Part::Whole => self.escapes(holder, true, span),
                Part::Error => self.escapes(holder, false, span),
                Part::Tuple | Part::Holding | Part::Other => {}
            }
        }

        let given = receiver.map(|holder| match holder {
            holder if is_one_of(call, WITH_ERROR) => holder.with(Part::Error),
            holder if is_one_of(call, WITH_ELEMENT) => holder.inner(),
            holder => holder.with(Part::Other),
        });
        for (at, argument) in call.args.iter().enumerate() {
            match (written(argument), &given, self.holder(argument)) {
                (Expr::Closure(closure), ..) => {
                    closure.inputs.iter().for_each(|input| self.bind(input, given.clone()));
                }
                (Expr::Path(function), Some(given), None) => self.passes_to_path(given, &function.path, 0),
                (_, _, Some(holder)) if !is_known => self.passes(&holder, helpers, at + 1, span),
                _ => {}
            }
            self.visit_expr(argument);
        }
    }

    fn visit_expr_call(&mut self, call: &'ast ExprCall) {
        for (at, argument) in call.args.iter().enumerate() {
            if let (Expr::Path(callee), Some(holder)) = (written(&call.func), self.holder(argument)) {
                self.passes_to_path(&holder, &callee.path, at);
            }
            self.visit_expr(argument);
        }
        if !matches!(*call.func, Expr::Macro(_)) {
            self.visit_expr(&call.func);
        }
    }

    fn visit_local(&mut self, local: &'ast Local) {
        let Some(init) = &local.init else { return };

        self.visit_local_init(init);
        self.bind(&local.pat, self.holder(&init.expr));
    }

    fn visit_expr_let(&mut self, test: &'ast ExprLet) {
        self.visit_expr(&test.expr);
        self.bind(&test.pat, self.holder(&test.expr));
    }

    fn visit_expr_match(&mut self, choice: &'ast ExprMatch) {
        self.visit_expr(&choice.expr);
        let holder = self.holder(&choice.expr);

        for arm in &choice.arms {
            self.bind(&arm.pat, holder.clone());
            self.visit_arm(arm);
        }
    }

    fn visit_expr_for_loop(&mut self, looped: &'ast ExprForLoop) {
        self.visit_expr(&looped.expr);
        self.bind(&looped.pat, self.holder(&looped.expr).map(Holder::inner));
        self.visit_block(&looped.body);
    }

    fn visit_macro(&mut self, mac: &'ast Macro) {
        arguments_of(mac).iter().for_each(|argument| self.visit_expr(argument));
    }

    fn visit_item(&mut self, _: &'ast Item) {}
}
