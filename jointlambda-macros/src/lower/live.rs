//! Finds which variables are live where: goes backwards over every sequence until nothing changes.
//!
//! A variable is live where it may still be read before it is assigned. Only live variables travel. In the
//! plain function, rustc has checked that a variable is assigned before it is read. This analysis follows the
//! same paths, so a live variable always has a value.

use std::collections::BTreeSet;

use syn::{
    Block, Expr, Stmt,
    visit::{self, Visit},
};

use super::{
    JumpId, Lowered, Op, Over, RegionId, SeqId, StateId, Var, VarId, VarSet,
    format::{self, diverges},
    mentions::{Mentions, Names, jump_of, targets},
    shadows,
};
use crate::diagnostics::Diagnostics;

/// Finds the variables that are live at the beginning of each state.
pub(super) fn analyse(lowered: &mut Lowered) {
    let names = std::mem::take(&mut lowered.names);
    loop {
        let mut changed = false;
        for &state in lowered.order.iter().rev() {
            let mut live = Live::new(lowered, &names).seq(lowered.states[state].seq);
            live.retain(|&var| lowered.vars[var].text.is_none());
            live.extend(&lowered.states[state].shown);
            if let Some(handler) = lowered.states[state].handler {
                live.extend(
                    lowered.states[handler.target.state].live_in.iter().filter(|&&var| var != handler.value),
                );
            }
            if live != lowered.states[state].live_in {
                lowered.states[state].live_in = live;
                changed = true;
            }
        }
        if !changed {
            lowered.names = names;
            return;
        }
    }
}

/// The numbers of the supposed declarations of which a state would lose a variable: see [`shadows`].
pub(super) fn lost_shadows(lowered: &Lowered) -> BTreeSet<usize> {
    let mut live = Live::new(lowered, &lowered.names);
    lowered.order.iter().for_each(|&state| _ = live.seq(lowered.states[state].seq));
    live.lost_shadows
}

/// Checks the analysis: no variable is live before the parameters have their values, or outside its scope. An
/// error here is a bug in this crate, and would make every run fail.
pub(super) fn check(lowered: &Lowered, diagnostics: &mut Diagnostics) {
    let lost = lowered.order.iter().map(|&id| &lowered.states[id]).find_map(|state| {
        let is_lost = |&&var: &&VarId| !is_within(lowered, state.region, lowered.vars[var].region);
        state.live_in.iter().find(is_lost)
    });
    if let Some(&var) = lowered.states[StateId::START].live_in.first().or(lost) {
        let Var { ident, user, .. } = &lowered.vars[var];
        let name = user.as_deref().unwrap_or("a value computed before a call");
        diagnostics.error(
            ident,
            format!("`{name}` would be read where it has no value: this is a fault of jointlambda's, not yours\nhelp: please report this function; writing the condition or the match around it in another way may help"),
        );
    }
}

/// The variables of `region` itself, not of the regions around it.
pub(crate) fn of_region(lowered: &Lowered, live: &VarSet, region: RegionId) -> VarSet {
    live.iter().copied().filter(|&var| lowered.owns(region, var)).collect()
}

/// The variables that a fan-out in `region` must hand on: to states of its branches, and to the
/// code after the join.
pub(crate) fn of_fork(lowered: &Lowered, region: RegionId, over: &Over, resume: StateId) -> VarSet {
    let mut live = lowered.states[resume].live_in.clone();
    for branch in over.branches().iter().map(|&seq| lowered.seqs[seq].region) {
        let inside = lowered.order.iter().map(|&state| &lowered.states[state]);
        let inside =
            inside.filter(|state| is_within(lowered, state.region, branch)).flat_map(|state| &state.live_in);
        live.extend(inside.filter(|var| !lowered.regions[branch].loans.contains(var)));
    }
    of_region(lowered, &live, region)
}

pub(super) fn is_within(lowered: &Lowered, mut region: RegionId, outer: RegionId) -> bool {
    loop {
        if region == outer {
            return true;
        }
        match lowered.regions[region].parent {
            Some(parent) => region = parent,
            None => return false,
        }
    }
}

struct Live<'a> {
    lowered: &'a Lowered,
    names: &'a Names,
    /// The loops and labelled blocks of the glue itself, innermost last.
    around: Vec<Around>,
    lost_shadows: BTreeSet<usize>,
}

