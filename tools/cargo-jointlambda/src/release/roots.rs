//! The Terraform roots of a deployment, one for each provider: their variables, their commands and their outputs.
//!
//! Each root needs outputs of the other: its key, and its URLs for signals. So the variables are written anew for each command.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Map, Value, json};
use walkdir::WalkDir;

use super::{
    folder::{self, STATE_FILE, VARIABLES_FILE, failed_to},
    record::Record,
    say,
    session::Session,
    terraform::Change,
};
use crate::{
    build::shown,
    platform::Provider,
    terraform::{
        entrance::PUBLIC_URLS,
        identity::{self, key_variables},
    },
    trouble::Trouble,
};

/// The file with which a user pins the versions of providers.
pub(super) const PROVIDER_LOCK_FILE: &str = ".terraform.lock.hcl";
/// Override files are merged in the order of their names, and this one replaces any backend of the user's.
const BACKEND_FILE: &str = "zz_override.tf.json";
/// What a plan takes for a key that the release has yet to create.
const NOT_YET: &str = "known-after-apply";

/// What Terraform would change in each root.
pub(super) type Plans = BTreeMap<Provider, Vec<Change>>;

pub(super) struct Roots<'s> {
    session: &'s Session,
    record: &'s Record,
    /// Values that count before those of the settings.
    overrides: Map<String, Value>,
}

impl<'s> Roots<'s> {
    pub(super) fn new(session: &'s Session, record: &'s Record) -> Self {
        Roots { session, record, overrides: Map::new() }
    }

    pub(super) fn with_variable(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.overrides.insert(name.to_owned(), value.into());
        self
    }

    pub(super) fn providers(&self) -> Vec<Provider> {
        self.session.folder.providers()
    }

    pub(super) fn path(&self, provider: Provider) -> PathBuf {
        self.session.folder.root(provider)
    }

    /// Adds the user's files from the folders in `own` to the roots, and installs their providers.
    pub(super) fn init(&self, own: Option<&Path>) -> Result<(), Trouble> {
        for provider in self.providers() {
            let root = self.path(provider);
            own.iter().try_for_each(|own| copy_own_files(&own.join(provider.id()), &root))?;

            let backend = root.join(BACKEND_FILE);
            let local = json!({ "terraform": { "backend": { "local": {} } } });
            fs::write(&backend, local.to_string()).map_err(|error| failed_to("write", &backend, &error))?;

            say(&format!("Initialising Terraform for {}", provider.name()));
            self.run(provider, &["init", "-no-color"], &[], false)?;
        }
        Ok(())
    }

    /// Plans each root, with more `flags`.
    pub(super) fn plan(&self, flags: &[&str]) -> Result<Plans, Trouble> {
        let arguments = [&["plan", "-json"], flags].concat();

        let plan = |provider: Provider| {
            say(&format!("Planning on {}", provider.name()));
            Ok((provider, self.run(provider, &arguments, &[], false)?))
        };
        self.providers().into_iter().map(plan).collect()
    }

    /// Applies the resources at these addresses and what they depend on, or the whole root if there are no `targets`.
    pub(super) fn apply(&self, provider: Provider, targets: &[String]) -> Result<(), Trouble> {
        self.run(provider, &["apply", "-json", "-auto-approve"], targets, true).map(drop)
    }

    /// Applies all roots, after a build that has removed something from them.
    pub(super) fn apply_all(&self) -> Result<(), Trouble> {
        self.providers().into_iter().try_for_each(|provider| self.apply(provider, &[]))
    }

    /// Destroys the resources at these addresses, or the whole root if there are no `targets`.
    pub(super) fn destroy(&self, provider: Provider, targets: &[String]) -> Result<(), Trouble> {
        self.run(provider, &["destroy", "-json", "-auto-approve"], targets, true).map(drop)
    }

    /// An output in the state of a root, or `null`.
    pub(super) fn output(&self, provider: Provider, name: &str) -> Value {
        let state = fs::read(self.path(provider).join(STATE_FILE)).unwrap_or_default();
        let mut state: Value = serde_json::from_slice(&state).unwrap_or_default();
        state.pointer_mut(&format!("/outputs/{name}/value")).map(Value::take).unwrap_or_default()
    }

    /// The values of an output of all roots that is a map by workflow.
    pub(super) fn by_workflow(&self, name: &str) -> Map<String, Value> {
        let of_root = |provider| self.output(provider, name).as_object().cloned().unwrap_or_default();
        self.providers().into_iter().flat_map(of_root).collect()
    }

