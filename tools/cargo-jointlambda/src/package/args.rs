//! The flags that choose a package, its settings, and how it is compiled.

use std::path::PathBuf;

use clap::Args;
use jointlambda_settings::{
    STAGE_RULE,
    deploy::{BuildSection, stage_of_file},
};

use super::platform::{Architecture, Image, Provider};
use crate::terminal::shown;

/// Which package, and how it is compiled: as cargo has it.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct CompileArgs {
    /// The package with the workflow
    #[arg(long, short, value_name = "PACKAGE")]
    pub(crate) package: Option<String>,
    /// The workflow's binaries, if the package has several: NAME of `NAME-aws`, `NAME-aliyun`
    #[arg(long, value_name = "NAME")]
    pub(crate) bin: Option<String>,
    /// Where to find Cargo.toml
    #[arg(long, value_name = "FILE", help_heading = "Compilation")]
    pub(crate) manifest_path: Option<PathBuf>,
    /// What to compile for; with --zigbuild the oldest glibc may follow, as in
    /// x86_64-unknown-linux-gnu.2.34
    #[arg(long, value_name = "TRIPLE", help_heading = "Compilation")]
    pub(crate) target: Option<String>,
    /// Compile with `cargo zigbuild`, for a glibc as old as the platform's
    #[arg(long, help_heading = "Compilation")]
    pub(crate) zigbuild: bool,
    /// The runtime image of Function Compute; unless given, that of `[build]` in the settings
    #[arg(long, value_name = "IMAGE", help_heading = "Compilation")]
    runtime: Option<Image>,
    /// The processor of the functions on Lambda, which no flag but `--target` sets.
    #[arg(skip)]
    architecture: Option<Architecture>,
    /// The profile to compile with
    #[arg(long, value_name = "NAME", default_value = "release", help_heading = "Compilation")]
    pub(crate) profile: String,
    /// Features of the package to activate
    #[arg(long, short = 'F', value_name = "FEATURES", help_heading = "Compilation")]
    pub(crate) features: Vec<String>,
    /// Activate all features of the package
    #[arg(long, help_heading = "Compilation")]
    pub(crate) all_features: bool,
    /// Do not activate the package's default feature
    #[arg(long, help_heading = "Compilation")]
    pub(crate) no_default_features: bool,
    /// Fail when Cargo.lock would change
    #[arg(long, help_heading = "Compilation")]
    pub(crate) locked: bool,
    /// Do not access the network
    #[arg(long, help_heading = "Compilation")]
    pub(crate) offline: bool,
}

impl CompileArgs {
    /// Chooses a package, and compiles it as `cargo build` does.
    pub(crate) fn plain(
        package: Option<String>,
        bin: Option<String>,
        manifest_path: Option<PathBuf>,
    ) -> Self {
        CompileArgs { package, bin, manifest_path, profile: "dev".to_owned(), ..CompileArgs::default() }
    }

    /// Takes from a section `[build]` what is not known yet.
    pub(crate) fn or_platforms(mut self, section: &BuildSection) -> Self {
        self.runtime = self.runtime.or(section.runtime.map(Image::from));
        self.architecture = self.architecture.or(section.architecture.map(Architecture::from));
        self
    }

    pub(crate) fn runtime(&self) -> Image {
        self.runtime.unwrap_or_default()
    }

    /// The processor that the functions of a provider must have. `None` leaves that to the machine.
    pub(crate) fn architecture_on(&self, provider: Provider) -> Option<Architecture> {
        self.architecture.filter(|_| provider == Provider::AWS)
    }
}

/// Which settings a command uses.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct SettingsArgs {
    /// Use this stage, a separate copy of the deployment whose settings are in `jointlambda.NAME.toml`. A preview such as
    /// `pr-123` needs no file
    #[arg(long, value_name = "NAME", value_parser = stage)]
    pub(crate) stage: Option<String>,
    /// The settings, if they are not in the package's own file
    #[arg(long, value_name = "FILE")]
    pub(crate) settings: Option<PathBuf>,
}

impl SettingsArgs {
    /// The stage of the flag, or else the one in the name of the file.
    pub(crate) fn named_stage(&self) -> Option<&str> {
        self.stage.as_deref().or_else(|| stage_of_file(self.settings.as_ref()?.file_name()?))
    }

    /// What follows the names of that stage's folders.
    pub(crate) fn suffix(&self) -> String {
        self.named_stage().map(|stage| format!(".{stage}")).unwrap_or_default()
    }

    /// These flags as the user would type them, each after a space.
    pub(crate) fn flags(&self) -> String {
        let stage = self.stage.iter().map(|stage| format!(" --stage {stage}"));
        stage.chain(self.settings.iter().map(|file| format!(" --settings {}", shown(file)))).collect()
    }

    pub(crate) fn init_command(&self) -> String {
        format!("cargo jointlambda init{}", self.flags())
    }
}

/// Parses a stage, which becomes part of names.
pub(crate) fn stage(text: &str) -> Result<String, String> {
    jointlambda_settings::is_stage(text).then(|| text.to_owned()).ok_or_else(|| STAGE_RULE.to_owned())
}
