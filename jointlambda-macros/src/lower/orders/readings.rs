//! Finds the places in a piece of code whose elements it goes through, unless the order cannot matter. It follows the calls of helpers.

use std::collections::{BTreeMap, BTreeSet};

use quote::ToTokens;
use syn::{
    Block, Expr, ExprCall, ExprForLoop, ExprLet, ExprMatch, ExprMethodCall, Item, Local, Macro, Member, Pat,
    Stmt,
    visit::{self, Visit},
};

use crate::{
    lower::{
        Op, Over,
        helpers::{Helper, Helpers, arguments_of, is_function, is_one_of, states_a_type, written},
        is_compound, path_ident, walk,
    },
    subroutines::has_word,
};

/// Methods that go through all elements.
const IN_ORDER: &[&str] =
    &["drain", "into_iter", "into_keys", "into_values", "iter", "iter_mut", "keys", "values", "values_mut"];
/// Methods that go through all elements of their argument.
const OVER_ARGUMENT: &[&str] = &["chain", "extend", "zip"];
/// Methods that return the same value.
const SAME: &[&str] =
    &["as_deref", "as_mut", "as_ref", "clone", "cloned", "expect", "take", "to_owned", "unwrap"];
/// Methods that return one element.
const ELEMENT: &[&str] =
    &["entry", "first", "get", "get_mut", "last", "or_default", "or_insert", "pop", "remove"];
/// Other methods whose result does not depend on the order of a map or a set.
const BY_KEY: &[&str] = &[
    "clear",
    "contains",
    "contains_key",
    "extend",
    "insert",
    "is_empty",
    "is_none",
    "is_some",
    "len",
    "push",
    "retain",
];
/// Adapters that treat each element by itself.
const POINTWISE: &[&str] = &["cloned", "copied", "filter", "filter_map", "flat_map", "flatten", "map"];
/// Methods that give the same for the elements in any order.
const COMMUTATIVE: &[&str] = &["all", "any", "count", "max", "min", "product", "sum"];
/// Collections that forget in which order they were filled.
const UNORDERED: &[&str] = &["BTreeMap", "BTreeSet", "HashMap", "HashSet"];

/// A part of a value that is read in order.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reading {
    /// The named fields that lead to it.
    pub(super) fields: Vec<String>,
    /// Whether something inside that part is read, such as one of its elements.
    pub(super) is_deep: bool,
    /// Whether the macro sees the code. Otherwise that code only gets the value.
    pub(super) is_seen: bool,
    /// Whether the code is called for one element of another collection, so that its result is no list in this order.
    pub(super) is_per_element: bool,
}

/// A variable, and a part of it.
type Place = (String, Reading);

/// What each helper reads of the parameter at a position.
pub(super) type Cache = BTreeMap<(*const Helper, usize), BTreeSet<Reading>>;

/// The variables that the code sorts.
#[derive(Default)]
pub(super) struct Sorted(BTreeSet<String>);

