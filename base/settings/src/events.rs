//! `[events.NAME]`: where the events come from that start a workflow.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{FILE, File, Mistake};

/// The longest name of a section, in bytes. It becomes a part of names on the clouds.
const LONGEST_NAME: usize = 32;

/// One section `[events.NAME]`, whose options have been checked.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "EventOptions")]
pub struct EventSection {
    /// The workflow that the events start. A program with one workflow can leave it out.
    pub workflow: Option<String>,
    /// Where they come from.
    pub source: EventSource,
    /// Whether the application's own functions may cause such events.
    pub feeds_itself: bool,
    /// Whether functions outside the workflow's home may read the uploads.
    pub shared: bool,
}

/// Where events come from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventSource {
    /// New objects in a bucket of S3 or OSS.
    Bucket {
        /// The name of the bucket.
        name: String,
        /// What the names of the objects begin with.
        prefix: String,
    },
    /// The messages of a queue of SQS.
    Queue {
        /// Its ARN.
        arn: String,
        /// Its region.
        region: String,
    },
    /// The events of EventBridge's default bus that match a pattern.
    Pattern(Map<String, Value>),
}

/// Each such section names one source of events: a `bucket`, a `queue` or a `pattern`. See `docs/run/events.md`.
///
/// You choose the `NAME`. It has up to 32 lower-case letters, digits, `-` and `_`, with a letter first.
///
/// ```toml
/// [events.photos]
/// bucket = "photos"
/// prefix = "in/"
/// ```
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EventOptions {
    /// The name of the workflow that the events start. You need this option only if the binary has several workflows.
    workflow: Option<String>,
    /// The name of a bucket on S3 or OSS, in the home's region. Each upload to it starts a run.
    bucket: Option<String>,
    /// With `bucket`: only the uploads whose names begin with this text start runs. By default, all uploads do.
    ///
    /// The prefix must not contain `*`, `?` or `$`. On OSS, it must not begin with `/`.
    prefix: Option<String>,
    /// The ARN of a standard queue of SQS, as in `"arn:aws:sqs:REGION:ACCOUNT:NAME"`. Each message starts a run.
    ///
    /// Only one section can read a queue.
    queue: Option<String>,
    /// An event pattern in JSON, such as `'{"source": ["shop"]}'`. Each matching event on EventBridge's default bus starts a run.
    pattern: Option<String>,
    /// Whether the workflows of your binary may cause the events of this section. The default is `false`, which prevents loops.
    ///
    /// With `false`, the generated roles, `key-policy.json` and `role-policy.json` deny writing below the prefix, sending to the
    /// queue, and putting an event with the `source` and `detail-type` of the pattern on the default bus. The policy copies each
    /// of these two fields only if it is a list of plain strings. If it can copy neither, it denies every event on the default
    /// bus.
    ///
    /// `true` also allows a `pattern` that may match uploads to S3, including CloudTrail's reports of them.
    #[serde(default)]
    feeds_itself: bool,
    /// With `bucket`: whether functions outside the home's region may read the uploads. The default is `false`.
    ///
    /// With `false`, the CLI's command `doctor` has the other clouds try to read an upload. That proves a denial only for an
    /// object that exists, so `doctor` must be allowed to list the bucket, and must find an upload there.
    ///
    /// When you stop sharing the uploads, a run that reads one outside its home would fail. So `deploy` refuses that release
    /// while a run of a version with functions elsewhere is open or can be redriven, and `build` refuses it while such a version
    /// exists. If you always have open runs, release with `shared = true` until no run reads an upload outside the home. Then
    /// remove the line, and pass `--force` once. The access key for the other cloud loses the permission at once. An earlier
    /// version keeps its roles until it is pruned, and the plan names that version.
    #[serde(default)]
    shared: bool,
}

impl TryFrom<EventOptions> for EventSection {
    type Error = String;

