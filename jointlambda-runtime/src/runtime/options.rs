//! The settings of a deployment.

use std::{sync::Arc, time::Duration};

use jointlambda_providers::deployed::kept_after_deadline;

use super::{CLOCKS_DIFFER, OwnRuns, deadline::Waiting, millis, pace::Pace};
use crate::{
    definition::{Definition, FunctionDef, fusion_plan::Fusion},
    lang::machine::Code,
    lang::untyped::AnyWorkflow,
    wire::keys::Keys,
};

/// The deadline of a workflow without waits.
pub(crate) const DEFAULT_DEADLINE: Duration = Duration::from_secs(7 * 24 * 3600);

/// The settings of a deployment.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// How long the key, the result and the steps of a run stay after its end, at least. A row gets its expiry when it is
    /// written, so it stays until the run's deadline, then up to three days for a redrive, and then for this time.
    /// On PostgreSQL without a quorum, a run goes at most ten days after this time, unless another one needs it.
    pub retention: Duration,
    /// How long after the start of a run a sweep first looks at it, if it has not ended. After that, sweeps
    /// look at it each time its age has grown by a quarter, and at least once an hour. If a run only waits
    /// for a time or for answers, they look once a day. After a wait, the age is counted from zero again.
    ///
    /// If one delivery of a call takes no longer than this time, the call is first sent again when it has
    /// been open this long. A longer call is not sent again while its platform may still deliver its event:
    /// that is the time of all deliveries and the pauses between them. Each repetition waits twice as long as
    /// the one before it.
    pub check_after: Duration,
    /// How long after its start an open run fails. Unless this is set, the `deadline` of the workflow counts. Without that,
    /// a run gets 7 days plus its waits if literals bound those, and otherwise a year.
    pub deadline: Duration,
    /// The secrets that sign envelopes and tickets.
    pub keys: Keys,
    /// Whether a function's process also runs the next call, if both functions allow it.
    pub fusion: Fusion,
    /// The workflow with the placement of this deployment, if that differs from the workflow's own.
    pub(crate) placed: Option<&'static Definition>,
    /// The stage of the deployment, which its tokens name.
    pub(crate) stage: Option<Arc<str>>,
    /// Simulated times that are added to the real times of functions.
    pub(crate) pace: Option<Pace>,
    /// Whether ended runs stay in the run index until a sweep has exported them.
    pub(crate) is_exported: bool,
    /// Whether runs of definitions without workers move only by `upgrade`.
    pub(crate) upgrades_manually: bool,
    /// Whether runs outlive this build, so that a start must check who would continue its run.
    pub(crate) keeps_runs: bool,
    /// Whether starts record that a client uses this version, so that no release prunes it.
    pub(crate) records_use: bool,
    /// The names of clouds that have missed a release. This process invokes nothing there.
    pub(crate) behind: Arc<[String]>,
    /// Whether this process also avoids the clouds that the home table lists as behind.
    pub(crate) reads_behind: bool,
    /// Set if this process runs the calls of only these runs.
    pub(crate) own_runs: Option<OwnRuns>,
    /// Whether large values are stored as deltas.
    pub(crate) stores_deltas: bool,
    /// Where `deadline` comes from.
    pub(super) deadline_origin: DeadlineOrigin,
    /// The placement and the stated deadline of descendants, where the settings have them.
    pub(crate) children: Vec<(&'static Definition, Option<Duration>)>,
}

/// Where [`Options::deadline`] comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeadlineOrigin {
    /// It counts only if the field was changed.
    Field,
    /// It was set, perhaps to 7 days.
    Stated,
    /// A runtime has computed it from the waits of its workflow.
    Waits,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            retention: Duration::from_secs(8 * 24 * 3600),
            check_after: Duration::from_secs(60),
            deadline: DEFAULT_DEADLINE,
            keys: Keys::default(),
            fusion: Fusion::default(),
            placed: None,
            stage: None,
            pace: None,
            is_exported: false,
            upgrades_manually: false,
            keeps_runs: false,
            records_use: false,
            behind: Arc::default(),
            reads_behind: false,
            own_runs: None,
            stores_deltas: true,
            deadline_origin: DeadlineOrigin::Field,
            children: Vec::new(),
        }
    }
}

