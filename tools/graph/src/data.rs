//! The report of `graph --data`: on which clouds each value of a workflow is held, and which further ones can get it.

mod places;

use std::collections::{BTreeMap, BTreeSet};

use jointlambda_runtime::{
    definition::{Definition, WaitKind},
    untyped::AnyWorkflow,
};
use jointlambda_text::table;

/// What the settings of a deployment change about where its values are.
#[derive(Debug, Default)]
pub struct Settings {
    /// The definitions that a plan has changed, of the workflow and of its descendants.
    pub placed: Vec<&'static Definition>,
    /// For each cloud with `same_as`: the other cloud.
    pub same_as: BTreeMap<String, String>,
    /// The stores of the quorum, with the spare last. Empty without a quorum.
    pub quorum: Vec<String>,
    /// Whether one of these stores is lost, so that the spare is in use.
    pub uses_spare: bool,
    /// Whether `deltas` is set.
    pub deltas: bool,
}

/// Where one value is.
#[derive(Debug)]
pub struct Held {
    /// The name of the variable, or a description: `the result of charge`.
    pub name: &'static str,
    /// Its line in the source. `None` for the input and the output.
    pub source_line: Option<u32>,
    /// The clouds that store it, or whose functions get it, without faults and on any path through the workflow.
    pub on: BTreeSet<String>,
    /// The further clouds that can get it.
    pub also: BTreeMap<String, BTreeSet<Cause>>,
}

/// Why a further cloud can get a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "`describe` says what each one means")]
pub enum Cause {
    Failover,
    Plan,
    Quorum,
    Retry,
    Limit,
    Failure,
    Timing,
    EmptyList,
    Size,
    Stream,
    Deltas,
    RunRow,
    Redrive,
}

impl Cause {
    /// Those that move single values.
    const NARROW: [Cause; 9] = {
        use Cause::*;
        [RunRow, Timing, EmptyList, Size, Failure, Limit, Retry, Quorum, Failover]
    };
    /// Those that can take many values anywhere, and so would hide each other.
    const BROAD: [Cause; 4] = [Cause::Stream, Cause::Deltas, Cause::Plan, Cause::Redrive];

    /// Its name in the report, and what it means.
    pub fn describe(self) -> (&'static str, &'static str) {
        match self {
            Cause::Failover => ("failover", "a function runs on one of its failover clouds"),
            Cause::Plan => {
                ("plan", "a plan moves a function to another of its choices, or a fan-in to any cloud")
            }
            Cause::Quorum => {
                ("quorum", "a store of the quorum fails or seems slow, and the spare replaces it")
            }
            Cause::Retry => ("retry", "a call waits for its next attempt in the home table"),
            Cause::Limit => {
                ("limit", "a call waits for a permit in the home table, and another call sends it")
            }
            Cause::Failure => ("failure", "a failure ends a branch of a race, or starts the cleanup"),
            Cause::Timing => {
                ("timing", "a wait or a branch is over at once, or the row of a race or a batch is read")
            }
            Cause::EmptyList => {
                ("empty list", "a fan-out has no branches, so the function before it continues")
            }
            Cause::Size => {
                ("size", "a fan-out or a wait keeps over 1 KB, or a fan-out starts over 256 calls")
            }
            Cause::Stream => ("stream", "a function that writes a stream also stores its result there"),
            Cause::Deltas => ("deltas", "large values share objects, which are read whole"),
            Cause::RunRow => {
                ("run row", "a function reads the row of its run, to see whether it is still open")
            }
            Cause::Redrive => ("redrive", "a migration, a redrive, a repair or a fork copies the open steps"),
        }
    }
}

