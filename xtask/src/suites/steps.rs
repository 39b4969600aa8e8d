//! The commands of each suite.

use std::fs;

use super::{Sample, Step, cores};
use crate::command::{Command, target};

/// The paper's four examples.
const EXAMPLES: [&str; 4] = ["iot-pipeline", "monte-carlo", "question-answering", "video-analytics"];

/// The packages outside the core whose tests need only Rust, and no cloud's SDK.
const OTHER_CRATES: &str = "-p aliyun-wire -p basics -p cargo-jointlambda -p cart -p chat -p jointlambda-calendar \
    -p jointlambda-cli -p jointlambda-deploy -p jointlambda-dev -p jointlambda-graph -p jointlambda-guide \
    -p jointlambda-integration-tests -p jointlambda-lock -p jointlambda-log -p jointlambda-page -p jointlambda-plan \
    -p jointlambda-providers -p jointlambda-python -p jointlambda-quorum -p jointlambda-server \
    -p jointlambda-settings -p jointlambda-sql -p jointlambda-testing -p jointlambda-testkit -p jointlambda-text \
    -p jointlambda-encoding -p jointlambda-trace -p onboarding -p samples -p xtask";

/// The packages whose tests need the clouds' SDKs.
const WITH_SDKS: &str = "-p aliyun-emulator -p jointlambda-aliyun -p jointlambda-aws -p jointlambda-cloud-tests -p jointlambda-fuzz";

/// The filter for those of their tests that wait for Terraform for minutes.
const WITH_TERRAFORM: &str = "test(/^(guide|aws::examples)::/)";

/// The filters for the tests of `cargo jointlambda deploy` that do so too.
const OF_DEPLOY: &str = "test(/^deploy::(interruption|quorum|releases)::/)";
const OF_ACCIDENTS: &str = "test(/^deploy::safety::/)";
const OF_BORDER: &str = "test(/^deploy::(border|onboarding)::/)";
const OF_KEYS: &str = "test(/^deploy::keys::/)";
const OF_ADOPTION: &str = "test(/^deploy::(adoption|frozen)::/)";

/// The filters for the two tests that also compile a package from nothing.
const ON_GITHUB: &str = "test(/^deploy::github::/)";
const OF_QUICKSTART: &str = "test(/^deploy::quickstart::/)";

const VERIFY_FEATURES: &str = "jointlambda-verify/driver,jointlambda-verify/aws,jointlambda-verify/aliyun";

/// The Python module of the example question-answering.
const READER: &str = "examples/question-answering/python";

/// The script with which `cargo jointlambda dev` starts ministack.
const LAUNCHER: &str = "tools/dev/src/aws/launcher.py";

/// Each release has a folder and a script in `tests/compat`. The second name is the package of its program.
const RELEASES: [(&str, &str); 5] = [
    ("54cf1f5", "tour"),
    ("a99bd8b", "freezer"),
    ("a21105e", "freezebox"),
    ("419de30", "icebox"),
    ("264f210", "coldbox"),
];

const LAST_RELEASE: &str = RELEASES[RELEASES.len() - 1].0;

/// Without sampling, the suite `faults` tries at least so many schedules.
const LEAST_SCHEDULES: u64 = 100_000;

pub(super) fn core(sample: Sample) -> Vec<Step> {
    vec![Step::new("the tests", Command::new("cargo test --locked").env("JOINTLAMBDA_SEED", sample.seed))]
}

pub(super) fn lint(_: Sample) -> Vec<Step> {
    // In a target folder of their own, the linters neither wait for a build nor hold one up.
    let cargo =
        |line: &str| Command::new("cargo").words(line).args(["--locked", "--target-dir", &target("lint")]);
    let clippy = |selection: &str| cargo("clippy").words(selection).words("-- -D warnings");

    let examples = example_packages();
    let models = "jointlambda-bench/python,jointlambda-bench-models/models,inference-tests/models";
    let on_lambda = "jointlambda-bench-lambda/floor,jointlambda-bench-lambda/measure";
    let all = format!("--workspace --features {},{models},{on_lambda}", deployed_features());

    // With the examples, the dependencies have the same features as for clippy, and are not checked again.
    let rustdoc = cargo("doc").words(&all).words("--lib --examples --no-deps --document-private-items");

    let mut steps = vec![
        Step::new("the format", Command::new("cargo fmt --all --check")),
        Step::new("with the default features", clippy(&examples)),
        Step::new(
            "without the CLI",
            clippy(&format!("-p jointlambda {examples} --lib --no-default-features")),
        ),
        // `--all-targets` would also check each target a second time, as a benchmark.
        Step::new("all code and tests", clippy(&format!("{all} --lib --bins --examples --tests"))),
        // `--tests` leaves out the targets with `test = false`, which only a heavy suite names.
        Step::new("the tests that cargo skips", clippy(&format!("{all} --test *"))),
        Step::new("the documentation", after_clippy(rustdoc).env("RUSTDOCFLAGS", "-D warnings")),
        Step::new("the guide", Command::new("mdbook build docs --dest-dir").arg(target("book"))),
        Step::new(
            "the shell scripts",
            Command::new(
                "shellcheck .ci/run bench/peers/lambda/run clouds/aliyun-emulator/tests/sdk/install.sh",
            ),
        ),
    ];
    steps.extend(python_linters());
    steps
}