impl Options {
    /// Sets [`retention`](Self::retention).
    #[must_use]
    pub fn retention(self, retention: Duration) -> Self {
        Options { retention, ..self }
    }

    /// Sets [`check_after`](Self::check_after).
    #[must_use]
    pub fn check_after(self, check_after: Duration) -> Self {
        Options { check_after, ..self }
    }

    /// Sets [`deadline`](Self::deadline).
    #[must_use]
    pub fn deadline(self, deadline: Duration) -> Self {
        Options { deadline, deadline_origin: DeadlineOrigin::Stated, ..self }
    }

    /// The deadline that these options state, or else the workflow's attribute.
    #[doc(hidden)]
    pub fn stated_deadline(&self, definition: &Definition) -> Option<Duration> {
        let is_set = match self.deadline_origin {
            DeadlineOrigin::Field => self.deadline != DEFAULT_DEADLINE,
            DeadlineOrigin::Stated => true,
            DeadlineOrigin::Waits => false,
        };
        is_set.then_some(self.deadline).or(definition.deadline_ms.map(Duration::from_millis))
    }

    /// The deadline of a workflow's runs: the stated one, or else one that follows from its waits.
    #[doc(hidden)]
    pub fn deadline_of(&self, workflow: AnyWorkflow) -> Duration {
        self.stated_deadline(self.placement_of(workflow))
            .unwrap_or_else(|| Waiting::of(workflow, self).deadline())
    }

    /// The same options with the deadline of a workflow's runs in their field.
    pub(super) fn for_runtime(self, workflow: AnyWorkflow) -> Self {
        let is_stated = self.stated_deadline(self.placement_of(workflow)).is_some();
        let deadline_origin = if is_stated { DeadlineOrigin::Stated } else { DeadlineOrigin::Waits };
        Options { deadline: self.deadline_of(workflow), deadline_origin, ..self }
    }

    /// The deadline from which the expiry of a workflow's rows and objects counts.
    #[doc(hidden)]
    pub fn last_deadline_of(&self, workflow: AnyWorkflow) -> Duration {
        self.last_deadline(self.deadline_of(workflow), workflow.code)
    }

    /// A run that may hold its series is kept for a second deadline, if that is longer than the retention. So a redrive has
    /// time for its waits. The stores that `build` writes keep everything for that long.
    pub(super) fn last_deadline(&self, deadline: Duration, code: &Code) -> Duration {
        let extension =
            if code.links.holds_series { deadline.saturating_sub(self.retention) } else { Duration::ZERO };
        deadline.saturating_add(extension).min(super::LONGEST)
    }

    /// How long after its start a run without a parent expires.
    #[doc(hidden)]
    pub fn lifetime_of(&self, workflow: AnyWorkflow) -> Duration {
        let afterwards = Duration::from_millis(self.afterwards(self.placement_of(workflow)));
        let kept = afterwards.saturating_add(kept_after_deadline(self.retention));
        self.last_deadline_of(workflow).saturating_add(kept)
    }

    /// See [`Runtime::afterwards`](super::Runtime::afterwards).
    pub(super) fn afterwards(&self, definition: &Definition) -> u64 {
        let longest = definition.functions.iter().map(FunctionDef::delivery_ms).max();
        longest.unwrap_or(0).saturating_add(millis(self.check_after)).saturating_add(millis(CLOCKS_DIFFER))
    }

    /// Sets [`keys`](Self::keys).
    #[must_use]
    pub fn keys(self, keys: Keys) -> Self {
        Options { keys, ..self }
    }

