//! The forms in which a workflow starts a child run.
//!
//! `child` is no word of the language: only `child::<W>(…)` with its type is, and a function of the workflow has no type
//! parameter. So a function or variable of that name keeps its meaning.

use syn::{Expr, ExprCall, GenericArgument, PathArguments, Type};

use super::{
    constructs::{is_catch, named},
    unwrapped,
};

/// `child::<W>(…)`, with what is around it.
pub(super) struct Started<'e> {
    pub(super) call: &'e ExprCall,
    /// The argument of `key`.
    pub(super) key: Option<&'e Expr>,
    pub(super) workflow: &'e Type,
    /// The function `catch`, if the child is inside one.
    pub(super) catch: Option<&'e Expr>,
    /// The argument of `within` after a `catch`, and otherwise of `detach`.
    pub(super) argument: Option<&'e Expr>,
}

/// The child that an awaited expression starts.
pub(super) fn started(awaited: &Expr) -> Option<Started<'_>> {
    let bare = |inner| started(inner).filter(|child| child.argument.is_none());
    match unwrapped(awaited) {
        Expr::Call(outer) if is_catch(&outer.func) && outer.args.len() == 1 => {
            let child = bare(&outer.args[0]).filter(|child| child.catch.is_none())?;
            Some(Started { catch: Some(&outer.func), ..child })
        }
        Expr::Call(call) => {
            Some(Started { call, key: None, workflow: workflow_of(call)?, catch: None, argument: None })
        }
        Expr::MethodCall(outer) if outer.args.len() == 1 && outer.method == "key" => {
            let child = bare(&outer.receiver).filter(|child| child.catch.is_none() && child.key.is_none())?;
            Some(Started { key: outer.args.first(), ..child })
        }
        Expr::MethodCall(outer) if outer.args.len() == 1 => {
            let child = bare(&outer.receiver).filter(|child| child.catch.is_some() || child.key.is_none())?;
            let method = if child.catch.is_some() { "within" } else { "detach" };
            (outer.method == method).then_some(Started { argument: outer.args.first(), ..child })
        }
        _ => None,
    }
}

/// The `W` of `child::<W>(…)`.
pub(super) fn workflow_of(call: &ExprCall) -> Option<&Type> {
    type_given(call, "child")
}

/// The `W` of `function::<W>(…)`.
pub(super) fn type_given<'e>(call: &'e ExprCall, function: &str) -> Option<&'e Type> {
    let PathArguments::AngleBracketed(generics) =
        &named(&call.func).filter(|name| name.ident == function)?.arguments
    else {
        return None;
    };
    match generics.args.first()? {
        GenericArgument::Type(workflow @ (Type::Path(_) | Type::Group(_))) => Some(workflow),
        _ => None,
    }
}

/// The name of a child's node: that of its type, in snake case.
pub(super) fn node_name(workflow: &Type) -> String {
    let camel = match workflow {
        Type::Group(group) => return node_name(&group.elem),
        Type::Path(path) => path.path.segments.last().map(|last| last.ident.to_string()),
        _ => None,
    };
    let mut name = String::new();
    for letter in camel.unwrap_or_default().chars() {
        name.extend((letter.is_uppercase() && !name.is_empty()).then_some('_'));
        name.extend(letter.to_lowercase());
    }
    name
}

/// Whether an expression is what a child returns.
pub(crate) fn is_result_of_child(expr: &Expr) -> bool {
    let Expr::Await(awaited) = unwrapped(expr) else { return false };
    started(&awaited.base).is_some_and(|child| child.catch.is_none() && child.argument.is_none())
}
