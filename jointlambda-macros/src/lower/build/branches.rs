//! Turns calls, and fan-outs with their branches, into nodes.

use jointlambda_providers::bounds::UNTIL_ERR;
use proc_macro2::Span;
use syn::{Expr, ExprCall, parse_quote, spanned::Spanned};

use super::{Builder, Dest, binding, drawn::compact};
use crate::lower::{
    Bound, NodeId, NodeKind, Op, Outcomes, Outline, Over, Region, RegionId, SeqId, StateId, VarId, Wait,
    children,
    constructs::{FanOut, Join, Word, bounded, is_catch, is_fan_out, is_join, is_sleep, without_generics},
    imported::Origin,
    topics, unwrapped,
    waits::{Length, literal_ms},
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
        if let Some((cursor, value)) = topics::replied(awaited) {
            return self.reply(awaited, cursor, value);
        }
        if let Some(call) = crate::lower::compensations::added(awaited) {
            return self.compensation(call);
        }
        if let Some((call, workflow)) = topics::sent(awaited) {
            return self.send(call, workflow);
        }
        match (bounded(awaited), unwrapped(awaited)) {
            (_, Expr::Async(block)) => self.try_block(block),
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
            return self.inline(call, subroutine, false);
        }
        let function = self.model.callee(&call.func);
        match function {
            Some(function) => {
                let (is_caught, span) = (self.handler().is_some(), call.func.span());
                let outcome = self.call(function, call.args.iter().cloned().collect(), is_caught, span);
                if is_caught { self.unless_failed(outcome, span) } else { outcome }
            }
            None if is_fan_out(&call.func).is_some() => self.fan_out(call, None),
            None if is_catch(&call.func) => self.catch(call),
            None => unreachable!("`rules` has refused every other call"),
        }
    }

    fn catch(&mut self, caught: &ExprCall) -> Expr {
        let word = (Word::Catch, without_generics(&caught.func));
        match unwrapped(&caught.args[0]) {
            Expr::Async(block) => {
                self.out.words.push(word);
                self.catching(None, caught.func.span(), |this| this.try_block(block))
            }
            Expr::Call(call) if let Some(subroutine) = self.subroutine(call) => {
                self.out.words.push(word);
                self.inline(call, subroutine, true)
            }
            _ => {
                let (function, call) = self.caught(caught);
                self.call(function, call.args.iter().cloned().collect(), true, call.func.span())
            }
        }
    }

    /// The call in a `catch`, and its function.
    fn caught<'e>(&mut self, caught: &'e ExprCall) -> (usize, &'e ExprCall) {
        self.out.words.push((Word::Catch, without_generics(&caught.func)));
        let Some(Expr::Call(call)) = caught.args.first().map(unwrapped) else {
            unreachable!("`rules` has checked it")
        };
        let function = self.model.callee(&call.func);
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
        let length = Length::Within(literal_ms(time));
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
        self.out.lengths.insert(node, length);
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
        if each != FanOut::FailFast {
            self.out.words.push((Word::FanOut(each), without_generics(&call.func)));
        }
        let mut over_text = compact(items);
        let name = match each {
            FanOut::FirstOk => "first",
            FanOut::FailFast => "try_map",
            FanOut::All | FanOut::Try => "map",
        };
        let (items, bound) = match (first, bound) {
            (Some(first), _) => (self.value(&parse_quote!((#first, #items))), None),
            (None, None) => (self.value(items), None),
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
                (self.path(items), Some((bound, count)))
            }
        };
        let first = first.map(compact).or((each == FanOut::FailFast).then(|| UNTIL_ERR.to_owned()));
        let (span, is_enclosed) = (call.func.span(), self.handler().is_some() && each != FanOut::FirstOk);
        let items = if is_enclosed && bound.is_none() {
            // The list may leave the block, or change its variables.
            let list = self.set_aside(items, None);
            self.out.vars[list].keeps_temporaries = true;
            self.path(list)
        } else {
            items
        };
        let fork = |this: &mut Self| {
            let node = this.node(name, NodeKind::Join { home: 0, branches: None, first, wait: None }, span);
            if matches!(bound, Some((Bound::AtMost, _))) {
                this.out.lengths.insert(node, Length::InTurns);
            }
            let output = match &closure.output {
                syn::ReturnType::Type(_, ty) => Some((**ty).clone()),
                syn::ReturnType::Default => each.branch_type(&call.func),
            };
            let pat = closure.inputs[0].clone();
            let (region, branch, body) = this.branch(output, closure.body.span(), |this| {
                this.declare(&pat);
                this.expr(&closure.body, Dest::Return);
            });
            this.out.regions[region].awaits_ok = matches!(each, FanOut::FirstOk | FanOut::FailFast);
            this.out.regions[region].fails_fast = each == FanOut::FailFast;
            this.outline.push(Outline::Map { node, over: over_text, body });
            let over = Over::Items { items: Box::new(items), pat: Box::new(pat), branch };
            this.fork(node, over, bound, Outcomes::Map { region, fallible: each != FanOut::All }, span)
        };
        if is_enclosed { self.enclosed(span, fork) } else { fork(self) }
    }

    fn join(&mut self, call: &ExprCall, together: Join) -> Expr {
        match together {
            Join::All | Join::Try => self.enclosed(call.func.span(), |this| this.branches(call, together)),
            _ => self.branches(call, together),
        }
    }

    fn branches(&mut self, call: &ExprCall, together: Join) -> Expr {
        let (name, first) = match together {
            Join::All | Join::Try => ("join", None),
            Join::FailFast => ("try_join", Some(UNTIL_ERR.to_owned())),
            Join::Race | Join::Select => ("race", Some("1".to_owned())),
        };
        if let (Join::Try | Join::Race, Expr::Macro(called)) = (together, &*call.func)
            && self.model.macros.origin(&called.mac.path) == Origin::Unknown
        {
            self.out.assumed_macros.push(called.mac.path.clone());
        }

        let (span, waits_for_all) = (call.func.span(), first.is_none());
        let node = self.node(
            name,
            NodeKind::Join { home: 0, branches: Some(call.args.len()), first, wait: None },
            span,
        );
        let (mut regions, mut branches, mut drawn) = (Vec::new(), Vec::new(), Vec::new());
        for branch in &call.args {
            let (region, seq, body) = self.branch(None, branch.span(), |this| match branch {
                Expr::Async(block) if this.returned_loans(this.region).is_empty() => {
                    this.stmts(&block.block, Dest::Return)
                }
                other => {
                    let value = this.awaited(other);
                    let value = this.with_loans(value);
                    this.deliver(value, Dest::Return);
                }
            });
            let (def, is_move) = (
                &mut self.out.regions[region],
                matches!(branch, Expr::Async(block) if block.capture.is_some()),
            );
            (def.awaits_ok, def.fails_fast) = (!waits_for_all, together == Join::FailFast);
            def.can_return_loans = waits_for_all && !is_move;
            regions.push(region);
            branches.push(seq);
            drawn.push(body);
        }
        self.outline.push(Outline::Join { node, branches: drawn });
        let has_loans = regions.iter().any(|&region| !self.returned_loans(region).is_empty());
        let outcomes = match together {
            Join::All | Join::Try => {
                Outcomes::Tuple { regions: regions.clone(), fallible: together == Join::Try && !has_loans }
            }
            Join::FailFast => Outcomes::UntilErr { regions: regions.clone() },
            Join::Race | Join::Select => Outcomes::Winner { regions: regions.clone() },
        };
        let all = self.fork(node, Over::Branches(branches), None, outcomes, span);
        if !has_loans {
            return all;
        }
        let indexes = (0..regions.len()).map(syn::Index::from);
        let values: Vec<_> = regions
            .iter()
            .zip(indexes)
            .map(|(&region, at)| self.without_loans(region, parse_quote!(#all.#at)))
            .collect();
        let values: Expr = parse_quote!((#(#values,)*));
        let values = if together == Join::Try {
            parse_quote!(::jointlambda::private::Given(#values).all_ok())
        } else {
            values
        };
        let values = self.set_aside(values, None);
        self.path(values)
    }

    /// Lowers the body of a branch, in a region of its own.
    pub(super) fn branch(
        &mut self,
        output: Option<syn::Type>,
        span: Span,
        body: impl FnOnce(&mut Self),
    ) -> (RegionId, SeqId, Vec<Outline>) {
        let region = self.out.regions.push(Region::new(Some(self.region), output, span));
        let around =
            (self.cursor, self.region, std::mem::take(&mut self.loops), std::mem::take(&mut self.outline));
        self.region = region;
        let seq = self.new_seq();
        self.cursor = Some(seq);
        for &var in self.loans.get(&region).into_iter().flat_map(|loan| &loan.all) {
            // The first code of a branch stores only the variables that it mentions.
            let name = self.path(var);
            self.push(Op::Glue(parse_quote!(_ = &#name;)));
            self.out.regions[region].loans.insert(var);
        }
        self.out.regions[region]
            .returned_loans
            .extend(self.loans.get(&region).into_iter().flat_map(|loan| &loan.returned));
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
        // The failure of a branch ends the innermost race around it.
        if self.handler().is_none()
            || !matches!(self.out.nodes[node].kind, NodeKind::Join { first: Some(_), .. })
        {
            return self.fan_in(resume, from, span);
        }
        self.out.catches.push(node);
        let caught = self.fan_in(resume, Outcomes::Caught(Box::new(from)), span);
        self.unless_failed(caught, span)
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