/// Where each value of a workflow is, in source order.
pub fn report(workflow: AnyWorkflow, settings: &Settings) -> Vec<Held> {
    let with = |causes: &[Cause]| places::of(workflow, settings, causes, &[]).values;
    let values = workflow.code().values.all.iter().zip(with(&[])).map(|(value, on)| Held {
        name: value.name,
        source_line: Some(value.source_line).filter(|&line| line > 0),
        on: on.iter().map(|&cloud| cloud.to_owned()).collect(),
        also: BTreeMap::new(),
    });
    let mut values: Vec<_> = values.collect();
    // Lists a cause for the clouds that it adds to those of other causes.
    let mut add = |cause: Cause, others: &[Cause]| {
        let (before, after) = (with(others), with(&[others, &[cause]].concat()));
        for (at, value) in values.iter_mut().enumerate() {
            for &cloud in after[at].difference(&before[at]) {
                value.also.entry(cloud.to_owned()).or_default().insert(cause);
            }
        }
    };
    // A cloud that only several causes together lead to is listed with the last of them.
    let all = [&Cause::NARROW[..], &Cause::BROAD].concat();
    for (at, &cause) in all.iter().enumerate() {
        add(cause, &[]);
        add(cause, &all[..at]);
    }
    Cause::BROAD.into_iter().for_each(|cause| add(cause, &Cause::NARROW));
    values
}

/// The clouds whose sweepers can read all values of a workflow.
pub fn sweepers(workflow: AnyWorkflow, settings: &Settings) -> BTreeSet<String> {
    workflow.definition.clouds.iter().map(|cloud| settings.name_of(cloud.name).to_owned()).collect()
}

/// The report as text. It ends with a line end.
pub fn render(workflow: AnyWorkflow, settings: &Settings) -> String {
    let (values, definition) = (report(workflow, settings), workflow.definition);
    let list = |names: &BTreeSet<String>| Vec::from_iter(names.iter().map(String::as_str)).join(", ");
    let mut rows = vec![["value", "line", "held on", "can also reach"].map(str::to_owned).to_vec()];
    for Held { name, source_line, on, also } in &values {
        let also = also.iter().map(|(cloud, causes)| {
            format!("{cloud} ({})", Vec::from_iter(causes.iter().map(|cause| cause.describe().0)).join(", "))
        });
        let line = source_line.map(|line| line.to_string()).unwrap_or_default();
        rows.push(vec![title(name, definition), line, list(on), Vec::from_iter(also).join(", ")]);
    }
    let causes: BTreeSet<_> = values.iter().flat_map(|value| value.also.values().flatten()).collect();
    let legend = causes.iter().map(|cause| <[_; 2]>::from(cause.describe()).map(str::to_owned).to_vec());
    let home = settings.name_of(definition.clouds[usize::from(definition.home)].name);
    let mut notes = vec![
        format!("Sweepers on {} and all clients can read every value.", list(&sweepers(workflow, settings))),
        format!(
            "Keys, tags, streams and the texts of failures are stored on {home}, and any function can get them."
        ),
    ];
    if workflow.has_context() {
        notes.push("The context is in every event of a run and of its children.".to_owned());
    }
    if workflow.topics().next().is_some() {
        notes.push(
            "A run that sends a message to this workflow is such a client, on each of its own clouds."
                .to_owned(),
        );
    }
    if (0..definition.nodes.len()).any(|node| definition.wait_of(node.into()) == Some(WaitKind::Send)) {
        notes.push(
            "A message to another workflow also goes where the report of that workflow says.".to_owned(),
        );
    }
    if settings.quorum.is_empty() {
        notes.push(
            "The settings have no quorum. A quorum would copy every stored value to its three stores."
                .to_owned(),
        );
    }
    let parts = [table(&rows), table(&Vec::from_iter(legend)), notes];
    let parts = parts.iter().filter(|lines| !lines.is_empty()).map(|lines| lines.join("\n") + "\n");
    Vec::from_iter(parts).join("\n")
}

/// The name of a value for people. As in `status`, a fan-out has the name that it has in the source.
fn title(name: &str, definition: &Definition) -> String {
    let mut fan_ins = definition.nodes.iter().filter(|node| definition.function_of(node).is_none());
    match name.split_once(" of map") {
        Some((what, number)) if fan_ins.any(|node| node.name.strip_prefix("map") == Some(number)) => {
            format!("{what} of fan_out{number}")
        }
        _ => name.to_owned(),
    }
}

impl Settings {
    fn name_of<'s>(&'s self, cloud: &'s str) -> &'s str {
        self.same_as.get(cloud).map_or(cloud, String::as_str)
    }
}
