//! What a workflow needs in order to call a function of another module.
//!
//! The workflow knows only the function's id. So the function's module implements the traits here for [`Export`] with that id.
//! The orphan rule demands a type of that module, the `Owner`. The workflow writes `_` for the owner, and rustc infers it from
//! the one `impl`.

use std::any::{TypeId, type_name};

use jointlambda_providers::Cloud;

use super::{Claim, Fault, Policy, Prerequisite};
use crate::{
    codec::shape::Shapes,
    definition::limit::Limit,
    lang::machine::{Outcome, Started},
};

/// The shared function with this id, or one of the types in its signature.
pub struct Export<const ID: u128, const TYPE: usize = 0>;

/// Applies `unless` and `after` to the outcome of a function.
pub type Callbacks = fn(Started<Outcome>) -> Started<Outcome>;

/// The values in the attribute of a shared function. They may name items that are private to its module.
pub trait SharedKeys<Owner> {
    /// Its timeouts and retries that come from constants.
    const POLICY: Policy;
    /// The clouds that it names.
    const CLOUDS: &'static [Cloud];
    /// The shape of the type at a position of its signature.
    const SHAPE: fn(usize) -> fn(&mut Shapes);
    /// Its `unless` and `after`.
    const CALLBACKS: Callbacks;
    /// Its limit. A workflow reads this only if the function has one.
    const LIMIT: Limit = panic!("the function has no limit");
    /// What a call claims of that limit.
    const CLAIM: fn(&[u8]) -> Result<Claim, Fault> = panic!("the function has no limit");
    /// Its Python module. A workflow reads this only if the function has one.
    const PYTHON: &'static dyn Prerequisite = panic!("the function has no Python module");
}

/// Names a type in the signature of a shared function. That type is also the parameter `T`, so that it may be private.
pub trait Alias<Owner, T: ?Sized> {
    /// The type.
    type Plain: ?Sized;
    /// The same type, under the name by which the macros recognise an error of any type.
    type __AnyError: ?Sized;
}

/// The path of an imported function.
///
/// # Panics
/// If the description that the workflow has found under the function's name belongs to another function.
pub fn path_of<Described: SharedKeys<Owner>, Owner, F>(_: &F) -> &'static str {
    let path = type_name::<F>();
    // The owner is declared in a `const _` beside its function.
    let described_in = type_name::<Owner>().rsplitn(3, "::").last().unwrap_or_default();
    assert!(
        path.rsplit_once("::").is_some_and(|(module, _)| module == described_in),
        "`{path}` hides the `#[function]` of the same name in `{described_in}`: call the one that you mean by the path of its own module"
    );
    path
}

/// Compiles only if two paths name one function.
pub fn same_function<F>(_: &F, _: &F) {}

/// Whether two constants are one cloud.
pub const fn same_cloud(one: &Cloud, other: &Cloud) -> bool {
    one.provider.id().eq_ignore_ascii_case(other.provider.id())
        && one.region.eq_ignore_ascii_case(other.region)
}

/// Adds the shape of a type, unless it is the `Earlier` one. In two modules, one text may or may not mean one type.
pub fn unless_same<Earlier: 'static, T: 'static>(add: fn(&mut Shapes)) -> fn(&mut Shapes) {
    if TypeId::of::<Earlier>() == TypeId::of::<T>() { |_| {} } else { add }
}
