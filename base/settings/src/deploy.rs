//! `[build]` and `[deploy]`: how `cargo jointlambda` compiles the functions, and where `deploy` keeps its state.

use std::ffi::OsStr;

use jointlambda_providers::{Provider, Storage};
use serde::{Deserialize, Serialize};

use crate::{CloudSettings, FILE, File, Mistake, is_stage};

/// The object in the state bucket that holds the signing secret. The CLI may read this object, and no other.
pub const SIGNING_SECRET: &str = "signing-secret";

/// These options say what the functions are compiled for, so that every machine builds the same deployment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct BuildSection {
    /// The processor of the functions on AWS Lambda: `"x86_64"` or `"arm64"`. Function Compute has only `x86_64`.
    ///
    /// Without this option, `deploy` uses `x86_64`, and `build` uses the processor of your machine. With `--target`, the CLI's
    /// command `plan` and the web UI estimate costs with the price of this processor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub architecture: Option<Architecture>,
    /// The runtime image of the functions on Function Compute. The default is `"custom.debian11"`, with glibc 2.31.
    ///
    /// For a newer glibc, write `"custom.debian12"`, which only some regions have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runtime: Option<Runtime>,
    /// The files and folders of the package that functions find in their working directory, such as `["templates"]`.
    ///
    /// By default there are none. See `docs/reference/package.md#ship-files-beside-the-binary`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub include: Vec<String>,
}

/// A processor, in Lambda's words.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Architecture {
    /// Intel and AMD.
    X86_64,
    /// Graviton.
    Arm64,
}

/// A runtime image of Function Compute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Runtime {
    /// Debian 11, which every region has.
    #[serde(rename = "custom.debian11")]
    Debian11,
    /// Debian 12, which some regions have.
    #[serde(rename = "custom.debian12")]
    Debian12,
}

/// A deployment that `cargo jointlambda deploy` manages has this section, which must name the state bucket.
///
/// ```toml
/// [deploy]
/// provider = "aws"
/// region = "ap-northeast-1"
/// bucket = "orders-state-4f1c09ab27"
/// ```
///
/// # The state bucket
///
/// `deploy` keeps its records in a bucket of your account, the *state bucket*:
///
/// - `release.json` says what is deployed, and from which commit. It has the generated files of all versions, and the values of
///   the variables that you list in `secrets`. Its format is 2, and a tool refuses a later format than its own.
/// - `signing-secret` is the signing secret.
/// - `aws.tfstate` and `aliyun.tfstate` are Terraform's state of each root module. They contain the access keys with which each
///   cloud reaches the other. While Terraform runs, `deploy` uploads any change to the state each second.
/// - `zips/` has the binaries of the deployed versions.
/// - `earlier/` exists only if you had turned versioning on before the bucket was encrypted. It has the versions from that time.
/// - `lease/` is a lock that names who is deploying now, so that only one release happens at a time.
///
/// On S3, a KMS key encrypts the bucket. See `docs/run/security.md#who-can-read-the-secrets`. On OSS, `deploy` turns on the
/// bucket's encryption. There it refuses a bucket with versioning, with which two releases could both take the lease.
///
/// All accounts of a provider share the names of buckets, so another account could create a bucket with your name first.
/// Therefore `deploy` and the CLI ask STS for the account of their credentials, and refuse a bucket of any other account. On S3,
/// each request names the expected owner. On OSS, each command first looks the owner up, which needs the permission
/// `oss:GetBucketAcl` on the bucket. If the bucket is not yours, choose another `bucket`.
///
/// The bucket records its workflow, its stage and the account at each provider. `deploy` and `destroy` refuse to use the bucket
/// for any other.
///
/// `deploy` works on a local copy of the records, in `target/jointlambda-deploy`. When the command ends, it removes the secrets
/// from that folder. But if `deploy` could not upload Terraform's latest state, that state stays in the folder, with its secrets.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DeploySection {
    /// The provider of the state bucket: `"aws"` or `"aliyun"`.
    pub provider: Provider,
    /// The region of the state bucket.
    pub region: String,
    /// The name of the state bucket. It must differ from the `bucket` of each cloud, which the functions can read.
    pub bucket: String,
    /// The secrets and the Terraform variables for AWS.
    #[serde(default)]
    aws: RootSection,
    /// The secrets and the Terraform variables for Alibaba Cloud.
    #[serde(default)]
    aliyun: RootSection,
}

