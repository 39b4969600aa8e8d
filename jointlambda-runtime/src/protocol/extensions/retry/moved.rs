//! The retries of a call that moves to another run. It keeps its attempts, its last `Err` and its pause.
//!
//! The row of a retry holds an envelope, which only the new run can make. So the mover just stores the end of the pause, and the
//! first execution of the call schedules the retry.

use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::{
    backend::Row,
    codec,
    error::Fault,
    protocol::extensions::retry::{Phase, is_tried_again, keep_err, last_err, note},
    runtime::Runtime,
    store::step::Step,
    time::Timestamp,
    wire::{continuation::BEGUN_AT, envelope::Call},
};

/// Copies what a call has tried. `reader` has the definition of the old run, in which the call is fenced.
pub(crate) async fn copy(reader: &Runtime, old: &Step, runtime: &Runtime, new: &Step) -> Result<(), Fault> {
    let from = reader.rows_of(reader.callee(old.node)?.1)?;
    let to = runtime.rows_of(runtime.callee(new.node)?.1)?;
    let made = from.copy_attempts(old, to, new).await?;

    if let Some(codec) = runtime.err_codec(new.node).filter(|_| made > 0) {
        // The release may have changed its type.
        let err = last_err(from, &old.row(), made).await?.filter(|err| (codec.decode)(err).is_ok());
        keep_err(runtime, new, made, err).await?;
    }

    if let Some(until) = end_of_pause(runtime, old).await? {
        runtime.home_rows().create(&new.row().pause(), &new.actor.term, codec::pack_row(&until)).await?;
    }
    Ok(())
}

/// When the next attempt of a call is due, if that is in the future.
pub(crate) async fn end_of_pause(runtime: &Runtime, call: &Step) -> Result<Option<Timestamp>, Fault> {
    let home = runtime.home_rows();
    let mut rows = home.get_many(&[call.row().later(), call.row().pause()]).await?;

    // The call may have moved, and not have had its first execution yet.
    let inherited = pause_in(rows.pop().flatten())?;
    let own = rows.pop().flatten().filter(|row| Phase::of(row) == Phase::Waits).and_then(|row| row.check_at);
    Ok(own.max(inherited).filter(|until| *until > home.now()))
}

/// Whether a call may have attempts of an earlier run.
pub(crate) fn may_have_attempts(runtime: &Runtime, call: &Call) -> bool {
    call.vars.iter().any(|(index, _)| *index == BEGUN_AT) && is_tried_again(runtime, call.node)
}

/// Schedules the next attempt of such a call, if its pause is not over. Returns whether the call waits.
pub(crate) fn resume_pause<'a>(
    runtime: &'a Runtime,
    step: &'a Step,
    call: &'a Call,
) -> BoxFuture<'a, Result<bool, Fault>> {
    Box::pin(async move {
        let rows = runtime.home_rows();
        let until = pause_in(rows.get(&step.row().pause()).await?)?;
        rows.learn_time().await?;
        match until.map_or(0, |until| until.saturating_sub(rows.now())) {
            0 => Ok(false),
            left_ms => note(runtime, step, call, Duration::from_millis(left_ms)).await,
        }
    })
}

fn pause_in(row: Option<Row>) -> Result<Option<Timestamp>, Fault> {
    row.and_then(|row| row.body).map(|body| codec::unpack_row(&body, "the pause of a retry")).transpose()
}
