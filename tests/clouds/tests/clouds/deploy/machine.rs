//! The machine of a new user or of a GitHub runner. It has Rust, Python and Terraform, but nothing of jointlambda.

use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use jointlambda_test_support::newcomer::{commit_checkout, empty_cargo_home};

use super::Accounts;

/// With these, all profiles compile quickly, and share the builds of their dependencies where they can.
const QUICK: [(&str, &str); 5] = [
    ("CARGO_INCREMENTAL", "0"),
    ("CARGO_PROFILE_DEV_DEBUG", "false"),
    ("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0"),
    ("CARGO_PROFILE_RELEASE_LTO", "false"),
    ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "256"),
];

/// Cargo would take our crates from an earlier commit as fresh, so only the builds of other people's crates stay.
const RESET: &str = "rm -rf target/{,*/}{debug,release}/build/*{jointlambda,aliyun,orders}* \
    && python3 -m venv --clear python";

pub(super) struct Machine {
    /// This folder outlasts the test, because cargo reuses a compiled dependency only if its path is the same.
    kept: PathBuf,
    /// Only one test at a time may use the folder.
    _lock: File,
}

impl Machine {
    pub(super) fn new() -> Self {
        let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join("machine");
        fs::create_dir_all(&kept).unwrap();
        let lock = File::create(kept.join("lock")).unwrap();
        lock.lock().unwrap();

        commit_checkout(&kept.join("jointlambda.git"));
        empty_cargo_home(&kept.join("home"));
        assert!(Command::new("bash").args(["-c", RESET]).current_dir(&kept).status().unwrap().success());

        Machine { kept, _lock: lock }
    }

    /// The URL of a git repository with the files of this checkout.
    pub(super) fn repository(&self) -> String {
        format!("file://{}", self.kept.join("jointlambda.git").display())
    }

    /// A bash in `folder`, with the credentials of the `accounts`.
    pub(super) fn bash(&self, accounts: &Accounts, folder: &Path) -> Command {
        let terraform = accounts.terraform().parent().unwrap().to_owned();
        let own = [self.kept.join("home/bin"), self.kept.join("python/bin"), terraform];
        let path = env::join_paths(own.into_iter().chain(env::split_paths(&env::var_os("PATH").unwrap())));

        let mut bash = accounts.command("bash");
        bash.current_dir(folder).envs(QUICK).env("PATH", path.unwrap());
        bash.env("CARGO_HOME", self.kept.join("home")).env("CARGO_TARGET_DIR", self.kept.join("target"));
        // These may name mirrors of the registries.
        bash.envs(env::vars().filter(|(name, _)| name.starts_with("PIP_") || name.ends_with("CERT_FILE")));
        bash
    }
}
