//! Checks that `main!` and `serve!` define the `main` of a program. Inside a function they would define a
//! `main` that is never called, and the program would do nothing.

use std::process::ExitCode;

/// The `main` that these macros define.
#[diagnostic::on_unimplemented(
    message = "`main!` and `serve!` make the function `main`, and this one is called instead of it",
    label = "this makes a `main` that nothing calls",
    note = "write the macro outside of every function, and no `main` beside it"
)]
pub trait Main {}

#[diagnostic::do_not_recommend]
impl<F: Fn() -> ExitCode> Main for F {}

/// Checks the program's `main`.
pub fn is_program<M: Main>(_: M) {}
