//! Turns control flow around calls into states. Glue without calls stays as written.
//!
//! The builder walks through the body in source order. Its cursor is the sequence that is being filled. A
//! call ends the sequence and opens a state for its outcome. Arms that meet again open a merge. Loops have a
//! state for their head and one for their exit. An expression with a call in it is taken apart: what is
//! evaluated before the call goes into temporaries.
//!
//! Where only one arm of an `if` continues, the code after the `if` stays in that arm's state. So Rust drops everything where the
//! plain function does.

use std::collections::BTreeMap;

use proc_macro2::{Ident, Span};
use quote::format_ident;
use syn::{Block, Expr, ExprMacro, Local, Pat, Stmt, StmtMacro, parse_quote, spanned::Spanned};

use super::{
    JUMP, Jump, Lowered, Node, NodeId, NodeKind, Op, Outline, Region, RegionId, Seq, SeqId, State, StateId,
    Subroutine, Target, Var, VarId, VarSet, constructs::selected, format, is_result_of_child, loans::Loans,
    mentions::Names, path_ident, rename::Renamed, unwrapped,
};
use crate::{
    model::{Model, Param},
    params::{self, is_result},
};

mod branches;
mod catching;
mod choices;
mod drawn;
mod elements;
mod labels;
mod loans;
mod loops;
mod operands;
mod select;
mod subroutines;
mod suspends;
mod waits;

pub(super) use choices::has_let;
use drawn::drawn_let;
pub(super) use labels::Labels;
use loops::Loop;
pub(super) use operands::is_field;
pub(super) use select::may_fail;
pub(super) use subroutines::{can_be_lent, is_mutable, typed};
use suspends::JumpMarker;
pub(super) use suspends::{block_suspends, suspends};

/// Builds the machine of a body whose names are unique.
pub(super) fn build(
    model: &Model,
    params: Vec<Pat>,
    body: &Block,
    renamed: Renamed,
    loans: &Loans,
) -> Lowered {
    let Renamed { vars, ambiguous, uses, .. } = renamed;
    let mut builder = Builder {
        model,
        loans,
        names: Names::new(&vars, &ambiguous, &model.reading_methods),
        out: Lowered { vars, ambiguous, ..Lowered::default() },
        cursor: None,
        region: RegionId::WORKFLOW,
        loops: Vec::new(),
        names_used: BTreeMap::new(),
        outline: Vec::new(),
        temporaries: 0,
        uses,
        prefix: String::new(),
        lent: VarSet::new(),
        copied: VarSet::new(),
        shown: VarSet::new(),
    };
    builder.out.regions.push(Region::new(
        None,
        Some(model.workflow.output.clone()),
        model.workflow.ident.span(),
    ));
    builder.find_shown(&params, body);
    let start = builder.new_state();
    builder.open(start);
    for pat in &params {
        builder.declare(pat);
    }
    builder.input(params);
    builder.stmts(body, Dest::Return);
    builder.out.outline = builder.outline;
    builder.out.names = Names::new(&builder.out.vars, &builder.out.ambiguous, &model.reading_methods);
    builder.out
}

/// What becomes of a value.
#[derive(Clone, Copy)]
enum Dest {
    Discard,
    Var(VarId),
    /// The region returns the value.
    Return,
}

struct Builder<'a> {
    model: &'a Model,
    loans: &'a Loans,
    names: Names,
    out: Lowered,
    /// The sequence that gets the next operation; `None` in code that cannot be reached.
    cursor: Option<SeqId>,
    region: RegionId,
    loops: Vec<Loop>,
    names_used: BTreeMap<String, usize>,
    outline: Vec<Outline>,
    temporaries: usize,
    /// Each use of a subroutine, by the name of its call.
    uses: BTreeMap<String, Subroutine>,
    /// What the names of nodes begin with: `pay/` in the subroutine `pay`.
    prefix: String,
    /// The variables that stand for `&mut` parameters here.
    lent: VarSet,
    /// The variables that the `move` closures of this subroutine change.
    copied: VarSet,
    /// The variables of `show(…)` that are in scope here.
    shown: VarSet,
}

