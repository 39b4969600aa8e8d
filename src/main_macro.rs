//! The command of a workflow.

use jointlambda_cli::{
    Program,
    show::{Show, summary::Summarise},
};
use jointlambda_runtime::Workflow;
#[cfg(feature = "server")]
use jointlambda_runtime::untyped::AnyWorkflow;

/// What `main!` takes: a workflow or an application.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is neither a workflow nor an application",
    note = "name the type that `#[workflow]` generates, or one that `jointlambda::app!` declares"
)]
pub trait Command {
    /// The outcome that `main!` must know how to show. An application has chosen that for each of its workflows.
    type Outcome;
    /// The command, before it has read its arguments.
    type Program;

    /// Makes the command.
    fn program(show: Show<Self::Outcome>, summarise: Summarise<Self::Outcome>) -> Self::Program;
}

#[diagnostic::do_not_recommend]
impl<W: Workflow> Command for W {
    type Outcome = W::Output;
    type Program = Program<W>;

    fn program(show: Show<W::Output>, summarise: Summarise<W::Output>) -> Program<W> {
        program(show).summary(summarise)
    }
}

/// The command of a workflow or an application. Only a macro knows the outcome's type well enough to show it.
#[doc(hidden)]
#[macro_export]
macro_rules! __program {
    ($of:ty) => {{
        use $crate::private::cli::show::{
            ShowError as _, ShowText as _, ShowValue as _,
            summary::{SummariseNothing as _, SummariseResult as _, SummariseValue as _},
        };
        let probe = $crate::private::Probe::<<$of as $crate::private::Command>::Outcome>::new();
        let show = (&&&probe).show();
        let summarise = (&&&probe).summarise();
        <$of as $crate::private::Command>::program(show, summarise)
    }};
}

/// The part of `app!` that needs the feature `cli`.
#[doc(hidden)]
#[macro_export]
macro_rules! __command_of_app {
    ($name:ident: $($workflow:ty),+) => {
        impl $crate::private::Command for $name {
            type Outcome = ();
            type Program = $crate::private::cli::AppProgram;

            // Inline, so that only a binary with `main!` compiles it.
            #[inline]
            fn program(
                _: $crate::private::cli::show::Show<()>,
                _: $crate::private::cli::show::summary::Summarise<()>,
            ) -> Self::Program {
                $crate::private::cli::AppProgram::new(::core::stringify!($name))$(.with($crate::__program!($workflow)))+
            }
        }
    };
}

/// The command of the workflow `W`, for all clouds whose features the program has.
fn program<W: Workflow>(show: Show<W::Output>) -> Program<W> {
    let program = Program::new(show, crate::private::PLATFORMS);
    #[cfg(feature = "deployed")]
    let program = program.accounts(ACCOUNTS);
    #[cfg(feature = "server")]
    let program = program.workers(start_workers);
    program
}

#[cfg(feature = "deployed")]
static ACCOUNTS: &[jointlambda_deploy::account::AccountApi] = &[
    #[cfg(feature = "aws")]
    jointlambda_aws::account::API,
    #[cfg(feature = "aliyun")]
    jointlambda_aliyun::account::API,
];

/// Workers that run beside a command, with the database at `address`. They take only the command's own `runs`.
#[cfg(feature = "server")]
fn start_workers(
    workflow: AnyWorkflow,
    address: String,
    file: Option<String>,
    runs: jointlambda_runtime::runtime::OwnRuns,
) -> jointlambda_cli::workers::Starting {
    Box::pin(async move {
        use crate::server::{Ended, Settings, Workers};
        // They may have begun calls of detached runs, and must finish those: an interrupted call may fail its run.
        // No other workers exist for large functions.
        let grace = std::time::Duration::MAX;
        let workers = std::sync::Arc::new(
            Workers::start_any(
                workflow.into(),
                Settings::of_command(address, file).grace(grace).memory_mb(u64::MAX).limited_to(runs),
            )
            .await?,
        );
        let same = workers.clone();
        let ended = async move {
            match same.ended().await {
                Ended::Stuck => "a function has not returned in its time, and never awaits".to_owned(),
                _ => "they were stopped".to_owned(),
            }
        };
        Ok(jointlambda_cli::workers::Workers {
            ended: Box::pin(ended),
            stop: Box::pin(async move { workers.stop().await }),
        })
    })
}

/// Defines the `main` function of the CLI for a workflow, or for an [application](crate::app!).
///
/// ```text
/// jointlambda::main!(Orders);
/// ```
///
/// `Orders` is the type that `#[workflow]` generates for the workflow function `orders`. The CLI has commands such as `run`,
/// `list`, `status`, `cancel` and `redrive`. `--help` and `docs/reference/commands.md` describe them all. With `--json`, a
/// command prints one line. Its format has a version, and a JSON Schema in the file `schema.json` of the crate `jointlambda-cli`.
///
/// `run --html FILE` and `trace RUN --html FILE` write a page about a run, as one file for a browser. With the Cargo feature
/// `ui`, the command `ui` shows all runs in a browser, where you can cancel and redrive them.
///
/// In an application, each command takes the name of the workflow first, as in `shop status order 17`. Without that name, `list`,
/// `doctor` and `ui` cover all workflows.
///
/// The exit code is 0 if the workflow function returned a value, 1 if it returned an `Err`, 2 if the run failed or was not
/// started, 130 after Ctrl-C, and 143 after SIGTERM.
///
/// # Flags of your own
/// With a second type after a single workflow, the command `run` also accepts your own flags. That type is a struct which derives
/// `clap::Args`. The workflow's input type must implement `From<Flags>` or `TryFrom<Flags>`:
///
/// ```text
/// #[derive(clap::Args)]
/// struct Flags {
///     /// How many chunks the clip is cut into.
///     #[arg(long, default_value_t = 10)]
///     chunks: u32,
/// }
///
/// impl From<Flags> for Clip {
///     fn from(flags: Flags) -> Clip {
///         Clip::of(flags.chunks)
///     }
/// }
///
/// jointlambda::main!(VideoAnalytics, Flags);
/// ```
///
/// Your flag may have the name of one of these flags of `run`, and jointlambda then renames its own flag. `--full` becomes
/// `--full-report`. `--show-values`, `--detach`, `--event`, `--stage`, `--tag` and `--context` get a prefix, as in
/// `--run-detach`. If your flag has the name of any other flag of `run`, the CLI reports an error.
///
/// # Where to write the macro
/// Write the macro outside every function, usually in `src/main.rs`. Inside a function, it would define a `main` that is never
/// called, so the compiler refuses this code:
///
/// ```compile_fail
/// # use jointlambda::prelude::*;
/// # jointlambda::workflow! {
/// #     const AWS: Cloud = Cloud::aws("us-east-1");
/// #     #[workflow]
/// #     pub async fn greet(name: String) -> String { hello(name).await }
/// #     #[function]
/// #     async fn hello(name: String) -> String { format!("Hello, {name}!") }
/// # }
/// fn main() {
///     jointlambda::main!(Greet);
/// }
/// ```
#[macro_export]
macro_rules! main {
    ($workflow:ty $(,)?) => {
        $crate::main!(@with $workflow);
    };
    ($workflow:ty, $flags:ty $(,)?) => {
        $crate::main!(@with $workflow, flags::<$flags>());
    };
    (@with $workflow:ty $(, $($flags:tt)+)?) => {
        fn main() -> ::std::process::ExitCode {
            $crate::__program!($workflow).version(::core::option_env!("CARGO_PKG_VERSION")) $(.$($flags)+)? .main()
        }
        const _: fn() = || $crate::private::is_program(self::main);
    };
}
