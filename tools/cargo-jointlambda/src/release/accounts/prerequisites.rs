//! The checks that need no compiler and no network, so that a user hears of every missing tool and credential at once.

use std::{
    env,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use crate::{
    package::{
        args::CompileArgs,
        compile::{self, cargo},
        platform::{GLIBC_OF_DEBIAN_12, Provider, Version, key_variables, platform_with},
        rebuild::install_zigbuild,
    },
    trouble::Trouble,
};

/// The oldest Terraform that takes the generated documents. OpenTofu began with 1.6.
const OLDEST_TERRAFORM: Version = Version(1, 5);
/// From this version on, glibc has its threads in the main library, and every binary that is linked with it needs this version.
const GLIBC_WITH_THREADS: Version = Version(2, 34);

/// The variables with which AWS's tools may find credentials.
const AWS_SOURCES: [&str; 7] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_PROFILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_CONFIG_FILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];

/// What is missing so far, each with its remedy.
#[derive(Default)]
pub(super) struct Missing(Vec<String>);

impl Missing {
    /// Finds the command of Terraform or OpenTofu.
    pub(super) fn terraform(&mut self, given: Option<&Path>) -> PathBuf {
        let candidates =
            given.map_or_else(|| vec!["terraform".into(), "tofu".into()], |given| vec![given.to_owned()]);
        let found = candidates.iter().find_map(|command| Some((command, version_of(command)?)));

        match found {
            Some((_, version)) if version >= OLDEST_TERRAFORM => {}
            Some((command, version)) => {
                self.0.push(format!("`{}` has version {version}: install {OLDEST_TERRAFORM} or newer", command.display()));
            }
            None => self.0.push(format!(
                "`{} version` does not work: install Terraform (developer.hashicorp.com/terraform/install) or OpenTofu, or name \
                 its command with `--terraform`",
                candidates[0].display()
            )),
        }
        found.map_or(&candidates[0], |(command, _)| command).clone()
    }

    /// Looks for a source of credentials. Only the agent can tell whether the credentials are valid.
    pub(super) fn credentials(&mut self, provider: Provider) {
        let is_set = |name: &&str| env::var_os(name).is_some_and(|value| !value.is_empty());
        let Some([id, secret]) = key_variables(provider) else { return };

        if provider == Provider::AWS {
            // The AWS CLI can also get the credentials of an EC2 instance.
            let has_files = env::home_dir().is_some_and(|home| home.join(".aws").exists());
            if !AWS_SOURCES.iter().any(is_set)
                && !has_files
                && output(Command::new("aws").arg("--version")).is_none()
            {
                self.0.push(format!(
                    "there are no credentials for AWS: run `aws configure`, or set {id} and {secret}"
                ));
            }
        } else if ![id, secret].iter().all(is_set) {
            self.0.push(format!(
                "there are no credentials for {}: create an access key in the console of RAM, and set {id} and {secret}",
                provider.name()
            ));
        }
    }

    /// Turns `cargo zigbuild` on if plain cargo cannot compile for one of the providers, and looks for it.
    pub(super) fn compiler(&mut self, args: &mut CompileArgs, providers: &[Provider]) -> Result<(), Trouble> {
        if args.target.is_some() {
            return Ok(());
        }
        for &provider in providers {
            args.zigbuild |= !suits_this_machine(args, provider)?;
        }

        let mut needing_zig = providers.iter().filter(|&&provider| compile::uses_zigbuild(args, provider));
        if let Some(&provider) = needing_zig.next()
            && output(cargo().args(["zigbuild", "--help"])).is_none()
        {
            let target = compile::target(args, provider)?.unwrap_or_default();
            self.0.push(format!(
                "this machine needs `cargo zigbuild` to compile for the functions' Linux; {}",
                install_zigbuild(compile::triple(&target))
            ));
        }
        Ok(())
    }

    pub(super) fn extend(&mut self, problems: impl IntoIterator<Item = String>) {
        self.0.extend(problems);
    }

    /// Fails with everything that is missing.
    pub(super) fn refuse(self) -> Result<(), Trouble> {
        if self.0.is_empty() {
            return Ok(());
        }
        Err(Trouble::new("some prerequisites are missing, and nothing was changed").details(self.0))
    }
}

/// Whether a binary from plain cargo is likely to run on the provider's platform. The build checks that.
fn suits_this_machine(args: &CompileArgs, provider: Provider) -> Result<bool, Trouble> {
    let platform = platform_with(provider, args.runtime())?;
    let architecture = args.architecture_on(provider).unwrap_or_else(|| platform.default_architecture());
    let glibc = output(Command::new("getconf").arg("GNU_LIBC_VERSION"));
    let glibc = glibc.and_then(|text| Version::parse(text.trim().strip_prefix("glibc ")?));

    // Up to Debian 12, our dependencies need no symbol that is newer than that.
    let needed = glibc.map(|own| if own <= GLIBC_OF_DEBIAN_12 { own.min(GLIBC_WITH_THREADS) } else { own });
    Ok(architecture.word() == env::consts::ARCH && needed.is_some_and(|needed| needed <= platform.glibc))
}

/// Both programs print a first line such as `Terraform v1.11.4`.
fn version_of(terraform: &Path) -> Option<Version> {
    let text = output(Command::new(terraform).arg("version").env("CHECKPOINT_DISABLE", "1"))?;
    Version::parse(text.lines().next()?.split_once(" v")?.1)
}

/// What a command prints, if it succeeds.
fn output(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}
