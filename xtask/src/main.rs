//! `cargo xtask` runs the test suites and the other tasks of this repository.
//!
//! Each task is a short list of plain commands, and each command is printed before it runs. So you can copy a
//! command, and repeat it without this program.

mod command;
mod commit;
mod docs;
mod fuzz;
mod install;
mod runner;
mod suites;
#[cfg(test)]
mod tests;
mod tools;

use std::{
    env,
    num::{NonZeroU64, ParseIntError},
    path::Path,
    process::ExitCode,
    str::FromStr,
};

use anyhow::{Context as _, Result};
use clap::Parser;

use crate::{
    command::Command,
    commit::Commit,
    suites::{SUITES, Sample, Suite},
};

/// Runs the test suites and the other tasks of this repository. Plain `cargo test` tests the core.
#[derive(Parser)]
#[command(bin_name = "cargo xtask")]
enum Task {
    /// Runs test suites. Missing tools are installed only into the target folder.
    Test {
        /// The names that `cargo xtask list` shows, or `all`.
        #[arg(required = true)]
        suites: Vec<String>,
        /// The seed of all random choices [default: $JOINTLAMBDA_SEED, or from the commit].
        #[arg(long)]
        seed: Option<u64>,
        /// Tries one in N fault schedules and generated workflows [default: $JOINTLAMBDA_SAMPLE, or 1].
        #[arg(long, value_name = "N")]
        sample: Option<NonZeroU64>,
        /// Prints the commands, and runs none.
        #[arg(long)]
        dry_run: bool,
    },
    /// Lists the test suites, and says when CI runs each.
    List,
    /// Installs the tools of test suites, on Debian or Ubuntu. It uses apt-get, rustup and micromamba.
    Install {
        /// The names that `cargo xtask list` shows, or `all`.
        #[arg(required = true)]
        suites: Vec<String>,
    },
    /// Prints the slow suite that CI runs for this commit.
    Turn,
    /// Prints the seed that the tests get for this commit.
    Seed,
    /// Searches for input that crashes a decoder. It needs a C++ compiler.
    Fuzz {
        /// The decoder. Without a name, the decoders are listed.
        decoder: Option<String>,
        /// Options of libFuzzer, such as `-max_total_time=600`.
        #[arg(allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Measures the runtime on the embedded clouds.
    Bench {
        /// Arguments of the benchmark.
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Builds the guide as a book, with the API documentation beside it.
    Docs,
    /// Writes the generated pages of the guide again. It needs nextest.
    References,
    /// Packs each crate as for crates.io, and publishes nothing.
    Package {
        /// Options of `cargo publish`.
        #[arg(allow_hyphen_values = true)]
        options: Vec<String>,
    },
}

fn main() -> ExitCode {
    match run(Task::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(task: Task) -> Result<()> {
    // All commands and paths are relative to the root of the repository.
    env::set_current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."))?;

    match task {
        Task::Test { suites, seed, sample, dry_run } => {
            let suites = Suite::select(&suites)?;
            let seed = flag_or_variable(seed, "JOINTLAMBDA_SEED")?.unwrap_or_else(|| Commit::head().seed());
            let one_in = flag_or_variable(sample, "JOINTLAMBDA_SAMPLE")?.map_or(1, NonZeroU64::get);
            let sample = Sample { seed, one_in };

            if dry_run {
                suites.iter().flat_map(|suite| (suite.steps)(sample)).for_each(|step| println!("{step}"));
                return Ok(());
            }
            runner::run(&suites, sample)
        }
        Task::List => {
            for suite in SUITES {
                println!("{:<11} {:<14} {}", suite.name, suite.ci.label(), suite.about);
            }
            Ok(())
        }
        Task::Install { suites } => {
            let tools: Vec<_> = Suite::select(&suites)?.iter().flat_map(|suite| suite.tools).collect();
            install::on_machine(&tools)
        }
        Task::Turn => {
            println!("{}", Commit::head().turn().name);
            Ok(())
        }
        Task::Seed => {
            println!("{}", Commit::head().seed());
            Ok(())
        }
        Task::Fuzz { decoder, options } => fuzz::run(decoder.as_deref(), &options),
        Task::Bench { arguments } => {
            Command::new("cargo run --release --locked -p jointlambda-bench --").args(arguments).run()
        }
        Task::Docs => docs::build(),
        Task::References => docs::write_references(),
        Task::Package { options } => {
            Command::new("cargo publish --workspace --dry-run --no-verify --locked").args(options).run()
        }
    }
}

/// The number of a flag, or else of an environment variable. Clap's feature for this would give the tests a second
/// build of the CLI.
fn flag_or_variable<T: FromStr<Err = ParseIntError>>(flag: Option<T>, name: &str) -> Result<Option<T>> {
    let parse = |text: String| text.parse().with_context(|| format!("{name} cannot be `{text}`"));
    flag.map(Ok).or_else(|| env::var(name).ok().map(parse)).transpose()
}
