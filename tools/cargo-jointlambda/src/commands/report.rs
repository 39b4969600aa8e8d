//! The output after a success: tables for people, one JSON object for programs.

use jointlambda_providers::deployed::{CALLBACKS, EVENTS, HTTP};
use jointlambda_settings::description::OwnFunction;
use serde_json::{Value, json};

use crate::{
    package::{
        described::Described,
        program::{Program, Programs, Workflow},
    },
    render::files::{Action, Change},
};

/// The deployment as JSON: for one cloud, or for all clouds that have programs.
pub(crate) fn deployed(programs: &Programs, cloud: Option<&str>) -> Value {
    let mut each = programs.workflows.iter().map(|workflow| of_workflow(workflow, cloud));
    let mut report = match programs.described().and_then(|described| described.app.as_ref()) {
        Some(app) => json!({ "app": app.name, "workflows": each.collect::<Vec<_>>() }),
        None => each.next().unwrap_or_else(|| json!({})),
    };
    report["package"] = json!(programs.project.package);
    report["programs"] = json!(programs.programs);
    report["notes"] = json!(programs.notes);
    report
}

fn of_workflow(Workflow { settings, described }: &Workflow, cloud: Option<&str>) -> Value {
    let (mut functions, mut stores, mut sweepers) = (Vec::new(), Vec::new(), Vec::new());
    let (mut callbacks, mut http) = (Vec::new(), Vec::new());
    let mut events = Vec::new();
    for described in described {
        for (name, region) in described.clouds().filter(|(name, _)| cloud.is_none_or(|cloud| cloud == *name))
        {
            for function in described.functions_on(name) {
                functions.push(json!({
                    "function": function.function,
                    "cloud": name,
                    "name": function.name,
                    "memory_mb": function.memory_mb,
                    "timeout_s": function.timeout_s,
                    "gpu_gb": function.gpu_gb,
                    "image": function.image,
                    "cpu_milli": function.cpu_milli,
                    "failover": described.failover(&function.function),
                }));
            }
            stores.push(json!({
                "cloud": name,
                "provider": described.provider,
                "region": region,
                "table": settings.cloud(name).table,
                "bucket": settings.cloud(name).bucket,
                "object_days": described.object_days(),
            }));
            sweepers.push(json!({
                "cloud": name,
                "name": described.sweeper.name,
                "memory_mb": described.sweeper.memory_mb,
                "timeout_s": described.sweeper.timeout_s,
            }));
            let public = |function: &str, own: &OwnFunction| {
                json!({
                    "function": function,
                    "cloud": name,
                    "name": own.name,
                    "memory_mb": own.memory_mb,
                    "timeout_s": own.timeout_s,
                })
            };
            callbacks.extend(
                described.signals_on(name).or(described.callbacks_on(name)).map(|own| public(CALLBACKS, own)),
            );
            http.extend(described.http_on(name).map(|own| public(HTTP, own)));
            events.extend(described.events_on(name).map(|own| public(EVENTS, own)));
        }
    }
    let described = described.first();
    let of = |value: fn(&Described) -> String| described.map(value).unwrap_or_default();
    json!({
        "workflow": of(Described::workflow),
        "deployment": of(|described| described.deployment().to_owned()),
        "definition": of(Described::hash),
        "runtime_version": of(|described| described.runtime_version.clone()),

        "functions": functions,
        "stores": stores,
        "sweepers": sweepers,
        "callbacks": callbacks,
        "http": http,
        "events": events,

    })
}

/// The same as a table for people.
pub(crate) fn deployed_text(report: &Value, programs: &Programs) -> String {
    let reports = report["workflows"].as_array().map_or(std::slice::from_ref(report), Vec::as_slice);
    let mut text = String::new();
    for (report, workflow) in reports.iter().zip(&programs.workflows) {
        let Some(described) = workflow.described.first() else { continue };
        if !text.is_empty() {
            text.push('\n');
        }
        text.push_str(&heading(described));
        let mut rows = vec![
            ["FUNCTION", "CLOUD", "DEPLOYED AS", "MEMORY", "TIMEOUT", "FAILOVER"].map(str::to_owned).to_vec(),
        ];
        let word = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let functions = report["functions"].as_array().into_iter().flatten();
        let own = ["sweepers", "callbacks", "http", "events"]
            .into_iter()
            .filter_map(|key| report[key].as_array())
            .flatten();
        for function in functions.chain(own) {
            let failover =
                function["failover"].as_array().into_iter().flatten().map(word).collect::<Vec<_>>();
            rows.push(vec![
                function["function"].as_str().unwrap_or("(sweeper)").to_owned(),
                word(&function["cloud"]),
                word(&function["name"]),
                format!("{} MB", function["memory_mb"]),
                format!("{} s", function["timeout_s"]),
                failover.join(", "),
            ]);
        }
        text.push_str(&table(&rows));
        let mut rows = vec![
            ["CLOUD", "PROVIDER", "REGION", "TABLE", "BUCKET", "OBJECTS STAY"].map(str::to_owned).to_vec(),
        ];
        for store in report["stores"].as_array().into_iter().flatten() {
            let mut row: Vec<_> =
                ["cloud", "provider", "region", "table", "bucket"].map(|key| word(&store[key])).to_vec();
            row.push(format!("{} days", store["object_days"]));
            rows.push(row);
        }
        text.push('\n');
        text.push_str(&table(&rows));
    }
    text
}

pub(crate) fn heading(described: &Described) -> String {
    format!(
        "{}, version {}, jointlambda {}\n\n",
        described.workflow(),
        described.short_deployment(),
        described.runtime_version
    )
}

/// A table of the programs, with their size and platform.
pub(crate) fn programs_text(programs: &[Program], dry_run: bool) -> String {
    let rows = programs.iter().map(|program| {
        let facts = program.facts.as_ref().map_or_else(Vec::new, |facts| {
            let glibc = facts.glibc.map_or("static".to_owned(), |glibc| format!("glibc {glibc}"));
            vec![size(facts.bytes), facts.architecture.to_owned(), glibc]
        });
        let mut row = vec![program.bin.clone()];
        row.extend(facts);
        row
    });
    let mut text = table(&rows.collect::<Vec<_>>());
    if dry_run {
        for program in programs {
            text.push_str(&format!("would run `{}`\n", program.command));
        }
    }
    text
}

/// A table of the files that were written or, with `--dry-run`, would be written.
pub(crate) fn changes_text(changes: &[Change], dry_run: bool) -> String {
    let rows = changes.iter().map(|change| {
        let digest = &change.sha256[..12];
        let bytes = if change.action == Action::Remove { String::new() } else { size(change.bytes) };
        let action = change.action.word();
        let action = if dry_run { format!("would {action}") } else { action.to_owned() };
        vec![action, change.path.clone(), bytes, format!("sha256 {digest}…")]
    });
    table(&rows.collect::<Vec<_>>())
}

/// Aligns cells in columns.
fn table(rows: &[Vec<String>]) -> String {
    jointlambda_text::table(rows).into_iter().map(|line| line + "\n").collect()
}

/// A number of bytes, for people.
fn size(bytes: usize) -> String {
    match bytes {
        0..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{:.1} KB", bytes as f64 / 1e3),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_what_is_in_them() {
        let rows = [vec!["a".to_owned(), "bb".to_owned()], vec!["ccc".to_owned()]];
        assert_eq!(table(&rows), "a    bb\nccc\n");
        assert_eq!(table(&[]), "");
    }

    #[test]
    fn sizes_have_units() {
        assert_eq!([size(999), size(1_500), size(2_340_000)], ["999 B", "1.5 KB", "2.3 MB"]);
    }
}
