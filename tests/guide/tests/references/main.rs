//! Generates the references of the guide from the homes of their facts, and compares them with the committed pages. The reference of
//! Terraform needs a built package, so it is among the tests of `cargo jointlambda`.

mod attributes;
mod commands;
mod rustdoc;
mod settings;