pub(super) struct Reader<'a> {
    helpers: &'a Helpers,
    cache: &'a mut Cache,
    /// The names that patterns have given to places.
    aliases: BTreeMap<String, Place>,
    /// The variables that are stored by themselves, and so are no alias.
    pub(super) stored: &'a [String],
    pub(super) sorted: Sorted,
    pub(super) found: Vec<Place>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(helpers: &'a Helpers, cache: &'a mut Cache) -> Self {
        Reader {
            helpers,
            cache,
            aliases: BTreeMap::new(),
            stored: &[],
            sorted: Sorted::default(),
            found: Vec::new(),
        }
    }

    pub(super) fn read_op(&mut self, op: &Op) {
        walk::visit_op(op, self);

        match op {
            Op::Match { scrutinee, arms, .. } => {
                arms.iter().for_each(|(pat, _)| self.bind(pat, self.place(scrutinee)))
            }
            Op::Fork { over: Over::Items { items, pat, .. }, .. } => {
                self.reads(items);
                self.bind(pat, self.element(items));
            }
            _ => {}
        }
    }

    /// Notes what some helpers read of their argument at a position. If there is no helper, code that the macro cannot see gets it.
    pub(super) fn passes(&mut self, argument: &Expr, helpers: &[Helper], at: usize) {
        let Some((root, outer)) = self.place(argument) else { return };
        if helpers.is_empty() {
            return self.found.push((root, Reading { is_deep: true, is_seen: false, ..outer }));
        }

        for helper in helpers {
            for inner in self.read_by(helper, at) {
                let is_deep = inner.is_deep || outer.is_deep && inner.fields.is_empty();
                let fields = [&outer.fields[..], &inner.fields].concat();
                self.found.push((root.clone(), Reading { fields, is_deep, ..inner }));
            }
        }
    }

    fn read_by(&mut self, helper: &Helper, at: usize) -> BTreeSet<Reading> {
        /// No variable has this name.
        const PARAMETER: &str = "";

        let key = (std::ptr::from_ref(helper), at);
        if let Some(known) = self.cache.get(&key) {
            return known.clone();
        }
        // A helper that calls itself adds nothing.
        self.cache.insert(key, BTreeSet::new());
        let (Some(param), Some(block)) = (helper.params.get(at), helper.block()) else {
            return BTreeSet::new();
        };

        let mut reader = Reader::new(self.helpers, self.cache);
        reader.bind(param, Some((PARAMETER.to_owned(), Reading::default())));
        reader.sorted.visit_block(&block);
        reader.visit_block(&block);

        let own = reader.found.into_iter().filter(|(root, _)| root == PARAMETER);
        let own: BTreeSet<_> = own.map(|(_, reading)| reading).collect();
        self.cache.insert(key, own.clone());
        own
    }

    /// Notes that the code goes through the elements of an expression.
    fn reads(&mut self, expr: &Expr) {
        self.found.extend(self.place(expr).map(|(root, part)| (root, Reading { is_seen: true, ..part })));
    }

    /// The place that an expression is, borrows or clones.
    fn place(&self, expr: &Expr) -> Option<Place> {
        match written(expr) {
            Expr::Reference(inner) => self.place(&inner.expr),
            Expr::Unary(inner) if matches!(inner.op, syn::UnOp::Deref(_)) => self.place(&inner.expr),
            Expr::Try(inner) => self.place(&inner.expr),
            Expr::Field(field) => self.place(&field.base).map(|place| member(place, &field.member)),
            Expr::Index(index) => self.place(&index.expr).map(inside),
            Expr::MethodCall(call) if is_one_of(call, SAME) => self.place(&call.receiver),
            Expr::MethodCall(call) if is_one_of(call, ELEMENT) => self.place(&call.receiver).map(inside),
            other => {
                let name = path_ident(other)?.to_string();
                Some(self.aliases.get(&name).cloned().unwrap_or((name, Reading::default())))
            }
        }
    }

    /// The place of the elements of a collection, or of an iterator over one.
    fn element(&self, expr: &Expr) -> Option<Place> {
        self.place(expr).map(inside).or_else(|| match written(expr) {
            Expr::MethodCall(call) if self.helpers.methods(&call.method.to_string()).is_empty() => {
                let is_iterator = is_one_of(call, IN_ORDER) || self.place(&call.receiver).is_none();
                self.element(&call.receiver).filter(|_| is_iterator && call.method != "map")
            }
            _ => None,
        })
    }

    /// Makes the names in a pattern stand for the parts of a place.
    fn bind(&mut self, pat: &Pat, place: Option<Place>) {
        match pat {
            Pat::Ident(name) => match place.filter(|_| !self.stored.contains(&name.ident.to_string())) {
                Some(place) => _ = self.aliases.insert(name.ident.to_string(), place),
                None => _ = self.aliases.remove(&name.ident.to_string()),
            },
            Pat::Struct(parts) => {
                for field in &parts.fields {
                    self.bind(&field.pat, place.clone().map(|place| member(place, &field.member)));
                }
            }
            Pat::Tuple(syn::PatTuple { elems, .. }) | Pat::TupleStruct(syn::PatTupleStruct { elems, .. }) => {
                elems.iter().for_each(|part| self.bind(part, place.clone()));
            }
            Pat::Reference(inner) => self.bind(&inner.pat, place),
            Pat::Type(inner) => self.bind(&inner.pat, place),
            Pat::Guard(inner) => self.bind(&inner.pat, place),
            _ => {}
        }
    }

    /// Visits an iterator whose order does not matter.
    fn in_any_order(&mut self, expr: &Expr) {
        match written(expr) {
            Expr::MethodCall(call)
                if is_one_of(call, POINTWISE) || is_one_of(call, IN_ORDER) || call.method == "collect" =>
            {
                self.in_any_order(&call.receiver);
                self.arguments(call);
            }
            other => self.visit_expr(other),
        }
    }

    /// Visits the arguments of a method. A closure among them gets the elements of the receiver.
    fn arguments(&mut self, call: &ExprMethodCall) {
        for argument in &call.args {
            if let Expr::Closure(closure) = written(argument) {
                closure.inputs.iter().for_each(|input| self.bind(input, self.element(&call.receiver)));
            }

            let earlier = self.found.len();
            self.visit_expr(argument);

            if matches!(written(argument), Expr::Closure(_)) || is_one_of(call, &["insert", "push"]) {
                self.found[earlier..].iter_mut().for_each(|(_, reading)| reading.is_per_element = true);
            }
        }
    }
}

