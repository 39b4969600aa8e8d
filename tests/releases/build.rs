//! Copies the guide, the examples and the shapes. Each workflow gets a lock file and a story, and each `every_fault`
//! becomes an `every_release`. Compiling them takes longest, so `JOINTLAMBDA_SAMPLE` leaves out whole files.

use std::{
    env,
    fmt::Write as _,
    fs, io,
    path::{Path, PathBuf},
};

/// Folders in which each file stands alone.
const FOLDERS: [&str; 6] =
    ["docs/start", "docs/write", "docs/run", "examples/basics/src/bin", "examples/samples/src", SHAPES];
const SHAPES: &str = "tests/shapes/src/groups";
/// The other examples need a database, a server or their data. The shapes in `mixed.rs` have their forms.
const LIBRARIES: [&str; 4] = ["cart", "chat", "iot-pipeline", "monte-carlo"];
/// Only their own tests run. Their functions need a database, Python, a server or a value from `provide`, or any crash may
/// interrupt them.
const WITHOUT_STORY: [&str; 6] = [
    "write_transactions",
    "write_python",
    "src_expense",
    "src_stock",
    "write_larger_projects",
    "write_idempotency",
];

fn main() -> io::Result<()> {
    let mut files =
        Vec::from(LIBRARIES.map(|name| PathBuf::from(format!("../../examples/{name}/src/lib.rs"))));
    for folder in FOLDERS {
        for entry in fs::read_dir(Path::new("../..").join(folder))? {
            files.extend(Some(entry?.path()).filter(|path| path.is_file() && !path.ends_with("lib.rs")));
        }
    }
    files.sort();

    let mut modules = Vec::new();
    for path in files {
        println!("cargo::rerun-if-changed={}", path.with_file_name("").display());
        modules.extend(module(&path)?);
    }

    let stride = number("JOINTLAMBDA_SAMPLE").clamp(1, modules.len());
    let sample: String =
        modules.into_iter().skip(number("JOINTLAMBDA_SEED") % stride).step_by(stride).collect();
    fs::write(Path::new(&env::var_os("OUT_DIR").unwrap_or_default()).join("copies.rs"), sample)
}

fn number(variable: &str) -> usize {
    println!("cargo::rerun-if-env-changed={variable}");
    env::var(variable).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// `None` if the file has no workflow.
fn module(path: &Path) -> io::Result<Option<String>> {
    let whole = path.with_extension("").to_string_lossy().replace("/src/lib", "").replace('-', "_");
    let parts = Vec::from_iter(whole.split('/'));
    let name = parts[parts.len() - 2..].join("_");

    let source = source_of(path)?.replace("every_fault", "every_release");
    let has_story = !whole.contains(SHAPES) && !WITHOUT_STORY.contains(&&*name);

    // Stories would disturb a test that counts effects in a `static`, so it gets a copy of its own.
    if has_story && source.lines().any(|line| line.trim().trim_start_matches("pub ").starts_with("static ")) {
        let without_tests = source.replace("#[test]", "").replace("#[tokio::test]", "");
        let copies = [copy(&name, &source, false), copy(&format!("{name}_stories"), &without_tests, true)];
        return Ok(copies.into_iter().collect());
    }
    Ok(copy(&name, &source, has_story))
}

fn copy(name: &str, source: &str, has_story: bool) -> Option<String> {
    let source = source.replace("crate::", &format!("crate::copies::{name}::"));
    let lines = Vec::from_iter(source.lines());
    let mut copy = String::new();
    let mut has_workflow = false;
    for (at, line) in lines.iter().enumerate() {
        let Some(keys) = line.trim().strip_prefix("#[workflow").filter(|rest| rest.starts_with([']', '(']))
        else {
            _ = writeln!(copy, "{line}");
            continue;
        };

        has_workflow = true;
        if has_story {
            copy += &story(&lines[at..]);
        }
        let lock = if keys.contains("lock = ") { "" } else { "lock = \"empty.lock\", " };
        let keys = keys.strip_prefix('(').unwrap_or(")]").split('"');
        let keys = Vec::from_iter(keys.map(|part| if part.ends_with(".lock") { "empty.lock" } else { part }));
        _ = writeln!(copy, "#[workflow({lock}{}", keys.join("\""));
    }
    has_workflow.then(|| format!("pub mod {name} {{\n{copy}}}\n"))
}

/// The Rust blocks of a page, or a file with its modules in place.
fn source_of(path: &Path) -> io::Result<String> {
    let text = fs::read_to_string(path)?;
    if path.extension().is_some_and(|extension| extension == "md") {
        return Ok(text.split("```").filter_map(|block| block.strip_prefix("rust\n")).collect());
    }

    let folder = if path.ends_with("lib.rs") { path.with_file_name("") } else { path.with_extension("") };
    let lines = text.lines().filter(|line| !line.starts_with("jointlambda::main!"));
    let inlined = lines.map(|line| match line.strip_suffix(';').and_then(|item| item.split_once("mod ")) {
        Some((visibility @ ("" | "pub " | "pub(crate) "), name)) => Ok(format!(
            "{visibility}mod {name} {{\n{}}}\n",
            source_of(&folder.join(name).with_extension("rs"))?
        )),
        _ => Ok(format!("{line}\n")),
    });
    inlined.collect()
}

/// The test of the workflow function that these lines begin with.
fn story(lines: &[&str]) -> String {
    let (name, _) = lines
        .iter()
        .find_map(|line| line.split_once("async fn ")?.1.split_once('('))
        .expect("a function follows");
    let of_type: String = name.split('_').map(|word| word[..1].to_uppercase() + &word[1..]).collect();
    format!("#[test] fn {name}_follows() {{ crate::with_made_up_input::<{of_type}>(); }}\n")
}
