//! Decides which subroutine each call means, and makes an *instance* of it for the types of that call. Afterwards methods
//! and generic functions are called like any subroutine: by a name alone, with the receiver as the first argument.
//!
//! The macro knows no types. It goes by names, and the glue lets rustc check each decision. For a method, rustc checks that it
//! is the one that the direct call reaches.

mod closures;
mod generics;

use std::collections::BTreeSet;

use proc_macro2::Ident;
use quote::{ToTokens, format_ident};
use syn::{
    Block, Expr, ExprCall, ExprMethodCall, ExprPath, GenericArgument, Item, Local, Pat, PathArguments, Type,
    parse_quote_spanned,
    visit_mut::{self, VisitMut},
};

pub(super) use self::closures::Callable;
use self::generics::Arguments;
use super::{
    Word,
    constructs::{TAKING, UNPACKING, for_each_future},
    format::unraw,
    hidden, rules, sugar,
    topics::sent,
    unwrapped,
};
use crate::{
    diagnostics::Diagnostics,
    model::{Model, Param},
    subroutines::{Declared, has_word, type_name},
    suggest,
};

/// A subroutine with all the types that are known for it.
#[derive(Clone, Debug)]
pub(super) struct Subroutine {
    /// The name by which it is called from here on.
    pub(super) key: Ident,
    /// The name that the user gave it.
    pub(super) name: Ident,
    /// Its position in [`Model::declared`]. `None` for a closure that was given to a subroutine.
    pub(super) declared: Option<usize>,
    pub(super) params: Vec<Param>,
    /// The parameters that take closures, by position.
    pub(super) callables: Vec<(usize, Callable)>,
    pub(super) output: Type,
    pub(super) body: Block,
    /// The function itself, if rustc is to compare a use with a call of it.
    pub(super) original: Option<Expr>,
    /// Set if it is called as a method: the name and the turbofish of that call.
    pub(super) as_method: Option<ExprMethodCall>,
    /// Set if it is called by a path: that path.
    pub(super) spelled: Option<Expr>,
    /// Whether it is a `move` closure.
    pub(super) has_copies: bool,
}

/// What preparing a body has found.
#[derive(Default)]
pub(super) struct Instances {
    pub(super) subroutines: Vec<Subroutine>,
    /// The words that were rewritten, as the user wrote them.
    pub(super) words: Vec<(Word, Expr)>,
    /// Whether each call has found its subroutine. Otherwise the rules would report it again.
    pub(super) is_resolved: bool,
}

/// The position of the subroutine that is called by this name.
pub(super) fn position(subroutines: &[Subroutine], name: &Ident) -> Option<usize> {
    subroutines.iter().position(|subroutine| subroutine.key == *name)
}

/// Parses the macros of the workflow function's body, and resolves its calls. Does the same for all that it inlines.
pub(super) fn prepare(
    model: &Model,
    params: &[Pat],
    body: &mut Block,
    diagnostics: &mut Diagnostics,
) -> Instances {
    let mut resolver = Resolver {
        model,
        diagnostics,
        found: Instances { is_resolved: true, ..Instances::default() },
        signatures: Vec::new(),
        open: Vec::new(),
        expected: None,
    };
    resolver.body(params, body);
    for &at in model.named.iter().filter(|&&at| !model.declared[at].is_generic()) {
        if resolver.found.is_resolved {
            resolver.instance(at, &model.declared[at].sig.ident, Arguments::default(), None);
        }
    }
    resolver.found
}

struct Resolver<'a> {
    model: &'a Model,
    diagnostics: &'a mut Diagnostics,
    found: Instances,
    /// For each subroutine, what tells it from the other instances of its declaration.
    signatures: Vec<String>,
    /// The subroutines whose bodies are being prepared, outermost first.
    open: Vec<usize>,
    /// The type of a `let` whose value is the next call, and how often that call's value is unwrapped before.
    expected: Option<(Type, usize)>,
}