    fn try_from(
        EventOptions { workflow, bucket, prefix, queue, pattern, feeds_itself, shared }: EventOptions,
    ) -> Result<Self, String> {
        if shared && bucket.is_none() {
            return Err(
                "`shared` lets other clouds read uploads, and this section has no `bucket`: remove it"
                    .to_owned(),
            );
        }

        let source = match (bucket, prefix, queue, pattern) {
            (Some(name), prefix, None, None) => EventSource::bucket(name, prefix.unwrap_or_default()),
            (None, None, Some(arn), None) => EventSource::queue(arn),
            (None, None, None, Some(json)) => EventSource::pattern(&json),
            _ => {
                Err("events have one source: a `bucket` with an optional `prefix`, a `queue`, or a `pattern`"
                    .to_owned())
            }
        };
        Ok(EventSection { workflow, source: source?, feeds_itself, shared })
    }
}

impl EventSource {
    fn bucket(name: String, prefix: String) -> Result<Self, String> {
        // A policy would read these as wildcards and variables, and the trigger would not.
        if prefix.contains(['*', '?', '$']) {
            return Err(
                "`prefix` has `*`, `?` or `$`: write what the names begin with, such as \"in/\"".to_owned()
            );
        }
        Ok(EventSource::Bucket { name, prefix })
    }

    fn queue(arn: String) -> Result<Self, String> {
        let is_plain = arn.chars().all(|letter| letter.is_ascii_alphanumeric() || ":-_".contains(letter));

        match arn.split(':').collect::<Vec<_>>()[..] {
            [.., name] if name.ends_with(".fifo") => {
                Err("`queue` is a FIFO queue, and runs have no order: use a standard queue".to_owned())
            }
            ["arn", _, "sqs", region, account, name]
                if is_plain && !account.is_empty() && !name.is_empty() =>
            {
                Ok(EventSource::Queue { region: region.to_owned(), arn })
            }
            _ => Err("`queue` is no ARN of a queue: write \"arn:aws:sqs:REGION:ACCOUNT:NAME\"".to_owned()),
        }
    }

    fn pattern(json: &str) -> Result<Self, String> {
        let example = r#"write one such as '{"source": ["shop"]}'"#;
        let pattern: Map<String, Value> = serde_json::from_str(json)
            .map_err(|error| format!("`pattern` is no JSON object ({error}): {example}"))?;

        if pattern.is_empty() || !pattern.values().all(|value| value.is_array() || value.is_object()) {
            return Err(format!("`pattern` needs a list or an object for each field: {example}"));
        }
        Ok(EventSource::Pattern(pattern))
    }
}

impl File {
    /// Checks that each `[events.NAME]` has a usable name, is for one of these workflows, and shares no queue.
    ///
    /// # Errors
    /// One of them breaks such a rule.
    pub fn check_events(&self, workflows: &[&str]) -> Result<(), Mistake> {
        for (name, section) in &self.events {
            let is_plain = |letter: char| {
                letter.is_ascii_lowercase() || letter.is_ascii_digit() || "-_".contains(letter)
            };
            if name.len() > LONGEST_NAME
                || !name.starts_with(|first: char| first.is_ascii_lowercase())
                || !name.chars().all(is_plain)
            {
                return Err(Mistake::new(
                    format!("{FILE} has `[events.{}]`, which is no usable name", name.escape_debug()),
                    format!(
                        "write up to {LONGEST_NAME} lower-case letters, digits, `-` and `_`, with a letter first"
                    ),
                ));
            }

            let is_known = match &section.workflow {
                Some(workflow) => workflows.contains(&workflow.as_str()),
                None => workflows.len() == 1,
            };
            if !is_known {
                return Err(Mistake::new(
                    format!("`[events.{name}]` in {FILE} names no workflow of this program"),
                    format!("set its `workflow` to one of `{}`", workflows.join("`, `")),
                ));
            }

            let shares_queue = |(other, theirs): &(&String, &EventSection)| {
                *other < name
                    && matches!(section.source, EventSource::Queue { .. })
                    && theirs.source == section.source
            };
            if let Some((other, _)) = self.events.iter().find(shares_queue) {
                return Err(Mistake::new(
                    format!(
                        "`[events.{other}]` and `[events.{name}]` in {FILE} read one queue, so each would miss messages"
                    ),
                    "give each its own queue",
                ));
            }
        }
        Ok(())
    }
}
