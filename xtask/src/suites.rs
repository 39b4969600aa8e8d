//! The test suites: what each one tests, which tools it needs, when CI runs it, and its commands.

pub(crate) mod steps;

use std::{fmt, thread};

use anyhow::{Context as _, Result};

use crate::{command::Command, install::Tool, tools::*};

/// A group of tests that share their tools.
pub(crate) struct Suite {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) ci: Ci,
    /// In the order of their installation.
    pub(crate) tools: &'static [Tool],
    pub(crate) steps: fn(Sample) -> Vec<Step>,
}

/// When CI runs a suite. The nightly workflow runs all suites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ci {
    /// `.ci/run` names the suite in its fixed list.
    Always,
    /// Each commit chooses one of these suites.
    InTurn,
    /// The suite needs something that `.ci/run` cannot count on, or takes too long even for a turn.
    Nightly,
}

/// Which of their random cases the tests try.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub(crate) seed: u64,
    pub(crate) one_in: u64,
}

/// One command of a suite.
pub(crate) struct Step {
    pub(crate) name: String,
    pub(crate) command: Command,
    /// The command's tests must try so many fault schedules in all.
    pub(crate) least_schedules: Option<u64>,
    /// The later steps start the binaries that this step builds.
    pub(crate) is_build: bool,
}

const FOR_CLOUDS: &[Tool] = &[
    NEXTEST,
    POSTGRES,
    PGBOUNCER,
    PS,
    OPENSSL,
    CHROMIUM,
    PYTHON,
    NPM,
    JAVA,
    MINISTACK,
    DYNAMODB_LOCAL,
    RUNTIME_INTERFACE,
    ALIBABA_SDKS,
    TERRAFORM,
    AWS_PROVIDER_5,
    AWS_PROVIDER_6,
];

const FOR_DEPLOY: &[Tool] = &[NEXTEST, PS, GIT, HISTORY, PYTHON, MINISTACK, TERRAFORM, AWS_PROVIDER_6];

