//! The real cargo builds small packages.

use std::{fs, path::PathBuf};

use tempfile::TempDir;

use super::Watch;
use crate::package::{args::CompileArgs, compile::Compilation, project};

const MAIN: &str = "fn main() {}";

/// The package `app`, with a path dependency that is a member of another workspace.
struct Packages {
    folder: TempDir,
    compilation: Compilation,
    watch: Watch,
}

impl Packages {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();

        // The tests may share a target folder, so each has a binary of its own.
        let name = format!("app-{}", root.file_name().unwrap().to_string_lossy().trim_start_matches('.'));
        let app = format!(
            "[package]\nname = '{name}'\nedition = '2024'\n[workspace]\n[dependencies]\ndep.path = '../other/dep'\n"
        );
        for (path, text) in [
            ("app/Cargo.toml", &*app),
            ("app/src/main.rs", MAIN),
            ("app/src/bin/app-aws.rs", MAIN),
            ("other/Cargo.toml", "[workspace]\nmembers = ['dep']\nresolver = '3'\n"),
            ("other/dep/Cargo.toml", "[package]\nname = 'dep'\nedition = '2024'\n"),
            ("other/dep/src/lib.rs", ""),
        ] {
            write(root.join(path), text);
        }

        let mut args = CompileArgs::default();
        args.manifest_path = Some(root.join("app/Cargo.toml"));
        let project = project::find(&args).unwrap();
        let compilation = Compilation::of_cli(&project, &args).unwrap();
        let watch = Watch::new(&project, root.join("app"), [root.join("settings.toml")]);
        Packages { folder, compilation, watch }
    }

    /// Builds, as `dev` does when the edits have ended. Returns whether the build has succeeded.
    fn build(&mut self) -> bool {
        self.watch.has_changed();
        self.watch.compile(&self.compilation).is_ok()
    }

    fn write(&self, path: &str, text: &str) {
        write(self.folder.path().join(path), text);
    }

    /// Writes a file, and returns whether the watch has noticed.
    #[track_caller]
    fn notices(&mut self, path: &str, text: &str) -> bool {
        assert!(!self.watch.has_changed(), "nothing was edited before {path}");
        self.write(path, text);
        self.watch.has_changed()
    }
}

fn write(path: PathBuf, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

#[test]
fn the_target_folder_of_a_path_dependency_is_not_watched() {
    for mark in ["CACHEDIR.TAG", ".rustc_info.json"] {
        let mut packages = Packages::new();
        assert!(!packages.notices(&format!("other/dep/target/{mark}"), ""), "{mark}");
        assert!(!packages.notices("other/dep/target/debug/output", ""), "{mark}");
        assert!(packages.notices("other/dep/notes.txt", ""));
    }
}

#[test]
fn the_included_files_are_watched() {
    let mut packages = Packages::new();
    packages.write("app/templates/mail.txt", "");
    assert!(packages.build());

    let included = ["app/templates", "app/missing.txt"].map(|path| packages.folder.path().join(path));
    packages.watch.include(included.into_iter());
    assert!(!packages.notices("app/templates/.mail.txt.swp", "edited"));
    for path in ["app/templates/mail.txt", "app/templates/new.txt", "app/missing.txt"] {
        assert!(packages.notices(path, "edited"), "{path}");
    }
}

#[test]
fn all_that_cargo_reads_is_watched_and_nothing_else() {
    let mut packages = Packages::new();
    packages.write("other/dep/build.rs", r#"fn main() { println!("cargo::rerun-if-changed=../schemas") }"#);
    packages.write("other/dep/src/lib.rs", r#"pub const MAIL: &str = include_str!("../../../mail.txt");"#);
    packages.write("other/schemas/deep/one.proto", "");
    packages.write("mail.txt", "");
    packages.write(".cargo/config.toml", "include = ['more.toml']");
    packages.write(".cargo/more.toml", "");
    assert!(packages.build());

    for path in ["app/notes.md", "other/dep/notes.md", "app/target/jointlambda-dev/app/locks/app.lock"] {
        assert!(!packages.notices(path, "edited"), "{path}");
    }
    for path in [
        "settings.toml",
        ".cargo/config.toml",
        ".cargo/more.toml",
        "app/.cargo/config.toml",
        "mail.txt",
        "app/Cargo.lock",
        "app/Cargo.toml",
        "app/build.rs",
        "other/Cargo.toml",
        "other/dep/Cargo.toml",
        "other/dep/src/lib.rs",
        "other/schemas/deep/one.proto",
        "other/schemas/deep/new.proto",
    ] {
        assert!(packages.notices(path, "edited"), "{path}");
    }

    fs::remove_file(packages.folder.path().join("other/schemas/deep/one.proto")).unwrap();
    assert!(packages.watch.has_changed());
}

#[test]
fn the_fix_of_a_failed_build_is_noticed_in_a_file_that_no_build_has_listed() {
    let mut packages = Packages::new();
    assert!(packages.build());

    packages.write("other/dep/src/lib.rs", "mod added;");
    packages.write("other/dep/src/added.rs", "broken");
    assert!(!packages.build());
    assert!(packages.notices("other/dep/src/added.rs", r#"const _: &str = include_str!("../mail.txt");"#));

    assert!(!packages.build());
    assert!(!packages.notices("app/dev.log", "error"));
    assert!(packages.notices("other/dep/mail.txt", ""));

    packages
        .write("other/dep/Cargo.toml", "[package]\nname = 'dep'\n[dependencies]\nnew.path = '../../new'\n");
    assert!(!packages.build());
    assert!(packages.notices("new/Cargo.toml", ""));
}

#[test]
fn an_edit_during_the_first_build_that_reads_a_file_is_not_lost() {
    let mut packages = Packages::new();
    packages.write("other/dep/src/lib.rs", r#"pub const MAIL: &str = include_str!("../../../mail.txt");"#);
    packages.write("mail.txt", "");

    // The script stands for a user who saves the file at that moment.
    let script = r#"fn main() { println!("cargo::rerun-if-changed=build.rs"); std::fs::write("../mail.txt", "edited").unwrap() }"#;
    packages.write("app/build.rs", script);
    assert!(packages.build());
    assert!(packages.watch.has_changed());

    assert!(packages.build());
    assert!(!packages.watch.has_changed());
}

#[test]
fn a_build_script_that_names_nothing_depends_on_its_package_and_may_write_there() {
    let mut packages = Packages::new();
    let script =
        r#"fn main() { std::fs::write("built", format!("{:?}", std::time::SystemTime::now())).unwrap() }"#;
    packages.write("app/build.rs", script);
    assert!(packages.build());

    packages.write("app/notes.md", "");
    assert!(packages.build());

    assert!(packages.notices("app/schemas/one.proto", ""));
}

#[test]
fn a_build_script_that_writes_a_file_and_fails_causes_no_endless_builds() {
    let mut packages = Packages::new();
    packages.write("app/build.rs", r#"fn main() { std::fs::write("built", "").unwrap(); panic!() }"#);
    assert!(!packages.build() && !packages.build());
    assert!(packages.notices("app/build.rs", MAIN));
}
