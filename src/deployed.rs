//! Workflows on the clouds where they are deployed, and the providers that this program supports.

pub use jointlambda_deploy::SettingsError;
use jointlambda_deploy::{Deployed, Platform};
use jointlambda_runtime::{Client, Workflow, untyped::AnyWorkflow};

/// The providers whose features are enabled. With a constant, each binary would compile their generic code again after every edit.
pub static PLATFORMS: &[Platform] = &[
    #[cfg(feature = "aws")]
    jointlambda_aws::PLATFORM,
    #[cfg(feature = "aliyun")]
    jointlambda_aliyun::PLATFORM,
    #[cfg(feature = "server")]
    jointlambda_server::PLATFORM,
];

/// The same for functions on a cloud, which read credentials only from their environment.
pub static FUNCTION_PLATFORMS: &[Platform] = &[
    #[cfg(feature = "aws")]
    jointlambda_aws::FUNCTION_PLATFORM,
    #[cfg(feature = "aliyun")]
    jointlambda_aliyun::PLATFORM,
    #[cfg(feature = "server")]
    jointlambda_server::PLATFORM,
];

/// A client of the workflow `W` where it is deployed, as `settings` say: the content of the
/// `jointlambda.toml` that `cargo jointlambda build` writes, with its `deadline` and `retention`. What it sends is signed with the secret in
/// `JOINTLAMBDA_KEYS`. Nothing is connected yet. Before the client first starts or changes a run, it compares that secret with the
/// deployment's, and fails if they differ. On a cloud, that invokes the sweeper once. Credentials for AWS are looked up now, which may
/// block for some seconds, and are renewed before they expire.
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

/// Defines the `main` function of the binary that you deploy.
///
/// ```text
/// jointlambda::serve!(Orders, aws);
/// ```
///
/// The first argument is the type of a workflow, or of an application from `app!`. The second argument is `aws` for AWS, `aliyun`
/// for Alibaba Cloud, or `server` for your own workers with PostgreSQL. It needs the Cargo feature of the same name.
///
/// One binary contains all functions for its platform. Put the macro into the folder `src/bin`, in the file `<name>-aws.rs`,
/// `<name>-aliyun.rs` or `<name>-server.rs`. See also `docs/reference/package.md`.
#[macro_export]
macro_rules! serve {
    ($workflow:ty, $provider:ident $(,)?) => {
        fn main() -> ::std::process::ExitCode {
            $crate::private::$provider::serve::main::<$workflow>($crate::__platforms_of!($provider))
        }
        const _: fn() = || $crate::private::is_program(self::main);
    };
}

/// The platforms that the binary for a provider links.
#[doc(hidden)]
#[macro_export]
macro_rules! __platforms_of {
    (server) => {
        $crate::private::PLATFORMS
    };
    ($cloud:ident) => {
        $crate::private::FUNCTION_PLATFORMS
    };
}