/// The variables that are live at the target of a jump inside the glue.
struct Around {
    label: Option<String>,
    breaks_to: VarSet,
    /// `None` for a labelled block.
    continues_to: Option<VarSet>,
}

impl<'a> Live<'a> {
    fn new(lowered: &'a Lowered, names: &'a Names) -> Self {
        Live { lowered, names, around: Vec::new(), lost_shadows: BTreeSet::new() }
    }

    fn seq(&mut self, seq: SeqId) -> VarSet {
        self.seq_before(seq, VarSet::new())
    }

    /// What is live at the beginning of a sequence, given what is live after it if it does not leave.
    fn seq_before(&mut self, seq: SeqId, after: VarSet) -> VarSet {
        let lowered = self.lowered;
        lowered.seqs[seq].ops.iter().rev().fold(after, |after, op| self.op(op, after))
    }

    fn state(&self, state: StateId) -> &VarSet {
        &self.lowered.states[state].live_in
    }

    /// The variables that are live before an operation, given those that are live after it.
    fn op(&mut self, op: &Op, mut after: VarSet) -> VarSet {
        match op {
            Op::Outcome { pat, .. } => self.bound(&self.names.of_pat(pat), after),
            Op::Branches { var, .. } => {
                after.remove(var);
                after
            }
            Op::Glue(stmt) => {
                self.lost_shadows.extend(shadows::number_if_lost(self.lowered, self.names, stmt, &after));
                self.stmt(stmt, after)
            }
            Op::LetElse { local, otherwise } => {
                let otherwise = self.seq(*otherwise);
                let mut live = self.bound(&self.names.of_pat(&local.pat), after);
                live.extend(otherwise);
                local.init.iter().fold(live, |live, init| self.expr(&init.expr, live))
            }
            Op::If { cond, then, otherwise, value } => {
                value.iter().for_each(|var| _ = after.remove(var));
                let (then, otherwise) =
                    (self.seq_before(*then, after.clone()), self.seq_before(*otherwise, after));
                self.condition(cond, then, otherwise)
            }
            Op::Block { body, value } => {
                value.iter().for_each(|var| _ = after.remove(var));
                self.seq_before(*body, after)
            }
            Op::Match { scrutinee, arms, value } => {
                value.iter().for_each(|var| _ = after.remove(var));
                let mut live = VarSet::new();
                for (pat, seq) in arms {
                    let arm = self.seq_before(*seq, after.clone());
                    live.extend(self.bound(&self.names.of_pat(pat), arm));
                }
                self.expr(scrutinee, live)
            }
            Op::BeginTurn(_) => after,
            Op::Goto(target) => self.state(target.state).clone(),
            Op::Call { args, resume, .. } => {
                let live = self.state(*resume).clone();
                args.iter().rev().fold(live, |live, arg| self.expr(arg, live))
            }
            Op::Wait { on, resume, .. } => {
                let live = self.state(*resume).clone();
                self.expr(on, live)
            }
            Op::Fork { over, resume, .. } => {
                let mut live = self.state(*resume).clone();
                match over {
                    Over::Items { items, pat, branch } => {
                        let inside = self.seq(*branch);
                        live.extend(self.bound(&self.names.of_pat(pat), inside));
                        self.expr(items, live)
                    }
                    Over::Branches(branches) => {
                        for &branch in branches {
                            live.extend(self.seq(branch));
                        }
                        live
                    }
                }
            }
            Op::Value(expr) => self.expr(expr, after),
            Op::Return(expr) => self.expr(expr, VarSet::new()),
        }
    }

    /// Before a pattern: what it binds is not live, what its guard reads is.
    fn bound(&mut self, pat: &Mentions, mut after: VarSet) -> VarSet {
        for &jump in &pat.jumps {
            after.extend(self.jump(jump));
        }
        after.extend(pat.reads.iter().copied());
        after.retain(|var| !pat.binds.contains(var));
        after
    }

