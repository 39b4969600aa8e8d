//! Turns the workflow function's body into a machine: states of straight-line glue, joined by calls.
//!
//! The workflow function is an ordinary `async fn`, and is emitted as written, so rustc checks every type in it. The glue beside
//! it is the same code, cut at its calls. The tests compare distributed runs with a *direct call* of that function.
//!
//! The passes, in order. Each finishes before the next begins:
//! 1. macros are parsed into their arguments, [`sugar`] rewrites forms that have another spelling, [`instances`] resolves
//!    methods and generics, and [`hidden`] and [`items`] make sure that a name means one thing;
//! 2. [`rules`] refuses what only this crate can refuse in the body, with all errors at once;
//! 3. [`rename`] gives every binding a unique name, and each use of a subroutine its own copy of the body;
//! 4. [`build`] turns control flow around calls into states; everything else stays as written;
//! 5. [`live`] finds the variables that live across calls, and [`loans`] those that a branch changes;
//! 6. [`flow`] and [`lines`] find what can follow each call, and which calls run as one instance.
//!
//! Nothing here emits tokens of the expansion: `expand` does that.

mod arm;
mod build;
mod changes;
mod children;
mod compensations;
mod constructs;
mod downcasts;
mod flow;
mod format;
mod helpers;
mod hidden;
mod ids;
mod imported;
mod instances;
mod items;
mod iterators;
mod lines;
mod live;
mod loans;
mod mentions;
mod methods;
mod orders;
mod parts;
mod rename;
mod restore;
mod rules;
mod shadows;
mod stored_errors;
mod subroutines;
mod sugar;
mod topics;
pub(crate) mod uneven;
mod waits;
mod walk;

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{Ident, Span};
use syn::{Expr, Item, Local, Pat, Stmt, Type};

pub(crate) use arm::{Arm, arm_of, declared_by, mentioned_in};
pub(crate) use children::is_result_of_child;
pub(crate) use constructs::{Bound, Wait, Word, is_sleep, is_word, slept};
pub(crate) use downcasts::{downcast, downcasting};
pub(crate) use format::{captures, evaluates, is_of_std};
pub(crate) use helpers::Helpers;
pub(crate) use ids::{JumpId, List, NodeId, RegionId, SeqId, StateId, VarId};
pub(crate) use imported::ImportedMacros;
pub(crate) use iterators::{advanced, advancing_methods};
pub(crate) use lines::{Needs, needs};
pub(crate) use live::{of_fork, of_region};
pub(crate) use loans::held;
pub(crate) use mentions::jump_of;
pub(crate) use methods::reading_methods;
pub(crate) use orders::{Reread, rereads};
pub(crate) use parts::partly_moved;
pub(crate) use restore::restored_names;
pub(crate) use shadows::{Given, Guard};
pub(crate) use stored_errors::{Escape, Origin, escapes};
pub(crate) use waits::Waits;

use self::{
    instances::Subroutine,
    rename::{Renamed, Shadows},
};
use crate::{diagnostics::Diagnostics, model::Model};

pub(crate) type VarSet = BTreeSet<VarId>;

/// The lowered workflow function.
#[derive(Debug, Default)]
pub(crate) struct Lowered {
    pub(crate) states: List<StateId, State>,
    /// The states in source order. rustc learns the types of variables in this order.
    pub(crate) order: Vec<StateId>,
    pub(crate) seqs: List<SeqId, Seq>,
    pub(crate) vars: List<VarId, Var>,
    pub(crate) regions: List<RegionId, Region>,
    pub(crate) nodes: List<NodeId, Node>,
    pub(crate) jumps: List<JumpId, Jump>,
    /// The nodes that a run may begin with.
    pub(crate) first: Vec<NodeId>,
    pub(crate) outline: Vec<Outline>,
    /// Items declared at the beginning of the body, visible in every state.
    pub(crate) items: Vec<Item>,
    /// The lists that `for` loops with calls run over, without ranges.
    lists: Vec<Expr>,
    /// The words of the language as they are written in the body.
    pub(crate) words: Vec<(Word, Expr)>,
    /// The paths of `race!` and `try_join!` that were taken for ours, although the imports do not say so.
    pub(crate) assumed_macros: Vec<syn::Path>,
    /// The types of the answers from outside, each once.
    pub(crate) answers: Vec<Type>,
    /// The workflow that each child's node starts.
    pub(crate) children: Vec<(NodeId, Type)>,
    /// Whether it awaits `add_compensation`.
    pub(crate) has_compensations: bool,
    /// The constants of the topics that are opened.
    pub(crate) topics: Vec<Ident>,
    /// The positions in [`Model::declared`] of the subroutines.
    pub(crate) inlined: BTreeSet<usize>,
    /// How many uses of subroutines rustc compares with a call.
    pub(crate) compared: usize,
    /// The fan-ins whose failure is a value.
    pub(crate) catches: Vec<NodeId>,
    /// For each `move` block or closure: the variables that it changes, and the state after it.
    copies: Vec<(VarSet, StateId, Span)>,
    /// The variables of `show(…)`.
    pub(crate) shown: VarSet,
    /// The results of children that a function returns as they are. It may have another type of error.
    pub(crate) returned: BTreeSet<Ident>,
    /// The variables that macros get, and may declare again.
    pub(crate) guarded: BTreeMap<Given, Guard>,
    /// For a lock file.
    pub(crate) labels: build::Labels,
    /// The longest wait that is written as a literal, or the sleeps of every run if those take longer, in milliseconds.
    pub(crate) longest_wait_ms: u64,
    /// For each node that takes time.
    lengths: BTreeMap<NodeId, waits::Length>,
    /// The names that mean a variable in one place, and something else in another.
    ambiguous: BTreeSet<String>,
    /// The variables by name.
    names: mentions::Names,
}