/// Gives a command the variables that `cargo clippy -- -D warnings` sets. The command then reuses what clippy has checked,
/// where it would otherwise check all crates of the workspace again.
fn after_clippy(cargo: Command) -> Command {
    let sysroot = Command::new("rustc --print sysroot").output().expect("rustc is installed");

    cargo
        .env("RUSTC_WORKSPACE_WRAPPER", format!("{sysroot}/bin/clippy-driver"))
        .env("CLIPPY_ARGS", "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__")
}

fn python_linters() -> [Step; 7] {
    let linter = |name: &str| Command::program(target(&format!("tmp/linters/bin/{name}")));
    let ruff = linter("ruff").words("check --no-cache");
    let mypy = linter("mypy").words("--strict --cache-dir /dev/null");

    let of_packaging = python_files("tools/cargo-jointlambda/tests/it");
    let checks = [python_files("tests/compat"), of_packaging.clone()].concat();
    let peers = ["deployed", "large", "limits", "live"].map(|name| format!("bench/peers/{name}.py"));
    let functions =
        [python_files("clouds/python/src"), vec!["tests/python/python".into(), READER.into()]].concat();

    [
        Step::new("Ruff", ruff.clone().words("tests/compat tests/browser").args(&peers)),
        Step::new(
            "Ruff, on functions and tools",
            ruff.words("--config tests/compat/ruff.toml").args(&functions).args(of_packaging).arg(LAUNCHER),
        ),
        Step::new("mypy", mypy.clone().args(checks)),
        Step::new(
            "mypy, on benchmarks",
            mypy.clone().words("--allow-untyped-calls --follow-imports=silent").args(peers),
        ),
        // ministack has no types.
        Step::new(
            "mypy, on the launcher of ministack",
            mypy.clone().arg("--ignore-missing-imports").arg(LAUNCHER),
        ),
        Step::new(
            "mypy, on the browser's scenarios",
            mypy.clone().args(["--python-executable", &target("browser/python/bin/python"), "tests/browser"]),
        ),
        Step::new(
            "mypy, on functions",
            mypy.args(["--python-executable", &target("tmp/reader/bin/python")]).args(functions),
        ),
    ]
}

pub(super) fn crates(sample: Sample) -> Vec<Step> {
    vec![
        Step::new("the tests", sample.nextest(OTHER_CRATES).env("TRACED_BRANCHES", 10_000)),
        // Here the doctests of `jointlambda` have more features than in the core, and try every fault.
        Step::new("the doctests", sample.doctests(OTHER_CRATES).words("-p jointlambda")),
        Step::new("the generated references", references(sample)),
    ]
}

/// The tests that compare the generated pages of the guide with their sources.
pub(crate) fn references(sample: Sample) -> Command {
    sample.nextest(
        "-p cargo-jointlambda -p jointlambda-guide --test package --test references the_reference_of",
    )
}

pub(super) fn faults(sample: Sample) -> Vec<Step> {
    let schedules = Step::new("the fault schedules", sample.nextest("-p jointlambda-fault-tests"));
    vec![
        // In plain `cargo test`, these tests try only a few faults each.
        Step::new("every fault of the core's tests", sample.nextest("-p jointlambda-core-tests")),
        Step { least_schedules: Some(LEAST_SCHEDULES / sample.one_in), ..schedules },
    ]
}

pub(super) fn postgres(sample: Sample) -> Vec<Step> {
    let guide = "-p cargo-jointlambda -p jointlambda-guide --test package --test tutorial the_commands_of";
    vec![
        Step::new("the tests", on_postgres(sample, "-p jointlambda-postgres-tests")),
        Step::new("the commands of the guide", on_postgres(sample, guide)),
    ]
}

pub(super) fn postgres18(sample: Sample) -> Vec<Step> {
    let filters = "contract:: limits::one_database backlog:: databases:: groups:: identity:: lists:: scale:: versions::";
    let nextest = on_postgres(sample, "-p jointlambda-postgres-tests").words(filters);
    vec![Step::new("the tests", nextest.env("POSTGRES_BIN", target("postgres/bin")))]
}

