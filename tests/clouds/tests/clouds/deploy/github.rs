//! A package from `new`, with its real binaries: the commands of its GitHub workflow take it from a fresh clone to both clouds.

use std::{env, fs, path::Path};

use jointlambda_cloud_tests::package::tool;
use jointlambda_test_support::{
    WORKSPACE,
    newcomer::{commit_checkout, empty_cargo_home},
};

use super::{Accounts, Checkout};

const WORKFLOW: &str = ".github/workflows/release.yml";

/// With these, all profiles compile quickly, and share the builds of their dependencies where they can.
const QUICK: [(&str, &str); 5] = [
    ("CARGO_INCREMENTAL", "0"),
    ("CARGO_PROFILE_DEV_DEBUG", "false"),
    ("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0"),
    ("CARGO_PROFILE_RELEASE_LTO", "false"),
    ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "256"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_package_is_tested_and_deployed_to_both_clouds_by_its_github_workflow() {
    let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join("github");
    commit_checkout(&kept.join("jointlambda.git"));
    empty_cargo_home(&kept.join("home"));
    // Cargo would take our crates from an earlier commit as fresh.
    let forget = "rm -rf target/{,*/}{debug,release}/{.fingerprint,deps}/*{jointlambda,aliyun,orders}*";

    let accounts = Accounts::new().await;
    let laptop = Checkout { accounts: &accounts, folder: accounts.executions.folder().join("orders") };
    let mut new = accounts.command(tool());
    new.args(["new", "--on", "aws", "--on", "aliyun", "--git"]);
    laptop
        .run(new.arg(format!("file://{}", kept.join("jointlambda.git").display())).arg(&laptop.folder))
        .ok();

    // The package gets the versions of dependencies that the workspace is tested with.
    fs::copy(Path::new(WORKSPACE).join("Cargo.lock"), laptop.folder.join("Cargo.lock")).unwrap();
    laptop.adapt_to_emulators("jointlambda.toml");
    laptop.git(&["init", "--quiet"]);
    laptop.run(accounts.command("actionlint").current_dir(&laptop.folder)).ok();

    let runner = laptop.fresh_clone();
    let shell = |script: &str| runner.run(&mut on_runner(&runner, &kept, script)).ok();
    shell(&format!("cd \"$KEPT\" && {forget} && python3 -m venv --clear python"));

    // A long command stands on a line of its own.
    let workflow = runner.read(WORKFLOW).replace("run: |\n", "run: ");
    for script in workflow.lines().filter_map(|line| line.trim().strip_prefix("- run: ")) {
        println!("$ {script}\n{}", shell(script));
    }

    let said = shell("cargo run --quiet -- run --target clouds");
    assert!(said.contains("charged 1500 cents for 3 items"), "{said}");
    assert!(accounts.ali.functions().await.iter().any(|name| name.contains("price")));

    // The CLI's build has compiled the SDKs for these binaries too.
    let built = shell("cargo build && ls \"$CARGO_TARGET_DIR\"/debug/orders-{aws,aliyun}");
    assert!(!built.contains("Compiling aws-") && !built.contains("warning"), "{built}");
}

/// A script as GitHub runs it. The runner has Python, Terraform, and an empty cargo.
fn on_runner(runner: &Checkout<'_>, kept: &Path, script: &str) -> std::process::Command {
    let terraform = runner.accounts.terraform();
    let own = [kept.join("home/bin"), kept.join("python/bin"), terraform.parent().unwrap().to_owned()];
    let path = env::join_paths(own.into_iter().chain(env::split_paths(&env::var_os("PATH").unwrap())));

    let mut bash = runner.accounts.command("bash");
    bash.args(["-e", "-c", script]).current_dir(&runner.folder).envs(QUICK).env("PATH", path.unwrap());
    bash.env("KEPT", kept).env("CARGO_HOME", kept.join("home")).env("CARGO_TARGET_DIR", kept.join("target"));
    // These may name mirrors of the registries.
    bash.envs(env::vars().filter(|(name, _)| name.starts_with("PIP_") || name.ends_with("CERT_FILE")));
    bash
}
