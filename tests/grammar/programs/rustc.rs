//! Compiles files with the crates that this test was built with, and runs the programs.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::LazyLock,
    thread,
    time::{Duration, Instant},
};

use crate::grammar::Setting;

/// How the trouble of a program begins if it has timed out.
pub(crate) const NOT_ENDED: &str = "it has not ended";

/// An error of the compiler.
#[derive(Clone, Debug)]
pub(crate) struct Refusal {
    /// The line in the file.
    pub(crate) line: usize,
    pub(crate) message: String,
    /// All that the user reads.
    pub(crate) shown: String,
}

/// The output of a program.
pub(crate) struct Said {
    pub(crate) output: String,
    pub(crate) errors: String,
    /// How the program ended, if it failed.
    pub(crate) trouble: Option<String>,
}

/// The folder for generated files.
pub(crate) fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR"))
}

/// Runs a program to its end, for at most `longest`.
pub(crate) fn run(mut command: Command, name: &str, longest: Duration) -> Said {
    let path = |end: &str| folder().join(format!("{name}.{end}"));
    let file = |end: &str| File::create(path(end)).expect("cargo's folder for tests can be written");
    command.stdin(Stdio::null()).stdout(file("out")).stderr(file("err"));
    let mut child = command.spawn().expect("it starts");
    let begun = Instant::now();
    let trouble = loop {
        match child.try_wait().expect("it is a child of this process") {
            Some(status) if status.success() => break None,
            Some(status) => break Some(status.to_string()),
            None if begun.elapsed() > longest => {
                _ = child.kill();
                _ = child.wait();
                break Some(format!("{NOT_ENDED} after {} s", longest.as_secs()));
            }
            None => thread::sleep(Duration::from_millis(20)),
        }
    };
    let read = |end: &str| String::from_utf8_lossy(&fs::read(path(end)).unwrap_or_default()).into_owned();
    Said { output: read("out"), errors: read("err"), trouble }
}

/// The arguments with which rustc finds the latest build of the library that the programs use, and its dependencies.
/// `CRATES` names another folder of builds, with another version.
fn crates() -> &'static [String] {
    static ARGUMENTS: LazyLock<Vec<String>> = LazyLock::new(|| {
        // Cargo puts each build, like that of this test, into `build/PACKAGE/HASH/out`.
        let this = env::current_exe().expect("this test is a program");
        let own = this.ancestors().nth(4).expect("it is in cargo's folder");
        let builds = env::var_os("CRATES").map_or_else(|| own.to_owned(), PathBuf::from);
        let outputs: Vec<_> = entries(builds).flat_map(entries).map(|build| build.join("out")).collect();

        let ours = outputs.iter().cloned().flat_map(entries).filter(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.starts_with("libjointlambda_grammar-") && name.ends_with(".rlib")
        });
        let built = |path: &PathBuf| fs::metadata(path).and_then(|file| file.modified()).ok();
        let latest = ours.max_by_key(built).expect("this test depends on it");

        let dependencies = outputs.iter().map(|folder| format!("-Ldependency={}", folder.display()));
        dependencies.chain([format!("--extern=jointlambda_grammar={}", latest.display())]).collect()
    });
    &ARGUMENTS
}

/// What a folder holds, or nothing if it is missing.
fn entries(folder: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// What a compilation produces.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Emit {
    /// Errors only.
    Errors,
    /// A program.
    Program,
    /// The errors of clippy.
    Lints,
}

/// The lints of rustc that a guest's crate forbids.
const FORBIDDEN: [&str; 3] = ["unsafe_code", "unused_macros", "unused_must_use"];
/// Those that it denies. A crate cannot forbid them, because derive macros allow them.
const DENIED: [&str; 2] = ["unused_imports", "unused_qualifications"];
/// The lints of clippy that it forbids.
const FORBIDDEN_OF_CLIPPY: [&str; 8] = [
    "dbg_macro",
    "expect_used",
    "indexing_slicing",
    "needless_borrow",
    "panic",
    "todo",
    "unreachable",
    "unwrap_used",
];

/// The folder of a package that depends on jointlambda as `jl`.
fn renaming_package() -> &'static Path {
    static FOLDER: LazyLock<PathBuf> = LazyLock::new(|| {
        let package = folder().join("guest");
        let manifest = "[package]\nname = \"guest\"\nedition = \"2024\"\n[lib]\npath = \"lib.rs\"\n[workspace]\n\
                        [dependencies]\njl = { package = \"jointlambda\", version = \"0\" }\n";

        fs::create_dir_all(&package).expect("cargo's folder for tests can be written");
        fs::write(package.join("Cargo.toml"), manifest).expect("it was just made");
        fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/empty.lock"), package.join("empty.lock"))
            .expect("it is in the package");
        package
    });
    &FOLDER
}

