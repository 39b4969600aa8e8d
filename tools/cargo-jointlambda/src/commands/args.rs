//! The command line: the commands, their flags, and their help.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Parser, Subcommand};

use crate::{
    package::{
        args::{CompileArgs, SettingsArgs, stage},
        places::CloudPlace,
        platform::{DEBIAN_11, Image, Provider},
    },
    trouble::quoted,
};

/// `cargo jointlambda`, however it was called.
#[derive(Debug, Parser)]
#[command(
    name = "cargo-jointlambda",
    bin_name = "cargo jointlambda",
    version,
    about = "Deploys a jointlambda workflow to its clouds",
    long_about = "Deploys a jointlambda workflow to its clouds, or packages the workflow for your own Terraform. Only `deploy`, \
                  `destroy`, `verify` and `build --prune` contact a cloud.",
    after_help = "Examples:\n  cargo jointlambda new orders --on aws --on aliyun\n  cargo jointlambda deploy\n  \
                  cargo jointlambda build && terraform -chdir=deploy/aws init",
    subcommand_required = true,
    arg_required_else_help = true,
    disable_help_subcommand = true
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a package with a workflow, a test, and a binary for each provider
    #[command(
        after_help = "Examples:\n  cargo jointlambda new orders\n  cargo jointlambda new orders --on aws --on aliyun --git URL"
    )]
    New(NewArgs),
    /// Run the workflow's cloud binaries on emulators on this machine, and release again after each edit
    #[command(after_help = DEV_HELP)]
    Dev(DevArgs),
    /// Write the names of the tables and buckets into the settings of an existing package or a new stage
    #[command(after_help = INIT_HELP)]
    Init(InitArgs),
    /// Deploy the workflow to its clouds, or release a new version
    #[command(after_help = DEPLOY_HELP)]
    Deploy(DeployArgs),
    /// Remove what `deploy` has created, except the tables and buckets
    #[command(
        after_help = "Examples:\n  cargo jointlambda destroy\n  cargo jointlambda destroy --stage dev --stores"
    )]
    Destroy(DestroyArgs),
    /// Create the signing secret, which signs invocations and tickets
    #[command(
        after_help = KEY_HELP,
        subcommand_required = true,
        arg_required_else_help = true,
        disable_help_subcommand = true
    )]
    Key {
        #[command(subcommand)]
        command: KeyCommand,
    },
    /// Compile the binaries, and write the files with which you deploy them yourself: Terraform, or the files for workers
    #[command(after_help = BUILD_EXAMPLES)]
    Build(BuildArgs),
    /// Print what would be deployed: functions, stores, sweepers
    #[command(
        after_help = "Examples:\n  cargo jointlambda describe\n  cargo jointlambda describe --stage dev --cloud AWS --json"
    )]
    Describe(DescribeArgs),
    /// Try jointlambda on your account: deploy a small workflow, check it, and remove it
    #[command(after_help = VERIFY_HELP)]
    Verify(VerifyArgs),
}

/// `new`.
#[derive(Debug, Args)]
pub(crate) struct NewArgs {
    /// The folder of the package: a new folder, or a fresh clone. In a Cargo workspace, the package becomes a member
    #[arg(value_name = "FOLDER")]
    pub(crate) directory: PathBuf,
    /// The name of the package. The default is the name of its folder
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Where the functions run: `server`, `aws` or `aliyun`. Repeat the flag to use several clouds
    #[arg(long, value_name = "PROVIDER", default_value = "server", value_parser = provider, value_delimiter = ',')]
    pub(crate) on: Vec<Provider>,
    /// The region of a provider. The default is the region of your environment or profile, or else one near the other provider's
    /// region
    #[arg(long, value_name = "[PROVIDER=]REGION", value_delimiter = ',')]
    pub(crate) region: Vec<String>,
    /// Take the dependency `jointlambda` from this checkout
    ///
    /// By default, the dependency comes from the source from which you installed this tool. It then has `path` for a clone, `git`
    /// and `rev` for a repository, and `version` for crates.io. For another registry, it also has `registry-index`.
    #[arg(long, value_name = "DIR", conflicts_with = "git")]
    pub(crate) path: Option<PathBuf>,
    /// Take the dependency `jointlambda` from this repository. Credentials in the URL are left out
    #[arg(long, value_name = "URL")]
    pub(crate) git: Option<String>,
}