    /// The variables with the current key of a provider's user, once that key exists.
    pub(super) fn key_of(&self, provider: Provider) -> Option<Map<String, Value>> {
        let key = self.output(provider, identity::OUTPUT);
        let is_current = key["generation"] == self.record.cloud_keys.generations()?.current;
        key["variables"].as_object().filter(|_| is_current).cloned()
    }

    fn run(
        &self,
        provider: Provider,
        arguments: &[&str],
        targets: &[String],
        is_leased: bool,
    ) -> Result<Vec<Change>, Trouble> {
        let (root, variables) = (self.path(provider), self.variables(provider));
        let file = root.join(VARIABLES_FILE);
        fs::write(&file, json!(variables).to_string()).map_err(|error| failed_to("write", &file, &error))?;

        let keys = self.providers().into_iter().filter_map(|provider| self.key_of(provider)).flatten();
        let keys = keys.filter_map(|(_, value)| value.as_str().map(str::to_owned));
        let secrets: Vec<_> = self.record.secret_texts().map(str::to_owned).chain(keys).collect();

        let targets = targets.iter().map(|address| format!("-target={address}"));
        let arguments: Vec<_> =
            arguments.iter().map(|&argument| argument.to_owned()).chain(targets).collect();
        let messages =
            self.session.terraform.run(&root, &arguments, &self.session.agent, is_leased, &secrets)?;

        // A misspelt variable would leave its default in force, such as a URL that is open to everyone.
        let of_settings = self.session.deploy().root(provider).filter(|_| !self.record.is_destroyed);
        match messages
            .undeclared
            .iter()
            .find(|name| of_settings.is_some_and(|root| root.variables.contains_key(*name)))
        {
            Some(name) => Err(Trouble::new(format!(
                "`[deploy.{provider}]` has `{name}`, and Terraform has no such variable"
            ))
            .hint("correct its name, or declare it in a file of your own")),
            None => Ok(messages.changes),
        }
    }

    fn variables(&self, provider: Provider) -> Map<String, Value> {
        let secrets = self.record.secrets.get(&provider);
        let mut variables = secrets.map(|secrets| secrets.variables.clone()).unwrap_or_default();
        variables
            .extend(self.session.deploy().root(provider).into_iter().flat_map(|root| root.variables.clone()));
        variables.extend(self.overrides.clone());

        let mut take = |name: &str| {
            variables.remove(name).and_then(|value| value.as_object().cloned()).unwrap_or_default()
        };
        let (mut environment, own_urls) = (take("environment"), take(PUBLIC_URLS));

        let stored = secrets.into_iter().flat_map(|secrets| &secrets.environment);
        environment.extend(stored.map(|(name, value)| (name.clone(), value.as_str().into())));
        if self.record.cloud_keys.generations().is_some() {
            for other in self.providers().into_iter().filter(|other| *other != provider) {
                let names = key_variables(other).into_iter().flatten();
                environment.extend(
                    self.key_of(other)
                        .unwrap_or_else(|| names.map(|name| (name.into(), NOT_YET.into())).collect()),
                );
            }
        }

        let mut urls = self.by_workflow(PUBLIC_URLS);
        urls.extend(own_urls);

        variables.insert("keys".into(), self.record.signing_secret.as_str().into());
        variables.insert("environment".into(), environment.into());
        variables.insert(PUBLIC_URLS.into(), urls.into());
        variables
    }
}

/// Copies the user's own Terraform into a root.
fn copy_own_files(own: &Path, root: &Path) -> Result<(), Trouble> {
    let entries = WalkDir::new(own)
        .follow_links(true)
        .into_iter()
        .filter_entry(|entry| entry.file_name() != ".terraform");

    for file in
        entries.flatten().filter(|entry| entry.file_type().is_file()).map(walkdir::DirEntry::into_path)
    {
        let name = file.strip_prefix(own).expect("it is below");
        let text = name.to_string_lossy();

        if text.contains(".tfvars") || text.contains(".tfstate") {
            return Err(Trouble::new(format!("`deploy` would not use {}", shown(&file)))
                .hint("remove it: variables go into `[deploy.PROVIDER]` of the settings, and the state is in the account"));
        }
        if root.join(name).exists() && text != PROVIDER_LOCK_FILE {
            return Err(
                Trouble::new(format!("{} has the name of a generated file", shown(&file))).hint("rename it")
            );
        }
        folder::copy(&file, &root.join(name))?;
    }
    Ok(())
}