/// Compiles `source`. Returns the errors. If rustc itself crashes, it fails without any.
pub(crate) fn compile(name: &str, source: &str, emit: Emit) -> Result<PathBuf, Vec<Refusal>> {
    compile_in(Setting::Usual, name, source, emit)
}

/// The same in any setting.
pub(crate) fn compile_in(
    setting: Setting,
    name: &str,
    source: &str,
    emit: Emit,
) -> Result<PathBuf, Vec<Refusal>> {
    let (file, program) = (folder().join(format!("{name}.rs")), folder().join(name));
    let source = match setting {
        Setting::Usual => source.to_owned(),
        Setting::Guest => source.replacen("extern crate self as jointlambda", "extern crate self as jl", 1),
    };
    fs::write(&file, source).expect("cargo's folder for tests can be written");

    let mut command = match emit {
        Emit::Lints => Command::new("clippy-driver"),
        Emit::Errors | Emit::Program => Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into())),
    };
    match (setting, emit) {
        (Setting::Usual, _) => command.args(["--cap-lints", "allow"]),
        (Setting::Guest, Emit::Lints) => {
            command.args(FORBIDDEN_OF_CLIPPY.map(|lint| format!("--forbid=clippy::{lint}")))
        }
        (Setting::Guest, _) => command
            .args(FORBIDDEN.map(|lint| format!("--forbid={lint}")))
            .args(DENIED.map(|lint| format!("--deny={lint}"))),
    };
    if setting == Setting::Guest {
        command.env("CARGO_MANIFEST_DIR", renaming_package()).env("CARGO", env!("CARGO"));
    }

    command
        .args(["--edition", "2024", "--error-format", "json", "--crate-type", "bin"])
        .args(["-C", "debuginfo=0", "-C", "opt-level=0", "-C", "codegen-units=1"])
        // Leaves out the checks in the standard library's unsafe code, which take long to compile.
        .args(["-C", "debug-assertions=off", "-C", "overflow-checks=on"])
        .args(crates())
        .arg(&file);
    match emit {
        Emit::Program => command.arg("-o").arg(&program),
        Emit::Errors | Emit::Lints => {
            command.args(["--emit", "metadata", "-o"]).arg(folder().join(format!("{name}.rmeta")))
        }
    };
    let said = run(command, name, Duration::from_secs(1200));
    if said.trouble.is_none() {
        return Ok(program);
    }
    Err(said.errors.lines().filter_map(|line| refusal(line, &file)).collect())
}

fn refusal(line: &str, file: &Path) -> Option<Refusal> {
    let said: serde_json::Value = serde_json::from_str(line).ok()?;
    if said["level"] != "error" {
        return None;
    }
    let at = said["spans"].as_array()?.iter().find_map(|span| place(span, file))?;
    let notes = said["children"].as_array()?.iter().filter_map(|note| note["message"].as_str());
    let message = [said["message"].as_str()?].into_iter().chain(notes).collect::<Vec<_>>().join("\n");
    Some(Refusal { line: at, message, shown: said["rendered"].as_str()?.to_owned() })
}

/// The line in the file, or the line that calls the macro.
fn place(span: &serde_json::Value, file: &Path) -> Option<usize> {
    if span.is_null() {
        return None;
    }
    if Path::new(span["file_name"].as_str()?) == file {
        return span["line_start"].as_u64().map(|line| line as usize);
    }
    place(&span["expansion"]["span"], file)
}

/// The code before the modules of the programs.
const HEAD: &str = "\
#![allow(warnings)]
extern crate self as jointlambda;
pub use jointlambda_grammar::jointlambda::*;
";

/// A file with the modules, and the line where each begins. `end` is the code after them.
pub(crate) fn file(modules: &[(usize, String)], end: &str) -> (String, BTreeMap<usize, Option<usize>>) {
    let (mut text, mut lines) = (HEAD.to_owned(), BTreeMap::new());
    let mut line = HEAD.lines().count() + 1;
    for (number, module) in modules {
        lines.insert(line, Some(*number));
        line += module.lines().count();
        text += module;
    }
    lines.insert(line, None);
    (text + end, lines)
}