    /// Sets the stage that the tokens of the deployment name.
    #[must_use]
    #[doc(hidden)]
    pub fn stage(self, stage: Option<&str>) -> Self {
        Options { stage: stage.map(Arc::from), ..self }
    }

    /// Sets [`fusion`](Self::fusion).
    #[must_use]
    pub fn fusion(self, fusion: Fusion) -> Self {
        Options { fusion, ..self }
    }

    /// Makes sweeps export each run once, after it has ended: see [`Runtime::sweep_and_export`](super::Runtime::sweep_and_export). All
    /// functions and clients of a deployment need the same setting. It costs one read for each call, and two
    /// writes for each run.
    #[must_use]
    #[doc(hidden)]
    pub fn exported(self) -> Self {
        Options { is_exported: true, ..self }
    }

    /// Keeps workers from moving the due runs of definitions that have no workers.
    #[must_use]
    pub fn upgrades_manually(self) -> Self {
        Options { upgrades_manually: true, ..self }
    }

    /// States that runs outlive this build. Then none begins on a version that nothing would continue.
    #[must_use]
    #[doc(hidden)]
    pub fn keeps_runs(self) -> Self {
        Options { keeps_runs: true, ..self }
    }

    /// Makes starts record that a client uses this version. On PostgreSQL they record nothing.
    #[must_use]
    #[doc(hidden)]
    pub fn records_use(self) -> Self {
        Options { records_use: true, ..self }
    }

    /// Names the clouds that have missed a release. This process treats their functions as unavailable.
    #[must_use]
    #[doc(hidden)]
    pub fn behind(self, clouds: Vec<String>) -> Self {
        Options { behind: clouds.into(), ..self }
    }

    /// Whether [`behind`](Self::behind()) has named a cloud.
    #[doc(hidden)]
    pub fn is_behind(&self, cloud: &str) -> bool {
        self.behind.iter().any(|name| name == cloud)
    }

    /// Makes this process also avoid the clouds that the home table lists as behind. It is for a process whose environment a
    /// release may be unable to change.
    #[must_use]
    #[doc(hidden)]
    pub fn reads_behind(self) -> Self {
        Options { reads_behind: true, ..self }
    }

    /// Stores only what a step has changed in a large value. This is the default. Several values may then share an object,
    /// so a function may read bytes of values that it does not use.
    ///
    /// The bytes of a large variable are spread over at most 16 objects. When a variable would need more objects, the step merges
    /// some small objects into the new object that it writes.
    ///
    /// | If a step | The step stores |
    /// |---|---|
    /// | does not change the variable | only a reference to the existing objects |
    /// | adds to the variable, or removes from it | at most one new object. Because of the merging, a step writes on average about three times as many bytes as it adds |
    /// | changes the whole variable | the whole variable |
    /// | passes a borrow of the variable to a function on another cloud | the whole variable, on that cloud |
    /// | changes the variable, and then calls a function on another cloud | the whole variable, on that cloud |
    ///
    /// If no code between two steps uses the variable, the process does not read the variable's objects. Otherwise the process
    /// fetches them in parallel, except those that it has cached. For each workflow, a process caches up to 32 MB of objects and
    /// values.
    ///
    /// An object with outdated bytes is kept as long as the other large values of its run. A redrive and a migration write the
    /// whole variable once more.
    #[must_use]
    pub fn stores_deltas(self) -> Self {
        Options { stores_deltas: true, ..self }
    }

    /// Stores each large value in an object of its own, and again in full after each change.
    #[must_use]
    pub fn stores_whole_values(self) -> Self {
        Options { stores_deltas: false, ..self }
    }

    /// Makes this a simulation, where functions take as long as `pace` says.
    #[must_use]
    #[doc(hidden)]
    pub fn pace(self, pace: Pace) -> Self {
        Options { pace: Some(pace), ..self }
    }
}
