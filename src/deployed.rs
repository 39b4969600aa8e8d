//! Workflows on the clouds where they are deployed, and the providers that this program supports.

pub use jointlambda_deploy::SettingsError;
use jointlambda_deploy::{Deployed, Platform};
use jointlambda_runtime::{Client, Workflow, untyped::AnyWorkflow};

/// The providers whose features are enabled.
pub const PLATFORMS: &[Platform] = &[
    #[cfg(feature = "aws")]
    jointlambda_aws::PLATFORM,
    #[cfg(feature = "aliyun")]
    jointlambda_aliyun::PLATFORM,
    #[cfg(feature = "server")]
    jointlambda_server::PLATFORM,
];

/// A client of the workflow `W` where it is deployed, as `settings` say: the content of the
/// `jointlambda.toml` that `cargo jointlambda build` writes, with its `deadline` and `retention`. What it sends is signed with the secret in
/// `JOINTLAMBDA_KEYS`. Nothing is connected yet. Before the client first starts or changes a run, it compares that secret with the
/// deployment's, and fails if they differ. On a cloud, that invokes the sweeper once. Keys for AWS are renewed before they expire.
/// Those for Alibaba Cloud are looked up once: make a new client before temporary ones expire.
///
/// # Errors
/// The settings are invalid or do not fit the workflow, the credentials for a cloud are missing, or the
/// program was built without the cloud's feature.
pub fn client<W: Workflow>(settings: &str) -> Result<Client<W>, SettingsError> {
    Ok(Deployed::by_settings(settings, AnyWorkflow::of::<W>())?
        .client(AnyWorkflow::of::<W>(), PLATFORMS)?
        .cast())
}

/// Defines the `main` that a platform runs: `jointlambda::serve!(VideoAnalytics, aws);` in
/// `src/bin/<name>-aws.rs`, with `aliyun` in `src/bin/<name>-aliyun.rs`, and with `server` in
/// `src/bin/<name>-server.rs`. One program contains all functions on that platform, of a workflow or of an
/// [application](crate::app!).
#[macro_export]
macro_rules! serve {
    ($workflow:ty, $provider:ident $(,)?) => {
        fn main() -> ::std::process::ExitCode {
            $crate::private::$provider::serve::main::<$workflow>($crate::private::PLATFORMS)
        }
        const _: fn() = || $crate::private::is_program(self::main);
    };
}
