//! The names of a deployment's functions.
//!
//! The names follow from the tables. So `cargo jointlambda` asks a binary twice: first which clouds there are, and then, with
//! their tables, what its functions are called.

use std::sync::Arc;

use jointlambda_providers::Provider;
use jointlambda_runtime::{definition::Definition, id::DeploymentId};
use sha2::{Digest as _, Sha256};

use crate::{CloudSettings, deployment_of};

/// The longest function name that every provider accepts, in bytes.
pub(crate) const LONGEST_NAME: usize = {
    let (mut longest, mut at) = (usize::MAX, 0);
    while at < Provider::ALL.len() {
        let (_, bytes) = Provider::ALL[at].row().function_name.bytes;
        if bytes < longest {
            longest = bytes;
        }
        at += 1;
    }
    longest
};
/// How many digits of a digest keep shortened names apart.
const CUT_DIGITS: usize = 8;

/// The names of a deployment's functions and buckets.
#[derive(Clone, Debug)]
pub struct Names {
    /// The workflow and its stage, with a `-` after each.
    family: Arc<str>,
    stage: Option<Arc<str>>,
    /// Whether a name may begin with a digit on all clouds.
    takes_digit: bool,
    deployment: DeploymentId,
    /// The buckets of all its clouds, without the suffix of a quorum.
    buckets: Arc<[(Provider, String)]>,
}

impl Names {
    /// The names for the deployment of `definition` on `clouds`. A deployment of another definition, or on
    /// other tables, has functions of its own. Runs in flight end on the old functions, which use the old
    /// rows.
    pub fn of_deployment(definition: &Definition, clouds: &[CloudSettings]) -> Self {
        let deployment = deployment_of(definition, clouds);
        let home = clouds.get(usize::from(definition.home));
        let takes_digit = clouds.iter().all(|cloud| cloud.provider.row().function_name.takes("0"));
        let stage = home.and_then(|home| home.stage.as_deref());

        let of_quorum = Vec::from_iter(
            home.and_then(|home| home.quorum.as_ref()).into_iter().flat_map(|quorum| quorum.stores()),
        );
        let buckets = clouds.iter().chain(&of_quorum).flat_map(|cloud| {
            let own = [&cloud.bucket].into_iter().chain(&cloud.resident_bucket);
            own.map(|bucket| (cloud.provider, without_generation(bucket).to_owned()))
        });
        Names { buckets: buckets.collect(), ..Names::new(definition.name, stage, takes_digit, deployment) }
    }

    /// Whether a bucket holds the objects or the residents of this deployment, or did so in another generation of a quorum.
    pub(crate) fn is_own_bucket(&self, provider: Provider, bucket: &str) -> bool {
        self.buckets.iter().any(|(own, name)| *own == provider && name == without_generation(bucket))
    }

    /// The names for another deployment in this stage, of any workflow.
    pub fn of_other(&self, workflow: &str, deployment: DeploymentId) -> Self {
        Names::new(workflow, self.stage(), self.takes_digit, deployment)
    }

    fn new(workflow: &str, stage: Option<&str>, takes_digit: bool, deployment: DeploymentId) -> Self {
        let workflow = name_of_workflow(workflow);
        let takes_first = workflow
            .starts_with(|first: char| first.is_ascii_alphabetic() || first.is_ascii_digit() && takes_digit);
        // Some services allow no digit at the start. The prefix is added only then, so that other names stay
        // as they are.
        let before = if takes_first { "" } else { "w-" };
        let after = stage.map(|stage| format!("{stage}-")).unwrap_or_default();
        Names {
            family: format!("{before}{workflow}-{after}").into(),
            stage: stage.map(Arc::from),
            takes_digit,
            deployment,
            buckets: Arc::default(),
        }
    }

    /// A pattern for a policy: the sweepers of all versions of a workflow, in this stage.
    pub(crate) fn sweepers_of(&self, workflow: &str) -> String {
        let pattern =
            format!("{}????????-{}", self.of_other(workflow, self.deployment).family, crate::SWEEPER);
        if pattern.len() <= LONGEST_NAME { pattern } else { format!("{}*", kept(&pattern)) }
    }

    /// A pattern for a policy: the functions of all versions of this workflow, in this stage.
    pub(crate) fn of_all_versions(&self) -> String {
        format!("{}*", kept(&format!("{}????????-", self.family)))
    }

    /// The stage, if the settings have one.
    pub fn stage(&self) -> Option<&str> {
        self.stage.as_deref()
    }

    /// What the names of the functions of all versions of this workflow begin with, in this stage.
    pub fn family(&self) -> &str {
        kept(&self.family)
    }

    /// What the names of all functions of a deployment begin with, if it has this workflow and this stage.
    pub fn start_of(&self, deployment: DeploymentId) -> String {
        kept(&self.prefix(deployment)).to_owned()
    }

    fn prefix(&self, deployment: DeploymentId) -> String {
        format!("{}{:08x}-", self.family, deployment.0 >> 32)
    }

    /// The deployed name of `function`.
    pub fn of(&self, function: &str) -> String {
        match function {
            crate::HTTP | crate::EVENTS => self.of_entrance(function),
            _ => shortened(self.prefix(self.deployment) + function),
        }
    }

    /// The name of a function that others call. Its URL or ARN outlasts releases, so its name has no version.
    pub fn of_entrance(&self, function: &str) -> String {
        shortened(format!("{}{function}", self.family))
    }
}

/// A name that every provider accepts. A name that would be too long ends with a digest.
fn shortened(whole: String) -> String {
    if whole.len() <= LONGEST_NAME {
        return whole;
    }

    let digest = Sha256::digest(whole.as_bytes());
    let digits: String = digest.iter().take(CUT_DIGITS / 2).map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{digits}", kept(&whole))
}

/// The part of a name that stays if the name is shortened.
fn kept(name: &str) -> &str {
    &name[..name.floor_char_boundary(LONGEST_NAME - CUT_DIGITS - 1)]
}

/// The workflow's name as it appears in names on clouds: without `_`, and with a letter or digit at both
/// ends.
pub fn workflow_name(definition: &Definition) -> String {
    name_of_workflow(definition.name)
}

/// Converts a name for [`workflow_name`].
fn name_of_workflow(name: &str) -> String {
    let name = name.replace('_', "-");
    let trimmed = name.trim_matches('-');
    if trimmed.is_empty() { "w".to_owned() } else { trimmed.to_owned() }
}

/// The name of a bucket, without the `-q1` that a quorum appends.
fn without_generation(bucket: &str) -> &str {
    match bucket.rsplit_once("-q") {
        Some((name, generation)) if generation.parse::<u32>().is_ok() => name,
        _ => bucket,
    }
}