impl Resolver<'_> {
    fn body(&mut self, params: &[Pat], body: &mut Block) {
        rules::parse_macros(self.model, body, self.diagnostics);
        let (written, known) = (body.clone(), self.found.words.len());
        sugar::rewrite(self.model, body, &mut self.found.words);

        // The calls of these names are gone now, so the general check would miss what hides them.
        let joining = self.found.words[known..]
            .iter()
            .filter(|(word, _)| matches!(word, Word::JoinAll | Word::TryJoinAll));
        let joining: BTreeSet<_> =
            joining.filter_map(|(_, path)| super::path_ident(path)).map(unraw).collect();
        if !joining.is_empty() {
            hidden::check_names(params, &written, &joining, self.diagnostics);
        }

        // Their calls get other names, so the general check would miss these.
        let generic =
            self.model.declared.iter().filter(|one| one.suspends && one.owner.is_none() && one.is_generic());
        let generic: BTreeSet<_> = generic.map(|one| unraw(&one.sig.ident)).collect();
        if !generic.is_empty() {
            hidden::check_names(params, body, &generic, self.diagnostics);
        }
        self.visit_block_mut(body);
    }

    /// The subroutine for a call at `at`, which has `spelled` a path or a method call. `None` after an error.
    fn instance(
        &mut self,
        declared: usize,
        at: &Ident,
        mut given: Arguments,
        spelled: Option<Expr>,
    ) -> Option<usize> {
        let (written, all) = (&self.model.declared[declared], &self.found.subroutines);
        // The check for recursion reports this. A new instance might never be the last.
        if let Some(&open) = self.open.iter().find(|&&open| all[open].declared == Some(declared)) {
            return Some(open);
        }
        if let Some((ty, unwrapped)) = self.expected.take() {
            given.infer(written, &ty, unwrapped);
        }
        let signature = format!("{declared} {} {}", given.text(), spelled.to_token_stream());
        if let Some(known) = self.signatures.iter().position(|known| *known == signature) {
            return Some(known);
        }
        let (number, name) = (all.len(), &written.sig.ident);
        let is_plain = written.owner.is_none() && !written.is_generic();
        let key = if is_plain {
            name.clone()
        } else {
            format_ident!("{}__of{number}", unraw(name), span = name.span())
        };
        let subroutine = generics::instantiate(self.model, declared, at, &given, self.diagnostics);
        self.found.is_resolved &= subroutine.is_some();
        let mut subroutine = subroutine?;
        let params: Vec<_> = subroutine.params.iter().map(|param| param.pat.clone()).collect();
        let mut body = std::mem::replace(&mut subroutine.body, syn::parse_quote!({}));
        match spelled {
            Some(Expr::MethodCall(call)) => subroutine.as_method = Some(call),
            Some(path) if subroutine.original.is_some() => subroutine.spelled = Some(path),
            _ => {}
        }
        self.found.subroutines.push(Subroutine { key, ..subroutine });
        self.signatures.push(signature);
        self.open.push(number);
        self.body(&params, &mut body);
        generics::name_conversions(written, &given, &mut body);
        self.open.pop();
        self.found.subroutines[number].body = body;
        Some(number)
    }

    /// Resolves an expression that is awaited, or is a branch.
    fn future(&mut self, future: &mut Expr) {
        match future {
            Expr::Paren(inner) => self.future(&mut inner.expr),
            Expr::Group(inner) => self.future(&mut inner.expr),
            Expr::MethodCall(_) if sent(future).is_some() => {}
            Expr::MethodCall(call) => {
                if let Some(call) = self.method(call) {
                    *future = Expr::Call(call);
                }
                self.expected = None;
            }
            Expr::Call(call) => self.associated(call),
            _ => {}
        }
    }

    /// Turns the call of a method of the module into that of its subroutine.
    fn method(&mut self, call: &ExprMethodCall) -> Option<ExprCall> {
        let is_method = |one: &Declared| one.sig.ident == call.method && one.sig.receiver().is_some();
        let mut named: Vec<_> =
            (0..self.model.declared.len()).filter(|&at| is_method(&self.model.declared[at])).collect();
        let own = self
            .own_type()
            .filter(|_| super::path_ident(&call.receiver).is_some_and(|name| name == generics::SELF));
        match named.iter().copied().find(|&at| own.is_some() && self.type_of(at) == own) {
            Some(own) => named = vec![own],
            None if self.may_be_a_wait(call) => return None,
            None => {}
        }
        let declared = self.one_of(&named, &call.method, "&mut value")?;
        let given = Arguments::of(
            &self.model.declared[declared],
            None,
            call.turbofish.iter().flat_map(|all| &all.args),
        );
        let as_method =
            ExprMethodCall { receiver: syn::parse_quote!(self), args: Default::default(), ..call.clone() };
        let number = self.instance(declared, &call.method, given, Some(Expr::MethodCall(as_method)))?;
        let (span, ty) = (call.method.span(), &self.found.subroutines[number].params[0].ty);
        let mut receiver: Expr = match ty {
            Type::Reference(to) if to.mutability.is_some() => parse_quote_spanned!(span=> &mut value),
            Type::Reference(_) => parse_quote_spanned!(span=> &value),
            _ => parse_quote_spanned!(span=> ::jointlambda::private::receive::<#ty, _>(value)),
        };
        *receiver_in(&mut receiver) = (*call.receiver).clone();
        let mut resolved: ExprCall = parse_quote_spanned!(span=> subroutine());
        resolved.args.extend([receiver].into_iter().chain(call.args.iter().cloned()));
        self.call(&mut resolved, number, &call.method);
        Some(resolved)
    }

    /// Whether a method call has the form of a wait of the language, which the workflow may use.
    fn may_be_a_wait(&self, call: &ExprMethodCall) -> bool {
        let name = call.method.to_string();
        let has_answers = || {
            let mut bodies =
                self.model.declared.iter().map(|one| &one.body).chain([&self.model.workflow.body]);
            bodies.any(|body| has_word(&body.to_token_stream(), &["callback", "callbacks"]))
        };
        match (&*name, call.args.len()) {
            ("next" | "next_or_close", 0) => !self.model.topics.is_empty(),
            ("within" | "at_most" | "chunks" | "detach" | "key", 1) | ("precise", 0)
                if matches!(*call.receiver, Expr::Call(_) | Expr::MethodCall(_)) =>
            {
                true
            }
            (name, args) => {
                (args == 1 && TAKING.contains(&name) || UNPACKING.contains(&name)) && has_answers()
            }
        }
    }

    /// Resolves `Type::name(…)`, `Trait::name(…)` and `<Type as Trait>::name(…)`.
    fn associated(&mut self, call: &mut ExprCall) {
        let Expr::Path(ExprPath { qself, path, .. }) = unwrapped(&call.func).clone() else { return };
        let mut segments = path.segments.iter().rev();
        let (Some(last), before) = (segments.next(), segments.next()) else { return };
        let ty = match (&qself, before) {
            (Some(qself), _) => (*qself.ty).clone(),
            (None, Some(before)) => syn::parse_quote!(#before),
            (None, None) => return,
        };
        let is_meant = |at: &usize| {
            let Declared { sig, owner: Some(owner), .. } = &self.model.declared[*at] else { return false };
            let of_trait = owner.of_trait.as_ref().and_then(|path| Some(&path.segments.last()?.ident));
            let names_trait = before.is_some() && before.map(|before| &before.ident) == of_trait;
            let names_type = type_name(&ty) == type_name(&owner.ty);
            sig.ident == last.ident
                && if qself.is_some() {
                    names_type && (before.is_none() || names_trait)
                } else {
                    names_type || names_trait
                }
        };
        let named: Vec<_> = (0..self.model.declared.len()).filter(is_meant).collect();
        let Some(declared) = self.one_of(&named, &last.ident, "…") else { return };
        let given = Arguments::of(&self.model.declared[declared], Some(&ty), turbofish(&last.arguments));
        if let Some(number) = self.instance(declared, &last.ident, given, Some((*call.func).clone())) {
            self.call(call, number, &last.ident);
        }
    }

    /// The only one of the methods with a name, if it is a subroutine. Reports why there is none, unless `named` is empty.
    fn one_of(&mut self, named: &[usize], name: &Ident, args: &str) -> Option<usize> {
        let message = match *named {
            [] => return None,
            [one] if self.model.declared[one].suspends => return Some(one),
            _ if named.iter().all(|&at| !self.model.declared[at].suspends) => format!(
                "`{name}` makes no call and does not wait, so it is no subroutine\n\
                 help: if it does I/O, call it inside a `#[function]`; otherwise remove `async` and `.await`"
            ),
            _ => {
                let calls = named.iter().map(|&at| &self.model.declared[at]).filter_map(|method| {
                    let owner = generics::path_of(method.owner.as_ref()?).to_string().replace(' ', "");
                    let receiver = method
                        .sig
                        .inputs
                        .first()
                        .map(|first| first.to_token_stream().to_string().replace(' ', ""));
                    let borrow = match receiver.as_deref() {
                        Some("&mutself") => "&mut ",
                        Some("&self") => "&",
                        _ => "",
                    };
                    Some(format!("{owner}::{name}({})", args.replace("&mut ", borrow)))
                });
                format!(
                    "several `impl`s have `{name}`, and a workflow finds a method by its name\n\
                     note: jointlambda cannot see the type of the receiver, so it cannot choose the method to inline\n\
                     help: name the type of the receiver: {}",
                    suggest::one_of(calls)
                )
            }
        };
        self.diagnostics.error(name, message);
        self.found.is_resolved = false;
        None
    }

    /// Makes a call name its subroutine.
    fn call(&mut self, call: &mut ExprCall, number: usize, written: &Ident) {
        let Subroutine { key, callables, .. } = &self.found.subroutines[number];
        let mut key = key.clone();
        key.set_span(written.span());
        *call.func = syn::parse_quote!(#key);
        for (at, callable) in callables {
            if let Some(arg) = call.args.iter_mut().nth(*at) {
                callable.normalise(arg, self.diagnostics);
            }
        }
    }

    fn type_of(&self, declared: usize) -> Option<&Ident> {
        type_name(&self.model.declared[declared].owner.as_ref()?.ty)
    }

    /// The type of the method whose body this is.
    fn own_type(&self) -> Option<&Ident> {
        self.type_of(self.found.subroutines[*self.open.last()?].declared?)
    }
}

/// The receiver inside the first argument of a method's subroutine.
pub(super) fn receiver_in(argument: &mut Expr) -> &mut Expr {
    match argument {
        Expr::Reference(borrow) => &mut borrow.expr,
        Expr::Call(received) => &mut received.args[0],
        other => other,
    }
}

fn turbofish(arguments: &PathArguments) -> impl Iterator<Item = &GenericArgument> {
    let all = if let PathArguments::AngleBracketed(all) = arguments { Some(&all.args) } else { None };
    all.into_iter().flatten()
}

/// How often a value is taken out of a `Result` or an `Option`, if it comes from an awaited call.
fn unwrappings(value: &Expr) -> Option<usize> {
    match unwrapped(value) {
        Expr::Await(awaited) if !matches!(*awaited.base, Expr::Async(_)) => Some(0),
        Expr::Try(tried) => Some(unwrappings(&tried.expr)? + 1),
        Expr::MethodCall(call) => match &*call.method.to_string() {
            "context" | "with_context" | "map_err" | "ok_or" | "ok_or_else" => {
                unwrappings(&call.receiver).filter(|count| *count == 0)
            }
            "unwrap" | "expect" | "unwrap_or" | "unwrap_or_default" => Some(unwrappings(&call.receiver)? + 1),
            _ => None,
        },
        _ => None,
    }
}

impl VisitMut for Resolver<'_> {
    fn visit_local_mut(&mut self, local: &mut Local) {
        if let (Pat::Type(typed), Some(init)) = (&local.pat, &local.init) {
            self.expected = unwrappings(&init.expr).map(|count| ((*typed.ty).clone(), count));
        }
        visit_mut::visit_local_mut(self, local);
        self.expected = None;
    }

    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        for_each_future(expr, &mut |future| self.future(future));
        if let Expr::Call(call) = expr {
            self.function(call);
            self.expected = None;
        }
        visit_mut::visit_expr_mut(self, expr);
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}
}

impl Resolver<'_> {
    /// Resolves the call of a function without an attribute, with or without a turbofish.
    fn function(&mut self, call: &mut ExprCall) {
        let (Some(name), Expr::Path(path)) = (super::callee(&call.func).cloned(), unwrapped(&call.func))
        else {
            return;
        };
        let is_meant = |one: &Declared| one.owner.is_none() && one.suspends && one.sig.ident == name;
        let Some(declared) = self.model.declared.iter().position(is_meant) else { return };
        let given =
            Arguments::of(&self.model.declared[declared], None, turbofish(&path.path.segments[0].arguments));
        if let Some(number) = self.instance(declared, &name, given, None) {
            self.call(call, number, &name);
        }
    }
}
