//! The forms in which a workflow reads messages, and where it may open a topic.
//!
//! A topic has one cursor. A second one would read messages again.

use proc_macro2::Ident;
use syn::{
    Block, Expr, ExprAwait, ExprCall, ExprMethodCall, GenericArgument, Item, Local, Pat, PatIdent, Type,
    visit::{self, Visit},
};

use super::{
    build::is_field,
    constructs::{guarded, is_join},
    path_ident, unwrapped,
};
use crate::{diagnostics::Diagnostics, model::Model};

/// How a message is waited for.
#[derive(Clone, Copy)]
pub(super) enum Read<'e> {
    /// `next()`.
    Next,
    /// `next().within(time)`.
    Within(&'e Expr),
    /// `next_or_close()`.
    OrClose,
}

/// The cursor that an awaited expression reads from, and how.
pub(super) fn received(awaited: &Expr) -> Option<(&Expr, Read<'_>)> {
    let Expr::MethodCall(call) = unwrapped(awaited) else { return None };
    match (&*call.method.to_string(), call.args.len()) {
        ("next", 0) if is_field(&call.receiver) => Some((&call.receiver, Read::Next)),
        ("next_or_close", 0) if is_field(&call.receiver) => Some((&call.receiver, Read::OrClose)),
        ("within", 1) => match received(&call.receiver)? {
            (cursor, Read::Next) => Some((cursor, Read::Within(&call.args[0]))),
            _ => None,
        },
        _ => None,
    }
}

/// The cursor and the value in `cursor.reply(value)`.
pub(super) fn replied(awaited: &Expr) -> Option<(&Expr, &Expr)> {
    let Expr::MethodCall(call) = unwrapped(awaited) else { return None };
    (call.method == "reply" && call.args.len() == 1 && is_field(&call.receiver))
        .then(|| (&*call.receiver, &call.args[0]))
}

/// The call in `TOPIC.send::<W>(key, message)`, and its `W`. The name of a constant tells it from a user's method.
pub(super) fn sent(awaited: &Expr) -> Option<(&ExprMethodCall, &Type)> {
    let Expr::MethodCall(call) = unwrapped(awaited) else { return None };
    let (Expr::Path(topic), Some(GenericArgument::Type(workflow))) =
        (unwrapped(&call.receiver), call.turbofish.as_ref()?.args.first())
    else {
        return None;
    };
    let is_constant = !topic.path.segments.last()?.ident.to_string().contains(char::is_lowercase);
    (call.method == "send" && call.args.len() == 2 && is_constant).then_some((call, workflow))
}

/// The `#[topic]` of the module that an expression names.
pub(super) fn declared<'e>(model: &Model, expr: &'e Expr) -> Option<&'e Ident> {
    let Expr::Path(path) = unwrapped(expr) else { return None };
    Some(&path.path.segments.last()?.ident).filter(|name| model.topics.contains(name))
}

/// The variables of a `let` that get a cursor, each with the constant of its topic: in `let name = TOPIC.open()`, or in a
/// tuple of such.
pub(super) fn cursors<'e>(pat: &'e Pat, value: &'e Expr) -> Vec<(&'e Ident, &'e Expr)> {
    match (pat, unwrapped(value)) {
        (Pat::Type(typed), _) => cursors(&typed.pat, value),
        (Pat::Ident(cursor), Expr::MethodCall(call)) if call.method == "open" => {
            vec![(&cursor.ident, &*call.receiver)]
        }
        (Pat::Tuple(names), Expr::Tuple(values)) if names.elems.len() == values.elems.len() => {
            names.elems.iter().zip(&values.elems).flat_map(|(pat, value)| cursors(pat, value)).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the topics that a workflow opens, and refuses what would make a second cursor.
pub(super) fn opened(model: &Model, body: &Block, diagnostics: &mut Diagnostics) -> Vec<Ident> {
    let mut finder = Finder { model, diagnostics, topics: Vec::new(), cursors: Vec::new(), inside: None };
    if !model.topics.is_empty() {
        finder.visit_block(body);
    }
    finder.topics
}

struct Finder<'a> {
    model: &'a Model,
    diagnostics: &'a mut Diagnostics,
    topics: Vec<Ident>,
    cursors: Vec<Ident>,
    /// Set where code may run more than once.
    inside: Option<&'static str>,
}

impl Finder<'_> {
    fn topic<'e>(&self, expr: &'e Expr) -> Option<&'e Ident> {
        declared(self.model, expr)
    }

    fn open(&mut self, topic: &Ident, call: &ExprMethodCall) {
        let twice = self.topics.contains(topic).then(|| "twice".to_owned());
        match self.inside.map(|place| format!("in {place}")).or(twice) {
            Some(wrong) => self.diagnostics.error(call, format!(
                "`{topic}` is opened {wrong}, so its messages could be read again\n\
                 help: open it once, at the top of the workflow function; a subroutine can take `&mut Messages<…>`"
            )),
            None => self.topics.push(topic.clone()),
        }
    }

    fn future(&mut self, future: &Expr) {
        if received(future).is_none() {
            self.visit_expr(replied(future).map_or(future, |(_, value)| value));
        }
    }
}

