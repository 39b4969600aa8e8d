//! Lowers waits for a time, answers, child runs and messages. The glue evaluates the operand of `.await`, and
//! continues in a state of its own.

use syn::{Expr, ExprCall, ExprMethodCall, parse_quote, parse_quote_spanned, spanned::Spanned};

use super::{
    Builder,
    drawn::{compact, drawn_wait},
};
use crate::lower::{
    NodeId, NodeKind, Op, Outcomes, Outline, VarId, Wait, Word,
    children::{Started, node_name},
    constructs::{TAKING, slept, without_generics},
    topics::Read,
    unwrapped,
    waits::{Length, literal_ms},
};

impl Builder<'_> {
    /// Lowers a wait for a time or for answers. Returns an expression for the result.
    pub(super) fn wait(&mut self, on: &Expr) -> Expr {
        let (wait, name, length) = match slept(on) {
            Some((call, word, wait)) => {
                self.out.words.push((word, (*call.func).clone()));
                let time = call.args.first().filter(|_| word == Word::Sleep);
                (wait, "sleep", Length::Sleep(time.and_then(literal_ms)))
            }
            None => (Wait::Answers, "answer", Length::of_signals(on)),
        };

        let (node, result) = self.wait_for(on, wait, name, drawn_wait(on));
        self.out.lengths.insert(node, length);
        result
    }

    /// Lowers `child::<W>(…)` in any of its forms.
    pub(super) fn child(&mut self, written: &Expr, child: &Started<'_>) -> Expr {
        let (name, span) = (node_name(child.workflow), child.call.func.span());
        let drawn = match (child.catch, child.argument) {
            (_, None) => format!("child {name}"),
            (Some(_), Some(time)) => format!("child {name} within {}", compact(time)),
            (None, Some(_)) => format!("start {name}"),
        };
        let (mut on, is_in_catch) =
            (written.clone(), self.handler().is_some() && child.catch.is_none() && child.argument.is_none());
        self.out.words.extend(child.catch.map(|catch| (Word::Catch, without_generics(catch))));
        if child.catch.is_some() || is_in_catch {
            let mut caught: ExprCall = parse_quote_spanned!(span=> ::jointlambda::private::caught());
            caught.args.push(
                child
                    .key
                    .into_iter()
                    .fold(Expr::Call(child.call.clone()), |child, key| method(child, "key", key)),
            );
            on = child.argument.into_iter().fold(Expr::Call(caught), within);
        }
        let (node, result) = self.wait_for(&on, Wait::Child, &name, drawn);
        self.label_call(node, &name, &child.call.args.iter().cloned().collect::<Vec<_>>());
        self.out.children.push((node, child.workflow.clone()));
        self.out.lengths.extend(match (child.catch, child.argument) {
            (_, None) => Some((node, Length::Child)),
            (Some(_), Some(time)) => Some((node, Length::ChildWithin(literal_ms(time)))),
            (None, Some(_)) => None,
        });
        if is_in_catch { self.unless_failed(result, span) } else { result }
    }

    /// Lowers `TOPIC.send::<W>(key, message)`.
    pub(super) fn send(&mut self, call: &ExprMethodCall, workflow: &syn::Type) -> Expr {
        let recipient = node_name(workflow);
        let drawn = format!("send {} to {recipient}", compact(&call.receiver));
        self.wait_for(&Expr::MethodCall(call.clone()), Wait::Send, &format!("send_to_{recipient}"), drawn).1
    }

    /// Lowers a wait for a message, and moves the cursor after it.
    pub(super) fn message(&mut self, written: &Expr, cursor: &Expr, read: Read<'_>) -> Expr {
        let (request, span) = (self.request(cursor), written.span());
        let on = match read {
            Read::Next => request,
            Read::Within(time) => within(request, time),
            Read::OrClose => parse_quote_spanned!(span=> #request.or_close()),
        };
        let (node, message) = self.wait_for(&on, Wait::Message, "message", drawn_wait(written));
        self.label_reader(node, cursor);
        self.out.lengths.extend(match read {
            Read::Next => Some((node, Length::Outside)),
            Read::Within(time) => Some((node, Length::Within(literal_ms(time)))),
            Read::OrClose => None,
        });
        let has_come: Expr = if matches!(read, Read::Next) {
            parse_quote!(true)
        } else {
            parse_quote!(::core::result::Result::is_ok(&#message))
        };
        self.push(Op::Glue(
            parse_quote_spanned!(span=> ::jointlambda::private::advance(&mut #cursor, #has_come);),
        ));
        if !matches!(read, Read::OrClose) {
            return message;
        }
        let option = self.set_aside(parse_quote_spanned!(span=> ::core::result::Result::ok(#message)), None);
        self.path(option)
    }

    /// Lowers `cursor.reply(value)`.
    pub(super) fn reply(&mut self, written: &Expr, cursor: &Expr, value: &Expr) -> Expr {
        let mut on: ExprCall =
            parse_quote_spanned!(written.span()=> ::jointlambda::private::reply(&mut #cursor));
        on.args.insert(0, value.clone());
        let (node, result) =
            self.wait_for(&Expr::Call(on), Wait::Write, "reply", format!("reply to {}", compact(cursor)));
        self.label_reader(node, cursor);
        result
    }

    /// Lowers `add_compensation::<W>(value)`.
    pub(super) fn compensation(&mut self, call: &ExprCall) -> Expr {
        const NAME: &str = "add_compensation";
        self.out.has_compensations = true;
        let (node, result) =
            self.wait_for(&Expr::Call(call.clone()), Wait::Write, NAME, "add a compensation".to_owned());
        self.label_call(node, NAME, &call.args.iter().cloned().collect::<Vec<_>>());
        result
    }

    /// The glue that asks a cursor for its next message.
    pub(super) fn request(&self, cursor: &Expr) -> Expr {
        parse_quote_spanned!(cursor.span()=> ::jointlambda::private::request(&mut #cursor))
    }

    /// Ends the state with a wait. Returns its node, and an expression for the result.
    pub(super) fn wait_for(&mut self, on: &Expr, wait: Wait, name: &str, drawn: String) -> (NodeId, Expr) {
        // A wait for a time has no branches. A wait for answers has one for each ticket.
        let branches = matches!(wait, Wait::Time | Wait::PreciseTime | Wait::Write).then_some(0);
        let (span, taken) = (on.span(), self.taken_by(on));
        let on = self.value(on);
        let home = self.model.workflow.home();
        let node = self.node(name, NodeKind::Join { home, branches, first: None, wait: Some(wait) }, span);
        self.out.labels.nodes.insert(node, drawn.clone());
        self.outline.push(Outline::Wait { node, on: drawn });
        let resume = self.suspend(node, |resume| Op::Wait { node, on, taken, resume });
        (node, self.fan_in(resume, Outcomes::Waited(node), span))
    }

    /// The variable that a wait takes as a whole.
    fn taken_by(&self, on: &Expr) -> Option<VarId> {
        match unwrapped(on) {
            Expr::MethodCall(call) if TAKING.iter().any(|name| call.method == name) => {
                self.taken_by(&call.receiver)
            }
            variable => self.names.of_path(variable),
        }
    }
}

fn within(wait: Expr, time: &Expr) -> Expr {
    method(wait, "within", time)
}

/// `receiver.name(argument)`. Parsed macros would not survive being written out and parsed again.
fn method(receiver: Expr, name: &str, argument: &Expr) -> Expr {
    let name = syn::Ident::new(name, argument.span());
    let mut call: ExprMethodCall = parse_quote_spanned!(argument.span()=> receiver.#name());
    *call.receiver = receiver;
    call.args.push(argument.clone());
    Expr::MethodCall(call)
}