impl Lowered {
    /// Whether the states of a region hold a variable, and may change it.
    pub(crate) fn owns(&self, region: RegionId, var: VarId) -> bool {
        self.vars[var].region == region || self.regions[region].loans.contains(&var)
    }

    /// The functions that no node calls.
    pub(crate) fn uncalled(&self, model: &Model) -> Vec<Ident> {
        let called: BTreeSet<_> = self
            .nodes
            .iter()
            .filter_map(|node| match node.kind {
                NodeKind::Call { function, .. } => Some(function),
                NodeKind::Join { .. } => None,
            })
            .collect();
        let all = model.functions.iter().enumerate();
        all.filter(|(at, _)| !called.contains(at)).map(|(_, function)| function.ident.clone()).collect()
    }
}

/// A place where glue begins: the start, after an outcome, a merge, the head of a loop.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) seq: SeqId,
    pub(crate) region: RegionId,
    pub(crate) live_in: VarSet,
    /// The variables that the commit before it keeps for `show(…)`.
    shown: VarSet,
    /// Set inside a `catch` around a block or a subroutine.
    pub(crate) handler: Option<Handler>,
}

/// Where a failure inside a `catch` continues, and the variable that gets it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Handler {
    pub(crate) target: Target,
    pub(crate) value: VarId,
}

/// Straight-line glue. The last operation is the only one that always leaves.
#[derive(Debug, Default)]
pub(crate) struct Seq {
    pub(crate) ops: Vec<Op>,
    pub(crate) region: RegionId,
}

#[derive(Debug)]
pub(crate) enum Op {
    /// `let PAT: TYPE = ` the outcome of the call, or the run's input; for a call in `catch`, a `Result` of
    /// it.
    Outcome { pat: Pat, ty: Box<Type>, is_caught: bool },
    /// `let VAR = ` the outcomes of a fan-in.
    Branches { var: VarId, from: Outcomes },
    /// Glue as written.
    Glue(Stmt),
    /// `let … else` with calls in its `else`, which is this sequence.
    LetElse { local: Local, otherwise: SeqId },
    /// `if`, with a `let` perhaps. If one arm goes on, it is with the next operation, and `value` is what it gives.
    If { cond: Expr, then: SeqId, otherwise: SeqId, value: Option<VarId> },
    /// `match`; the same.
    Match { scrutinee: Expr, arms: Vec<(Pat, SeqId)>, value: Option<VarId> },
    /// `{ … }`. Its variables are dropped at its end. `value` is what it gives.
    Block { body: SeqId, value: Option<VarId> },
    /// The last of an arm or block that goes on: its value.
    Value(Expr),
    /// The beginning of a turn of the loop inside this many others: its condition holds.
    BeginTurn(usize),
    /// On to another state.
    Goto(Target),
    /// A call.
    Call { node: NodeId, function: usize, args: Vec<Expr>, resume: StateId },
    /// A fan-out, and the variable that bounds it.
    Fork { node: NodeId, over: Over, bound: Option<(Bound, VarId)>, resume: StateId },
    /// A wait for a time, or for answers from outside; and the variable that it takes.
    Wait { node: NodeId, on: Expr, taken: Option<VarId>, resume: StateId },
    /// The end of the branch or run.
    Return(Expr),
}