fn provider(text: &str) -> Result<Provider, String> {
    Provider::named(text)
        .ok_or_else(|| format!("write one of {}", quoted(Provider::ALL.iter().map(|provider| provider.id()))))
}

/// `verify`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("clouds").args(["aws", "aliyun"]).required(true).multiple(true))]
pub(crate) struct VerifyArgs {
    /// Verify AWS in this region
    #[arg(long, value_name = "REGION", value_parser = |text: &str| region(Provider::AWS, text))]
    pub(crate) aws: Option<String>,
    /// Verify Alibaba Cloud in this region
    #[arg(long, value_name = "REGION", value_parser = |text: &str| region(Provider::ALIYUN, text))]
    pub(crate) aliyun: Option<String>,
    /// Where to compile, and to write the report
    #[arg(long, short, value_name = "DIR", default_value = "jointlambda-verify")]
    pub(crate) out: PathBuf,
    /// Deploy without asking
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// The command of Terraform, such as `tofu`
    #[arg(long, value_name = "COMMAND", default_value = "terraform")]
    pub(crate) terraform: PathBuf,
    /// Take jointlambda from this checkout; from where this tool was installed, unless given
    #[arg(long, value_name = "DIR", help_heading = "Compilation")]
    pub(crate) path: Option<PathBuf>,
    /// Compile with `cargo build`, not with `cargo zigbuild`: on a Linux whose glibc is old enough
    #[arg(long, help_heading = "Compilation")]
    pub(crate) no_zigbuild: bool,
    /// The runtime image of Function Compute
    #[arg(long, value_name = "IMAGE", default_value = DEBIAN_11, help_heading = "Compilation")]
    pub(crate) runtime: Image,
    /// The profile to compile the functions with
    #[arg(long, value_name = "NAME", default_value = "lambda", help_heading = "Compilation")]
    pub(crate) profile: String,
    /// Compile nothing; use the binaries that are compiled already
    #[arg(long, help_heading = "Compilation")]
    pub(crate) compiled: bool,
}

const VERIFY_HELP: &str = "Examples:
  cargo jointlambda verify --aws us-east-1
  cargo jointlambda verify --aws ap-northeast-1 --aliyun ap-northeast-1

`verify` checks the account, shows what it will create and what that costs, and asks before it creates anything. It removes
what it created, also after Ctrl-C. It writes `report.md`, which has no secrets, and `latencies.json` for `plan --given`.
Credentials come from each provider's own variables, as for Terraform.

If a killed `verify` had started a release, the next `verify` waits until that release ends, or until its lease expires.

Exit codes:
  0    no check failed
  1    a check failed
  2    the checks were not possible, or you did not type `yes`
  130  a signal such as Ctrl-C interrupted the checks";

fn region(provider: Provider, text: &str) -> Result<String, String> {
    let (row, naming) = (provider.row(), &provider.row().region_name);
    naming
        .takes(text)
        .then(|| text.to_owned())
        .ok_or_else(|| format!("write {}, such as {}", naming.words, row.region))
}

/// `key`.
#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Print a new signing secret
    New,
}

const KEY_HELP: &str = "Examples:
  export JOINTLAMBDA_KEYS=$(cargo jointlambda key new)
  TF_VAR_keys=$JOINTLAMBDA_KEYS terraform -chdir=deploy/aws apply

A workflow has one secret, the same on all its clouds. The variable `keys` of each Terraform root takes it, and
JOINTLAMBDA_KEYS has it for the commands that start and operate runs. To replace it, apply OLD,NEW on all clouds,
then NEW,OLD, and NEW when all runs have ended that began before that.";

const BUILD_EXAMPLES: &str = "Examples:
  cargo jointlambda build
  cargo jointlambda build --dry-run --json
  cargo jointlambda build -p orders --stage dev
  cargo jointlambda build --zigbuild --target aarch64-unknown-linux-gnu.2.34

These files are written into the output folder.
  aws/main.tf.json             the root: provider, variables, and a module for each of the following
  aws/command-policy.json      the policy for the access key of the workflow's CLI
  aws/key-policy.json          the policy for the access key of functions and workers on other clouds
  aws/role-policy.json         with `--module`: the policy for a role of your own
  aws/store/                   table and bucket, which all versions of the workflow share
  aws/VERSION/                 the functions of one version, with their zip and their settings
  aliyun/VERSION/s.yaml        the functions, if you deploy with Serverless Devs instead of Terraform
                               (in aliyun/VERSION/REGION/ if the version has several regions there)
  .jointlambda.json            what is deployed, and which files were written
  .gitignore                   keeps Terraform's state and secrets out of git: commit the rest

