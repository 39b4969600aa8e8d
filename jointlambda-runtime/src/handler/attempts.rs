//! Counts the failed attempts of a call with `retry(…)`, over all deliveries of all its events.

use jointlambda_providers::bounds::SLOTS;

use crate::{
    backend::Arrival,
    definition::FunctionDef,
    error::Fault,
    runtime::Runtime,
    store::{instance::Instance, rows::Rows},
};

/// Records a failed attempt in a row that only such calls have. Returns how many attempts have failed so far.
pub(crate) async fn failed(
    runtime: &Runtime,
    instance: &Instance,
    function: &FunctionDef,
) -> Result<u32, Fault> {
    let rows = Rows::of(runtime);
    // A random slot: no other attempt takes it, and a repeated request fills it only once.
    let slot = fastrand::u32(SLOTS..);
    let arrival = rows.arrival(function.on, &instance.actor.term, slot, u32::MAX)?;
    let arrival = Arrival { numbered: false, ..arrival };
    Ok(rows.arrive(function.on, &instance.row().attempts(), &arrival).await?.filled)
}
