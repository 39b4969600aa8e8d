//! Finds the variables that one state mentions, in all sequences of its code.

use std::collections::BTreeSet;

use syn::Stmt;

use super::{
    JumpId, Lowered, Op, Over, SeqId, StateId, VarId, VarSet,
    live::of_fork,
    mentions::{Mentions, Names},
};

/// How the code of a state uses variables, and the states that it goes on to.
#[derive(Debug, Default)]
pub(crate) struct Arm {
    /// Variables that are read, assigned, or bound to a value.
    pub(crate) mentions: VarSet,
    /// Variables that are bound to a value.
    pub(crate) binds: VarSet,
    /// Variables that are declared without a value.
    pub(crate) declares: VarSet,
    pub(crate) gotos: Vec<StateId>,
    /// Variables that are read in macros that may look at their names.
    pub(super) named: VarSet,
    /// Names that mean a variable elsewhere, and something else here.
    pub(super) others: BTreeSet<String>,
    /// Each variable that a piece of glue binds inside, with each one from outside that is needed in its scope.
    pub(super) inner_over_outer: BTreeSet<(VarId, VarId)>,
    /// Variables that are needed after the call, fan-out or wait.
    hands_on: VarSet,
}

impl Arm {
    /// Whether a state that follows may read the variable.
    pub(crate) fn hands_on(&self, lowered: &Lowered, var: VarId) -> bool {
        self.hands_on.contains(&var)
            || self.gotos.iter().any(|&state| lowered.states[state].live_in.contains(&var))
    }
}

/// Gathers what a state mentions.
pub(crate) fn arm_of(lowered: &Lowered, state: StateId) -> Arm {
    let mut gather = Gather { lowered, names: &lowered.names, arm: Arm::default() };
    gather.seq(lowered.states[state].seq);
    gather.arm.gotos.extend(lowered.states[state].handler.map(|handler| handler.target.state));
    gather.arm
}

/// The variables from outside that a sequence mentions, branches inside included.
pub(crate) fn mentioned_in(lowered: &Lowered, seq: SeqId) -> VarSet {
    let mut gather = Gather { lowered, names: &lowered.names, arm: Arm::default() };
    gather.seq(seq);
    let Arm { mut mentions, binds, declares, .. } = gather.arm;
    mentions.retain(|var| !binds.contains(var) && !declares.contains(var));
    mentions
}

/// The variables that a `let` declares.
pub(crate) fn declared_by(lowered: &Lowered, stmt: &Stmt) -> VarSet {
    match stmt {
        Stmt::Local(local) => lowered.names.of_pat(&local.pat).binds,
        _ => VarSet::new(),
    }
}

/// The variables that an operation mentions, or hands on to the states that follow.
pub(super) fn used_by(lowered: &Lowered, op: &Op) -> VarSet {
    let (mut mentions, needed) = mentions_and_needs(lowered, op);
    mentions.extend(needed);
    mentions
}

/// The variables that the code of an operation mentions.
pub(super) fn mentioned_by(lowered: &Lowered, op: &Op) -> VarSet {
    mentions_and_needs(lowered, op).0
}

/// The variables that an operation hands on to the states that follow.
pub(super) fn needed_after(lowered: &Lowered, op: &Op) -> VarSet {
    mentions_and_needs(lowered, op).1
}

fn mentions_and_needs(lowered: &Lowered, op: &Op) -> (VarSet, VarSet) {
    let mut gather = Gather { lowered, names: &lowered.names, arm: Arm::default() };
    gather.op(op);
    let Arm { mentions, gotos, mut hands_on, .. } = gather.arm;
    hands_on.extend(gotos.iter().flat_map(|&state| &lowered.states[state].live_in));
    (mentions, hands_on)
}

struct Gather<'a> {
    lowered: &'a Lowered,
    names: &'a Names,
    arm: Arm,
}

