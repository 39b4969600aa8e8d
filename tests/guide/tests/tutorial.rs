//! Follows pages of the guide: types each command of their `console` blocks into a shell, and waits for the lines below it.

#[path = "tutorial/installed.rs"]
mod installed;
#[path = "tutorial/repair.rs"]
mod repair;

use std::{
    env,
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::Command,
};

use jointlambda_test_support::{
    postgres::{Disk, Postgres},
    shell::Shell,
};

const TUTORIAL: &str = include_str!("../../../docs/start/tutorial.md");

/// Runs the binaries of this package, which are compiled from the same blocks. Its unit tests are the tutorial's. The binaries use the
/// lock file of the new package.
const PREBUILT: &str = r#"
[[ $1 == jointlambda ]] && exec "$BINARIES/cargo-jointlambda" "$@"
[[ $1 == run ]] || exit 0
export JOINTLAMBDA_LOCK_FOLDER=$PWD
binary=orders
while (($#)) && [[ $1 != -- ]]; do [[ $1 == orders-server ]] && binary=$1; shift; done
exec -a "$binary" "$BINARIES/guide-$binary" "${@:2}""#;

#[test]
fn the_commands_of_the_tutorial_print_what_it_shows() {
    let tool = Path::new(env!("CARGO_BIN_EXE_guide-orders")).with_file_name("cargo-jointlambda");
    assert!(tool.is_file(), "add `--test package`, which builds the tool");

    let folder = tempfile::tempdir().expect("a directory");
    let postgres = Postgres::start(Disk::Waits);
    let mut shell = shell_in(folder.path(), PREBUILT, &postgres.address());
    follow_tutorial(&mut shell, folder.path());
}

/// Follows the tutorial in a shell whose directory is `folder`.
fn follow_tutorial(shell: &mut Shell, folder: &Path) {
    let mut source = String::new();
    for block in TUTORIAL.split("```") {
        if let Some(code) = block.strip_prefix("rust\n") {
            source += code;
            fs::write(folder.join("orders/src/lib.rs"), &source).expect("the package is there");
        }
        shell.follow(block);
    }
}

/// A shell in `folder` that runs the script `cargo` for that command.
fn shell_in(folder: &Path, cargo: &str, database: &str) -> Shell {
    let binaries = Path::new(env!("CARGO_BIN_EXE_guide-orders")).parent().expect("it is in a folder");
    let script = folder.join("cargo");
    fs::write(&script, format!("#!/usr/bin/env bash\n{cargo}\n")).expect("it can be written");
    fs::set_permissions(&script, Permissions::from_mode(0o755)).expect("it is ours");

    let mut bash = Command::new("bash");
    bash.current_dir(folder);
    bash.env("PATH", format!("{}:{}", folder.display(), env::var("PATH").expect("it is set")));
    bash.env("BINARIES", binaries).env("CHECKOUT", concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    bash.env("DATABASE_URL", database).env("TMPDIR", folder).env_remove("RUST_LOG");
    Shell::start(bash)
}
