//! The forms in which a workflow reads messages, and where it may open a topic.
//!
//! A topic has one cursor, in a variable of the workflow function. A second one, or a copy in a branch, would read
//! messages again.

use proc_macro2::Ident;
use syn::{
    Block, Expr, ExprAwait, ExprCall, Item, Local, Pat,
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
        let Expr::Path(path) = unwrapped(expr) else { return None };
        Some(&path.path.segments.last()?.ident).filter(|name| self.model.topics.contains(name))
    }

    fn future(&mut self, future: &Expr) {
        if received(future).is_none() {
            self.visit_expr(future);
        }
    }
}

impl<'ast> Visit<'ast> for Finder<'_> {
    fn visit_local(&mut self, local: &'ast Local) {
        let pat = if let Pat::Type(typed) = &local.pat { &typed.pat } else { &local.pat };
        let (Pat::Ident(cursor), Some(Expr::MethodCall(call))) =
            (pat, local.init.as_ref().map(|init| &*init.expr))
        else {
            return visit::visit_local(self, local);
        };
        let Some(topic) = self.topic(&call.receiver).filter(|_| call.method == "open") else {
            visit::visit_local(self, local);
            return self.cursors.retain(|shadowed| *shadowed != cursor.ident);
        };
        let wrong = self
            .inside
            .map(|place| format!("in {place}"))
            .or(self.topics.contains(topic).then(|| "twice".to_owned()));
        match wrong {
            Some(wrong) => self.diagnostics.error(call, format!(
                "`{topic}` is opened {wrong}, so its messages could be read again\n\
                 help: open it once, at the top of the workflow function; a subroutine can take `&mut Messages<…>`"
            )),
            None => self.topics.push(topic.clone()),
        }
        self.cursors.push(cursor.ident.clone());
    }

    fn visit_expr(&mut self, expr: &'ast Expr) {
        // An alias, or `Topic::open(&TOPIC)`, could make a second cursor.
        if let Some(topic) = self.topic(expr) {
            return self.diagnostics.error(expr, format!("the messages of `{topic}` need a variable\nhelp: write `let mut messages = {topic}.open();`"));
        }
        let around = self.inside;
        match expr {
            Expr::Loop(_) | Expr::While(_) | Expr::ForLoop(_) => self.inside = Some("a loop"),
            Expr::Closure(_) | Expr::Async(_) => self.inside = Some("a branch or closure"),
            Expr::MethodCall(call) if call.method == "name" && self.topic(&call.receiver).is_some() => return,
            Expr::MethodCall(call) => {
                if let Some(cursor) = received(expr)
                    .and_then(|(cursor, _)| path_ident(cursor))
                    .filter(|name| self.cursors.contains(name))
                {
                    return self.diagnostics.error(call, format!(
                        "the next message is not awaited in place\nhelp: write `{cursor}.next().await`, or `{cursor}.next()` as an arm of `select!`"
                    ));
                }
            }
            _ => {}
        }
        visit::visit_expr(self, expr);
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
