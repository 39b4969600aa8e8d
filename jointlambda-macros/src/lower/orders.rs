//! Variables that are read from the first element to the last, and again after a call. A `HashMap` has another order
//! then, so that what was made of both would not fit together. Only rustc and the runtime know which parts are of such a type.
//!
//! Code that the macro cannot see may do anything with its arguments. Before a call it counts only if its result may be a list that
//! outlasts the call, because a lookup is far more common than a dependence on the order.

mod readings;

use std::collections::{BTreeMap, BTreeSet};

use quote::ToTokens;
use syn::{Type, visit::Visit};

use self::readings::{Cache, Reader, Reading};
use super::{List, Lowered, Op, Over, StateId, VarId, VarSet, flow::jumps_of, mentions::Mentions, walk};
use crate::{
    model::{Function, Model},
    params,
    subroutines::has_word,
};

/// The names in the types that cannot hold a list.
const SCALARS: &[&str] = &[
    "Option", "String", "bool", "char", "f32", "f64", "i8", "i16", "i32", "i64", "i128", "isize", "str",
    "u8", "u16", "u32", "u64", "u128", "usize",
];

/// A part of a variable that is read in order both before and after a call.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reread {
    pub(crate) var: VarId,
    /// The innermost field. It is empty for the whole variable.
    pub(crate) field: String,
    /// Whether anything inside that part may be read too.
    pub(crate) is_deep: bool,
    /// If the macro cannot see the first reading: the variable that keeps its result.
    pub(crate) kept_in: Option<VarId>,
    /// Whether the macro sees both readings.
    pub(crate) is_seen: bool,
}

/// What a state reads in order, and what follows the state.
#[derive(Default)]
struct Summary {
    /// All readings of each variable.
    all: BTreeSet<(VarId, Reading)>,
    /// Those whose result may outlast the state, each with the variable on whose type that depends.
    lasting: BTreeSet<(VarId, Reading, Option<VarId>)>,
    /// The next states, each with whether the variables are stored on the way.
    next: BTreeSet<(StateId, bool)>,
}

/// The parts of variables that may be read in order both before and after a call.
pub(crate) fn rereads(model: &Model, lowered: &Lowered) -> BTreeSet<Reread> {
    let mut cache = Cache::default();
    let live: VarSet = lowered.states.iter().flat_map(|state| &state.live_in).copied().collect();
    let stored: Vec<String> = live.iter().map(|&var| lowered.vars[var].ident.to_string()).collect();

    let summary = |state| {
        let mut reader = Reader::new(&model.seen_code, &mut cache);
        reader.stored = &stored;
        Summary::of(model, lowered, state, reader)
    };
    let states: List<StateId, Summary> = lowered.states.ids().map(summary).collect();

    let mut found = BTreeSet::new();
    for first in states.iter() {
        let read: VarSet = first.lasting.iter().map(|(var, ..)| *var).collect();

        for var in read {
            let later = later_readings(lowered, &states, first, var);
            for (_, before, kept_in) in first.lasting.iter().filter(|(other, ..)| *other == var) {
                found.extend(later.iter().filter_map(|after| Reread::of(var, before, after, *kept_in)));
            }
        }
    }
    found
}

/// The readings of a variable after it has been stored, for as long as it keeps the value that it has after the state `first`.
fn later_readings<'s>(
    lowered: &Lowered,
    states: &'s List<StateId, Summary>,
    first: &Summary,
    var: VarId,
) -> BTreeSet<&'s Reading> {
    let mut seen: BTreeSet<(StateId, bool)> = BTreeSet::new();
    let mut todo = first.next.clone();

    while let Some((state, is_stored)) = todo.pop_first() {
        if lowered.states[state].live_in.contains(&var) && seen.insert((state, is_stored)) {
            todo.extend(states[state].next.iter().map(|&(next, stores)| (next, is_stored || stores)));
        }
    }

    let after_calls = seen.into_iter().filter(|(_, is_stored)| *is_stored);
    let all = after_calls.flat_map(|(state, _)| &states[state].all);
    all.filter(|(other, _)| *other == var).map(|(_, reading)| reading).collect()
}

impl Reread {
    /// The part that two readings have in common.
    fn of(var: VarId, before: &Reading, after: &Reading, kept_in: Option<VarId>) -> Option<Self> {
        let (outer, inner) =
            if before.fields.len() <= after.fields.len() { (before, after) } else { (after, before) };
        let is_same = outer.fields == inner.fields;

        (is_same || outer.is_deep && inner.fields.starts_with(&outer.fields)).then(|| Reread {
            var,
            field: inner.fields.last().cloned().unwrap_or_default(),
            is_deep: outer.is_deep && inner.is_deep,
            kept_in,
            is_seen: before.is_seen && after.is_seen,
        })
    }
}