pub(super) fn compat(_: Sample) -> Vec<Step> {
    let programs = RELEASES.map(|(_, program)| format!("-p {program}")).join(" ");
    let checks =
        RELEASES.map(|(release, _)| Step::new(release, compat_script(&format!("release_{release}"))));
    [Step::binaries(&programs)].into_iter().chain(checks).collect()
}

pub(super) fn clouds(sample: Sample) -> Vec<Step> {
    let slow =
        [WITH_TERRAFORM, OF_DEPLOY, OF_ACCIDENTS, OF_BORDER, OF_KEYS, OF_ADOPTION, ON_GITHUB, OF_QUICKSTART]
            .join(" or ");
    vec![
        deployed_binaries(),
        Step::new("the tests", on_emulators(sample, &format!("not ({slow})"))),
        Step::new("the doctests", sample.doctests(WITH_SDKS)),
    ]
}

pub(super) fn accidents(sample: Sample) -> Vec<Step> {
    vec![deployed_binaries(), Step::new("the tests", on_emulators(sample, OF_ACCIDENTS))]
}

pub(super) fn adoption(sample: Sample) -> Vec<Step> {
    vec![deployed_binaries(), Step::new("the tests", on_emulators(sample, OF_ADOPTION))]
}

pub(super) fn bench(sample: Sample) -> Vec<Step> {
    tests(sample, "-p jointlambda-bench --tests")
}

pub(super) fn border(sample: Sample) -> Vec<Step> {
    vec![deployed_binaries(), Step::new("the tests", on_emulators(sample, OF_BORDER))]
}

pub(super) fn browser(_: Sample) -> Vec<Step> {
    let python = Command::program(target("browser/python/bin/python"));
    vec![
        Step::binaries(
            "-p jointlambda-integration-tests -p jointlambda-postgres-tests -p jointlambda-guide -p chat",
        ),
        // The suite `clouds` has the same build.
        deployed_binaries(),
        Step::new("the scenarios", python.args(["tests/browser/scenarios.py", &target("heavy")])),
    ]
}

pub(super) fn deploy(sample: Sample) -> Vec<Step> {
    vec![deployed_binaries(), Step::new("the tests", on_emulators(sample, OF_DEPLOY))]
}

pub(super) fn deployments(sample: Sample) -> Vec<Step> {
    vec![deployed_binaries(), Step::new("the tests", on_emulators(sample, WITH_TERRAFORM))]
}

pub(super) fn editor(sample: Sample) -> Vec<Step> {
    tests(sample, "-p jointlambda-macros --test editor")
}

pub(super) fn features(_: Sample) -> Vec<Step> {
    let manifest = fs::read_to_string("Cargo.toml").expect("the repository has a manifest");
    let lines = manifest.lines().skip_while(|line| *line != "[features]").skip(1);
    let table = lines.take_while(|line| !line.starts_with('['));
    let names = table.filter_map(|line| Some(line.split_once(" = [")?.0)).filter(|name| *name != "default");

    let check = Command::new("cargo check --locked -p jointlambda --no-default-features");
    let each = names.map(|name| Step::new(name, check.clone().args(["--features", name])));
    [Step::new("no feature", check.clone())].into_iter().chain(each).collect()
}

pub(super) fn github(sample: Sample) -> Vec<Step> {
    vec![deployed_binaries(), Step::new("the tests", on_emulators(sample, ON_GITHUB))]
}

pub(super) fn inference(sample: Sample) -> Vec<Step> {
    let packages = "-p inference -p inference-tests -p question-answering -p video-analytics";
    let nextest = sample
        .nextest(packages)
        .words("--features inference-tests/models")
        .env("JOINTLAMBDA_PYTHON", target("tmp/reader/bin/python"))
        .env("PYTHONPATH", std::path::absolute(READER).expect("the working directory exists").display())
        .env("PYTHONDONTWRITEBYTECODE", 1);
    vec![
        deployed_binaries(),
        Step::new("the models", nextest.clone().words("--test models")),
        Step::new("their unit tests", nextest.words("--lib compute::tests:: passages::")),
    ]
}

pub(super) fn keys(sample: Sample) -> Vec<Step> {
    vec![deployed_binaries(), Step::new("the tests", on_emulators(sample, OF_KEYS))]
}

pub(super) fn lambda(_: Sample) -> Vec<Step> {
    let cargo = Command::new("cargo build --locked --profile lambda -p monte-carlo --bin monte-carlo-aws");
    vec![Step::new("the binary", cargo.words("--no-default-features --features aws,aliyun"))]
}

pub(super) fn model(sample: Sample) -> Vec<Step> {
    let package = "-p jointlambda-model";
    vec![Step::new("the tests", sample.nextest(package)), Step::new("the doctests", sample.doctests(package))]
}

