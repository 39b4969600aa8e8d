//! What a workflow needs in order to call a function of another module.

use std::any::TypeId;

use jointlambda_providers::Cloud;

use crate::codec::shape::Shapes;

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
