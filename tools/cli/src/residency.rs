//! `graph --data`: reads the settings that matter for it, and prints on which clouds each value is.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use jointlambda_graph::data::{self, Held, Settings};
use jointlambda_runtime::untyped::AnyWorkflow;
use jointlambda_settings::{File, for_workflow};
use serde::Serialize;

use crate::{args::GraphArgs, exit::Trouble, json, settings_file};

/// The report, as text or as JSON.
pub(super) fn report(args: &GraphArgs, workflow: AnyWorkflow) -> Result<String, Trouble> {
    let file = settings_file::find(args.settings.as_deref(), args.stage.as_deref())?;
    let settings =
        file.as_ref().map(|(path, text)| read(path, text, workflow)).transpose()?.unwrap_or_default();
    let path = file.map(|(path, _)| path.display().to_string());
    if !args.json {
        let source =
            path.map_or("No settings were read.".to_owned(), |path| format!("The settings are {path}."));
        return Ok(format!("{}{source}\n", data::render(workflow, &settings)));
    }
    let values = data::report(workflow, &settings).into_iter().map(Value::of).collect();
    let body = Body { values, sweepers: data::sweepers(workflow, &settings), settings: path };
    json::document(workflow.definition.name, body)
}

#[derive(Serialize)]
struct Body {
    values: Vec<Value>,
    sweepers: BTreeSet<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    settings: Option<String>,
}

#[derive(Serialize)]
struct Value {
    name: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<u32>,
    held_on: BTreeSet<String>,
    can_reach: BTreeMap<String, Vec<&'static str>>,
}

impl Value {
    fn of(Held { name, source_line, on, also }: Held) -> Self {
        let also =
            also.into_iter().map(|(cloud, why)| (cloud, why.iter().map(|why| why.describe().0).collect()));
        Value { name, line: source_line, held_on: on, can_reach: also.collect() }
    }
}

fn read(path: &Path, text: &str, workflow: AnyWorkflow) -> Result<Settings, Trouble> {
    let mistaken = |error| Trouble::of_settings(&error, path);
    let mut placed = Vec::new();
    for AnyWorkflow { definition, .. } in workflow.family() {
        let clouds: Vec<_> = definition.clouds.iter().map(|cloud| cloud.name).collect();
        let own = for_workflow(text, definition.name, &clouds).and_then(|own| File::read(&own));
        let placement = own.map_err(mistaken)?.placement_with_policies();
        placed.push(definition.placed(&placement).map_err(|error| Trouble::of(&error))?);
    }
    let File { clouds, quorum, deltas, .. } = File::read(text).map_err(mistaken)?;
    Ok(Settings {
        placed,
        same_as: clouds.into_iter().filter_map(|(name, section)| Some((name, section.same_as?))).collect(),
        uses_spare: quorum.as_ref().is_some_and(|quorum| quorum.lost.is_some()),
        quorum: quorum.map(|quorum| quorum.stores).unwrap_or_default(),
        deltas,
    })
}