pub(crate) const SUITES: &[Suite] = &[
    Suite {
        name: "core",
        about: "plain `cargo test`: the macros, the runtime, the language, the protocol, the paper's examples",
        ci: Ci::Always,
        tools: &[],
        steps: steps::core,
    },
    Suite {
        name: "lint",
        about: "rustfmt, clippy, rustdoc, the guide as a book, and the linters of shell and Python",
        ci: Ci::Always,
        tools: &[SHELLCHECK, MDBOOK, PYTHON, LINTERS, PLAYWRIGHT, READER_PACKAGES],
        steps: steps::lint,
    },
    Suite {
        name: "crates",
        about: "the other tests that need only Rust: the other crates, the CLI, the guide, the documents",
        ci: Ci::Always,
        tools: &[NEXTEST, PS],
        steps: steps::crates,
    },
    Suite {
        name: "faults",
        about: "fault schedules, outages, upgrades, mutants, and the simulation of a whole service",
        ci: Ci::Always,
        tools: &[NEXTEST, PYTHON],
        steps: steps::faults,
    },
    Suite {
        name: "postgres",
        about: "the workers, the language and the tutorial on PostgreSQL",
        ci: Ci::Always,
        tools: &[NEXTEST, POSTGRES, PGBOUNCER, PS, OPENSSL, CURL, PROMTOOL, PYTHON, OPENAPI_TOOLS],
        steps: steps::postgres,
    },
    Suite {
        name: "postgres18",
        about: "the tests that depend on PostgreSQL's version, on version 18",
        ci: Ci::Always,
        tools: &[NEXTEST, POSTGRES, POSTGRES_18, PGBOUNCER, PS, OPENSSL],
        steps: steps::postgres18,
    },
    Suite {
        name: "python",
        about: "functions whose body is in Python",
        ci: Ci::Always,
        tools: &[NEXTEST, POSTGRES, PS, PYTHON],
        steps: steps::python,
    },
    Suite {
        name: "compat",
        about: "the programs and the stores of earlier releases",
        ci: Ci::Always,
        tools: &[POSTGRES, PYTHON],
        steps: steps::compat,
    },
    Suite {
        name: "clouds",
        about: "AWS and Alibaba Cloud on emulators, each alone and both together",
        ci: Ci::Always,
        tools: FOR_CLOUDS,
        steps: steps::clouds,
    },
    Suite {
        name: "accidents",
        about: "`cargo jointlambda deploy` with a wrong stage, broken code, an old checkout, a lost runner and a lost cloud",
        ci: Ci::InTurn,
        tools: FOR_DEPLOY,
        steps: steps::accidents,
    },
    Suite {
        name: "adoption",
        about: "`cargo jointlambda deploy` onto the deployments of earlier releases",
        ci: Ci::InTurn,
        tools: FOR_DEPLOY,
        steps: steps::adoption,
    },
    Suite {
        name: "bench",
        about: "the tests of the benchmarks",
        ci: Ci::InTurn,
        tools: &[NEXTEST],
        steps: steps::bench,
    },
    Suite {
        name: "border",
        about: "`cargo jointlambda deploy` with residents, uploads, secrets, and a stage in each country",
        ci: Ci::InTurn,
        tools: FOR_DEPLOY,
        steps: steps::border,
    },
    Suite {
        name: "browser",
        about: "the web UI in Chromium, on embedded clouds, on PostgreSQL and on both emulators",
        ci: Ci::InTurn,
        tools: &[CHROMIUM, POSTGRES, PS, PYTHON, MINISTACK, PLAYWRIGHT],
        steps: steps::browser,
    },
    Suite {
        name: "deploy",
        about: "`cargo jointlambda deploy` on both clouds: releases, interruptions, a rollback, a quorum, `destroy`",
        ci: Ci::InTurn,
        tools: FOR_DEPLOY,
        steps: steps::deploy,
    },
    Suite {
        name: "deployments",
        about: "the guide's deployments on emulators, with Terraform, enforced permissions and releases",
        ci: Ci::InTurn,
        tools: FOR_CLOUDS,
        steps: steps::deployments,
    },
    Suite {
        name: "editor",
        about: "go-to, rename and hover inside the macros",
        ci: Ci::InTurn,
        tools: &[NEXTEST, RUST_ANALYZER],
        steps: steps::editor,
    },
    Suite {
        name: "features",
        about: "each feature of jointlambda alone",
        ci: Ci::InTurn,
        tools: &[],
        steps: steps::features,
    },
    Suite {
        name: "inference",
        about: "the examples with DistilBERT and ResNet-50; downloads 360 MB of models",
        ci: Ci::InTurn,
        tools: &[
            NEXTEST,
            PS,
            POSTGRES,
            FFMPEG,
            VIDEOS,
            PYTHON,
            NPM,
            JAVA,
            MINISTACK,
            DYNAMODB_LOCAL,
            READER_PACKAGES,
        ],
        steps: steps::inference,
    },
    Suite {
        name: "keys",
        about: "`cargo jointlambda deploy` with keys between the clouds that have grown old",
        ci: Ci::InTurn,
        tools: FOR_DEPLOY,
        steps: steps::keys,
    },
    Suite {
        name: "lambda",
        about: "a function's binary, built with the profile `lambda`",
        ci: Ci::InTurn,
        tools: &[],
        steps: steps::lambda,
    },
    Suite {
        name: "model",
        about: "the model of the protocol, and its mutants",
        ci: Ci::InTurn,
        tools: &[NEXTEST],
        steps: steps::model,
    },
    Suite {
        name: "new",
        about: "`cargo jointlambda`, installed from git, and the package that it writes; downloads crates",
        ci: Ci::InTurn,
        tools: &[NEXTEST, PS, GIT, POSTGRES],
        steps: steps::new,
    },
    Suite {
        name: "packaging",
        about: "`cargo jointlambda build` on a small package",
        ci: Ci::InTurn,
        tools: &[NEXTEST, PS, POSTGRES, PYTHON, ALIBABA_MODELS],
        steps: steps::packaging,
    },
    Suite {
        name: "programs",
        about: "generated workflows against their direct calls",
        ci: Ci::InTurn,
        tools: &[NEXTEST],
        steps: steps::programs,
    },
    Suite {
        name: "releases",
        about: "the workflows of the guide, the examples and the shapes, under releases and quiet days",
        ci: Ci::InTurn,
        tools: &[NEXTEST],
        steps: steps::releases,
    },
    Suite {
        name: "rollout",
        about: "workers of the last release and of this checkout serve the same runs",
        ci: Ci::InTurn,
        tools: &[GIT, HISTORY, POSTGRES, PYTHON],
        steps: steps::rollout,
    },
    Suite {
        name: "samples",
        about: "the samples of the last release's guide, built and tested with this checkout",
        ci: Ci::InTurn,
        tools: &[NEXTEST, GIT, HISTORY],
        steps: steps::samples,
    },
    Suite {
        name: "terraform",
        about: "the documents for AWS, applied to an emulator",
        ci: Ci::InTurn,
        tools: &[
            NEXTEST,
            PYTHON,
            NPM,
            JAVA,
            MINISTACK,
            DYNAMODB_LOCAL,
            TERRAFORM,
            AWS_PROVIDER_5,
            AWS_PROVIDER_6,
        ],
        steps: steps::terraform,
    },
    Suite {
        name: "verify",
        about: "`cargo jointlambda verify` on emulators",
        ci: Ci::InTurn,
        tools: &[
            NEXTEST,
            PS,
            OPENSSL,
            PYTHON,
            NPM,
            JAVA,
            MINISTACK,
            DYNAMODB_LOCAL,
            TERRAFORM,
            AWS_PROVIDER_6,
        ],
        steps: steps::verify,
    },
    Suite {
        name: "alicloud",
        about: "the documents for Alibaba Cloud, validated by its provider, which only Terraform's registry has",
        ci: Ci::Nightly,
        tools: &[NEXTEST, TERRAFORM, ALIBABA_PROVIDER],
        steps: steps::alicloud,
    },
    Suite {
        name: "github",
        about: "a new package, deployed to both clouds by the commands of its GitHub workflow; downloads crates and Zig",
        ci: Ci::Nightly,
        tools: &[NEXTEST, PS, GIT, PYTHON, MINISTACK, TERRAFORM, AWS_PROVIDER_6, ACTIONLINT],
        steps: steps::github,
    },
    Suite {
        name: "images",
        about: "the generated Dockerfile, built and run; needs root",
        ci: Ci::Nightly,
        tools: &[NEXTEST, PS, POSTGRES, PYTHON, BUILDAH, DEBOOTSTRAP, SMALL_DEBIAN],
        steps: steps::images,
    },
    Suite {
        name: "quickstart",
        about: "the commands of the quickstart: `new`, `dev`, an outage and `deploy`; downloads crates and Zig",
        ci: Ci::Nightly,
        tools: &[NEXTEST, PS, GIT, PYTHON, MINISTACK, TERRAFORM, AWS_PROVIDER_6],
        steps: steps::quickstart,
    },
    Suite {
        name: "year",
        about: "200 accounts through 400 days and 12 releases; builds each release",
        ci: Ci::Nightly,
        tools: &[POSTGRES, PYTHON, FAKETIME],
        steps: steps::year,
    },
];