/// What `deploy` passes to the Terraform of one provider. See
/// `docs/run/deploy.md#give-the-functions-settings-secrets-and-permissions`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct RootSection {
    /// The names of secret environment variables for the workflow's functions and the sweeper, such as `["STRIPE_KEY"]`.
    ///
    /// Their values stay out of the file: `deploy` reads the value of `STRIPE_KEY` from `SECRET_STRIPE_KEY`.
    ///
    /// The functions for HTTP, events and signals get only the secrets with which jointlambda connects. These are the variables
    /// that `database` names, `PGPASSWORD` and the like, names that begin with `JOINTLAMBDA_`, `AWS_` or `ALIBABA_CLOUD_`, and
    /// names that end with `_PROXY`.
    #[serde(default)]
    pub secrets: Vec<String>,
    /// Sets the Terraform variable with that name, as in `environment = { RUST_LOG = "info" }`. `docs/reference/terraform.md`
    /// lists the variables.
    #[serde(flatten)]
    pub variables: serde_json::Map<String, serde_json::Value>,
}

impl DeploySection {
    /// The section of a provider's root. `None` for a provider that has no Terraform.
    pub fn root(&self, provider: Provider) -> Option<&RootSection> {
        match provider {
            Provider::AWS => Some(&self.aws),
            Provider::ALIYUN => Some(&self.aliyun),
            _ => None,
        }
    }

    pub(crate) fn check(&self) -> Result<(), Mistake> {
        let row = self.provider.row();
        let wrong = |key: &str, value: &str, hint: &str| {
            Err(Mistake::new(
                format!("`{key}` of `[deploy]` in {FILE} is `{value}`"),
                format!("write {hint}"),
            ))
        };

        if row.storage == Storage::Database {
            return wrong("provider", self.provider.id(), "`aws` or `aliyun`");
        }
        if !row.region_name.takes(&self.region) {
            return wrong("region", &self.region, row.region_name.words);
        }
        if !row.bucket_name.takes(&self.bucket) {
            return wrong("bucket", &self.bucket, row.bucket_name.words);
        }
        Ok(())
    }
}

impl File {
    /// Where the state bucket is. `None` unless `deploy` manages this deployment.
    pub fn state_bucket(&self) -> Option<CloudSettings> {
        let DeploySection { provider, region, bucket, .. } = self.deploy.as_ref()?;
        let mut settings = CloudSettings::new(provider.name(), *provider, region);
        settings.bucket.clone_from(bucket);
        Some(settings)
    }

    /// Whether the functions of a provider run on Arm processors, which have another price.
    pub fn is_on_arm(&self, provider: Provider) -> bool {
        provider == Provider::AWS && self.build.architecture == Some(Architecture::Arm64)
    }

    /// Functions may read the buckets of their clouds, and the state holds every secret.
    pub(crate) fn check_state_bucket(&self) -> Result<(), Mistake> {
        let Some(deploy) = &self.deploy else { return Ok(()) };
        deploy.check()?;

        let is_shared =
            |bucket: &String| deploy.bucket == *bucket || deploy.bucket.starts_with(&format!("{bucket}-q"));
        match self.clouds.iter().find(|(_, cloud)| cloud.bucket.as_ref().is_some_and(is_shared)) {
            Some((name, _)) => Err(Mistake::new(
                format!("the functions of `[clouds.{name}]` could read the `bucket` of `[deploy]` in {FILE}"),
                "give the state a bucket with another name",
            )),
            None => Ok(()),
        }
    }
}

/// The name of the settings file of a stage, or of the deployment without a stage.
pub fn file_name(stage: Option<&str>) -> String {
    stage.map_or_else(|| FILE.to_owned(), |stage| format!("jointlambda.{stage}.toml"))
}

/// The stage whose settings file has this name.
pub fn stage_of_file(name: &OsStr) -> Option<&str> {
    let stage = name.to_str()?.strip_prefix("jointlambda.")?.strip_suffix(".toml")?;
    is_stage(stage).then_some(stage)
}
