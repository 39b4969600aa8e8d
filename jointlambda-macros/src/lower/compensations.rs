//! The form in which a workflow adds a compensation. Like [`child`](super::children), it is no word of the language.

use syn::{Expr, ExprCall, Type};

use super::{children::type_given, unwrapped};

/// The `W` of `add_compensation::<W>(…)`.
pub(super) fn cleanup_of(call: &ExprCall) -> Option<&Type> {
    type_given(call, "add_compensation")
}

/// The call, if an awaited expression adds a compensation.
pub(super) fn added(awaited: &Expr) -> Option<&ExprCall> {
    let Expr::Call(call) = unwrapped(awaited) else { return None };
    cleanup_of(call).map(|_| call)
}
