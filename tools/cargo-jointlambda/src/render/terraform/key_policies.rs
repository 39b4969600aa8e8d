//! The policies of access keys: one for functions and workers on other clouds, and one for the command. A child module also has
//! one for a role of its caller. Users attach them by hand, so they name all versions of each workflow and all generations of a
//! quorum.

use jointlambda_settings::deploy::SIGNING_SECRET;
use serde_json::{Value, json};

use super::Writer;
pub(crate) use crate::deployment::Statement;
use crate::{
    deployment::{Deployment, Form, Policy},
    package::program::Part,
    render::Options,
};

/// The file with the policy for functions and workers on other clouds.
pub(crate) const OF_FUNCTIONS: &str = "key-policy.json";
/// The file with the policy for the command.
pub(crate) const OF_COMMAND: &str = "command-policy.json";
/// The file with the policy for a role of the caller.
const OF_ROLE: &str = "role-policy.json";
/// The longest managed policy of IAM, and the longest custom policy of RAM, in characters.
const LONGEST: usize = 6_144;

/// A store that a key must reach, by its names without the suffix of a quorum.
pub(crate) struct Reached<'a> {
    pub(crate) region: &'a str,
    pub(crate) account: Option<&'a str>,
    pub(crate) table: &'a str,
    /// `None` for a table of `moved_from`.
    pub(crate) deployment: Option<(&'a str, Part<'a>)>,
}

/// How a provider writes these policies.
pub(crate) struct Language {
    pub(crate) version: &'static str,
    pub(crate) of_functions: fn(&Reached<'_>) -> Vec<Statement>,
    /// What the command needs beyond that.
    pub(crate) of_command: fn(&Reached<'_>) -> Vec<Statement>,
    /// What the command needs to read one object of the state bucket.
    pub(crate) reading: fn(region: &str, bucket: &str, key: &str) -> Vec<Statement>,
}

/// Patterns for a name in all generations of a quorum. With a single `*`, they would also match the stage `qa`.
pub(crate) fn generations(name: &str, suffix: &str) -> impl Iterator<Item = String> {
    (1..=9).map(move |digit| format!("{name}{suffix}{digit}*"))
}

/// Updates the policies of a provider. They keep what earlier versions need, unless those are pruned. Returns notes for the user.
pub(crate) fn update(
    deployment: &mut Deployment,
    writer: &Writer,
    parts: &[Part<'_>],
    options: &Options,
) -> Vec<String> {
    let Language { of_functions, of_command, reading, .. } = writer.key_policies;
    let child = writer.child.filter(|_| deployment.form == Form::Child);
    let provider = parts[0].described.provider;
    let old_tables: Vec<_> = parts.iter().flat_map(|part| part.settings.old_tables(provider)).collect();
    let old = old_tables.iter().map(|old| Reached {
        region: &old.region,
        account: old.account.as_deref(),
        table: &old.table,
        deployment: None,
    });
    let current = parts.iter().flat_map(|&part| {
        part.described.clouds().map(move |(cloud, region)| {
            let (table, bucket) = part.settings.store_as_written(cloud);
            let account = part.settings.cloud(cloud).account.as_deref();
            Reached { region, account, table, deployment: Some((bucket, part)) }
        })
    });
    let reached: Vec<_> = current.chain(old).collect();
    let has_other_provider =
        parts.iter().flat_map(|part| part.settings.providers()).any(|(_, other)| other != provider);

    let mut wanted = vec![(OF_COMMAND, vec![of_functions, of_command])];
    wanted.extend(has_other_provider.then(|| (OF_FUNCTIONS, vec![of_functions])));
    wanted.extend(child.map(|child| (OF_ROLE, vec![of_functions, child.of_role])));

    let of_events = writer.events.permissions(parts);

    let has_identity = deployment.keys.generations().is_some();
    let policies = &mut deployment.roots.entry(provider).or_default().policies;

    let mut notes = Vec::new();
    for (file, statements) in wanted {
        let (path, before) = (format!("{provider}/{file}"), policies.remove(file));
        let mut policy = before.clone().filter(|_| !options.is_alone).unwrap_or_default();
        policy.allow(statements.iter().flat_map(|statements| reached.iter().flat_map(statements)));

        if file != OF_COMMAND {
            // The denials replace earlier ones, because only the current sources start runs.
            policy.allow_all_of(&of_events);
            policy.denials.clone_from(&of_events.denials);
        } else if let Some(state) =
            parts[0].settings.state_bucket().filter(|state| state.provider == provider)
        {
            policy.allow(reading(&state.region, &state.bucket, SIGNING_SECRET));
        }

        // Terraform reads the policy of a role itself, and that of a key which a release has made.
        let is_applied = file == OF_ROLE || file == OF_FUNCTIONS && has_identity;
        if let Some(change) = before.filter(|_| !is_applied).and_then(|before| policy.change_from(&before)) {
            notes.push(format!("{path} {change}: update the policy of its key before you apply"));
        }
        if document(&policy, writer).to_string().len() > LONGEST {
            notes.push(format!(
                "{path} has over {LONGEST} characters: split its statements into several policies"
            ));
        }
        policies.insert(file.to_owned(), policy);
    }
    notes
}

/// A policy in the language of a provider.
pub(crate) fn document(policy: &Policy, writer: &Writer) -> Value {
    let allowed = policy.allowed.iter();
    let allowed = allowed
        .map(|(actions, resources)| json!({ "Effect": "Allow", "Action": actions, "Resource": resources }));
    json!({ "Version": writer.key_policies.version, "Statement": Vec::from_iter(allowed.chain(policy.denials.clone())) })
}
