//! Rules for the functions that other modules can import.

use crate::{diagnostics::Diagnostics, source::Source};

/// A shared function is also a macro, which would hide one of these.
const STANDARD_MACROS: [&str; 33] = [
    "assert",
    "assert_eq",
    "assert_ne",
    "cfg",
    "column",
    "compile_error",
    "concat",
    "dbg",
    "debug_assert",
    "debug_assert_eq",
    "debug_assert_ne",
    "env",
    "eprint",
    "eprintln",
    "file",
    "format",
    "format_args",
    "include",
    "include_bytes",
    "include_str",
    "line",
    "matches",
    "module_path",
    "panic",
    "print",
    "println",
    "stringify",
    "todo",
    "unimplemented",
    "unreachable",
    "vec",
    "write",
    "writeln",
];

pub(super) fn validate(source: &Source, diagnostics: &mut Diagnostics) {
    for name in source.fns().filter(|item| item.shared().is_some()).map(|item| &item.sig.ident) {
        if is_standard_macro(name) {
            diagnostics.error(
                name,
                format!(
                    "a shared function is also a macro, and would hide `{name}!`\n\
                     note: jointlambda declares a hidden macro with the name of each shared function\n\
                     help: give this function another name"
                ),
            );
        }
    }
}

pub(crate) fn is_standard_macro(name: &proc_macro2::Ident) -> bool {
    STANDARD_MACROS.iter().any(|standard| name == standard)
}
