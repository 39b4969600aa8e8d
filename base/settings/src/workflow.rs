//! The part of a `jointlambda.toml` that is for one workflow. Several workflows can share the file.

use std::collections::BTreeMap;

use serde::Deserialize;
use toml::{Table, Value};

use crate::{File, Mistake, Placement, PolicySection, Span, StateAt};

/// In a binary with several workflows, this section overrides the rest of the file for the workflow `NAME`.
///
/// See `docs/write/larger-projects.md#several-workflows-in-one-binary`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WorkflowSection {
    /// Overrides the `deadline` at the top of the file.
    pub deadline: Option<Span>,
    /// Replaces the whole section `[placement]`.
    pub placement: Option<Placement>,
    /// Overrides the `state` at the top of the file.
    pub state: Option<StateAt>,
    /// Overrides single options of `[functions.NAME]`. The second `NAME` is the function's name.
    #[serde(default)]
    pub functions: BTreeMap<String, PolicySection>,
}

/// Rewrites `text`, the content of a `jointlambda.toml`, as if it were only for `workflow`, which has these `clouds`.
///
/// # Errors
/// The text is no valid `jointlambda.toml`.
pub fn for_workflow(text: &str, workflow: &str, clouds: &[&str]) -> Result<String, Mistake> {
    let file = File::read(text)?;
    if file.workflows.is_empty() && file.clouds.keys().all(|name| clouds.contains(&name.as_str())) {
        return Ok(text.to_owned());
    }
    let mut top: Table = text.parse().expect("it was read");
    let own = top.remove("workflows").and_then(|mut all| all.as_table_mut()?.remove(workflow));
    let mut own = own.as_ref().and_then(Value::as_table).cloned().unwrap_or_default();
    if let Some(Value::Table(functions)) = own.get_mut("functions")
        && let Some(shared) = top.remove("functions")
    {
        inherit_policies(functions, shared);
    }
    top.extend(own);
    if let Some(Value::Table(sections)) = top.get_mut("clouds") {
        for cloud in clouds {
            take_database(sections, cloud, clouds);
        }
        sections.retain(|name, _| clouds.contains(&name));
    }
    Ok(top.to_string())
}

/// Adds the keys of `[functions.NAME]` that a workflow's own sections lack.
fn inherit_policies(own: &mut Table, shared: Value) {
    let Value::Table(shared) = shared else { return };
    for (function, mut keys) in shared {
        if let (Some(keys), Some(Value::Table(replacing))) = (keys.as_table_mut(), own.remove(&function)) {
            keys.extend(replacing);
        }
        own.insert(function, keys);
    }
}

/// If `cloud` is the same as a database that only other workflows declare, it takes the place of that one.
fn take_database(sections: &mut Table, cloud: &str, clouds: &[&str]) {
    let same_as = |section: &Value| Some(section.get("same_as")?.as_str()?.to_owned());
    let Some(other) = sections.get(cloud).and_then(same_as).filter(|other| !clouds.contains(&&**other))
    else {
        return;
    };
    let Some(mut database) = sections.get(&other).and_then(Value::as_table).cloned() else { return };
    if !database.contains_key("database") {
        return;
    }
    database.retain(|key, _| key != "provider" && key != "region");
    for (_, section) in sections.iter_mut().filter(|(_, section)| same_as(section).as_ref() == Some(&other)) {
        section["same_as"] = cloud.into();
    }
    sections.insert(cloud.to_owned(), database.into());
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARED: &str = r#"
        deadline = "1h"
        [clouds.HOME]
        region = "home"
        database = "postgres://db/shop"
        [clouds.AWS]
        same_as = "HOME"
        [clouds.ALI]
        same_as = "HOME"
        [workflows.report]
        deadline = "2h"
        placement.functions.count = "ALI"
    "#;

    fn read(workflow: &str, clouds: &[&str]) -> File {
        File::read(&for_workflow(SHARED, workflow, clouds).unwrap()).unwrap()
    }

    #[test]
    fn a_workflow_sees_its_own_clouds_and_settings() {
        let (order, report) = (read("order", &["HOME"]), read("report", &["HOME", "ALI"]));
        assert_eq!(order.clouds.keys().collect::<Vec<_>>(), ["HOME"]);
        assert_eq!((order.deadline.unwrap().as_str(), order.placement.is_empty()), ("1h", true));
        assert_eq!((report.deadline.unwrap().as_str(), &*report.placement.functions["count"]), ("2h", "ALI"));
    }

    #[test]
    fn a_cloud_can_be_the_same_as_the_database_of_another_workflow() {
        let File { clouds, .. } = read("report", &["AWS", "ALI"]);
        assert_eq!(
            (clouds["AWS"].database.as_deref(), &clouds["AWS"].region),
            (Some("postgres://db/shop"), &None)
        );
        assert_eq!(clouds["ALI"].same_as.as_deref(), Some("AWS"));
    }
}
