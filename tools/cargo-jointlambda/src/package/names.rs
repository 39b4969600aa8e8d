//! The sections of the settings that `new` and `init` write once, so that `deploy` never has to invent a name.

use jointlambda_providers::Storage;
use jointlambda_settings::{
    Declared,
    deploy::{Architecture, BuildSection, Runtime},
};

use crate::{described::with_hyphens, platform::Provider, settings};

/// The section `[build]`.
pub(crate) fn build_section(platforms: &BuildSection) -> String {
    format!(
        "\n# What the functions are compiled for, on any machine.\n[build]\n{}",
        settings::written(platforms)
    )
}

/// The platforms that a new deployment on these providers gets.
pub(crate) fn default_platforms(providers: &[Provider]) -> BuildSection {
    let mut platforms = BuildSection::default();
    platforms.architecture = providers.contains(&Provider::AWS).then_some(Architecture::X86_64);
    platforms.runtime = providers.contains(&Provider::ALIYUN).then_some(Runtime::Debian11);
    platforms
}

/// The section `[deploy]`, with a state bucket on the cloud `home`. `owner` is the workflow or the application, and the name of
/// the bucket gets some of the `random` digits.
pub(crate) fn deploy_section(owner: &str, stage: Option<&str>, home: &Declared<'_>, random: &str) -> String {
    debug_assert!(home.provider.row().storage != Storage::Database, "a server has no buckets");

    let stage = stage.map(|stage| format!("-{stage}")).unwrap_or_default();
    let end = format!("{stage}-state-{}", &random[..10]);
    let named = with_hyphens(owner).to_ascii_lowercase() + &end;
    let bucket = if home.provider.row().bucket_name.takes(&named) { named } else { format!("jl{end}") };

    format!(
        "\n# Where `cargo jointlambda deploy` keeps its state and the secrets. Terraform's variables go into [deploy.PROVIDER].\n\
         [deploy]\nprovider = \"{}\"\nregion = \"{}\"\nbucket = \"{bucket}\"\n",
        home.provider, home.region
    )
}
