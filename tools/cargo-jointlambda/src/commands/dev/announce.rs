//! Tells the user about a release.

use std::time::Duration;

use jointlambda_settings::EventSource;
use jointlambda_text::shell_word;

use crate::{
    commands::summary,
    package::program::Programs,
    release::{emulators::clouds::Clouds, procedure::Release},
    terminal::say,
};

/// Tells the user what runs, and what to try.
pub(super) fn first(
    release: &Release<'_>,
    programs: &Programs,
    stage: Option<&str>,
    ui: String,
    clouds: &Clouds,
    took: Duration,
) {
    let names = clouds.names();
    let mut rows = vec![("web UI".to_owned(), ui)];
    rows.extend(summary::urls(release));
    rows.push(("start a run".to_owned(), summary::start_command(programs, "emulators")));

    for section in programs.workflows.iter().flat_map(|workflow| workflow.settings.events.values()) {
        if let EventSource::Bucket { name, prefix } = &section.source {
            let place = if prefix.is_empty() || prefix.ends_with('/') {
                prefix.clone()
            } else {
                format!("{prefix}KEY")
            };
            rows.push((
                "upload a file".to_owned(),
                format!("cargo jointlambda dev upload FILE {}", shell_word(&format!("{name}/{place}"))),
            ));
        }
    }

    // While the home is down, no upload or request starts a run.
    let home =
        programs.described().map(|described| &described.definition.clouds[described.definition.home].name);
    let other = names.iter().find(|name| Some(*name) != home).or(names.first());
    rows.extend(
        other.map(|name| ("take a cloud down".to_owned(), format!("cargo jointlambda dev down {name}"))),
    );

    let stage = stage.map(|stage| format!(" of the stage `{stage}`"));
    say(&format!(
        "\nReady after {:.1} s, with {}{} on emulators. Saving a file makes a release.\n",
        took.as_secs_f64(),
        names.join(" and "),
        stage.unwrap_or_default()
    ));
    let width = rows.iter().map(|(what, _)| what.len()).max().unwrap_or(0);
    rows.iter().for_each(|(what, how)| say(&format!("  {what:width$}  {how}")));

    say("\nYour functions' own network calls are real: nothing isolates them.");
    say(match clouds.aliyun_region() {
        Some(_) => {
            "The emulator of Alibaba Cloud enforces only the permission to invoke. Its rows are in memory, so all runs end with `dev`."
        }
        None => "Runs outlast Ctrl-C, and continue at the next start.",
    });
}

pub(super) fn next(programs: &Programs, took: Duration) {
    let ids = Vec::from_iter(programs.each().map(|part| part.described.short_deployment()));
    say(&format!("Released the version {} after {:.1} s.", ids.join(", "), took.as_secs_f64()));
}
