//! Turns calls, and fan-outs with their branches, into nodes.

use proc_macro2::Span;
use syn::{Expr, ExprCall, parse_quote, spanned::Spanned};

use super::{Builder, Dest, binding, drawn::compact};
use crate::lower::{
    Bound, NodeId, NodeKind, Op, Outcomes, Outline, Over, Region, RegionId, SeqId, StateId, VarId, Wait,
    children,
    constructs::{FanOut, Join, Word, bounded, is_catch, is_fan_out, is_join, is_sleep, without_generics},
    path_ident, topics, unwrapped,
};
use crate::model::Param;

impl Builder<'_> {
    /// Lowers the operand of an `.await`. Returns an expression for the result.
    pub(super) fn awaited(&mut self, awaited: &Expr) -> Expr {
        if let Some(child) = children::started(awaited) {
            return self.child(awaited, &child);
        }
        if let Some((cursor, read)) = topics::received(awaited) {
            return self.message(awaited, cursor, read);
        }
        match (bounded(awaited), unwrapped(awaited)) {
            (Some((call, bound @ (Bound::AtMost | Bound::Chunks), count)), _) => {
                self.fan_out(call, Some((bound, count)))
            }
            (Some((caught, Bound::Within, time)), _) => self.within(caught, time),
            (None, Expr::Call(call)) if is_sleep(&call.func).is_none() => self.called(call),
            (None, on) => self.wait(on),
        }
    }

    /// Lowers a call, a `fan_out`, a `join!` or a similar construct. Returns an expression for the result.
    pub(super) fn called(&mut self, call: &ExprCall) -> Expr {
        if let Some(together) = is_join(call) {
            return self.join(call, together);
        }
        if let Some(subroutine) = self.subroutine(call) {
            return self.inline(call, subroutine);
        }
        let function = path_ident(&call.func).and_then(|ident| self.model.function(ident));
        match function {
            Some(function) => {
                self.call(function, call.args.iter().cloned().collect(), false, call.func.span())
            }
            None if is_fan_out(&call.func).is_some() => self.fan_out(call, None),
            None if is_catch(&call.func) => {
                let (function, call) = self.caught(call);
                self.call(function, call.args.iter().cloned().collect(), true, call.func.span())
            }
            None => unreachable!("`rules` has refused every other call"),
        }
    }

    /// The call in a `catch`, and its function.
    fn caught<'e>(&mut self, caught: &'e ExprCall) -> (usize, &'e ExprCall) {
        self.out.words.push((Word::Catch, without_generics(&caught.func)));
        let Some(Expr::Call(call)) = caught.args.first().map(unwrapped) else {
            unreachable!("`rules` has checked it")
        };
        let function = path_ident(&call.func).and_then(|ident| self.model.function(ident));
        (function.expect("`rules` has checked it"), call)
    }

    fn call(&mut self, function: usize, args: Vec<Expr>, is_caught: bool, span: Span) -> Expr {
        let args = self.operands(args);
        let name = self.model.functions[function].ident.to_string();
        let node = self.node(&name, NodeKind::Call { function, is_caught }, span);
        self.outline.push(Outline::Call(node));
        self.label_call(node, &name, &args);
        let resume = self.suspend(node, |resume| Op::Call { node, function, args, resume });
        if let Some(resume) = resume {
            self.open(resume);
        }
        let outcome = self.temporary(span);
        self.label_result(outcome, node);
        let (pat, ty) =
            (binding(&self.out.vars[outcome].ident), self.model.functions[function].output.clone());
        self.push(Op::Outcome { pat, ty: Box::new(ty), is_caught });
        self.path(outcome)
    }

    /// `catch(f(x)).within(time)`: a fan-out whose only branch is the call.
    fn within(&mut self, caught: &ExprCall, time: &Expr) -> Expr {
        let (function, call) = self.caught(caught);
        let (span, drawn) = (call.func.span(), compact(time));
        // As in plain Rust, the arguments are evaluated before the time.
        let mut args = self.operands(call.args.iter().chain([time]).cloned().collect());
        let time = args.pop().expect("the time is the last of them");
        let params = &self.model.functions[function].params;
        let set_aside = |(arg, param): (Expr, &Param)| {
            let var = self.set_aside(arg, Some(param.ty.clone()));
            self.out.vars[var].keeps_temporaries = crate::params::sent(&param.ty) != param.ty;
            self.path(var)
        };
        let args: Vec<Expr> = args.into_iter().zip(params).map(set_aside).collect();
        let until = self.set_aside(time, None);
        let kind = NodeKind::Join {
            home: self.model.workflow.home(),
            branches: Some(1),
            first: None,
            wait: Some(Wait::Call),
        };
        let node = self.node("within", kind, span);
        let (region, branch, body) = self.branch(None, span, |this| {
            let outcome = this.call(function, args, true, span);
            this.deliver(outcome, Dest::Return);
        });
        self.outline.push(Outline::Map { node, over: drawn, body });
        let from = Outcomes::Winner { regions: vec![region] };
        self.fork(node, Over::Branches(vec![branch]), Some((Bound::Within, until)), from, span)
    }

    /// Evaluates an expression here, into a variable of ours.
    pub(super) fn set_aside(&mut self, expr: Expr, ty: Option<syn::Type>) -> VarId {
        let var = self.temporary(expr.span());
        self.out.vars[var].ty = ty;
        self.assign(var, expr);
        var
    }

    fn fan_out(&mut self, call: &ExprCall, bound: Option<(Bound, &Expr)>) -> Expr {
        let each = is_fan_out(&call.func).expect("it is called by its name");
        let args: Vec<&Expr> = call.args.iter().collect();
        let (first, items, closure) = match args[..] {
            [items, Expr::Closure(closure)] => (None, items, closure),
            [first, items, Expr::Closure(closure)] => (Some(first), items, closure),
            _ => unreachable!("`rules` has checked the arguments"),
        };
        self.out.words.push((Word::FanOut(each), without_generics(&call.func)));
        let mut over_text = compact(items);
        let (name, items, bound) = match (first, bound) {
            (Some(first), _) => ("first", self.value(&parse_quote!((#first, #items))), None),
            (None, None) => ("map", self.value(items), None),
            (None, Some((bound, count))) => {
                let drawn = compact(count);
                over_text = match bound {
                    Bound::Chunks => format!("{over_text}, in chunks of {drawn}"),
                    Bound::AtMost | Bound::Within => format!("{over_text}, at most {drawn} at once"),
                };
                // As in plain Rust, the list is evaluated before the number.
                let mut parts = self.operands(vec![items.clone(), count.clone()]);
                let count = parts.pop().expect("the number is the last of them");
                let items = parts.pop().expect("the list is the first of them");
                let items = self.set_aside(items, None);
                let count = self.set_aside(count, None);
                ("map", self.path(items), Some((bound, count)))
            }
        };
        let kind = NodeKind::Join { home: 0, branches: None, first: first.map(compact), wait: None };
        let node = self.node(name, kind, call.func.span());
        let output = match &closure.output {
            syn::ReturnType::Type(_, ty) => Some((**ty).clone()),
            syn::ReturnType::Default => each.branch_type(&call.func),
        };
        let pat = closure.inputs[0].clone();
        let (region, branch, body) = self.branch(output, closure.body.span(), |this| {
            this.declare(&pat);
            this.expr(&closure.body, Dest::Return);
        });
        self.out.regions[region].awaits_ok = each == FanOut::FirstOk;
        self.outline.push(Outline::Map { node, over: over_text, body });
        let over = Over::Items { items: Box::new(items), pat: Box::new(pat), branch };
        let fallible = each != FanOut::All;
        self.fork(node, over, bound, Outcomes::Map { region, fallible }, call.func.span())
    }

    fn join(&mut self, call: &ExprCall, together: Join) -> Expr {
        let (name, first) = match together {
            Join::All | Join::Try => ("join", None),
            Join::Race | Join::Select => ("race", Some("1".to_owned())),
        };
        let kind = NodeKind::Join { home: 0, branches: Some(call.args.len()), first, wait: None };
        let node = self.node(name, kind, call.func.span());
        let (mut regions, mut branches, mut drawn) = (Vec::new(), Vec::new(), Vec::new());
        for branch in &call.args {
            let (region, seq, body) = self.branch(None, branch.span(), |this| match branch {
                Expr::Async(block) => this.stmts(&block.block, Dest::Return),
                other => {
                    let value = this.awaited(other);
                    this.deliver(value, Dest::Return);
                }
            });
            self.out.regions[region].awaits_ok = together == Join::Race;
            regions.push(region);
            branches.push(seq);
            drawn.push(body);
        }
        self.outline.push(Outline::Join { node, branches: drawn });
        let outcomes = match together {
            Join::All => Outcomes::Tuple { regions, fallible: false },
            Join::Try => Outcomes::Tuple { regions, fallible: true },
            Join::Race | Join::Select => Outcomes::Winner { regions },
        };
        self.fork(node, Over::Branches(branches), None, outcomes, call.func.span())
    }

    /// Lowers the body of a branch, in a region of its own.
    pub(super) fn branch(
        &mut self,
        output: Option<syn::Type>,
        span: Span,
        body: impl FnOnce(&mut Self),
    ) -> (RegionId, SeqId, Vec<Outline>) {
        let region = self.out.regions.push(Region {
            parent: Some(self.region),
            output,
            span,
            awaits_ok: false,
            only_sleeps: None,
        });
        let around =
            (self.cursor, self.region, std::mem::take(&mut self.loops), std::mem::take(&mut self.outline));
        self.region = region;
        let seq = self.new_seq();
        self.cursor = Some(seq);
        body(self);
        let drawn = std::mem::take(&mut self.outline);
        (self.cursor, self.region, self.loops, self.outline) = around;
        (region, seq, drawn)
    }

    pub(super) fn fork(
        &mut self,
        node: NodeId,
        over: Over,
        bound: Option<(Bound, VarId)>,
        from: Outcomes,
        span: Span,
    ) -> Expr {
        let resume = self.suspend(node, |resume| Op::Fork { node, over, bound, resume });
        self.fan_in(resume, from, span)
    }

    /// Ends the sequence with an operation. Returns the state that continues after it, or `None` if the
    /// operation cannot be reached.
    pub(super) fn suspend(&mut self, node: NodeId, op: impl FnOnce(StateId) -> Op) -> Option<StateId> {
        let resume = self.new_state();
        self.out.nodes[node].resume = resume;
        if self.region == RegionId::WORKFLOW {
            self.out.states[resume].shown = self.shown.clone();
        }
        let is_reachable = self.cursor.is_some();
        self.leave(op(resume));
        is_reachable.then_some(resume)
    }

    /// Opens the state after a fan-in. Returns an expression for the result.
    pub(super) fn fan_in(&mut self, resume: Option<StateId>, from: Outcomes, span: Span) -> Expr {
        if let Some(resume) = resume {
            self.open(resume);
        }
        let var = self.temporary(span);
        if let Outcomes::Waited(node) = from {
            self.label_result(var, node);
        }
        self.push(Op::Branches { var, from });
        self.path(var)
    }
}
