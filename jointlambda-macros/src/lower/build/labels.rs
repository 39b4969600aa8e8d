//! What a lock file says about sites and variables, so that a later definition can recognise them.

use std::{collections::BTreeMap, iter};

use proc_macro2::Ident;
use syn::{
    Expr, Local, Pat,
    visit_mut::{self, VisitMut},
};

use super::{
    Builder,
    drawn::{compact, written},
};
use crate::{
    lower::{NodeId, VarId, path_ident, topics::cursors, unwrapped},
    model::Param,
};

/// The labels of one workflow.
#[derive(Debug, Default)]
pub(crate) struct Labels {
    /// The source of each call and wait.
    pub(crate) nodes: BTreeMap<NodeId, String>,
    /// The topic of each wait for a message.
    pub(crate) topics: BTreeMap<NodeId, Ident>,
    pub(crate) vars: BTreeMap<VarId, Label>,
    /// For each node inside a subroutine: how a run gets there.
    pub(crate) routes: BTreeMap<NodeId, Route>,
    /// Each argument that has the value of a variable: its node, its position, and the variable.
    pub(crate) passed: Vec<(NodeId, usize, VarId)>,
}

/// See `via` and `inlined` of `Site` in the crate `jointlambda-lock`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Route {
    pub(crate) via: Vec<String>,
    pub(crate) inlined: String,
}

/// See `Variable` in the crate `jointlambda-lock`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Label {
    /// Set if it is not the user's name.
    pub(crate) name: Option<String>,
    pub(crate) value: Option<String>,
    pub(crate) copy_of: Option<String>,
    /// For a parameter of a subroutine: the variable of the caller that has the same value for as long as the parameter lives.
    original: Option<VarId>,
    pub(crate) topic: Option<Ident>,
}

