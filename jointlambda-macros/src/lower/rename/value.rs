//! What the form of a value says about the variable that gets it.

use syn::{Expr, Lit, Pat};

/// The literal, if the value is a text or bytes.
pub(super) fn text_of(value: &Expr) -> Option<Lit> {
    match value {
        Expr::Lit(literal) if matches!(literal.lit, Lit::Str(_) | Lit::ByteStr(_) | Lit::CStr(_)) => {
            Some(literal.lit.clone())
        }
        _ => None,
    }
}

/// Whether the pattern is only a name, with or without a type. Then the variable gets the whole value.
pub(super) fn is_name(pat: &Pat) -> bool {
    match pat {
        Pat::Ident(name) => name.by_ref.is_none() && name.subpat.is_none(),
        Pat::Type(typed) => is_name(&typed.pat),
        _ => false,
    }
}

/// Whether the value is a borrow, by its form or by the naming convention of `std`.
pub(super) fn is_borrow(value: &Expr) -> bool {
    const BORROWING: &[&str] =
        &["as_str", "as_bytes", "as_slice", "as_ref", "as_mut", "as_deref", "as_deref_mut", "as_path"];
    match value {
        Expr::Reference(_) => true,
        Expr::MethodCall(call) => BORROWING.contains(&&*call.method.to_string()),
        _ => false,
    }
}

/// Whether the value is a mutable borrow.
pub(super) fn is_mutable_borrow(value: &Expr) -> bool {
    match value {
        Expr::Reference(reference) => reference.mutability.is_some(),
        Expr::MethodCall(call) => call.method == "as_mut" || call.method == "as_deref_mut",
        _ => false,
    }
}
