//! Which secrets each function gets. Functions that may share a process must have the same secrets.

use std::collections::BTreeSet;

use jointlambda_providers::Provider;
use jointlambda_settings::{CloudSettings, File, database, dev::leads_outside};

use super::{FILE, Settings};
use crate::{
    package::{described::Described, platform::key_variables},
    trouble::Trouble,
};

/// The variables, besides those that [`leads_outside`] knows, with which the runtime connects to a database.
const OF_CONNECTIONS: [&str; 6] =
    ["PGPASSFILE", "PGPASSWORD", "PGSSLCERT", "PGSSLKEY", "PGSSLROOTCERT", "PGUSER"];

impl Settings {
    /// The names of the secrets that one function gets, beyond those of all functions.
    pub(crate) fn secrets_of(&self, cloud: &str, label: &str) -> BTreeSet<String> {
        let section = self.sections[cloud].functions.get(label);
        section.into_iter().flat_map(|section| section.secrets.iter().cloned()).collect()
    }

    /// The same for all functions of the workflow on a cloud.
    pub(crate) fn secrets_on(&self, described: &Described, cloud: &str) -> BTreeSet<String> {
        let functions = described.functions_on(cloud);
        functions.flat_map(|function| self.secrets_of(cloud, &function.function)).collect()
    }

    /// Refuses a secret that no environment can have, or that other functions would get anyway.
    pub(crate) fn check_secrets(&self, described: &Described, cloud: &str) -> Result<(), Trouble> {
        let provider = self.cloud(cloud).provider;
        let deploy = File::read(&self.text)?.deploy;
        let of_all =
            deploy.as_ref().and_then(|deploy| deploy.root(provider)).map_or(&[][..], |root| &root.secrets);

        for (function, section) in &self.sections[cloud].functions {
            let wrong = |name: &str, why: &str| {
                let name = name.escape_debug();
                Trouble::new(format!(
                    "`[clouds.{cloud}.functions.{function}]` in {FILE} has the secret `{name}`, {why}"
                ))
            };

            if let Some(name) = section.secrets.iter().find(|name| !is_variable_name(name)) {
                return Err(wrong(name, "which is no name for a variable of yours").hint(
                    "write only its name, in letters, digits and `_`, with a letter first, and without `JOINTLAMBDA_`",
                ));
            }
            if let Some(name) = section.secrets.iter().find(|name| of_all.contains(name)) {
                return Err(wrong(name, &format!("which `[deploy.{provider}]` gives to all functions"))
                    .hint("remove it from one of the two sections"));
            }
        }

        for function in described.functions_on(cloud) {
            for later in &function.also_runs {
                self.check_sharing(cloud, later, &function.function)?;
                self.check_sharing(cloud, &function.function, later)?;
            }
        }
        Ok(())
    }

    /// Refuses a secret of `owner` that `other` lacks, for two functions that may run in one process.
    fn check_sharing(&self, cloud: &str, owner: &str, other: &str) -> Result<(), Trouble> {
        let withheld = &self.secrets_of(cloud, owner) - &self.secrets_of(cloud, other);
        let Some(name) = withheld.first() else { return Ok(()) };

        Err(Trouble::new(format!(
            "`{other}` could read the secret {name} of `{owner}`, because one process may run both functions"
        ))
        .hint(format!(
            "write `isolate` into the `#[function]` of `{owner}`, or add the secret to \
             `[clouds.{cloud}.functions.{other}]` in {FILE}"
        )))
    }

    /// Whether jointlambda itself reads a variable to reach the clouds. An entry point gets only such secrets.
    pub(crate) fn is_read_by_runtime(&self, name: &str) -> bool {
        let is_for_traces = name.starts_with("OTEL_");
        let is_of_cloud = leads_outside(name) && !is_for_traces;
        is_of_cloud
            || OF_CONNECTIONS.contains(&name)
            || self.database_variables().any(|variable| variable == name)
    }

    /// The variables without which no function on a provider starts: keys for other clouds, and URLs of databases. A URL in
    /// the settings has no password, so its variable is among those.
    pub(crate) fn required_variables(&self, provider: Provider) -> BTreeSet<String> {
        let others = self.reached().map(|cloud| cloud.provider).filter(|other| *other != provider);
        let keys = others.filter_map(key_variables).flatten().map(str::to_owned);
        let of_databases = self.reached().filter_map(|cloud| {
            let named = database::variable_in(cloud.database()?);
            Some(named.map_or_else(|| database::variable(&cloud.name), str::to_owned))
        });
        keys.chain(of_databases).collect()
    }

    /// Whether the workflow has neither a cloud nor a store on another provider.
    pub(crate) fn is_only_on(&self, provider: Provider) -> bool {
        self.reached().all(|cloud| cloud.provider == provider)
    }

    fn database_variables(&self) -> impl Iterator<Item = String> {
        self.reached().filter_map(|cloud| database::variable_in(cloud.database()?).map(str::to_owned))
    }

    /// All that a function has a backend for. A child has no other clouds than its parent, and a recipient is reached at the home.
    fn reached(&self) -> impl Iterator<Item = CloudSettings> {
        self.clouds.values().cloned().chain(self.stores())
    }
}

fn is_variable_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
        && !name.starts_with("JOINTLAMBDA_")
}
