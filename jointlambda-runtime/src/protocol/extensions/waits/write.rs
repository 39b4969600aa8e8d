//! Makes the [`Write`] that a wait carries.

use crate::{
    codec,
    error::Fault,
    runtime::Runtime,
    store::{compensations, payload::Values, step::DueFanIn, topics},
    wire::{
        continuation::REQUEST,
        note::{Note, OuterStep},
        wait::WaitFor,
        write::Write,
    },
};

/// Makes the write of a wait that is over, if it has one. It can be repeated.
pub(crate) async fn make_write(
    runtime: &Runtime,
    DueFanIn { join, frame, .. }: &DueFanIn,
) -> Result<(), Fault> {
    let write = frame.vars.iter().rfind(|(index, _)| *index == REQUEST);
    let (Some(WaitFor::Time), Some((_, write))) = (frame.wait_for(), write) else { return Ok(()) };
    let actor = &join.actor;

    match codec::unpack(&Values::of(runtime).fetch(&actor.of, write).await?, "a write")? {
        Write::Reply { topic, position, value } => {
            let topic = topics::stored_name(runtime, actor, &topic).await?;
            let outermost = join.frames.first().unwrap_or(frame);
            let step = OuterStep { of: actor.of, node: outermost.join, turns: outermost.turns.clone() };
            let note = Note { given_in: Some(step.into()), ..Note::default() };
            topics::replies(runtime, actor, &topic).put_noted(position, value, note).await.map(drop)
        }
        Write::Compensation { id, value } => compensations::add(runtime, actor, id, value).await,
    }
}
