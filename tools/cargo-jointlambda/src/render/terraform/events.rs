//! What the sources of events mean for the permissions of an application: its functions may read the uploads, and may not cause
//! events themselves. Lambda's detection of loops covers only some services and SDKs.

use jointlambda_settings::{EventSection, EventSource};
use serde_json::Value;

use super::entrance::Resources;
use crate::{
    deployment::{Policy, Statement},
    digits::sha256,
    package::program::Part,
};

/// The longest name of a rule, a role or an alert, in bytes.
const LONGEST_NAME: usize = 64;

/// How a provider writes all that belongs to events.
pub(crate) struct OfEvents {
    /// The function, with its triggers.
    pub(crate) resources: Resources,
    /// The variables of the root that these need, beyond those of all functions.
    pub(crate) variables: &'static [&'static str],
    /// Allows reading the objects of a bucket whose names have a prefix.
    pub(crate) reading: fn(region: &str, bucket: &str, prefix: &str) -> Statement,
    /// The statement that denies causing an event of a source.
    pub(crate) denial: fn(region: &str, &EventSource) -> Value,
    /// Gives a policy to the role in the module of a deployment's functions.
    pub(crate) attach: fn(module: &mut Value, policy: &str),
}

impl OfEvents {
    /// The statements for all roles and keys on one provider. The workflows of an application may start each other, so the sources of one concern all.
    pub(crate) fn permissions(&self, parts: &[Part<'_>]) -> Policy {
        let mut permissions = Policy::default();

        for Part { described, settings } in parts {
            let Some((_, region)) =
                described.clouds().find(|(cloud, _)| described.events_on(cloud).is_some())
            else {
                continue;
            };
            for EventSection { source, feeds_itself, .. } in settings.events.values() {
                if let EventSource::Bucket { name, prefix } = source {
                    permissions.allow([(self.reading)(region, name, prefix)]);
                }
                if !feeds_itself {
                    permissions.denials.push((self.denial)(region, source));
                }
            }
        }
        permissions
    }
}

/// A name for something that belongs to a function. One that would be too long ends with a digest.
pub(crate) fn name_beside(function: &str, what: &str) -> String {
    let whole = format!("{function}-{what}");
    if whole.len() <= LONGEST_NAME {
        return whole;
    }

    let digits = &hex::encode(sha256(whole.as_bytes()))[..8];
    format!("{}-{digits}", &whole[..whole.floor_char_boundary(LONGEST_NAME - digits.len() - 1)])
}