impl Builder<'_> {
    /// Changes the label of a variable.
    pub(super) fn label(&mut self, var: VarId, change: impl FnOnce(&mut Label)) {
        if self.model.workflow.lock.is_some() {
            change(self.out.labels.vars.entry(var).or_default());
        }
    }

    /// Names a temporary after the first value that it gets.
    pub(super) fn label_value(&mut self, var: VarId, value: &Expr) {
        if self.model.workflow.lock.is_some() && self.out.vars[var].user.is_none() {
            let text = self.text(value);
            self.label(var, |label| _ = label.name.get_or_insert(text));
        }
    }

    /// Labels a call, or the start of a child.
    pub(super) fn label_call(&mut self, node: NodeId, name: &str, args: &[Expr]) {
        if self.model.workflow.lock.is_none() {
            return;
        }

        let texts = Vec::from_iter(args.iter().map(|arg| self.text(arg)));
        self.out.labels.nodes.insert(node, format!("{name}({})", texts.join(", ")));

        for (position, arg) in args.iter().enumerate() {
            // A later argument may change the variable.
            let stays = |var: &VarId| {
                let mut later = args[position + 1..].iter().map(|later| self.names.of_expr(later));
                !self.out.vars[*var].mutable
                    || later.all(|later| !later.reads.contains(var) && !later.assigns.contains(var))
            };

            let passed = self.names.of_path(without_copy(arg)).filter(stays);
            let all = Vec::from_iter(iter::successors(passed, |var| self.out.labels.vars.get(var)?.original));
            self.out.labels.passed.extend(all.into_iter().map(|var| (node, position, var)));
        }
    }

    /// Adds a call of a subroutine to the routes of the nodes in its body, which are those from `first` on.
    pub(super) fn label_use(&mut self, first: NodeId, name: &str, params: &[Param], args: &[Expr]) {
        if self.model.workflow.lock.is_none() {
            return;
        }

        let args = Vec::from_iter(args.iter().map(|arg| self.text(arg)));
        let by_name =
            BTreeMap::from_iter(params.iter().zip(&args).filter_map(|(param, arg)| match &param.pat {
                Pat::Ident(name) => Some((written(&name.ident), arg.as_str())),
                _ => None,
            }));

        let Labels { nodes, routes, .. } = &mut self.out.labels;
        for node in self.out.nodes.ids().filter(|node| *node >= first) {
            let inlined = nodes.get(&node).cloned().unwrap_or_default();
            let route = routes.entry(node).or_insert(Route { via: Vec::new(), inlined });

            for text in route.via.iter_mut().chain([&mut route.inlined]) {
                *text = with_arguments(text, &by_name);
            }
            route.via.insert(0, format!("{name}({})", args.join(", ")));
        }
    }

    /// Names a temporary after the node whose result it is.
    pub(super) fn label_result(&mut self, var: VarId, node: NodeId) {
        let text = self.out.labels.nodes.get(&node).cloned();
        self.label(var, |label| label.name = text);
    }

    /// Notes which topic a wait reads.
    pub(super) fn label_reader(&mut self, node: NodeId, cursor: &Expr) {
        let topic = self
            .names
            .of_expr(cursor)
            .reads
            .iter()
            .find_map(|var| self.out.labels.vars.get(var)?.topic.clone());
        self.out.labels.topics.extend(topic.map(|topic| (node, topic)));
    }

    /// Labels the variables of a `let`.
    pub(super) fn label_let(&mut self, local: &Local) {
        let Some(init) = local.init.as_ref().filter(|_| self.model.workflow.lock.is_some()) else { return };
        for (cursor, topic) in cursors(&local.pat, &init.expr) {
            let topic = path_ident(topic).filter(|name| self.model.topics.contains(name));
            if let Some(var) = self.names.find(&cursor.to_string()) {
                self.label(var, |label| label.topic = topic.cloned());
            }
        }
        // The variables of a pattern may change places.
        let Pat::Ident(name) = (if let Pat::Type(typed) = &local.pat { &*typed.pat } else { &local.pat })
        else {
            return;
        };
        for var in self.names.of_pat(&local.pat).binds {
            self.label(var, |label| label.value = name.mutability.is_none().then(|| written(&init.expr)));
        }
    }

    /// Labels a parameter of a subroutine that only stands for a variable of its caller.
    pub(super) fn label_parameter(&mut self, pat: &Pat, arg: &Expr) {
        let passed = without_copy(arg);
        if let Pat::Ident(name) = pat
            && name.mutability.is_none()
            && let Some(var) = self.names.find(&name.ident.to_string())
            && let Some(passed) =
                self.names.of_path(passed).filter(|&passed| self.out.vars[passed].region == self.region)
            && let Some(original) = self
                .out
                .labels
                .vars
                .get(&passed)
                .and_then(|label| label.copy_of.clone())
                .or(self.out.vars[passed].user.clone())
        {
            let name = format!("{original} as {}", self.out.vars[var].user.clone().unwrap_or_default());
            self.label(var, |label| (label.name, label.copy_of) = (Some(name), Some(original)));

            if matches!(unwrapped(arg), Expr::Reference(_)) || !self.out.vars[passed].mutable {
                self.label(var, |label| label.original = Some(passed));
            }
        }
    }

    /// The source of an expression, without the numbers of temporaries: any edit may change those.
    fn text(&self, expr: &Expr) -> String {
        struct Anonymous;
        impl VisitMut for Anonymous {
            fn visit_expr_path_mut(&mut self, path: &mut syn::ExprPath) {
                if let Some(name) = path.path.get_ident().filter(|name| name.to_string().starts_with("__t")) {
                    path.path = Ident::new("_", name.span()).into();
                }
                visit_mut::visit_expr_path_mut(self, path);
            }
        }
        let mut expr = expr.clone();
        Anonymous.visit_expr_mut(&mut expr);
        compact(&expr)
    }
}

/// An argument without its borrow or its `clone()`.
fn without_copy(arg: &Expr) -> &Expr {
    match unwrapped(arg) {
        Expr::Reference(borrow) => &borrow.expr,
        Expr::MethodCall(call) if call.method == "clone" => &call.receiver,
        other => other,
    }
}

/// Replaces the names of parameters in source text by their arguments. Strings, fields and the names of calls stay.
fn with_arguments(text: &str, arguments: &BTreeMap<String, &str>) -> String {
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut replaced = String::new();
    let mut is_in_string = false;

    for piece in text.split_inclusive(|letter| !is_in_word(letter)) {
        let word = piece.trim_end_matches(|letter| !is_in_word(letter));
        let end = &piece[word.len()..];

        let is_field = replaced.ends_with('.') && !replaced.ends_with("..");
        let is_variable = !is_in_string && !is_field && end != "(";
        replaced.push_str(arguments.get(word).filter(|_| is_variable).unwrap_or(&word));

        is_in_string ^= end == "\"" && !replaced.ends_with('\\');
        replaced.push_str(end);
    }
    replaced
}