impl Suite {
    /// The suites with these names. The name `all` stands for every suite.
    pub(crate) fn select(names: &[String]) -> Result<Vec<&'static Suite>> {
        let mut selected = Vec::new();
        for name in names {
            if name == "all" {
                selected.extend(SUITES);
                continue;
            }

            let found = SUITES.iter().find(|suite| suite.name == name);
            selected
                .push(found.with_context(|| format!("there is no suite `{name}`: see `cargo xtask list`"))?);
        }
        Ok(selected)
    }
}

impl Ci {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Ci::Always => "every commit",
            Ci::InTurn => "in turn",
            Ci::Nightly => "only nightly",
        }
    }
}

impl Sample {
    /// A command that runs the tests of a heavy suite, each with a time limit: see `.config/nextest.toml`.
    fn nextest(self, selection: &str) -> Command {
        // Many tests wait, so one more test than there are cores keeps the cores busy.
        self.nextest_on(cores() + 1, selection)
    }

    fn nextest_on(self, threads: usize, selection: &str) -> Command {
        let limits = if self.one_in == 1 { "heavy" } else { "sampled" };
        let line = format!("cargo nextest run --locked --cargo-profile heavy -P {limits} -j {threads}");
        self.apply_to(Command::new(&line).words(SHARED_FEATURES).words(selection))
    }

    /// A command that runs doctests, which nextest cannot run.
    fn doctests(self, selection: &str) -> Command {
        let cargo = Command::new("cargo test --locked --profile heavy --doc --no-fail-fast");
        self.apply_to(cargo.words(SHARED_FEATURES).words(selection))
    }

    fn apply_to(self, tests: Command) -> Command {
        tests
            .env("JOINTLAMBDA_SEED", self.seed)
            .env("JOINTLAMBDA_SAMPLE", self.one_in)
            .env("JOINTLAMBDA_FAULTS", "all")
            // Thousands of tests panic on purpose, and their backtraces would take longer than the tests.
            .env("RUST_BACKTRACE", 0)
    }
}

/// With this package in each command, all heavy suites share one build: see the package's manifest.
const SHARED_FEATURES: &str = "-p jointlambda-test-features";

impl Step {
    fn new(name: impl Into<String>, command: Command) -> Self {
        Step { name: name.into(), command, least_schedules: None, is_build: false }
    }

    /// A step that builds the binaries which later steps start.
    fn binaries(selection: &str) -> Self {
        let cargo = Command::new("cargo build --locked --profile heavy --bins");
        Step { is_build: true, ..Step::new("the binaries", cargo.words(SHARED_FEATURES).words(selection)) }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.command.fmt(formatter)
    }
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}
