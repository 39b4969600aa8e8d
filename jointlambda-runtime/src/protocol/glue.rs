//! Runs the glue: the workflow function's own code between two calls, which the macros have turned into a state machine.
//!
//! The glue makes no request. It takes the result of a call and the variables that travel with the call, and returns a
//! continuation. Only the committed continuation counts, so the glue may run any number of times, and may read a clock.

use std::panic::{AssertUnwindSafe, catch_unwind};

use futures_util::future::{BoxFuture, try_join_all};

use super::extensions;
use crate::{
    definition::StateIndex,
    error::{Fault, message_of},
    id::Incarnation,
    lang::{
        glue_context::GlueContext,
        machine::{Input, Machine},
    },
    runtime::{Runtime, actor::Actor},
    store::{
        payload::{Bases, Values},
        step::Step,
    },
    wire::envelope::{Continuation, Frame, Value, Vars},
};

/// What the glue after a call may read.
#[derive(Default)]
pub(crate) struct Loaded {
    /// The fan-outs around the call, with the variables that their branches share.
    pub(crate) frames: Vec<Frame>,
    /// The call's own variables.
    pub(crate) vars: Vars,
    /// The large values that were fetched for the call. A new value may be stored as a change to one of them.
    pub(crate) bases: Bases,
}

/// Fetches the stored variables that the glue reads in this state. Variables that the glue only passes on stay stored.
pub(crate) fn load<'a>(
    runtime: &'a Runtime,
    of: &'a Incarnation,
    state: StateIndex,
    frames: &'a [Frame],
    mut vars: Vars,
) -> BoxFuture<'a, Result<Loaded, Fault>> {
    Box::pin(async move {
        let mut frames = frames.to_vec();
        let reads = runtime.code.reads.get(usize::from(state)).copied().unwrap_or(&[]);

        let all = frames.iter_mut().flat_map(|frame| frame.vars.iter_mut()).chain(vars.iter_mut());
        let stored = all.filter(|(index, value)| value.bytes().is_none() && reads.contains(&index.0));
        let fetches = stored.map(|(_, value)| async move {
            let base = Values::of(runtime).read(of, value).await?;
            *value = match *value {
                Value::Stored(stored) => Value::Lasting(base.bytes.clone(), Some(stored)),
                _ => Value::Inline(base.bytes.clone()),
            };
            Ok::<_, Fault>(base)
        });
        let fetches: Vec<_> = fetches.collect();

        let mut bases = Bases::default();
        bases.add(try_join_all(fetches).await?);
        Ok(Loaded { frames, vars, bases })
    })
}

/// Runs the glue that follows a call, on the call's result.
pub(crate) fn after_call(
    runtime: &Runtime,
    step: &mut Step,
    result: Input,
    loaded: Loaded,
) -> Result<Continuation, Fault> {
    let (next, bases) = after_step(runtime, step, result, loaded)?;
    step.bases.append(bases);

    extensions::check_continuation(runtime, &step.frames, &next)?;
    Ok(next)
}

/// Runs the glue that follows a call or a fan-in. Also returns the large values that the glue has read.
pub(super) fn after_step(
    runtime: &Runtime,
    step: &Step,
    input: Input,
    loaded: Loaded,
) -> Result<(Continuation, Bases), Fault> {
    let node = runtime.node(step.node)?;
    let machine = Machine::new(runtime.definition, runtime.code, node.resume, input);
    let machine = machine.with_context(&loaded.frames, step.iterations.clone(), loaded.vars);

    Ok((run(runtime, &step.actor, node.name, &step.frames, machine)?, loaded.bases))
}

/// Runs the glue that follows the place named `at`. A panic in the glue is a fault of the step, and does not end the process.
pub(super) fn run(
    runtime: &Runtime,
    actor: &Actor,
    at: &str,
    frames: &[Frame],
    machine: Machine,
) -> Result<Continuation, Fault> {
    let now = actor.term.started_at.saturating_add(runtime.stamp(actor).at_ms);
    let context = GlueContext {
        deployment: runtime.deployment,
        run: actor.run.clone(),
        tags: actor.tags.clone(),
        term: actor.term.clone(),
        keys: runtime.options.keys.clone(),
        now,
        earliest: runtime.earliest().unwrap_or(now).max(actor.term.started_at).min(now),
    };

    let mut next = context
        .scope(|| catch_unwind(AssertUnwindSafe(|| machine.run())))
        .map_err(|panic| Fault::Glue { at: at.to_owned(), message: message_of(&*panic) })??;

    extensions::after_glue(runtime, actor, frames, &mut next);
    Ok(next)
}