impl<'ast> Visit<'ast> for Reader<'_> {
    fn visit_expr_method_call(&mut self, call: &'ast ExprMethodCall) {
        let helpers = self.helpers.methods(&call.method.to_string());
        let collects_unordered =
            call.method == "collect" && has_word(&call.turbofish.to_token_stream(), UNORDERED);

        if helpers.is_empty() && (collects_unordered || is_one_of(call, COMMUTATIVE)) {
            self.in_any_order(&call.receiver);
            return self.arguments(call);
        }

        if states_a_type(call) {
            return self.arguments(call);
        }

        let is_known =
            [SAME, ELEMENT, BY_KEY, IN_ORDER, OVER_ARGUMENT].iter().any(|names| is_one_of(call, names));
        if !is_known || !helpers.is_empty() {
            let all = std::iter::once(&*call.receiver).chain(&call.args);
            all.enumerate().for_each(|(at, argument)| self.passes(argument, helpers, at));
        }

        if is_one_of(call, IN_ORDER) {
            self.reads(&call.receiver);
        } else if is_one_of(call, OVER_ARGUMENT) {
            call.args.iter().for_each(|argument| self.reads(argument));
        } else if call.method == "flatten" {
            let inner = self.element(&call.receiver);
            self.found.extend(inner.map(|(root, part)| (root, Reading { is_seen: true, ..part })));
        }

        self.visit_expr(&call.receiver);
        self.arguments(call);
    }

    fn visit_expr_call(&mut self, call: &'ast ExprCall) {
        if let Expr::Path(callee) = written(&call.func) {
            let helpers = self.helpers.at(&callee.path);
            let name = callee.path.segments.last().map(|last| last.ident.to_string()).unwrap_or_default();

            for (at, argument) in call.args.iter().enumerate() {
                // A `for` loop with calls gives its list to `each`.
                if helpers.is_empty() && matches!(&*name, "each" | "from_iter") {
                    self.reads(argument);
                } else if is_function(&callee.path) {
                    self.passes(argument, helpers, at);
                }
            }
        }
        call.args.iter().for_each(|argument| self.visit_expr(argument));
        if !matches!(*call.func, Expr::Macro(_)) {
            self.visit_expr(&call.func);
        }
    }

    fn visit_expr_for_loop(&mut self, looped: &'ast ExprForLoop) {
        if only_accumulates(&looped.body) {
            self.in_any_order(&looped.expr);
        } else {
            self.reads(&looped.expr);
            self.visit_expr(&looped.expr);
        }

        self.bind(&looped.pat, self.element(&looped.expr));
        self.visit_block(&looped.body);
    }

    fn visit_local(&mut self, local: &'ast Local) {
        let Some(init) = &local.init else { return };
        let (name, is_unordered) = match &local.pat {
            Pat::Type(typed) => (&*typed.pat, has_word(&typed.ty.to_token_stream(), UNORDERED)),
            pat => (pat, false),
        };

        if is_unordered || matches!(name, Pat::Ident(name) if self.sorted.0.contains(&name.ident.to_string()))
        {
            self.in_any_order(&init.expr);
        } else {
            self.visit_expr(&init.expr);
        }
        if let Some((_, otherwise)) = &init.diverge {
            self.visit_expr(otherwise);
        }
        self.bind(&local.pat, self.place(&init.expr));
    }

    fn visit_expr_let(&mut self, test: &'ast ExprLet) {
        self.visit_expr(&test.expr);
        self.bind(&test.pat, self.place(&test.expr));
    }

    fn visit_expr_match(&mut self, choice: &'ast ExprMatch) {
        self.visit_expr(&choice.expr);
        let place = self.place(&choice.expr);

        for arm in &choice.arms {
            self.bind(&arm.pat, place.clone());
            self.visit_arm(arm);
        }
    }

    fn visit_macro(&mut self, mac: &'ast Macro) {
        arguments_of(mac).iter().for_each(|argument| self.visit_expr(argument));
    }

    fn visit_item(&mut self, _: &'ast Item) {}
}

impl<'ast> Visit<'ast> for Sorted {
    fn visit_expr_method_call(&mut self, call: &'ast ExprMethodCall) {
        if call.method.to_string().starts_with("sort") {
            self.0.extend(path_ident(&call.receiver).map(ToString::to_string));
        }
        visit::visit_expr_method_call(self, call);
    }
}

fn member((root, mut part): Place, member: &Member) -> Place {
    if let Member::Named(name) = member {
        part.fields.push(name.to_string());
        part.is_deep = false;
    }
    (root, part)
}

fn inside((root, part): Place) -> Place {
    (root, Reading { is_deep: true, ..part })
}

/// Whether the body of a loop only adds to numbers and maps, so that the order of its turns does not matter.
fn only_accumulates(body: &Block) -> bool {
    body.stmts.iter().all(|stmt| match stmt {
        // A text is appended as a borrow.
        Stmt::Expr(Expr::Binary(binary), _) => {
            is_compound(&binary.op) && !matches!(*binary.right, Expr::Reference(_))
        }
        Stmt::Expr(Expr::MethodCall(call), _) => call.method == "insert",
        Stmt::Expr(Expr::If(choice), _) => {
            choice.else_branch.is_none() && only_accumulates(&choice.then_branch)
        }
        _ => false,
    })
}