impl Builder<'_> {
    /// Binds the parameters to the run's input. One that borrows gets a borrow of it.
    fn input(&mut self, params: Vec<Pat>) {
        let (mut patterns, mut types, mut borrows) = (Vec::new(), Vec::new(), Vec::new());
        for (pat, Param { ty, .. }) in params.into_iter().zip(&self.model.workflow.params) {
            let sent = params::sent(ty);
            if sent == *ty {
                patterns.push(pat);
            } else {
                let owner = self.temporary(ty.span());
                let received = params::received(ty, &self.path(owner));
                patterns.push(binding(&self.out.vars[owner].ident));
                borrows.push(Op::Glue(parse_quote!(let #pat: #ty = #received;)));
            }
            types.push(sent);
        }
        let (pat, ty) = match (&patterns[..], &types[..]) {
            ([pat], [ty]) => (pat.clone(), ty.clone()),
            _ => (parse_quote!((#(#patterns,)*)), parse_quote!((#(#types,)*))),
        };
        self.push(Op::Outcome { pat, ty: Box::new(ty), is_caught: false });
        borrows.into_iter().for_each(|borrow| self.push(borrow));
    }

    /// Finds the variables of `show(…)`: parameters, and those that the outermost block declares with a value.
    fn find_shown(&mut self, params: &[Pat], body: &Block) {
        let declared = body.stmts.iter().filter_map(|stmt| match stmt {
            Stmt::Local(Local { pat, init: Some(_), .. }) => Some(pat),
            _ => None,
        });
        for name in &self.model.workflow.show {
            for id in params.iter().chain(declared.clone()).flat_map(|pat| self.names.of_pat(pat).binds) {
                if self.out.vars[id].is_named(name) {
                    self.out.vars[id].text = None;
                    self.out.shown.insert(id);
                }
            }
        }
    }

    fn new_seq(&mut self) -> SeqId {
        self.out.seqs.push(Seq { ops: Vec::new(), region: self.region })
    }

    fn new_state(&mut self) -> StateId {
        let seq = self.new_seq();
        self.out.states.push(State {
            seq,
            region: self.region,
            live_in: VarSet::new(),
            shown: VarSet::new(),
            handler: None,
        })
    }

    /// Continues in a state, which comes next in source order.
    fn open(&mut self, state: StateId) {
        self.out.order.push(state);
        self.out.states[state].handler = self.handler();
        self.cursor = Some(self.out.states[state].seq);
    }

    fn push(&mut self, op: Op) {
        if let Some(seq) = self.cursor {
            self.out.seqs[seq].ops.push(op);
        }
    }

    /// Pushes the operation that ends the sequence.
    fn leave(&mut self, op: Op) {
        self.push(op);
        self.cursor = None;
    }

    fn goto(&mut self, target: Target) {
        self.leave(Op::Goto(target));
    }

    /// Notes the region of what a pattern, or a condition, binds.
    fn declare(&mut self, pat: &Pat) {
        for id in self.names.of_pat(pat).binds {
            self.out.vars[id].region = self.region;
            if self.out.shown.contains(&id) {
                self.shown.retain(|&earlier| self.out.vars[earlier].user != self.out.vars[id].user);
                self.shown.insert(id);
            }
        }
    }

    fn temporary(&mut self, span: Span) -> VarId {
        let name = loop {
            self.temporaries += 1;
            let name = format!("__t{}", self.temporaries);
            if self.names.find(&name).is_none() {
                break name;
            }
        };
        let ident = Ident::new(&name, span.resolved_at(Span::mixed_site()));
        self.out.vars.push(Var {
            ident,
            mutable: false,
            ty: None,
            region: self.region,
            borrows: false,
            borrows_mutably: false,
            keeps_temporaries: false,
            user: None,
            may_be_constant: false,
            is_element: false,
            is_list: false,
            text: None,
            is_str: false,
            reported_at: None,
        })
    }

    fn path(&self, var: VarId) -> Expr {
        let path = self.out.vars[var].ident.clone().into();
        Expr::Path(syn::ExprPath { attrs: Vec::new(), qself: None, path })
    }

    /// `let VAR = EXPR;`
    fn assign(&mut self, var: VarId, expr: Expr) {
        if self.cursor.is_none() {
            return;
        }
        self.label_value(var, &expr);
        let Var { ident, mutable, ty, .. } = &self.out.vars[var];
        let mut pat = binding(ident);
        if let (true, Pat::Ident(pat)) = (*mutable, &mut pat) {
            pat.mutability = Some(Default::default());
        }
        if let Some(ty) = ty {
            pat = Pat::Type(syn::PatType {
                attrs: Vec::new(),
                pat: Box::new(pat),
                colon_token: Default::default(),
                ty: Box::new(ty.clone()),
            });
        }
        self.push(Op::Glue(Stmt::Local(Local {
            attrs: Vec::new(),
            let_token: Default::default(),
            modifiers: Default::default(),
            pat,
            init: Some(syn::LocalInit { eq_token: Default::default(), expr: Box::new(expr), diverge: None }),
            semi_token: Default::default(),
        })));
    }

    /// The glue as written, with markers for the jumps out of it.
    fn glue(&mut self, expr: &Expr) -> Expr {
        let mut expr = expr.clone();
        // Variables that the glue declares belong to the branch around it.
        for id in self.names.of_expr(&expr).binds {
            self.out.vars[id].region = self.region;
        }
        if !self.loops.is_empty() {
            let mut marker = JumpMarker { builder: self, inner: Vec::new() };
            syn::visit_mut::VisitMut::visit_expr_mut(&mut marker, &mut expr);
        }
        expr
    }

    /// A name for a node or a subroutine: `name#2` at its second use here.
    fn numbered(&mut self, name: &str) -> String {
        let count = self.names_used.entry(format!("{}{name}", self.prefix)).or_default();
        *count += 1;
        if *count == 1 { name.to_owned() } else { format!("{name}#{count}") }
    }

    fn node(&mut self, name: &str, kind: NodeKind, span: Span) -> NodeId {
        let name = self.numbered(name);
        let name = format!("{}{name}", self.prefix);
        let (next, line) = (Vec::new(), Vec::new());
        self.out.nodes.push(Node {
            name,
            kind,
            resume: StateId::default(),
            tail: false,
            pure: false,
            next,
            line,
            span,
        })
    }

    /// The statements of a block that ends where a state does.
    fn stmts(&mut self, block: &Block, dest: Dest) {
        for (i, stmt) in block.stmts.iter().enumerate() {
            match stmt {
                Stmt::Expr(expr, None) if i + 1 == block.stmts.len() => return self.expr(expr, dest),
                stmt => self.stmt(stmt),
            }
        }
        if self.cursor.is_some() {
            self.deliver_unit(dest, block.brace_token.span.close());
        }
    }

    fn stmt(&mut self, stmt: &Stmt) {
        match stmt {
            // A subroutine may be inlined several times.
            Stmt::Item(item) if !self.prefix.is_empty() && self.out.items.contains(item) => {}
            Stmt::Item(item) => self.out.items.push(item.clone()),
            Stmt::Local(local) => self.local(local),
            Stmt::Expr(expr, _) => self.expr(expr, Dest::Discard),
            // `rules` turned these into expressions. A block that was parsed again can have them again.
            Stmt::Macro(StmtMacro { attrs, mac, .. }) => {
                let expr = Expr::Macro(ExprMacro { attrs: attrs.clone(), mac: mac.clone() });
                self.expr(&expr, Dest::Discard);
            }
        }
    }

    fn local(&mut self, written: &Local) {
        self.label_let(written);
        let mut local = written.clone();
        let Some(init) = &mut local.init else {
            self.declare(&local.pat);
            return self.push(Op::Glue(Stmt::Local(local)));
        };
        if !suspends(&init.expr) {
            self.draw_exits(&init.expr);
        }
        *init.expr = match (unwrapped(&init.expr), &local.pat) {
            (
                branching @ (Expr::If(_) | Expr::Match(_) | Expr::Block(_) | Expr::Loop(_)),
                Pat::Type(typed),
            ) if suspends(branching) => self.branching(branching, Some((*typed.ty).clone())),
            (init, _) => self.value(init),
        };
        match &mut init.diverge {
            Some((_, diverge)) if suspends(diverge) => {
                let otherwise = std::mem::replace(&mut **diverge, parse_quote!({}));
                let (host, other) = (self.cursor, self.new_seq());
                self.cursor = Some(other);
                let outline = std::mem::take(&mut self.outline);
                self.expr(&otherwise, Dest::Discard);
                let exits = std::mem::replace(&mut self.outline, outline);
                self.draw_choice(drawn_let(written), vec![("else".to_owned(), exits)]);
                self.cursor = host;
                self.declare(&local.pat);
                return self.push(Op::LetElse { local, otherwise: other });
            }
            Some((_, diverge)) => {
                let exits = self.exits(diverge);
                self.draw_choice(drawn_let(written), vec![("else".to_owned(), exits)]);
                **diverge = self.glue(diverge);
            }
            None => {}
        }
        self.declare(&local.pat);
        self.push(Op::Glue(Stmt::Local(local)));
    }

    /// Lowers an expression whose value goes to `dest`.
    fn expr(&mut self, expr: &Expr, dest: Dest) {
        match unwrapped(expr) {
            Expr::Return(returned) if self.body_around().is_some() => self.leave_body(returned),
            Expr::Return(returned) => {
                match &returned.expr {
                    Some(value) => self.expr(value, Dest::Return),
                    None => self.deliver_unit(Dest::Return, returned.return_token.span),
                }
                if !matches!(dest, Dest::Return) {
                    self.outline.push(Outline::Return);
                }
            }
            Expr::Break(jump) if self.jump_of_break(jump).is_some() => self.break_(jump),
            Expr::Continue(jump) => match self.find_loop(jump.label.as_ref()) {
                Some(at) => {
                    self.outline.extend(self.drawn_continue(jump.label.as_ref()));
                    let target = self.next_turn(at);
                    self.goto(target);
                }
                None => self.deliver(expr.clone(), dest),
            },
            Expr::Break(_) => {
                let glue = self.glue(expr);
                self.deliver(glue, dest);
            }
            plain if !suspends(plain) => {
                // The last expression returns in any case, so its exits are not drawn.
                if !matches!(dest, Dest::Return) {
                    self.draw_exits(plain);
                }
                let glue = self.glue(expr);
                self.deliver(glue, dest);
            }
            Expr::If(branch) => self.if_(branch, dest),
            Expr::Match(branch) if selected(branch).is_some() => self.select(branch, dest),
            Expr::Match(branch) => self.match_(branch, dest),
            Expr::Block(block) if block.label.is_none() => self.block(&block.block, dest),
            Expr::Block(block) => self.labelled(block, dest),
            Expr::Loop(looped) => self.loop_(looped, dest),
            Expr::While(looped) => self.while_(looped, dest),
            Expr::ForLoop(looped) => self.for_(looped, dest),
            other => {
                let value = self.value(other);
                if is_result_of_child(other) && self.has_written_type(dest) {
                    self.out.returned.extend(path_ident(&value).cloned());
                }
                self.deliver(value, dest);
            }
        }
    }

    /// Whether a value is that of the workflow function or of a subroutine, and its type is written there.
    fn has_written_type(&self, dest: Dest) -> bool {
        let body = self.body_around().and_then(|at| self.loops[at].value);
        match dest {
            Dest::Return => self.region == RegionId::WORKFLOW && is_result(&self.model.workflow.output),
            Dest::Var(var) => body == Some(var) && self.out.vars[var].ty.as_ref().is_some_and(is_result),
            Dest::Discard => false,
        }
    }

    fn deliver(&mut self, expr: Expr, dest: Dest) {
        match dest {
            Dest::Discard => self.push(Op::Glue(Stmt::Expr(expr, Some(Default::default())))),
            Dest::Var(var) => self.assign(var, expr),
            Dest::Return => self.leave(Op::Return(expr)),
        }
    }

    fn deliver_unit(&mut self, dest: Dest, span: Span) {
        if !matches!(dest, Dest::Discard) {
            let unit = quote::quote_spanned!(span=> ());
            self.deliver(parse_quote!(#unit), dest);
        }
    }

    /// What stands for a jump in the midst of glue.
    fn mark(&mut self, target: Target, value: Option<(VarId, Expr)>) -> Expr {
        let jump = self.out.jumps.push(Jump { target, value });
        let (id, marker) = (usize::from(jump), format_ident!("{JUMP}"));
        parse_quote!(#marker!(#id))
    }
}

/// The pattern that binds a name.
fn binding(ident: &Ident) -> Pat {
    Pat::Ident(syn::PatIdent {
        attrs: Vec::new(),
        by_ref: None,
        mutability: None,
        ident: ident.clone(),
        subpat: None,
    })
}