Earlier versions stay in the folder, so that open runs can end on the functions on which they began. `--prune` removes them.
A file that you have changed by hand is replaced only with `--overwrite`. You can put Terraform files of your own beside
`main.tf.json`, such as a `backend.tf`. Settings of providers go into a file whose name ends in `_override.tf`, such as
`versions_override.tf`.

`key-policy.json` and `command-policy.json` cover all versions of the workflows in one stage, their tables and buckets, and
the tables of `[[moved_from]]`. The policies change when a release adds a workflow, a region, a table or a quorum. They match
functions by a pattern such as `orders-????????-*`, and deny the names of other stages and workflows that fit this pattern.

One user can have the policies of several stages, unless one stage's name has eight characters, or a hyphen as its ninth
character. The policy of the deployment without a stage denies such a stage. If the names of a workflow and its stage have
over 44 characters together, function names are cut, and a policy cannot tell the stages apart.";

const INIT_HELP: &str = "\
Examples:
  cargo jointlambda init
  cargo jointlambda init --stage dev
  cargo jointlambda init --stage cn --cloud HOME=aliyun:cn-hongkong --cloud AWAY=aws:eu-central-1

All names of a stage contain the stage's name, except the name of a TableStore instance, which has different digits in each
stage.";

/// `init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    #[command(flatten)]
    pub(crate) deployment: DeploymentArgs,
    /// Put this cloud of the stage in another place than the workflow's source says
    #[arg(long = "cloud", value_name = "NAME=PROVIDER:REGION", value_parser = CloudPlace::parse)]
    pub(crate) clouds: Vec<CloudPlace>,
}

/// What `init`, `deploy` and `destroy` work on.
#[derive(Debug, Args)]
pub(crate) struct DeploymentArgs {
    #[command(flatten)]
    pub(crate) compile: CompileArgs,
    #[command(flatten)]
    pub(crate) settings: SettingsArgs,
    /// For `verify`: compile nothing, and use the binaries that are compiled already
    #[arg(long, hide = true)]
    pub(crate) compiled: bool,
}

/// `dev`.
#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    #[command(subcommand)]
    pub(crate) action: Option<DevAction>,
    /// The port of the web UI on 127.0.0.1; 0 takes any that is free
    #[arg(long, value_name = "PORT", default_value_t = 8123)]
    pub(crate) port: u16,
    /// The stage, whose settings are in jointlambda.NAME.toml
    #[arg(long, value_name = "NAME", value_parser = stage, global = true)]
    stage: Option<String>,
    /// Features to turn on, beside those that the binaries require
    #[arg(long, short = 'F', value_name = "FEATURES")]
    features: Vec<String>,
    /// The package with the workflow
    #[arg(long, short, value_name = "PACKAGE", global = true)]
    package: Option<String>,
    /// The workflow's binary, if the package has those of several workflows
    #[arg(long, value_name = "NAME", global = true)]
    bin: Option<String>,
    /// The path of Cargo.toml
    #[arg(long, value_name = "PATH", global = true)]
    manifest_path: Option<PathBuf>,
}

/// A command for a `dev` that runs in another terminal.
#[derive(Debug, Subcommand)]
pub(crate) enum DevAction {
    /// Begin an outage of an emulated cloud, whose functions then refuse all invocations
    Down {
        /// The name of the cloud's constant in the workflow
        cloud: String,
        /// Take its table and its bucket down too
        #[arg(long)]
        all: bool,
    },
    /// End the outage of an emulated cloud
    Up {
        /// The name of the cloud's constant in the workflow
        cloud: String,
    },
    /// Upload a file to an emulated bucket whose uploads start runs
    Upload {
        /// The file on this machine
        file: PathBuf,
        /// The bucket and the object's name; a name that ends in `/` gets that of the file
        #[arg(value_name = "BUCKET/KEY")]
        to: String,
    },
}