impl<'ast> Visit<'ast> for Finder<'_> {
    fn visit_local(&mut self, local: &'ast Local) {
        // The value still sees the variables that the pattern shadows.
        local.init.iter().for_each(|init| self.visit_local_init(init));
        self.visit_pat(&local.pat);

        for (cursor, topic) in local.init.iter().flat_map(|init| cursors(&local.pat, &init.expr)) {
            self.cursors.extend(self.topic(topic).map(|_| cursor.clone()));
        }
    }

    fn visit_pat_ident(&mut self, name: &'ast PatIdent) {
        self.cursors.retain(|shadowed| *shadowed != name.ident);
        visit::visit_pat_ident(self, name);
    }

    fn visit_expr(&mut self, expr: &'ast Expr) {
        // An alias, or `Topic::open(&TOPIC)`, could make a second cursor.
        if let Some(topic) = self.topic(expr) {
            return self.diagnostics.error(
                expr,
                format!(
                    "a workflow only opens `{topic}`, or sends to it\n\
 help: write `let mut messages = {topic}.open();`, or `{topic}.send::<Workflow>(key, message).await`"
                ),
            );
        }
        let around = self.inside;
        match expr {
            Expr::Loop(_) | Expr::While(_) | Expr::ForLoop(_) => self.inside = Some("a loop"),
            Expr::Closure(_) => self.inside = Some("a closure"),
            Expr::MethodCall(call)
                if call.method == "open"
                    && let Some(topic) = self.topic(&call.receiver) =>
            {
                return self.open(topic, call);
            }
            Expr::MethodCall(call) if call.method == "send" && self.topic(&call.receiver).is_some() => {
                return call.args.iter().for_each(|arg| self.visit_expr(arg));
            }
            Expr::MethodCall(call) if call.method == "name" && self.topic(&call.receiver).is_some() => return,
            Expr::MethodCall(call)
                if let Some(cursor) = replied(expr).and_then(|(cursor, _)| path_ident(cursor))
                    && self.cursors.contains(cursor) =>
            {
                return self.diagnostics.error(call, format!(
                    "the reply is not sent unless this is awaited directly\nhelp: write `{cursor}.reply(…).await`"
                ));
            }
            Expr::MethodCall(call) => {
                if let Some(cursor) = received(expr)
                    .and_then(|(cursor, _)| path_ident(cursor))
                    .filter(|name| self.cursors.contains(name))
                {
                    return self.diagnostics.error(
                        call,
                        format!(
                            "the next message is not awaited directly\n\
                             note: a future cannot be stored\n\
                             help: write `{cursor}.next().await`, or `{cursor}.next()` as an arm of `select!`"
                        ),
                    );
                }
            }
            _ => {}
        }

        let outer = self.cursors.clone();
        visit::visit_expr(self, expr);
        // The names of a pattern end with these.
        if matches!(expr, Expr::If(_) | Expr::While(_) | Expr::ForLoop(_) | Expr::Match(_) | Expr::Closure(_))
        {
            self.cursors = outer;
        }
        self.inside = around;
    }

    fn visit_expr_await(&mut self, awaited: &'ast ExprAwait) {
        self.future(&awaited.base);
    }

    fn visit_expr_call(&mut self, call: &'ast ExprCall) {
        match is_join(call) {
            Some(_) => call.args.iter().for_each(|branch| self.future(guarded(branch).1)),
            None => visit::visit_expr_call(self, call),
        }
    }

    fn visit_item(&mut self, _: &'ast Item) {}
}
