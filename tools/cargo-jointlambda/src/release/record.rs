//! What the account remembers of a deployment, beside Terraform's state. It has secrets, so it has no `Debug`.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    time::SystemTime,
};

use jointlambda_providers::deployed::KEYS;
use jointlambda_settings::File;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    platform::Provider,
    terraform::identity::{Generations, key_variables},
    trouble::Trouble,
};

/// The record's key in the state bucket.
pub(super) const KEY: &str = "release.json";
/// A release refuses a record with a higher number.
const FORMAT: u32 = 1;
/// `SECRET_NAME` in the environment of `deploy` has the value of the secret `NAME`. With this prefix, no variable of the user's
/// shell can become a secret of the functions by accident.
pub(crate) const SECRET_PREFIX: &str = "SECRET_";

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    format: u32,
    /// The files of the last build, by their paths.
    pub(super) files: BTreeMap<String, Content>,
    /// The versions whose functions have passed their check, by the ids of their deployments.
    pub(super) versions: BTreeMap<String, Version>,
    pub(super) cloud_keys: CloudKeys,
    /// The secrets of each provider's root.
    pub(super) secrets: BTreeMap<Provider, Secrets>,
    /// The number of the account in each region, so that other credentials cannot make a second deployment from this state.
    pub(super) accounts: BTreeMap<String, String>,
    /// The text that a release has given to an empty lock file, by workflow.
    pub(super) first_locks: BTreeMap<String, String>,
    /// Whether `destroy` has left only the stores.
    pub(super) is_destroyed: bool,
    /// The signing secret has an object of its own, which the CLI reads.
    #[serde(skip)]
    pub(super) signing_secret: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Content {
    Text(String),
    /// The digest of a zip, which is in an object of its own.
    Sha256(String),
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Version {
    /// When the entry points were switched to another version.
    pub(super) replaced_at: Option<SystemTime>,
}

/// The access keys that the functions of each provider have for the other provider.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum CloudKeys {
    /// The deployment has one provider.
    #[default]
    None,
    /// Somebody has made them by hand, before `deploy` adopted the deployment.
    Adopted,
    Managed(Generations),
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Secrets {
    /// Environment variables of the functions.
    pub(super) environment: BTreeMap<String, String>,
    /// The values that the variables of the user's own Terraform had in an adopted deployment.
    pub(super) variables: Map<String, Value>,
}

impl CloudKeys {
    /// The keys for the next release on two providers. A rotation that was interrupted is finished before another one begins.
    pub(super) fn for_release(self, rotates: bool) -> Self {
        CloudKeys::Managed(match self {
            CloudKeys::Adopted if !rotates => return self,
            CloudKeys::None | CloudKeys::Adopted => Generations { current: 1, retired: None },
            CloudKeys::Managed(Generations { current, retired: None }) if rotates => {
                Generations { current: current + 1, retired: Some(current) }
            }
            CloudKeys::Managed(generations) => generations,
        })
    }

    pub(super) fn generations(self) -> Option<Generations> {
        match self {
            CloudKeys::Managed(generations) => Some(generations),
            CloudKeys::None | CloudKeys::Adopted => None,
        }
    }
}

impl Record {
    pub(super) fn new(signing_secret: String) -> Self {
        Record { format: FORMAT, signing_secret, ..Record::default() }
    }

    pub(super) fn parse(text: &str, signing_secret: String) -> Result<Self, Trouble> {
        // Serde's message could quote a secret.
        match serde_json::from_str::<Record>(text) {
            Ok(record) if record.format == FORMAT => Ok(Record { signing_secret, ..record }),
            _ => Err(Trouble::new(format!("failed to read {KEY} in the state bucket")).hint(
                "if a later version of `cargo jointlambda` has written that object, install that version",
            )),
        }
    }

    /// Takes the values of the secrets that the settings name from the environment. A secret keeps its value if the environment
    /// has none, so only the person who changes a secret has to know it.
    pub(super) fn take_secrets(&mut self, file: &File) -> Result<(), Trouble> {
        let mut missing = BTreeSet::new();

        for &provider in Provider::ALL {
            let Some(section) = file.deploy.as_ref().and_then(|deploy| deploy.root(provider)) else {
                continue;
            };
            let stored = &mut self.secrets.entry(provider).or_default().environment;
            stored.retain(|name, _| section.secrets.contains(name) || is_cloud_key(name));

            for name in &section.secrets {
                let variable = format!("{SECRET_PREFIX}{name}");
                // GitHub gives an empty value for a secret that it lacks.
                match env::var(&variable).ok().filter(|value| !value.is_empty()) {
                    Some(value) => _ = stored.insert(name.clone(), value),
                    None if stored.contains_key(name) => {}
                    None => _ = missing.insert(variable),
                }
            }
        }

        if missing.is_empty() {
            return Ok(());
        }
        Err(Trouble::new("the settings name secrets that have no value yet").hint(format!(
            "set {} for this release; the account then keeps the values",
            Vec::from_iter(missing).join(", ")
        )))
    }

    /// Records that the functions of these versions work. Runs may start on them from now on.
    pub(super) fn note_release(&mut self, ids: &BTreeSet<String>) {
        for id in ids {
            self.versions.insert(id.clone(), Version::default());
        }
    }

    /// Records that the entry points lead to these versions. Returns the versions to which they led before.
    pub(super) fn note_switch(&mut self, ids: &BTreeSet<String>) -> BTreeSet<String> {
        let mut replaced = BTreeSet::new();

        for (id, version) in &mut self.versions {
            if !ids.contains(id) && version.replaced_at.is_none() {
                version.replaced_at = Some(SystemTime::now());
                replaced.insert(id.clone());
            }
        }
        replaced
    }

    /// The texts that no message may contain.
    pub(super) fn secret_texts(&self) -> impl Iterator<Item = &str> {
        let of_functions = self.secrets.values().flat_map(|secrets| secrets.environment.values());
        self.signing_secret.split(',').map(str::trim).chain(of_functions.map(String::as_str))
    }
}

/// Whether an environment variable is part of the access key for a cloud.
pub(super) fn is_cloud_key(name: &str) -> bool {
    let mut of_keys = Provider::ALL.iter().filter_map(|&provider| key_variables(provider)).flatten();
    of_keys.any(|variable| variable == name)
}

/// Refuses a section `[deploy.PROVIDER]` that has a secret in it, or that sets what `deploy` sets.
pub(super) fn check_sections(file: &File) -> Result<(), Trouble> {
    for &provider in Provider::ALL {
        let Some(section) = file.deploy.as_ref().and_then(|deploy| deploy.root(provider)) else { continue };
        let environment = section.variables.get("environment").map(Value::as_object);

        if environment.is_some_and(|all| all.is_none_or(|all| !all.values().all(Value::is_string))) {
            return Err(Trouble::new(format!("`environment` of `[deploy.{provider}]` is no table of texts"))
                .hint("write it like `environment = { RUST_LOG = \"info\" }`"));
        }

        let names = environment.flatten().into_iter().flat_map(Map::keys).chain(&section.secrets);
        let mut ours = names.filter(|name| is_cloud_key(name) || *name == KEYS).map(String::as_str);
        if let Some(name) = ours.next().or(section.variables.contains_key("keys").then_some("keys")) {
            return Err(Trouble::new(format!("`[deploy.{provider}]` has `{name}`"))
                .hint("remove it: `deploy` makes the signing secret and the keys for other clouds, and keeps them in the account"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_rotation_is_finished_before_the_next_one() {
        let keys = |current, retired| CloudKeys::Managed(Generations { current, retired });

        assert!(CloudKeys::None.for_release(true) == keys(1, None));
        assert!(keys(1, None).for_release(false) == keys(1, None));
        assert!(keys(1, None).for_release(true) == keys(2, Some(1)));
        assert!(keys(2, Some(1)).for_release(true) == keys(2, Some(1)));
        assert!(CloudKeys::Adopted.for_release(false) == CloudKeys::Adopted);
        assert!(CloudKeys::Adopted.for_release(true) == keys(1, None));
    }

    #[test]
    fn the_settings_may_not_hold_what_the_account_keeps() {
        let check = |lines: &str| {
            let text = format!(
                "[deploy]\nprovider = 'aws'\nregion = 'us-east-1'\nbucket = 'state'\n[deploy.aws]\n{lines}"
            );
            check_sections(&File::read(&text).unwrap()).map_err(|trouble| trouble.lines())
        };

        assert_eq!(check("secrets = ['STRIPE_KEY']\nenvironment = { RUST_LOG = 'info' }"), Ok(()));
        for lines in [
            "keys = 'hidden'",
            "environment = { JOINTLAMBDA_KEYS = 'hidden' }",
            "secrets = ['AWS_ACCESS_KEY_ID']",
        ] {
            let refusal = check(lines).unwrap_err();
            assert!(refusal.contains("remove it") && !refusal.contains("hidden"), "{refusal}");
        }
        assert!(check("environment = { PORT = 1 }").unwrap_err().contains("no table of texts"));
    }
}