impl DevArgs {
    /// The package and the stage. `dev` always compiles as `cargo build` does.
    pub(crate) fn deployment(&self) -> DeploymentArgs {
        let mut compile =
            CompileArgs::plain(self.package.clone(), self.bin.clone(), self.manifest_path.clone());
        compile.features.clone_from(&self.features);

        let settings = SettingsArgs { stage: self.stage.clone(), settings: None };
        DeploymentArgs { compile, settings, compiled: false }
    }
}

const DEV_HELP: &str = "Examples:
  cargo jointlambda dev
  cargo run -- run --target emulators
  cargo jointlambda dev down ALIYUN
  cargo jointlambda dev upload cat.jpg photos/in/

`dev` needs no account, and reaches only this machine. For AWS it needs Python 3.10 or newer. Run `down`, `up` and `upload`
while `dev` runs in another terminal.";

/// How `deploy` and `destroy` change an account.
#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// Do not ask before the accounts change
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// Show the plan, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// The command of Terraform; `terraform`, or else `tofu`, unless given
    #[arg(long, value_name = "COMMAND")]
    pub(crate) terraform: Option<PathBuf>,
}

/// `deploy`.
#[derive(Debug, Args)]
pub(crate) struct DeployArgs {
    #[command(flatten)]
    pub(crate) apply: ApplyArgs,
    /// Remove the earlier versions that nothing needs now, instead of after 35 days without a client
    ///
    /// This also removes the previous version. It keeps a version that has an open run or a run that can be redriven, that starts
    /// the runs of a schedule, or that runs the children of a version which stays.
    ///
    /// It also keeps a version that a client has used both in the last 24 hours and since the version's replacement. For the
    /// version that this release replaces, any use in those 24 hours counts.
    #[arg(long)]
    pub(crate) prune: bool,
    /// Release to the other clouds while this cloud is lost
    ///
    /// The lost cloud gets no new work until a release without this flag. A release with this flag neither prunes versions nor
    /// replaces keys.
    #[arg(long, value_name = "CLOUD", conflicts_with_all = ["prune", "rotate_keys", "adopt"])]
    pub(crate) without: Vec<String>,
    /// Release although the checkout is older than the last release, or although waiting events would be lost
    ///
    /// A checkout is older if it is an ancestor of the deployed commit. A lock file that lacks a version in use is refused even
    /// with this flag.
    ///
    /// On AWS, the tool counts the waiting events with `sqs:GetQueueUrl` and `sqs:GetQueueAttributes`. The count can lag by a
    /// minute.
    #[arg(long)]
    pub(crate) force: bool,
    /// Replace the access keys between the clouds now, instead of after 30 days
    ///
    /// A running function may still use an old key. So the command waits for the longest `timeout` of your functions, and then
    /// deletes the old keys. If the wait would exceed 15 minutes, a later release deletes them.
    ///
    /// Without this flag, some releases leave even older keys alone: a rollback, a release with `--force` or `--without`, and the
    /// repair of an unfinished release.
    #[arg(long)]
    pub(crate) rotate_keys: bool,
    /// Take the newest Terraform providers, instead of those of the last release
    ///
    /// A `.terraform.lock.hcl` in the package's folder `terraform/aws` or `terraform/aliyun` overrules the providers of the last
    /// release. With such a file, this flag is refused.
    #[arg(long)]
    pub(crate) upgrade_providers: bool,
    /// Take over a deployment that you have applied by hand, from this output folder of `build`
    ///
    /// Set the same `TF_VAR_…` variables as for your last `apply`. The command stops if `terraform plan` shows any change in that
    /// folder, because you may have forgotten a variable, such as one that keeps a URL private.
    ///
    /// Your variables move into `jointlambda.toml`, or into the state bucket if they may be secret. The functions keep your own
    /// access keys until the first `--rotate-keys`.
    #[arg(long, value_name = "DIR")]
    pub(crate) adopt: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) deployment: DeploymentArgs,
}

/// `destroy`.
#[derive(Debug, Args)]
pub(crate) struct DestroyArgs {
    #[command(flatten)]
    pub(crate) apply: ApplyArgs,
    /// Also delete the tables and the buckets with all runs, and the state bucket
    ///
    /// This also deletes the KMS key of the state bucket. You can cancel the deletion of a KMS key for seven days.
    ///
    /// OSS holds the name of a deleted bucket for up to eight hours, so the command writes new names for those buckets into your
    /// settings.
    #[arg(long)]
    pub(crate) stores: bool,
    /// Destroy the functions although runs or waiting events still need them
    ///
    /// On AWS, the tool counts the waiting events with `sqs:GetQueueUrl` and `sqs:GetQueueAttributes`. The count can lag by a
    /// minute.
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) deployment: DeploymentArgs,
}

