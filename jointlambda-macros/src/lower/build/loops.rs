//! Loops and labelled blocks as states: a head, an exit, and the jumps to them.

use proc_macro2::Span;
use quote::format_ident;
use syn::{
    Block, Expr, ExprBlock, ExprBreak, ExprForLoop, ExprLoop, ExprWhile, parse_quote, spanned::Spanned,
};

use super::{Builder, Dest, drawn::compact};
use crate::lower::{Op, Outline, StateId, Target, Turns, VarId, unwrapped, waits::literal_turns};

/// A loop, or a labelled block, that has become states.
pub(super) struct Loop {
    label: Option<String>,
    /// `None` for a labelled block.
    head: Option<StateId>,
    exit: StateId,
    pub(super) exit_used: bool,
    /// How many loops are around it.
    depth: usize,
    pub(super) value: Option<VarId>,
    /// Whether `return` and `?` leave it: it is the body of a subroutine, or an `async` block in `select!`.
    pub(super) is_body: bool,
    /// Whether a failure leaves it.
    pub(super) is_catch: bool,
}

impl Loop {
    /// Whether it is a loop, not a labelled block.
    pub(super) fn is_loop(&self) -> bool {
        self.head.is_some()
    }
}

impl Builder<'_> {
    /// A block with a label, which `break` may leave.
    pub(super) fn labelled(&mut self, block: &ExprBlock, dest: Dest) {
        let label = block.label.as_ref().map(|label| label.name.ident.to_string());
        let value = self.loop_value(dest, block.span());
        self.enter(label, None, value);
        self.stmts(&block.block, value.map_or(Dest::Discard, Dest::Var));
        let (exit, depth) = self.innermost();
        if self.cursor.is_some() {
            self.loops.last_mut().expect("it was entered").exit_used = true;
            self.goto(Target { state: exit, turns: Turns::Leave(depth) });
        }
        self.exit(dest, block.span());
    }

    fn depth(&self) -> usize {
        self.loops.iter().filter(|l| l.head.is_some()).count()
    }

    /// The variable that `break value` assigns.
    pub(super) fn loop_value(&mut self, dest: Dest, span: Span) -> Option<VarId> {
        match dest {
            Dest::Discard => None,
            Dest::Var(var) => Some(var),
            Dest::Return => Some(self.temporary(span)),
        }
    }

    pub(super) fn enter(&mut self, label: Option<String>, head: Option<StateId>, value: Option<VarId>) {
        let (depth, exit) = (self.depth(), self.new_state());
        self.loops.push(Loop {
            label,
            head,
            exit,
            exit_used: false,
            depth,
            value,
            is_body: false,
            is_catch: false,
        });
    }

    pub(super) fn innermost(&self) -> (StateId, usize) {
        let innermost = self.loops.last().expect("a loop was entered");
        (innermost.exit, innermost.depth)
    }

    /// Continues after the innermost loop.
    pub(super) fn exit(&mut self, dest: Dest, span: Span) {
        let left = self.loops.pop().expect("a loop was entered");
        if !left.exit_used {
            self.cursor = None;
            return;
        }
        self.open(left.exit);
        match (dest, left.value) {
            (Dest::Return, Some(value)) => {
                let value = self.path(value);
                self.deliver(value, Dest::Return);
            }
            (Dest::Return, None) => self.deliver_unit(dest, span),
            _ => {}
        }
    }

    /// Begins a loop: the cursor is at its head.
    fn begin_loop(&mut self, label: &Option<syn::Label>, value: Option<VarId>) {
        let head = self.new_state();
        self.goto(Target { state: head, turns: Turns::Enter(self.depth()) });
        self.open(head);
        let label = label.as_ref().map(|label| label.name.ident.to_string());
        self.enter(label, Some(head), value);
    }

    /// The body of a loop, and the way back to its head.
    fn loop_body(&mut self, body: &Block, drawn_head: String) {
        let (_, depth) = self.innermost();
        self.push(Op::BeginTurn(depth));
        let outline = std::mem::take(&mut self.outline);
        self.stmts(body, Dest::Discard);
        let drawn = std::mem::replace(&mut self.outline, outline);
        self.outline.push(Outline::Loop { head: drawn_head, turns: None, body: drawn });
        if self.cursor.is_some() {
            let target = self.next_turn(self.loops.len() - 1);
            self.goto(target);
        }
    }

    pub(super) fn next_turn(&self, at: usize) -> Target {
        let Loop { head, depth, .. } = &self.loops[at];
        Target { state: head.expect("only loops are continued"), turns: Turns::Next(*depth) }
    }

    pub(super) fn loop_(&mut self, looped: &ExprLoop, dest: Dest) {
        let value = self.loop_value(dest, looped.loop_token.span);
        self.begin_loop(&looped.label, value);
        self.loop_body(&looped.body, "loop".to_owned());
        self.exit(dest, looped.loop_token.span);
    }

    pub(super) fn while_(&mut self, looped: &ExprWhile, dest: Dest) {
        self.begin_loop(&looped.label, None);
        let outline = std::mem::take(&mut self.outline);
        let cond = self.condition(&looped.cond);
        let in_head = std::mem::replace(&mut self.outline, outline);
        self.loop_on(cond, &looped.body, format!("while {}", compact(&looped.cond)), in_head);
        self.exit(dest, looped.while_token.span);
        self.loop_unit(dest, looped.while_token.span);
    }

    pub(super) fn for_(&mut self, looped: &ExprForLoop, dest: Dest) {
        let head = format!("for {} in {}", compact(&looped.pat), compact(&looped.expr));
        let lent = self.lent.clone();
        let by_index = self.by_index(looped);
        let ExprForLoop { pat, expr: list, body, .. } = by_index.as_ref().unwrap_or(looped);

        let items = self.value(list);
        let each = self.temporary(looped.expr.span());
        self.out.vars[each].mutable = true;
        self.label(each, |label| {
            (label.name, label.value) = (
                Some(format!("for {}", compact(&looped.pat))),
                Some(format!("for _ in {}", super::drawn::written(&looped.expr))),
            )
        });
        let how = match unwrapped(&items) {
            Expr::Range(range) => match (&range.start, &range.limits, &range.end) {
                (Some(_), syn::RangeLimits::HalfOpen(_), _) => "each_in_range",
                (Some(_), syn::RangeLimits::Closed(_), Some(_)) => "each_in_closed_range",
                _ => "each",
            },
            _ => "each",
        };
        let how = format_ident!("{how}");
        let max = self.model.workflow.max_turns;
        if how == "each" {
            self.out.lists.push(items.clone());
            self.out.vars[each].is_list = true;
            self.out.vars[each].keeps_temporaries = true;
        }
        let args = if how == "each" { quote::quote!(#items, #max) } else { quote::quote!(#items) };
        self.assign(each, parse_quote!(::jointlambda::private::#how(#args)));
        self.begin_loop(&looped.label, None);
        let each = self.path(each);
        let cond: Expr =
            parse_quote!(let ::core::option::Option::Some(#pat) = ::jointlambda::private::next(&mut #each));
        self.declare(pat);
        for id in self.names.of_pat(pat).binds {
            self.out.vars[id].is_element = true;
        }
        self.loop_on(cond, body, head, Vec::new());
        if let Some(Outline::Loop { turns, .. }) = self.outline.last_mut() {
            *turns = literal_turns(&looped.expr);
        }
        self.lent = lent;
        self.exit(dest, looped.for_token.span);
        self.loop_unit(dest, looped.for_token.span);
    }

    fn loop_on(&mut self, cond: Expr, body: &Block, head: String, in_head: Vec<Outline>) {
        let (then, otherwise) = (self.new_seq(), self.new_seq());
        self.leave(Op::If { cond, then, otherwise, value: None });
        let (exit, depth) = self.innermost();
        self.loops.last_mut().expect("a loop was entered").exit_used = true;
        self.cursor = Some(otherwise);
        self.goto(Target { state: exit, turns: Turns::Leave(depth) });
        self.cursor = Some(then);
        self.loop_body(body, head);
        if let Some(Outline::Loop { body, .. }) = self.outline.last_mut() {
            body.splice(0..0, in_head);
        }
    }

    /// Delivers `()`, the value of a `while` or `for`.
    fn loop_unit(&mut self, dest: Dest, span: Span) {
        if matches!(dest, Dest::Var(_)) {
            self.deliver_unit(dest, span);
        }
    }

    /// The lowered loop or block that a `break` or `continue` belongs to.
    pub(super) fn find_loop(&self, label: Option<&syn::Lifetime>) -> Option<usize> {
        self.loops.iter().rposition(|l| match label {
            Some(label) => l.label.as_deref() == Some(&*label.ident.to_string()),
            None => l.head.is_some(),
        })
    }

    pub(super) fn jump_of_break(&self, jump: &ExprBreak) -> Option<(usize, Target)> {
        let at = self.find_loop(jump.label.as_ref())?;
        Some((at, self.exit_of(at)))
    }

    pub(super) fn break_(&mut self, jump: &ExprBreak) {
        let Some((at, _)) = self.jump_of_break(jump) else { return };
        self.leave_with(at, jump.expr.as_deref(), jump.break_token.span);
        self.outline.extend(self.drawn_break(jump.label.as_ref()));
    }

    /// Leaves the loop or block at `at` with a value.
    pub(super) fn leave_with(&mut self, at: usize, value: Option<&Expr>, span: Span) {
        self.loops[at].exit_used |= self.cursor.is_some();
        match (value, self.loops[at].value) {
            (Some(value), var) => self.expr(value, var.map_or(Dest::Discard, Dest::Var)),
            (None, Some(var)) => self.deliver_unit(Dest::Var(var), span),
            (None, None) => {}
        }
        self.goto(self.exit_of(at));
    }

    pub(super) fn exit_of(&self, at: usize) -> Target {
        let Loop { exit, depth, .. } = &self.loops[at];
        Target { state: *exit, turns: Turns::Leave(*depth) }
    }
}