/// How a fan-in's outcomes become one value.
#[derive(Debug)]
pub(crate) enum Outcomes {
    /// `fan_out`: a `Vec` of the region's results; `try_fan_out`, `first_ok`: a `Result` of such a `Vec`.
    Map { region: RegionId, fallible: bool },
    /// `join!`: a tuple of the regions' results; `try_join!`: a `Result` of such a tuple.
    Tuple { regions: Vec<RegionId>, fallible: bool },
    /// A `try_join!` that fails fast: like a fallible tuple, but an `Err` comes alone.
    UntilErr { regions: Vec<RegionId> },
    /// A `Result` of these, or of the failure of the fan-in.
    Caught(Box<Outcomes>),
    /// `race!`, `catch(…).within(…)`: the result of one of the regions.
    Winner { regions: Vec<RegionId> },
    /// The result of the wait at this node.
    Waited(NodeId),
}

/// The branches of a fan-out.
#[derive(Debug)]
pub(crate) enum Over {
    /// One branch for each element. For `first_ok`, `items` is a tuple of the number to wait for and the
    /// elements.
    Items { items: Box<Expr>, pat: Box<Pat>, branch: SeqId },
    /// These branches.
    Branches(Vec<SeqId>),
}

impl Over {
    /// The first sequence of each different branch.
    pub(crate) fn branches(&self) -> &[SeqId] {
        match self {
            Over::Items { branch, .. } => std::slice::from_ref(branch),
            Over::Branches(branches) => branches,
        }
    }
}

/// A state to go to, and what happens to the loop counters on the way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target {
    pub(crate) state: StateId,
    pub(crate) turns: Turns,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Turns {
    Keep,
    /// Enter a loop that has this many loops around it.
    Enter(usize),
    /// Begin the next turn of the loop that has this many loops around it.
    Next(usize),
    /// Leave loops until only this many are left.
    Leave(usize),
}

/// A `break` or `continue` of a lowered loop, inside glue. The marker `__jointlambda_jump!(id)` stands for
/// it.
#[derive(Debug)]
pub(crate) struct Jump {
    pub(crate) target: Target,
    pub(crate) value: Option<(VarId, Expr)>,
}

/// The name of the marker that stands for a [`Jump`].
pub(crate) const JUMP: &str = "__jointlambda_jump";

impl Region {
    fn new(parent: Option<RegionId>, output: Option<Type>, span: Span) -> Self {
        Region {
            parent,
            output,
            span,
            awaits_ok: false,
            only_sleeps: None,
            fails_fast: false,
            loans: VarSet::new(),
            returned_loans: VarSet::new(),
            can_return_loans: false,
        }
    }
}

/// A variable: the user's, or a temporary of ours.
#[derive(Clone, Debug)]
pub(crate) struct Var {
    pub(crate) ident: Ident,
    pub(crate) mutable: bool,
    pub(crate) ty: Option<Type>,
    /// The region that declares it.
    pub(crate) region: RegionId,
    /// Whether it visibly holds a borrow.
    pub(crate) borrows: bool,
    /// Whether that borrow is mutable.
    pub(crate) borrows_mutably: bool,
    /// Whether its value may borrow temporaries of the expression that makes it. They must outlive its `let`.
    pub(crate) keeps_temporaries: bool,
    /// The name that the user gave it; `None` for a temporary.
    pub(crate) user: Option<String>,
    /// Whether it is a name alone in a pattern that may fail. If there is a constant of that name, this is
    /// not a variable.
    pub(crate) may_be_constant: bool,
    /// Whether a `for` with calls binds it to an element: what is said of the list is not said again.
    pub(crate) is_element: bool,
    /// Whether it is the list of such a `for`.
    pub(crate) is_list: bool,
    /// The text that it always is. Such a variable does not travel: the text is written again where it is
    /// used.
    pub(crate) text: Option<syn::Lit>,
    /// Whether its first value is a string literal.
    pub(crate) is_str: bool,
    /// Where to report its type, if not at its name. In a method, the name of a temporary may be at the caller's `self`.
    pub(crate) reported_at: Option<Span>,
}

impl Var {
    fn is_named(&self, name: &Ident) -> bool {
        self.user.as_deref().map(|own| own.trim_start_matches("r#")) == Some(&format::unraw(name))
    }
}

