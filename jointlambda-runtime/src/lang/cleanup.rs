//! Compensations, and the workflow that gets them when a run is aborted.

#[cfg(feature = "testing")]
pub(crate) mod direct;

use std::{
    fmt,
    future::{Ready, ready},
};

use bytes::Bytes;
use jointlambda_lock::Kind;
use serde::{Deserialize, Serialize};

use super::{
    child::{Child, ChildSite, child_site},
    current::CurrentCall,
    lock::{Form, Type},
    machine::Travel,
    wait::{Awaited, Begin, Wanted},
};
use crate::{
    codec::{self, convert::read_whole},
    error::Fault,
    id::Digest,
    random,
    wire::write::Write,
};

/// The largest compensation, in bytes. All those of a run are one input.
const MAX_BYTES: usize = 4_096;

/// The input of a cleanup workflow: a run that has ended without a value, with the compensations that it had added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aborted<C = ()> {
    /// The name of the run's workflow.
    pub workflow: String,
    /// The run's key.
    pub key: String,
    /// How it has ended.
    pub reason: AbortReason,
    /// In the order in which they were added. The effect of any of them may not have happened.
    pub compensations: Vec<C>,
}

/// How a run has ended without a value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AbortReason {
    /// Its workflow function has returned an `Err` with this text.
    Err(String),
    /// It has failed, or has passed its deadline, as this text says.
    Failed(String),
    /// It was cancelled.
    Cancelled,
}

impl fmt::Display for AbortReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            AbortReason::Err(text) | AbortReason::Failed(text) => text,
            AbortReason::Cancelled => "the run was cancelled",
        })
    }
}

/// A workflow that `#[workflow(cleanup = …)]` can name: one with the key `child`, whose only parameter is an [`Aborted`].
///
/// A cleanup run has the context of the aborted run. A cleanup cannot have a cleanup of its own.
///
/// The cleanup starts after the longest `timeout` of any function in the workflow and its children, and on AWS and Alibaba Cloud
/// up to a minute after that. If the run has not added a compensation yet, there is no such wait, and the run can be redriven. If
/// a redriven run is aborted again, its cleanup gets all compensations, including those from before the redrive.
///
/// No cleanup runs if the run's main row is damaged, or after a direct call outside of `Conditions::plain`.
///
/// On PostgreSQL, a cleanup run that has failed or returned an `Err` is kept for a year. Its large values may expire at the usual
/// time.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot clean up after a run",
    label = "not a cleanup workflow",
    note = "write `#[workflow(child)]` above its function, and give that one parameter of the type `Aborted<…>`"
)]
pub trait Cleanup: Child<Input = Aborted<<Self as Cleanup>::Compensation>> {
    /// What says how to undo one effect.
    type Compensation: Travel;
}

#[diagnostic::do_not_recommend]
impl<C: Travel, W: Child<Input = Aborted<C>>> Cleanup for W {
    type Compensation = C;
}

/// Stores how to undo an effect. Await it *before* the call that has the effect. If the run then fails, returns an `Err`, is
/// cancelled or passes its deadline, a run of `W` gets all its compensations. `W` is the workflow that `cleanup` names.
///
/// A run can have 10,000 compensations. Parallel branches can add compensations too.
///
/// Outside of the test kit, the direct call drops the compensation.
///
/// # Panics
/// In the direct call, if the compensation has over 4 KB. A distributed run fails.
pub fn add_compensation<W: Cleanup>(compensation: W::Compensation) -> AddCompensation {
    assert!(
        CurrentCall::asked_by("add_compensation").is_none(),
        "a `#[function]` cannot add a compensation: add it in the workflow function, before the call"
    );

    // The definition registers the check of the compensation.
    W::definition();
    AddCompensation(codec::lossless::encode(&compensation, "a compensation").and_then(|value| match value.len() {
        ..=MAX_BYTES => Ok(value),
        bytes => Err(Fault::Bound(format!(
            "a compensation has {bytes} bytes, over the limit of {MAX_BYTES}: give it only the ids that the undo needs"
        ))),
    }))
}

/// A compensation that is about to be stored: see [`add_compensation`].
#[must_use = "it does nothing unless you `.await` it"]
pub struct AddCompensation(Result<Bytes, Fault>);

impl IntoFuture for AddCompensation {
    type Output = ();
    type IntoFuture = Ready<()>;

    fn into_future(self) -> Ready<()> {
        let _value = self.0.unwrap_or_else(|fault| panic!("{fault}"));
        #[cfg(feature = "testing")]
        direct::add(_value);
        ready(())
    }
}

impl Awaited for AddCompensation {
    type Output = ();

    fn form() -> Form {
        Form::of(Kind::Compensation, None)
    }

    fn begin(self) -> Begin {
        // It is committed with the wait, and stays the same through a move.
        let id = Digest::of(&random::rng().u128(..).to_be_bytes());
        let write = self.0.map(|value| Write::Compensation { id, value });
        Begin { until: None, asked: Some(Wanted::Write(write)), precise: false }
    }

    fn end(_: Vec<Bytes>) -> Result<(), Fault> {
        Ok(())
    }
}

/// What `cleanup = …` names.
#[doc(hidden)]
pub struct CleanupSite {
    /// It is started like a child, at a node that no definition has.
    pub run: ChildSite,
    pub(crate) has_compensations: bool,
    pub(crate) compensation: Type,
    /// Encodes its input. An error continues a sentence about a compensation that its type cannot hold.
    pub(crate) input: fn(Aborted<Bytes>) -> Result<Bytes, String>,
    #[cfg(feature = "testing")]
    call: direct::Call,
}

/// The site of a workflow with `cleanup = W`.
#[doc(hidden)]
pub const fn cleanup_site<W: Cleanup>(has_compensations: bool) -> CleanupSite {
    CleanupSite {
        run: child_site::<W>(u16::MAX),
        has_compensations,
        compensation: Type::of::<W::Compensation>(),
        input: |aborted| {
            let input = aborted.decoded::<W::Compensation>()?;
            codec::encode(&input, "the input of a cleanup run").map_err(|fault| fault.to_string())
        },
        #[cfg(feature = "testing")]
        call: direct::call::<W>,
    }
}

impl Aborted<Bytes> {
    fn decoded<C: Travel>(self) -> Result<Aborted<C>, String> {
        let Aborted { workflow, key, reason, compensations } = self;
        let each = compensations.iter().map(|value| Ok(read_whole(value)?.0));
        Ok(Aborted { workflow, key, reason, compensations: each.collect::<Result<_, String>>()? })
    }
}