impl Gather<'_> {
    fn seq(&mut self, seq: SeqId) {
        for op in &self.lowered.seqs[seq].ops {
            self.op(op);
        }
    }

    fn op(&mut self, op: &Op) {
        match op {
            Op::Outcome { pat, .. } => self.note(&self.names.of_pat(pat)),
            Op::Branches { var, .. } => self.bind(*var),
            Op::Glue(Stmt::Local(local)) if local.init.is_none() => {
                self.arm.declares.extend(self.names.of_pat(&local.pat).binds);
            }
            Op::Glue(stmt) => self.note(&self.names.of_stmt(stmt)),
            Op::LetElse { local, otherwise } => {
                self.note(&self.names.of_local(local));
                self.seq(*otherwise);
            }
            Op::If { cond, then, otherwise, value } => {
                value.iter().for_each(|&var| self.bind(var));
                self.note(&self.names.of_expr(cond));
                self.seq(*then);
                self.seq(*otherwise);
            }
            Op::Match { scrutinee, arms, value } => {
                value.iter().for_each(|&var| self.bind(var));
                self.note(&self.names.of_expr(scrutinee));
                for (pat, seq) in arms {
                    self.note(&self.names.of_pat(pat));
                    self.seq(*seq);
                }
            }
            Op::Block { body, value } => {
                value.iter().for_each(|&var| self.bind(var));
                self.seq(*body);
            }
            Op::BeginTurn(_) => {}
            Op::Goto(target) => self.arm.gotos.push(target.state),
            Op::Call { args, resume, .. } => {
                args.iter().for_each(|arg| self.note(&self.names.of_expr(arg)));
                self.arm.hands_on.extend(&self.lowered.states[*resume].live_in);
            }
            Op::Wait { on, resume, .. } => {
                self.note(&self.names.of_expr(on));
                self.arm.hands_on.extend(&self.lowered.states[*resume].live_in);
            }
            Op::Fork { over, resume, .. } => {
                let region = self.lowered.states[*resume].region;
                self.arm.hands_on.extend(of_fork(self.lowered, region, over, *resume));
                match over {
                    Over::Items { items, pat, branch } => {
                        self.note(&self.names.of_expr(items));
                        self.note(&self.names.of_pat(pat));
                        self.seq(*branch);
                    }
                    Over::Branches(branches) => branches.iter().for_each(|&branch| self.seq(branch)),
                }
            }
            Op::Return(expr) | Op::Value(expr) => self.note(&self.names.of_expr(expr)),
        }
    }

    fn bind(&mut self, var: VarId) {
        self.arm.binds.insert(var);
        self.arm.mentions.insert(var);
    }

    /// The variables that a jump passes on, or reads for its value.
    fn needed_by(&self, jump: JumpId) -> VarSet {
        let jump = &self.lowered.jumps[jump];
        let mut needed = self.lowered.states[jump.target.state].live_in.clone();
        if let Some((_, value)) = &jump.value {
            let Mentions { reads, assigns, binds, jumps, .. } = self.names.of_expr(value);
            needed.extend(
                reads
                    .into_iter()
                    .chain(assigns)
                    .chain(jumps.into_iter().flat_map(|jump| self.needed_by(jump))),
            );
            needed.retain(|var| !binds.contains(var));
        }
        needed
    }

    fn note(&mut self, glue: &Mentions) {
        self.arm.mentions.extend(glue.reads.iter().chain(&glue.assigns));
        self.arm.named.extend(&glue.named);
        self.arm.others.extend(glue.others.iter().cloned());
        for &var in &glue.binds {
            self.bind(var);
        }
        self.arm.inner_over_outer.extend(&glue.over_vars);
        for &(inner, jump) in &glue.over_jumps {
            let needed = &self.needed_by(jump) - &glue.binds;
            self.arm.inner_over_outer.extend(needed.into_iter().map(|outer| (inner, outer)));
        }
        for &jump in &glue.jumps {
            let jump = &self.lowered.jumps[jump];
            self.arm.gotos.push(jump.target.state);
            if let Some((var, value)) = &jump.value {
                self.bind(*var);
                self.note(&self.names.of_expr(value));
            }
        }
    }
}
