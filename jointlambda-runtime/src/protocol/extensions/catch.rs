//! `catch`, which gives the workflow the failure of a call or of a child as an `Err`.

use crate::{
    error::Failed, protocol::fan_in, runtime::Runtime, store::step::DueFanIn, wire::envelope::Ended,
};

/// The failure of a fan-in, if the fan-in is inside a `catch`.
pub(super) fn failure_of_fan_in(runtime: &Runtime, due: &DueFanIn) -> Option<Failed> {
    if !runtime.code.catches.contains(&due.join.node.0) {
        return None;
    }

    match fan_in::first_without_value(due)?.ended {
        Ended::Failed(failure) => Some(Failed::of_child(&failure.cause)),
        _ => None,
    }
}