impl Summary {
    fn of(model: &Model, lowered: &Lowered, state: StateId, mut reader: Reader<'_>) -> Self {
        let ops = walk::ops(lowered, lowered.states[state].seq);
        let mut summary = Summary::default();
        let mut results = Results::default();

        ops.iter().for_each(|op| walk::visit_op(op, &mut reader.sorted));
        for op in ops {
            summary.add_successors(lowered, op);

            if let Op::Call { function, args, .. } = op {
                let function = &model.functions[*function];
                // The parameter of a batch function is a list of such arguments.
                let body = match function.placement.batch {
                    None => model.seen_code.functions(&function.ident.to_string()),
                    Some(_) => &[],
                };

                for (at, (arg, param)) in args.iter().zip(&function.params).enumerate() {
                    reader.visit_expr(arg);
                    let mut unseen = summary.take(lowered, &mut reader);
                    unseen.extend(results.in_variables(|| lowered.names.of_expr(arg)));
                    summary.keep(unseen.into_iter().filter(|_| !is_scalar(&param.ty)));

                    reader.passes(arg, body, at);
                    let unseen = summary.take(lowered, &mut reader);
                    summary.keep(unseen.into_iter().filter(|_| returns_list(function)));
                }
                continue;
            }

            reader.read_op(op);
            let unseen = summary.take(lowered, &mut reader);
            summary.keep(results.follow(lowered, op, unseen));
        }

        for (kept_in, unseen) in results.0 {
            summary.lasting.extend(unseen.into_iter().map(|(var, reading)| (var, reading, Some(kept_in))));
        }
        summary
    }

    fn add_successors(&mut self, lowered: &Lowered, op: &Op) {
        self.next.extend(jumps_of(op).iter().map(|&jump| (lowered.jumps[jump].target.state, false)));
        self.next.extend(match op {
            Op::Goto(target) => Some((target.state, false)),
            Op::Call { resume, .. } | Op::Wait { resume, .. } | Op::Fork { resume, .. } => {
                Some((*resume, true))
            }
            _ => None,
        });
    }

    /// Adds what the reader has found. Returns the readings by code that the macro cannot see, if they may give a list.
    fn take(&mut self, lowered: &Lowered, reader: &mut Reader<'_>) -> Unseen {
        let found =
            reader.found.drain(..).filter_map(|(name, reading)| Some((lowered.names.find(&name)?, reading)));
        let found: Vec<_> = found.collect();
        self.all.extend(found.iter().cloned());

        let (seen, unseen): (Unseen, Unseen) = found.into_iter().partition(|(_, reading)| reading.is_seen);
        self.keep(seen);
        unseen.into_iter().filter(|(_, reading)| !reading.is_per_element).collect()
    }

    fn keep(&mut self, readings: impl IntoIterator<Item = (VarId, Reading)>) {
        self.lasting.extend(readings.into_iter().map(|(var, reading)| (var, reading, None)));
    }
}

/// Readings by code that the macro cannot see.
type Unseen = BTreeSet<(VarId, Reading)>;

/// The variables that may hold the results of such readings.
#[derive(Default)]
struct Results(BTreeMap<VarId, Unseen>);

impl Results {
    fn in_variables(&self, mentions: impl FnOnce() -> Mentions) -> Unseen {
        if self.0.is_empty() {
            return Unseen::new();
        }
        mentions().reads.iter().filter_map(|var| self.0.get(var)).flatten().cloned().collect()
    }

    /// Follows the results of readings through an operation. Returns those that leave the state in another way than in a variable.
    fn follow(&mut self, lowered: &Lowered, op: &Op, mut unseen: Unseen) -> Unseen {
        if unseen.is_empty() && self.0.is_empty() {
            return unseen;
        }
        let names = &lowered.names;

        let mut mentions = match op {
            Op::Glue(stmt) => names.of_stmt(stmt),
            Op::LetElse { local, .. } => names.of_local(local),
            Op::If { cond: expr, .. } | Op::Match { scrutinee: expr, .. } => names.of_expr(expr),
            Op::Fork { over: Over::Items { items, .. }, .. } => {
                return &unseen | &self.in_variables(|| names.of_expr(items));
            }
            Op::Value(expr) | Op::Return(expr) => {
                return &unseen | &self.in_variables(|| names.of_expr(expr));
            }
            _ => return Unseen::new(),
        };
        if let Op::Match { arms, .. } = op {
            mentions.binds.extend(arms.iter().flat_map(|(pat, _)| names.of_pat(pat).binds));
        }

        let changed = mentions.reads.iter().filter(|var| lowered.vars[**var].mutable);
        let targets: Vec<VarId> = changed.chain(&mentions.binds).chain(&mentions.assigns).copied().collect();
        unseen.extend(self.in_variables(|| mentions));

        for target in targets {
            self.0
                .entry(target)
                .or_default()
                .extend(unseen.iter().filter(|(var, _)| *var != target).cloned());
        }
        Unseen::new()
    }
}

fn is_scalar(ty: &Type) -> bool {
    match params::unwrapped(ty) {
        Type::Reference(reference) => is_scalar(&reference.elem),
        Type::Path(path) => {
            let is_named =
                path.path.segments.last().is_some_and(|last| SCALARS.iter().any(|name| last.ident == name));
            is_named && params::in_option(ty).is_none_or(is_scalar)
        }
        _ => false,
    }
}

fn returns_list(function: &Function) -> bool {
    function
        .written_types
        .last()
        .is_some_and(|output| has_word(&output.to_token_stream(), &["Vec", "VecDeque"]))
}
