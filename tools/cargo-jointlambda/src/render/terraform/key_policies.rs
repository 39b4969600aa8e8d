//! The policies of access keys: one for functions and workers on other clouds, and one for the command. A child module also has
//! one for a role of its caller. Users attach them by hand, so they name all versions of each workflow and all generations of a
//! quorum.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use jointlambda_settings::deploy::SIGNING_SECRET;
use serde_json::{Value, json};

use super::{OfChild, Writer, events::Permissions, from_literal};
use crate::{build::Options, output::Files, program::Part};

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

/// Actions, and the resources for which they are allowed.
pub(crate) type Statement = (&'static [&'static str], Vec<String>);

/// How a provider writes these policies.
pub(crate) struct Language {
    pub(crate) version: &'static str,
    pub(crate) of_functions: fn(&Reached<'_>) -> Vec<Statement>,
    /// What the command needs beyond that.
    pub(crate) of_command: fn(&Reached<'_>) -> Vec<Statement>,
    /// Allows reading one object.
    pub(crate) reading: fn(region: &str, bucket: &str, key: &str) -> Statement,
}

/// Patterns for a name in all generations of a quorum. With a single `*`, they would also match the stage `qa`.
pub(crate) fn generations(name: &str, suffix: &str) -> impl Iterator<Item = String> {
    (1..=9).map(move |digit| format!("{name}{suffix}{digit}*"))
}

/// Adds the policies of a provider's folder. They keep what earlier deployments need, unless those are pruned. Returns
/// notes for the user.
pub(crate) fn add(
    files: &mut Files,
    (out, top): (&Path, &str),
    writer: &Writer,
    child: Option<OfChild>,
    parts: &[Part<'_>],
    options: &Options,
) -> Vec<String> {
    let Language { version, of_functions, of_command, reading } = writer.key_policies;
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

    let mut notes = Vec::new();
    for (file, statements) in wanted {
        let path = format!("{top}/{file}");
        let before = Policy::read(&out.join(&path));
        let mut policy = before.clone().filter(|_| !options.prunes_all()).unwrap_or_default();
        policy.extend(statements.iter().flat_map(|statements| reached.iter().flat_map(statements)));
        if file != OF_COMMAND {
            policy.add_events(&of_events);
        } else if let Some(state) =
            parts[0].settings.state_bucket().filter(|state| state.provider == provider)
        {
            policy.extend(std::iter::once(reading(&state.region, &state.bucket, SIGNING_SECRET)));
        }
        let document = policy.document(version);

        // Terraform reads the policy of a role itself, and that of a key which `deploy` has made.
        let has_identity = options.managed.as_ref().is_some_and(|managed| managed.identity.is_some());
        let is_applied = file == OF_ROLE || file == OF_FUNCTIONS && has_identity;
        if let Some(change) = before.filter(|_| !is_applied).and_then(|before| policy.change_from(&before)) {
            notes.push(format!("{path} {change}: update the policy of its key before you apply"));
        }
        if document.to_string().len() > LONGEST {
            notes.push(format!(
                "{path} has over {LONGEST} characters: split its statements into several policies"
            ));
        }
        files.add(path, super::text(&document));
    }
    notes
}

/// The policy that a role needs because of events, if it needs one. Open runs and queued events may name the uploads of earlier
/// sections, so it keeps what the roles in the `earlier` modules may read.
pub(crate) fn of_events(writer: &Writer, parts: &[Part<'_>], earlier: &[Value]) -> Option<Value> {
    let attached = earlier.iter().filter_map(|module| module.pointer(writer.events.attached_at)?.as_str());

    let mut policy = Policy::default();
    for before in attached.filter_map(|text| Policy::parse(&from_literal(text))) {
        for (actions, resources) in before.allowed {
            policy.allowed.entry(actions).or_default().extend(resources);
        }
    }
    policy.add_events(&writer.events.permissions(parts));

    let is_empty = policy.allowed.is_empty() && policy.denials.is_empty();
    (!is_empty).then(|| policy.document(writer.key_policies.version))
}

#[derive(Clone, Default)]
struct Policy {
    /// The resources of each list of actions.
    allowed: BTreeMap<Vec<String>, BTreeSet<String>>,
    denials: Vec<Value>,
}

impl Policy {
    fn read(path: &Path) -> Option<Self> {
        Policy::parse(&fs::read_to_string(path).ok()?)
    }

    fn parse(text: &str) -> Option<Self> {
        let document: Value = serde_json::from_str(text).ok()?;
        let statements = document["Statement"].as_array()?.iter().cloned();
        let (denials, allowed): (Vec<_>, Vec<_>) = statements.partition(|one| one["Effect"] == "Deny");

        let statement = |one: &Value| serde_json::from_value(json!([one["Action"], one["Resource"]])).ok();
        Some(Policy { allowed: allowed.iter().map(statement).collect::<Option<_>>()?, denials })
    }

    fn extend(&mut self, statements: impl Iterator<Item = Statement>) {
        for (actions, resources) in statements {
            self.allowed
                .entry(actions.iter().map(|&action| action.to_owned()).collect())
                .or_default()
                .extend(resources);
        }
    }

    /// The denials replace earlier ones, because only the current sources start runs.
    fn add_events(&mut self, Permissions { readings, denials }: &Permissions) {
        self.extend(readings.iter().cloned());
        self.denials.clone_from(denials);
    }

    /// Why a key with the earlier policy needs this one, if it does.
    fn change_from(&self, earlier: &Policy) -> Option<&'static str> {
        let was_allowed = |(actions, resources): (&Vec<String>, &BTreeSet<String>)| {
            earlier.allowed.get(actions).is_some_and(|others| resources.is_subset(others))
        };

        if !self.allowed.iter().all(was_allowed) {
            return Some("allows more than before");
        }
        (self.denials != earlier.denials).then_some("guards other sources of events than before")
    }

    fn document(&self, version: &str) -> Value {
        let allowed = self.allowed.iter().map(
            |(actions, resources)| json!({ "Effect": "Allow", "Action": actions, "Resource": resources }),
        );
        json!({ "Version": version, "Statement": Vec::from_iter(allowed.chain(self.denials.clone())) })
    }
}
