//! The macros inside code that other people write: beside their macros, their names and their `cfg`s.

mod fragments;
mod namesakes;
mod orders;