/// The workflow function itself, or the body of a branch.
#[derive(Debug)]
pub(crate) struct Region {
    pub(crate) parent: Option<RegionId>,
    /// The declared type of what it returns.
    pub(crate) output: Option<Type>,
    /// The place in the source.
    pub(crate) span: Span,
    /// Whether this is a branch whose fan-in waits only for the first branches that return `Ok`.
    pub(crate) awaits_ok: bool,
    /// Set for an arm of `select!`: whether the arm only sleeps.
    pub(crate) only_sleeps: Option<bool>,
    /// Whether the first `Err` of its fan-out stops the other branches.
    pub(crate) fails_fast: bool,
    /// The variables from outside that this branch changes.
    pub(crate) loans: VarSet,
    /// Those of them that it returns beside its value, in order.
    pub(crate) returned_loans: VarSet,
    /// Whether it can return them, because the code after its fan-in runs only when it has ended.
    can_return_loans: bool,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) kind: NodeKind,
    pub(crate) resume: StateId,
    /// Whether only the end of the branch can follow, after its line if it has one.
    pub(crate) tail: bool,
    /// Whether all copies compute the same after this fan-in, so that it can do without a commit.
    pub(crate) pure: bool,
    pub(crate) next: Vec<NodeId>,
    /// The nodes of `next` that run in the same instance.
    pub(crate) line: Vec<NodeId>,
    /// The place in the source.
    pub(crate) span: Span,
}

#[derive(Debug)]
pub(crate) enum NodeKind {
    Call {
        function: usize,
        /// Whether it is in `catch`.
        is_caught: bool,
    },
    Join {
        /// The cloud of the join row: where most branches end. For a wait, the cloud of the run rows.
        home: usize,
        branches: Option<usize>,
        /// The number of `Ok`s to wait for, as written; `None` to wait for all branches.
        first: Option<String>,
        /// The kind of wait, if there is a time or an answer to wait for.
        wait: Option<Wait>,
    },
}

/// The shape of the function, for drawing.
#[derive(Debug)]
pub(crate) enum Outline {
    Call(NodeId),
    Map {
        node: NodeId,
        over: String,
        body: Vec<Outline>,
    },
    Join {
        node: NodeId,
        branches: Vec<Vec<Outline>>,
    },
    Wait {
        node: NodeId,
        on: String,
    },
    Choice {
        on: String,
        arms: Vec<(String, Vec<Outline>)>,
    },
    Loop {
        head: String,
        /// The most iterations, if literals tell.
        turns: Option<u64>,
        body: Vec<Outline>,
    },
    /// The body of a subroutine.
    Group {
        name: String,
        body: Vec<Outline>,
    },
    Return,
    /// Leaves this many loops.
    Break {
        loops: usize,
    },
    /// Leaves this many loops, and begins the next turn of the loop around them.
    Continue {
        loops: usize,
    },
    /// A `?` on the part before it.
    Try,
}