    fn block(&mut self, block: &Block, after: VarSet) -> VarSet {
        block.stmts.iter().enumerate().rev().fold(after, |after, (at, stmt)| {
            // Rust ends the scope of this block, unless a jump leaves the state inside it.
            if let Some(number) = shadows::number_if_lost(self.lowered, self.names, stmt, &after)
                && block.stmts[at..].iter().any(|later| !self.names.of_stmt(later).jumps.is_empty())
            {
                self.lost_shadows.insert(number);
            }
            self.stmt(stmt, after)
        })
    }

    fn stmt(&mut self, stmt: &Stmt, after: VarSet) -> VarSet {
        match stmt {
            Stmt::Local(local) => {
                let mut live = self.bound(&self.names.of_pat(&local.pat), after);
                let Some(init) = &local.init else { return live };
                if let Some((_, diverge)) = &init.diverge {
                    live.extend(self.expr(diverge, VarSet::new()));
                }
                self.expr(&init.expr, live)
            }
            Stmt::Expr(expr, _) => self.expr(expr, after),
            Stmt::Item(_) => after,
            Stmt::Macro(_) => {
                let mut live = after;
                live.extend(self.names.of_stmt(stmt).reads);
                live
            }
        }
    }

    fn expr(&mut self, expr: &Expr, mut after: VarSet) -> VarSet {
        match expr {
            Expr::Path(_) => {
                after.extend(self.names.of_path(expr));
                after
            }
            Expr::Assign(assign) => {
                for target in targets(&assign.left).into_iter().rev() {
                    match self.names.of_path(target) {
                        Some(var) => {
                            after.remove(&var);
                        }
                        None => after = self.expr(target, after),
                    }
                }
                self.expr(&assign.right, after)
            }
            Expr::Let(_) => self.condition(expr, after.clone(), after),
            Expr::Binary(binary) if matches!(binary.op, syn::BinOp::And(_) | syn::BinOp::Or(_)) => {
                self.condition(expr, after.clone(), after)
            }
            Expr::If(branch) => {
                let then = self.block(&branch.then_branch, after.clone());
                let otherwise = match &branch.else_branch {
                    Some((_, otherwise)) => self.expr(otherwise, after),
                    None => after,
                };
                self.condition(&branch.cond, then, otherwise)
            }
            Expr::Match(branch) => {
                let mut live = VarSet::new();
                for arm in &branch.arms {
                    let body = self.expr(&arm.body, after.clone());
                    live.extend(self.bound(&self.names.of_pat(&arm.pat), body));
                }
                self.expr(&branch.expr, live)
            }
            Expr::Block(block) if block.label.is_some() => {
                self.inside(&block.label, after.clone(), None, |this| this.block(&block.block, after))
            }
            Expr::Block(block) => self.block(&block.block, after),
            Expr::Unsafe(block) => self.block(&block.block, after),
            Expr::Loop(looped) => self.turning(|this, head| {
                this.inside(&looped.label, after.clone(), Some(head.clone()), |this| {
                    this.block(&looped.body, head)
                })
            }),
            Expr::While(looped) => self.turning(|this, head| {
                let body = this.inside(&looped.label, after.clone(), Some(head.clone()), |this| {
                    this.block(&looped.body, head)
                });
                this.condition(&looped.cond, body, after.clone())
            }),
            Expr::ForLoop(looped) => {
                let head = self.turning(|this, head| {
                    let body = this.inside(&looped.label, after.clone(), Some(head.clone()), |this| {
                        this.block(&looped.body, head)
                    });
                    let mut live = this.bound(&this.names.of_pat(&looped.pat), body);
                    live.extend(after.iter().copied());
                    live
                });
                self.expr(&looped.expr, head)
            }
            Expr::Break(jump) => {
                let target = self.find(jump.label.as_ref());
                let live = target.map(|around| around.breaks_to.clone()).unwrap_or_default();
                jump.expr.iter().fold(live, |live, value| self.expr(value, live))
            }
            Expr::Continue(jump) => self
                .find(jump.label.as_ref())
                .and_then(|around| around.continues_to.clone())
                .unwrap_or_default(),
            Expr::Return(returned) => {
                returned.expr.iter().fold(VarSet::new(), |live, value| self.expr(value, live))
            }
            Expr::Closure(_) | Expr::Async(_) => {
                let inside = self.names.of_expr(expr);
                after.extend(inside.reads.difference(&inside.binds));
                after
            }
            Expr::Macro(mac) => match jump_of(&mac.mac) {
                Some(jump) => self.jump(jump),
                None => {
                    after.extend(self.names.of_expr(expr).reads);
                    after
                }
            },
            Expr::Call(call) if format::macro_name(call).is_some() => {
                let name = format::macro_name(call).unwrap_or_default();
                if diverges(&name) {
                    after.clear();
                }
                let (strings, named) = format::strings(&name, &call.args);
                for name in strings.flat_map(|(_, text)| format::captured(text)) {
                    after.extend(self.names.find(&name).filter(|_| !named.contains(&name)));
                }
                call.args.iter().rev().fold(after, |live, arg| match arg {
                    Expr::Assign(named)
                        if format::borrows(&name) && super::path_ident(&named.left).is_some() =>
                    {
                        self.expr(&named.right, live)
                    }
                    // The macro may read the variable of this name, or declare another one.
                    Expr::Assign(named) if !format::is_of_std(&name) => {
                        let mut live = self.expr(&named.right, live);
                        live.extend(self.names.of_path(&named.left));
                        live
                    }
                    arg => self.expr(arg, live),
                })
            }
            other => children(other).into_iter().rev().fold(after, |live, child| self.expr(child, live)),
        }
    }