pub(super) fn new(sample: Sample) -> Vec<Step> {
    tests(sample, "-p jointlambda-guide --test tutorial a_new_package")
}

pub(super) fn packaging(sample: Sample) -> Vec<Step> {
    tests(sample, "-p cargo-jointlambda --test package -- --skip ::terraform_")
}

pub(super) fn programs(sample: Sample) -> Vec<Step> {
    // This suite has one long test, which prints its progress. nextest shows that only if the tests run one at a time.
    let nextest = sample.nextest_on(1, "-p jointlambda-grammar --test programs");
    vec![Step::new("the tests", nextest.arg("--no-capture"))]
}

pub(super) fn python(sample: Sample) -> Vec<Step> {
    tests(sample, "-p jointlambda-python-tests --test python")
}

pub(super) fn quickstart(sample: Sample) -> Vec<Step> {
    vec![deployed_binaries(), Step::new("the tests", on_emulators(sample, OF_QUICKSTART))]
}

pub(super) fn releases(sample: Sample) -> Vec<Step> {
    tests(sample, "-p jointlambda-release-tests")
}

pub(super) fn rollout(_: Sample) -> Vec<Step> {
    vec![
        Step::binaries("-p freezer -p freezebox -p tidy"),
        Step::new("a rollout and a rollback", compat_script("rollout").arg(LAST_RELEASE)),
    ]
}

pub(super) fn samples(sample: Sample) -> Vec<Step> {
    let archive = target("last-guide.tar");
    let pack = Command::new("git archive --output").arg(&archive).arg(format!("--prefix={LAST_RELEASE}/"));
    let nextest = sample.nextest("-p jointlambda-guide --lib");

    vec![
        Step::new("the guide of the last release", pack.args([LAST_RELEASE, "docs"])),
        Step::new("its pages", Command::new("tar -xf").arg(archive).arg("-C").arg(target(""))),
        Step::new("their samples", nextest.env("GUIDE_PAGES", target(&format!("{LAST_RELEASE}/docs")))),
    ]
}

pub(super) fn terraform(sample: Sample) -> Vec<Step> {
    tests(
        sample,
        "-p cargo-jointlambda --test package -- ::terraform_ --skip what_is_built_for_alibaba_cloud",
    )
}

pub(super) fn verify(sample: Sample) -> Vec<Step> {
    let nextest = sample.nextest("-p jointlambda-verify --features").arg(VERIFY_FEATURES);
    vec![deployed_binaries(), Step::new("the tests", nextest)]
}

pub(super) fn alicloud(sample: Sample) -> Vec<Step> {
    tests(sample, "-p cargo-jointlambda --test package terraform_takes_what_is_built_for_alibaba_cloud")
}

pub(super) fn images(sample: Sample) -> Vec<Step> {
    vec![
        Step::binaries("-p cargo-jointlambda"),
        Step::new("the tests", sample.nextest("-p jointlambda-python-tests --test images")),
    ]
}

pub(super) fn year(_: Sample) -> Vec<Step> {
    vec![Step::new("a year of releases", compat_script("year"))]
}

/// The steps of a suite that only runs some tests.
fn tests(sample: Sample, selection: &str) -> Vec<Step> {
    vec![Step::new("the tests", sample.nextest(selection))]
}

/// Tests on PostgreSQL mostly wait for their servers, so more of them run at once.
fn on_postgres(sample: Sample, selection: &str) -> Command {
    sample.nextest_on(2 * (cores() + 1), selection)
}

fn on_emulators(sample: Sample, filter: &str) -> Command {
    sample.nextest_on(cores() + 2, WITH_SDKS).args(["-E", filter])
}

/// Builds the binaries that tests deploy to the emulators, and `cargo jointlambda`, which packages them.
fn deployed_binaries() -> Step {
    let packages = format!("{WITH_SDKS} {} -p jointlambda-verify -p cargo-jointlambda", example_packages());
    Step::binaries(&format!("{packages} --features {}", deployed_features()))
}

fn example_packages() -> String {
    EXAMPLES.map(|name| format!("-p {name}")).join(" ")
}

/// The features that give the examples and `verify` their binaries for each backend.
fn deployed_features() -> String {
    let of_examples = EXAMPLES.map(|name| format!("{name}/aws,{name}/aliyun,{name}/server"));
    format!("{VERIFY_FEATURES},{}", of_examples.join(","))
}

fn compat_script(name: &str) -> Command {
    Command::new("python3 -B").arg(format!("tests/compat/{name}.py"))
}

fn python_files(folder: &str) -> Vec<String> {
    let entries = fs::read_dir(folder).expect("the repository has this folder").flatten();
    let paths = entries.map(|entry| entry.path().display().to_string());
    let mut files: Vec<_> = paths.filter(|path| path.ends_with(".py")).collect();
    files.sort();
    files
}
