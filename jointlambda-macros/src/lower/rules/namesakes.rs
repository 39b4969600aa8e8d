//! Tells the user's own `join!`, `try_join!`, `race!` or `select!` from the construct of that name.
//!
//! A path such as `crate::util::join` may lead to either. So where the imports do not tell, the arguments do: a macro that is given
//! nothing to wait for is the user's own.

use std::collections::HashSet;

use proc_macro2::{Ident, TokenStream};
use quote::ToTokens;
use syn::{
    Block, Expr, Item, Local, Macro, Pat, Stmt, Token,
    parse::{ParseStream, Parser as _},
    punctuated::Punctuated,
    visit::{self, Visit},
};

use crate::{
    lower::{
        build::suspends,
        constructs::{Join, WORDS, join_named},
        imported::{ImportedMacros, Origin},
        path_ident, unwrapped,
    },
    model::Model,
    subroutines::has_word,
};

/// The other words by which code names something that a workflow can wait for.
const WAITING: [&str; 4] = ["add_compensation", "async", "child", "send"];

/// What one body knows about the names of macros.
pub(super) struct Namesakes<'a> {
    model: &'a Model,
    body: Block,
    pub(super) imported: ImportedMacros,
}

impl<'a> Namesakes<'a> {
    pub(super) fn of(model: &'a Model, body: &Block) -> Self {
        let mut imported = model.macros.clone();
        for stmt in &body.stmts {
            match stmt {
                Stmt::Item(Item::Use(import)) => imported.import(&import.tree),
                Stmt::Item(Item::Macro(item)) => item.ident.iter().for_each(|name| imported.declare(name)),
                _ => {}
            }
        }
        Namesakes { model, body: body.clone(), imported }
    }

    /// Whether a macro has the name of a construct, and is the user's own.
    pub(super) fn is_own(&self, mac: &Macro) -> bool {
        let Some(construct) = join_named(&mac.path) else { return false };
        match self.imported.origin(&mac.path) {
            Origin::Language | Origin::Foreign => false,
            Origin::Declared => true,
            Origin::Unknown if mac.tokens.is_empty() => false,
            Origin::Unknown if construct == Join::Select => {
                let arms = |input: ParseStream<'_>| super::select::parse(mac, input);
                arms.parse2(mac.tokens.clone()).is_err() && !self.names_a_future(&mac.tokens)
            }
            Origin::Unknown => {
                let arguments = Punctuated::<Expr, Token![,]>::parse_terminated.parse2(mac.tokens.clone());
                let arguments = arguments.unwrap_or_default();

                // Each argument of a construct is something to wait for, so one that cannot be decides the question.
                let are_futures = !arguments.is_empty()
                    && arguments.iter().all(|argument| self.may_hold_a_future(argument));
                !self.names_a_future(&mac.tokens) && !are_futures
            }
        }
    }

    /// Whether the tokens name a function, a subroutine, or a word of the language.
    fn names_a_future(&self, tokens: &TokenStream) -> bool {
        let Model { by_name, declared, helpers, missing, topics, .. } = self.model;
        let subroutines =
            Vec::from_iter(declared.iter().filter(|one| one.suspends).map(|one| one.sig.ident.to_string()));

        // An `async fn` without an attribute counts, so that it gets the error that names the attribute.
        let functions =
            by_name.keys().chain(helpers).chain(missing).filter_map(|path| path.rsplit(':').next());
        let mut names = Vec::from_iter(
            functions.chain(subroutines.iter().map(String::as_str)).chain(WORDS).chain(WAITING),
        );
        names.extend(["next", "next_or_close", "reply"].iter().filter(|_| !topics.is_empty()));
        has_word(tokens, &names)
    }

    /// Whether an argument may be an answer, the call of a closure that a subroutine takes, or the future in a `let`.
    fn may_hold_a_future(&self, argument: &Expr) -> bool {
        let Model { declared, workflow, .. } = self.model;
        let inlined = declared.iter().filter(|one| one.suspends).map(|one| one.tokens());
        let mut functions = inlined.chain([workflow.sig.to_token_stream(), workflow.body.to_token_stream()]);
        let words =
            ["Answer", "Answers", "AsyncFn", "AsyncFnMut", "AsyncFnOnce", "Future", "callback", "callbacks"];

        let mut futures = Futures { namesakes: self, names: HashSet::new() };
        futures.visit_block(&self.body);

        match unwrapped(argument) {
            Expr::Lit(_) => false,
            _ if path_ident(argument).is_some_and(|name| futures.names.contains(name)) => true,
            _ => functions.any(|function| has_word(&function, &words)),
        }
    }
}

/// Collects the variables whose `let` makes a future without awaiting it.
struct Futures<'n> {
    namesakes: &'n Namesakes<'n>,
    names: HashSet<Ident>,
}

impl Visit<'_> for Futures<'_> {
    fn visit_local(&mut self, local: &Local) {
        let pat = if let Pat::Type(typed) = &local.pat { &typed.pat } else { &local.pat };
        if let (Pat::Ident(name), Some(init)) = (pat, &local.init)
            && !suspends(&init.expr)
            && self.namesakes.names_a_future(&init.expr.to_token_stream())
        {
            self.names.insert(name.ident.clone());
        }
        visit::visit_local(self, local);
    }
}