/// Lowers the workflow function. Returns `None` if it reported an error.
pub(crate) fn lower(model: &Model, diagnostics: &mut Diagnostics) -> Option<Lowered> {
    let mut body = model.workflow.body.clone();
    let params: Vec<Pat> = model.workflow.params.iter().map(|param| param.pat.clone()).collect();
    let instances::Instances { mut subroutines, words, is_resolved } =
        instances::prepare(model, &params, &mut body, diagnostics);
    let functions = model.by_name.keys().map(|name| name.trim_start_matches("r#").to_owned());
    let inlined = subroutines.iter().map(|subroutine| format::unraw(&subroutine.key));
    let callees = functions.chain(inlined).chain(constructs::WORDS.map(str::to_owned)).collect();
    let constants = constants(model, &body, &subroutines);
    let before = if is_resolved { diagnostics.len() } else { usize::MAX };
    hidden::check(&params, &body, &callees, &constants, diagnostics);
    for Subroutine { params, body, .. } in &subroutines {
        let params: Vec<Pat> = params.iter().map(|param| param.pat.clone()).collect();
        hidden::check(&params, body, &callees, &constants, diagnostics);
    }
    items::check(model, &params, &subroutines::beside(&body, &subroutines), diagnostics);
    let topics = topics::opened(model, &body, diagnostics);
    let mut longest_wait_ms = 0;
    if diagnostics.len() == before {
        let all = subroutines.clone();
        longest_wait_ms = rules::check(model, &all, None, &mut body, diagnostics);
        for (at, subroutine) in subroutines.iter_mut().enumerate() {
            longest_wait_ms =
                longest_wait_ms.max(rules::check(model, &all, Some(at), &mut subroutine.body, diagnostics));
        }
        subroutines::check(model, &body, &subroutines, diagnostics);
    }
    if !diagnostics.is_empty() {
        return None;
    }

    let build = |shadows| {
        let mut params = params.clone();
        let mut body = body.clone();
        let renamed = rename::rename(&mut params, &mut body, &subroutines, &callees, &constants, shadows);
        let lowered =
            loans::settle(|loans| build::build(model, params.clone(), &body, renamed.clone(), loans));
        (lowered, renamed, body)
    };
    let (mut lowered, Renamed { is_looked_at, given_to_macros, .. }, renamed_body) = build(Shadows::Ignored);
    if !given_to_macros.is_empty() {
        lowered.guarded = shadows::guarded(&given_to_macros, &build(Shadows::Supposed).0);
    }

    lowered.words.extend(words);
    lowered.inlined =
        subroutines.iter().filter_map(|subroutine| subroutine.declared).chain(model.named.clone()).collect();
    lowered.answers = constructs::answers(&subroutines::beside(&renamed_body, &subroutines));
    lowered.longest_wait_ms = longest_wait_ms.max(lowered.least_sleep_ms(&model.workflow));
    lowered.topics = topics;
    rules::check_shown(model, &lowered, diagnostics);
    if !diagnostics.is_empty() {
        return None;
    }
    flow::analyse(model, &mut lowered);
    lines::analyse(model, &mut lowered);
    lines::check(model, &lowered, diagnostics);
    rules::check_borrows(&lowered, diagnostics);
    loans::check(&lowered, diagnostics);
    rules::check_changes(&lowered, diagnostics);
    rules::check_chunks(model, &lowered, diagnostics);
    rules::check_transactions(model, &lowered, diagnostics);
    if diagnostics.is_empty() {
        live::check(&lowered, diagnostics);
    }
    if is_looked_at && diagnostics.is_empty() {
        restore::check(&lowered, diagnostics);
    }
    diagnostics.is_empty().then_some(lowered)
}

/// The names of constants that are visible in the body, as far as this crate can know.
fn constants(model: &Model, body: &syn::Block, subroutines: &[Subroutine]) -> BTreeSet<String> {
    let bodies = || subroutines.iter().map(|subroutine| &subroutine.body).chain([body]);
    let params = subroutines.iter().flat_map(|subroutine| &subroutine.params).chain(&model.workflow.params);
    let matched = rename::constants_in_arms(params.map(|param| &param.pat), bodies());
    let inside = bodies().flat_map(|body| &body.stmts).filter_map(|stmt| match stmt {
        Stmt::Item(Item::Const(item)) => Some(format::unraw(&item.ident)),
        Stmt::Item(Item::Static(item)) => Some(format::unraw(&item.ident)),
        _ => None,
    });
    inside.chain(model.constants.iter().cloned()).chain(matched).collect()
}

/// The identifier of a single-segment path.
pub(crate) fn path_ident(expr: &Expr) -> Option<&Ident> {
    match expr {
        Expr::Path(path) if path.qself.is_none() => path.path.get_ident(),
        Expr::Paren(paren) => path_ident(&paren.expr),
        Expr::Group(group) => path_ident(&group.expr),
        _ => None,
    }
}

/// The identifier of a function that is called by its name alone, with or without type arguments.
fn callee(function: &Expr) -> Option<&Ident> {
    match unwrapped(function) {
        Expr::Path(path) if path.qself.is_none() && path.path.leading_colon.is_none() => {
            let segments = &path.path.segments;
            segments.first().filter(|_| segments.len() == 1).map(|name| &name.ident)
        }
        _ => None,
    }
}

/// An expression without the parentheses around it.
pub(crate) fn unwrapped(expr: &Expr) -> &Expr {
    match expr {
        Expr::Paren(paren) => unwrapped(&paren.expr),
        Expr::Group(group) => unwrapped(&group.expr),
        other => other,
    }
}

/// Whether an operator assigns: `+=` and the like.
pub(crate) fn is_compound(op: &syn::BinOp) -> bool {
    use syn::BinOp::*;
    matches!(
        op,
        AddAssign(_)
            | SubAssign(_)
            | MulAssign(_)
            | DivAssign(_)
            | RemAssign(_)
            | BitXorAssign(_)
            | BitAndAssign(_)
            | BitOrAssign(_)
            | ShlAssign(_)
            | ShrAssign(_)
    )
}
