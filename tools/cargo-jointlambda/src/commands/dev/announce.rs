//! Tells the user about a release.

use std::time::Duration;

use jointlambda_settings::EventSource;
use jointlambda_text::shell_word;

use super::Release;
use crate::{
    deploy::{say, summary},
    dev::clouds::Clouds,
    terraform::entrance::PUBLIC_URLS,
};

impl Release {
    /// Tells the user what runs, and what to try.
    pub(in crate::dev) fn introduce(&self, ui: String, clouds: &Clouds, took: Duration) {
        let names = clouds.names();
        let mut rows = vec![("web UI".to_owned(), ui)];
        rows.extend(self.urls());
        rows.push(("start a run".to_owned(), summary::start_command(&self.programs, "emulators")));

        for section in self.programs.workflows.iter().flat_map(|workflow| workflow.settings.events.values()) {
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
        let home = self
            .programs
            .described()
            .map(|described| &described.definition.clouds[described.definition.home].name);
        let other = names.iter().find(|name| Some(*name) != home).or(names.first());
        rows.extend(
            other.map(|name| ("take a cloud down".to_owned(), format!("cargo jointlambda dev down {name}"))),
        );

        say(&format!(
            "\nReady after {:.1} s, with {} on emulators. Saving a file makes a release.\n",
            took.as_secs_f64(),
            names.join(" and ")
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
        self.notes.iter().for_each(|note| say(&format!("note: {note}")));
    }

    pub(in crate::dev) fn announce(&self, took: Duration) {
        let described = self.programs.workflows.iter().filter_map(|workflow| workflow.described.first());
        // `overview` shows the same id. The hash would differ from the CLI's, because it also covers the settings.
        let ids = Vec::from_iter(described.map(|described| described.short_deployment()));
        say(&format!("Released the deployment {} after {:.1} s.", ids.join(", "), took.as_secs_f64()));
        self.notes.iter().for_each(|note| say(&format!("note: {note}")));
    }

    fn urls(&self) -> impl Iterator<Item = (String, String)> {
        [("HTTP API", "http"), ("signals", PUBLIC_URLS)].into_iter().flat_map(|(what, name)| {
            let urls =
                self.outputs.iter().filter_map(move |outputs| outputs.get(name)?.as_object()).flatten();
            urls.map(move |(workflow, url)| {
                (format!("{what} of {workflow}"), url.as_str().unwrap_or_default().to_owned())
            })
        })
    }
}
