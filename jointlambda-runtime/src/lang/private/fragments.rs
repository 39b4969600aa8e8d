//! Gives a macro its arguments as the fragments that they were before a procedural macro rebuilt them.

/// Calls the macro in the first brackets. Each expression in braces becomes one fragment, and the tokens in brackets stay as they are.
#[doc(hidden)]
#[macro_export]
macro_rules! __with_fragments {
    ([$($macro:tt)*] $([$($before:tt)*] { $fragment:expr })* => [$($rest:tt)*]) => {
        $($macro)* { $($($before)* $fragment)* $($rest)* }
    };
}

pub use __with_fragments as with_fragments;
