//! The output of commands with `--json`: objects of one format, which `schema.json` in this crate describes.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::value::RawValue;

use super::{exit::Trouble, report::Ended};
use jointlambda_runtime::{
    Activity, ChildReport, InstanceReport, Kept, ParentRun, UnseenCloud, WaitsFor,
    backend::Timestamp,
    client::{RunReport, RunSummary, Status},
    envelope::Failure,
    id::RunId,
    trace_id::TraceId,
};

/// The version of the format. It changes when a key is removed or gets another meaning, not when one is
/// added.
const VERSION: u32 = 1;

#[derive(Serialize)]
struct Document<'d, T> {
    version: u32,
    workflow: &'d str,
    #[serde(flatten)]
    body: T,
}

/// One line of JSON for a workflow: the version of the format, and the keys of `body`.
pub(super) fn document(workflow: &str, body: impl Serialize) -> Result<String, Trouble> {
    let json = serde_json::to_string(&Document { version: VERSION, workflow, body });
    json.map(|json| json + "\n").map_err(|error| Trouble::of(&error))
}

/// A run, with the same keys in each command.
#[derive(Debug, Serialize)]
pub(super) struct Run<'r> {
    key: &'r str,
    run: String,
    status: &'static str,
    started_at: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    ended_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<&'r Failure>,
    #[serde(skip_serializing_if = "Option::is_none")]
    activity: Option<Activity>,
    #[serde(skip_serializing_if = "Option::is_none")]
    waits_for: Option<WaitsFor>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    tags: BTreeSet<String>,
}

impl<'r> Run<'r> {
    fn new(key: &'r str, run: &RunId, status: &'r Status) -> Self {
        let (status, failure) =
            (status.name(), if let Status::Failed(failure) = status { Some(failure) } else { None });
        let (started_at, ended_at, result, error) = (0, None, None, None);
        Run {
            key,
            run: run.to_string(),
            status,
            started_at,
            ended_at,
            result,
            error,
            failure,
            activity: None,
            waits_for: None,
            tags: BTreeSet::new(),
        }
    }

    pub(super) fn of(summary: &'r RunSummary) -> Self {
        let RunSummary { started_at, ended_at, .. } = *summary;
        Run {
            started_at,
            ended_at,
            activity: summary.activity,
            waits_for: summary.waits_for,
            tags: summary.tags.clone(),
            ..Run::new(&summary.key, &summary.run, &summary.status)
        }
    }

    /// Adds what the run returned.
    pub(super) fn ended(self, ended: &Ended) -> Result<Self, Trouble> {
        let raw = |json: &String| RawValue::from_string(json.clone()).map_err(|error| Trouble::of(&error));
        Ok(match ended {
            Ended::Value(json) => Run { result: Some(raw(json)?), ..self },
            Ended::Error { json, .. } => Run { error: Some(raw(json)?), ..self },
            Ended::Failed(_) | Ended::Cancelled => self,
        })
    }
}

/// A run with its instances.
#[derive(Serialize)]
pub(super) struct Instances<'r> {
    #[serde(flatten)]
    run: Run<'r>,
    deadline: Timestamp,
    redrives: usize,
    moves: usize,
    trace_id: TraceId,
    #[serde(skip_serializing_if = "Option::is_none")]
    continued_at: Option<Timestamp>,
    version_name: &'r str,
    instances: &'r [InstanceReport],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    other_instances: &'r [InstanceReport],
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    unknown_versions: &'r BTreeSet<String>,
    truncated: bool,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    unseen: &'r [UnseenCloud],
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_of_another_version: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    parent: Option<&'r ParentRun>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cleanup: Option<Cleanup<'r>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cleans_up: Option<&'r ParentRun>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    context: &'r BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    children: Vec<Document<'r, Instances<'r>>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    other_children: Vec<Document<'r, Instances<'r>>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    shown: &'r BTreeMap<String, serde_json::Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    shown_as_of: Option<u64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    unread: &'r BTreeMap<String, u32>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_no_worker: bool,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    repairs: &'r [jointlambda_runtime::RepairRecord],
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    values: BTreeMap<&'static str, &'r Kept>,
}

/// The cleanup of a run.
#[derive(Serialize)]
struct Cleanup<'r> {
    workflow: &'r str,
    key: &'r str,
    state: jointlambda_runtime::CleanupState,
    #[serde(skip_serializing_if = "Option::is_none")]
    starts_at: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<&'static str>,
}

impl<'r> Instances<'r> {
    /// `ended` is what the run returned, if that is to be shown.
    pub(super) fn of(run: &RunId, report: &'r RunReport, ended: Option<&Ended>) -> Result<Self, Trouble> {
        let RunReport { started_at, ended_at, deadline, redrives, moves, truncated, .. } = *report;
        let run = Run {
            started_at,
            ended_at,
            activity: report.activity,
            waits_for: report.waits_for,
            tags: report.tags.clone(),
            ..Run::new(&report.key, run, &report.status)
        };
        let run = match ended {
            Some(ended) => run.ended(ended)?,
            None => run,
        };
        let child = |ChildReport { workflow, run, .. }: &'r ChildReport| {
            let body = Instances::of(&RunId::derive(workflow, &run.key), run, None)?;
            Ok::<_, Trouble>(Document { version: VERSION, workflow, body })
        };
        Ok(Instances {
            run,
            deadline,
            redrives,
            moves,
            trace_id: report.trace_id,
            continued_at: report.continued_at,
            version_name: &report.version_name,
            instances: &report.instances,
            other_instances: &report.other_instances,
            unknown_versions: &report.unknown_versions,
            truncated,
            unseen: &report.unseen,
            is_of_another_version: report.is_of_another_version,
            parent: report.parent.as_ref(),
            cleanup: report.cleanup.as_ref().map(|cleanup| Cleanup {
                workflow: &cleanup.workflow,
                key: &cleanup.key,
                state: cleanup.state,
                starts_at: cleanup.starts_at,
                status: cleanup.status.as_ref().map(Status::name),
            }),
            cleans_up: report.cleans_up.as_ref(),
            context: &report.context,
            repairs: &report.repairs,
            children: report.children.iter().map(child).collect::<Result<_, _>>()?,
            other_children: report.other_children.iter().map(child).collect::<Result<_, _>>()?,
            shown: &report.shown,
            shown_as_of: report.shown_as_of,
            unread: &report.unread,
            has_no_worker: report.has_no_worker,
            values: [("input", &report.input), ("result", &report.result)]
                .into_iter()
                .filter_map(|(name, kept)| Some((name, kept.as_ref()?)))
                .collect(),
        })
    }
}
