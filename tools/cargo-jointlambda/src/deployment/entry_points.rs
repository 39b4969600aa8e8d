//! Keeps a build from cutting off the requests and events that start runs.

use std::{collections::BTreeMap, path::Path};

use jointlambda_settings::{EventSection, EventSource, File};
use serde_json::{Map, Value, json};

use super::modules::module_in;
use crate::{
    deployments::Earlier,
    program::Programs,
    settings::{self, FILE},
    terraform::root::Entry,
    trouble::Trouble,
};

/// The sources of events, by the name and the workflow of their section. Those two are the address of a trigger.
type Sections = BTreeMap<(String, Option<String>), EventSource>;

/// Whether the HTTP API or the function for events starts runs on a deployment, by the root that was built last. After a rollback
/// they do, although the functions of the current deployment exist already.
pub(super) fn lead_to(folder: &Path, entry: &Entry) -> bool {
    let root = module_in(folder);
    let functions = format!("module.functions-{}-", entry.short());

    let calls = root["module"].as_object().into_iter().flatten();
    calls.filter_map(|(_, call)| call["depends_on"][0].as_str()).any(|module| module.starts_with(&functions))
}

/// Refuses settings in which a section takes over the source of another. Terraform would remove one trigger while it adds the other,
/// and nothing keeps the events in between.
pub(crate) fn check_renaming(programs: &Programs, out: &Path) -> Result<(), Trouble> {
    let first = &programs.workflows[0];
    let now =
        sections(File::read(&first.settings.text)?, first.described.first().map(|one| &one.definition.name));

    for program in &programs.programs {
        let folder = out.join(program.provider.id());
        let root = module_in(&folder);
        let earlier_workflow =
            root["output"]["events"]["value"].as_object().and_then(|all| all.keys().next());

        for entry in Earlier::read(&folder, "")?
            .others
            .iter()
            .filter(|entry| earlier_workflow.is_some() && lead_to(&folder, entry))
        {
            let text = settings::read(&folder.join(entry.short()).join(FILE))?;
            let Some(before) = text.and_then(|text| File::read(&text).ok()) else { continue };

            let before = sections(before, earlier_workflow);
            let Some((old, new)) = takeover(&before, &now) else { continue };

            return Err(Trouble::new(format!(
                "`[events.{new}]` in {FILE} would take over events of `[events.{old}]`, and those during that `apply` would start no run"
            ))
            .hint(
                "keep the section's name and workflow; on AWS, and within one workflow, you can apply both sections, and then remove \
                 the old one; otherwise stop the senders, let the queue drain, and pass `--force`",
            ));
        }
    }
    Ok(())
}

/// The sections of some settings, each with its workflow. Only a program with one workflow may leave that out.
fn sections(file: File, only_workflow: Option<&String>) -> Sections {
    let named = |(name, section): (String, EventSection)| {
        ((name, section.workflow.or_else(|| only_workflow.cloned())), section.source)
    };
    file.events.into_iter().map(named).collect()
}

/// The names of a section that loses events, and of another that gains some of them.
fn takeover<'s>(before: &'s Sections, now: &'s Sections) -> Option<(&'s String, &'s String)> {
    let beyond = |these: &'s Sections, those: &'s Sections| {
        these.iter().filter(move |(key, source)| !those.get(key).is_some_and(|other| covers(other, source)))
    };

    beyond(before, now).find_map(|(old, lost)| {
        let taker = beyond(now, before).find(|(new, gained)| *new != old && may_overlap(lost, gained));
        taker.map(|(new, _)| (&old.0, &new.0))
    })
}

/// Whether a source is known to have all events of another.
fn covers(one: &EventSource, other: &EventSource) -> bool {
    match (one, other) {
        (EventSource::Bucket { name, prefix }, EventSource::Bucket { name: bucket, prefix: longer }) => {
            name == bucket && longer.starts_with(prefix)
        }
        _ => one == other,
    }
}

fn may_overlap(one: &EventSource, other: &EventSource) -> bool {
    match (one, other) {
        (EventSource::Pattern(one), EventSource::Pattern(other)) => !exclude_each_other(one, other),
        (EventSource::Pattern(pattern), EventSource::Bucket { .. })
        | (EventSource::Bucket { .. }, EventSource::Pattern(pattern)) => {
            !exclude_each_other(pattern, &Map::from_iter([("source".to_owned(), json!(["aws.s3"]))]))
        }
        // Its messages wait for their next reader.
        (EventSource::Queue { .. }, _) => false,
        _ => covers(one, other) || covers(other, one),
    }
}

/// Whether two patterns list different texts for some field.
fn exclude_each_other(one: &Map<String, Value>, other: &Map<String, Value>) -> bool {
    one.iter().any(|(field, own)| match (own, other.get(field)) {
        (Value::Object(own), Some(Value::Object(theirs))) => exclude_each_other(own, theirs),
        (Value::Array(own), Some(Value::Array(theirs))) => {
            own.iter().chain(theirs).all(Value::is_string) && !own.iter().any(|text| theirs.contains(text))
        }
        _ => false,
    })
}