    /// The variables that are live before a condition, given those that are live if it holds and if it fails.
    /// A variable of a `let` is visible only if the condition holds, and to the conditions after it.
    fn condition(&mut self, cond: &Expr, holds: VarSet, fails: VarSet) -> VarSet {
        match cond {
            Expr::Let(binding) => {
                let mut live = self.bound(&self.names.of_pat(&binding.pat), holds);
                live.extend(fails);
                self.expr(&binding.expr, live)
            }
            Expr::Binary(binary) if matches!(binary.op, syn::BinOp::And(_)) => {
                let right = self.condition(&binary.right, holds, fails.clone());
                self.condition(&binary.left, right, fails)
            }
            Expr::Binary(binary) if matches!(binary.op, syn::BinOp::Or(_)) => {
                let right = self.condition(&binary.right, holds.clone(), fails);
                self.condition(&binary.left, holds, right)
            }
            other => {
                let mut live = holds;
                live.extend(fails);
                self.expr(other, live)
            }
        }
    }

    fn jump(&mut self, jump: JumpId) -> VarSet {
        let lowered = self.lowered;
        let jump = &lowered.jumps[jump];
        let mut live = self.state(jump.target.state).clone();
        if let Some((var, value)) = &jump.value {
            live.remove(var);
            live = self.expr(value, live);
        }
        live
    }

    fn inside(
        &mut self,
        label: &Option<syn::Label>,
        breaks_to: VarSet,
        continues_to: Option<VarSet>,
        body: impl FnOnce(&mut Self) -> VarSet,
    ) -> VarSet {
        let label = label.as_ref().map(|label| label.name.ident.to_string());
        self.around.push(Around { label, breaks_to, continues_to });
        let live = body(self);
        self.around.pop();
        live
    }

    /// The variables that are live at the head of a loop. The end of the loop leads back there.
    fn turning(&mut self, mut body: impl FnMut(&mut Self, VarSet) -> VarSet) -> VarSet {
        let mut head = VarSet::new();
        loop {
            let live = body(self, head.clone());
            if live.is_subset(&head) {
                return head;
            }
            head.extend(live);
        }
    }

    fn find(&self, label: Option<&syn::Lifetime>) -> Option<&Around> {
        self.around.iter().rev().find(|around| match label {
            Some(label) => around.label.as_deref() == Some(&*label.ident.to_string()),
            None => around.continues_to.is_some(),
        })
    }
}

/// The direct subexpressions of an expression, in source order.
fn children(expr: &Expr) -> Vec<&Expr> {
    struct Children<'a>(Vec<&'a Expr>);
    impl<'a> Visit<'a> for Children<'a> {
        fn visit_expr(&mut self, expr: &'a Expr) {
            self.0.push(expr);
        }
        fn visit_type(&mut self, _: &'a syn::Type) {}
        fn visit_path(&mut self, _: &'a syn::Path) {}
    }
    let mut children = Children(Vec::new());
    visit::visit_expr(&mut children, expr);
    children.0
}