const DEPLOY_HELP: &str = "Examples:
  cargo jointlambda deploy
  cargo jointlambda deploy --dry-run
  cargo jointlambda deploy --stage dev --yes
  cargo jointlambda deploy --prune
  cargo jointlambda deploy --without ALIYUN

The same command makes the first deployment, each release and a rollback, from any checkout. Credentials come from each
provider's own variables.

You can interrupt the command. Runs continue, and the command finishes the release when you repeat it. It then adopts the
resources that Terraform had created but not yet recorded, except the tables and buckets that a later release adds.
Terraform records each resource at once, but OpenTofu only every 20 seconds.

If a release replaces code in place, the sweeper tries the new code first. Only a function with a container image has to try
its own code.

The generated files, including `key-policy.json` and `command-policy.json`, are below `target/jointlambda-deploy/NAME/files`.
`NAME` is the name of the CLI's binary, followed by `.STAGE` for a stage.";

/// `build`.
#[derive(Debug, Args)]
pub(crate) struct BuildArgs {
    #[command(flatten)]
    pub(crate) compile: CompileArgs,
    #[command(flatten)]
    pub(crate) settings: SettingsArgs,
    /// The output folder. The default is the package's folder `deploy`, or `deploy-STAGE` for a stage
    ///
    /// A folder belongs to one workflow and stage, and `build` refuses it for any other.
    #[arg(long, short, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Write child modules for your own Terraform, which passes the providers. Later builds into that folder do so too
    ///
    /// A child module has the same variables and outputs as a root module. On AWS it lacks `tags`, and also has `role`, as in `{
    /// arn = "…" }`, which gives all functions an existing IAM role.
    ///
    /// That role needs `role-policy.json`, which covers the functions of all versions, so a release seldom changes it. The role
    /// serves all regions and the public functions. So the policy allows residents and uploads only with a condition on
    /// `lambda:SourceFunctionArn`, which names the functions at home.
    ///
    /// If the `module` block has a `depends_on`, Terraform checks the regions of the AWS providers only during `apply`.
    #[arg(long)]
    pub(crate) module: bool,
    /// Remove the functions of earlier versions, if this version is deployed and nothing needs them. Tables, buckets and logs
    /// stay
    ///
    /// This reads the table of each earlier version, so it needs the credentials of the workflow's CLI. This version counts as
    /// deployed once its Terraform is applied and its workers, if it has any, are running.
    ///
    /// The command refuses while `deploy --prune` would keep a version, while a run's cleanup is pending, while HTTP requests or
    /// events still start runs on an earlier version, or while the workers of such a version still run.
    #[arg(long)]
    pub(crate) prune: bool,
    /// Like `--prune`, and also remove the logs of pruned versions, and the tables and buckets that no version uses, with all
    /// their data
    ///
    /// Apply with `-var keep_data=false` before this build. Otherwise DynamoDB and the buckets refuse the deletion, but a
    /// TableStore instance is deleted anyway.
    #[arg(long)]
    pub(crate) prune_stores: bool,
    /// Build even if that loses work: prune without asking what needs a version, and remove or replace what events pass through
    #[arg(long)]
    pub(crate) force: bool,
    /// Overwrite generated files that were changed by hand
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Compile nothing; package the binaries that are compiled already
    #[arg(long)]
    pub(crate) compiled: bool,
    /// Compile nothing and write nothing; print all that would be done
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

/// `describe`.
#[derive(Debug, Args)]
pub(crate) struct DescribeArgs {
    #[command(flatten)]
    pub(crate) compile: CompileArgs,
    #[command(flatten)]
    pub(crate) settings: SettingsArgs,
    /// Only what is on this cloud of the workflow
    #[arg(long, value_name = "CLOUD")]
    pub(crate) cloud: Option<String>,
    /// Compile nothing; describe what is compiled already
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_is_consistent_and_has_help_with_examples() {
        let command = Cli::command();
        command.clone().debug_assert();
        for mut command in command.get_subcommands().cloned() {
            let help = command.render_long_help().to_string();
            assert!(help.contains("Examples:"), "{help}");
        }
    }
}
