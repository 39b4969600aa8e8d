//! Measures how much longer `cargo check` takes because a workflow is in `#[workflow_mod]`.
//!
//! Writes two packages with the same functions and the same workflow function: one with the macro, one as
//! plain Rust. Then it changes the source of each in several ways, and times `cargo check`.

use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitCode, Stdio},
    time::{Duration, Instant},
};

const HELP: &str = "\
How much longer a crate takes to check because its workflow is in `#[workflow_mod]`.

Usage: compile-time [--functions N] [--calls N] [--runs N] [--block] [--imported] [--keep DIR]

  --functions N  functions to declare (100)
  --calls N      calls in the workflow function (300)
  --runs N       times to check each package after each kind of change (7)
  --block        use `workflow! { … }` instead of `#[workflow_mod]`
  --imported     compare a workflow that imports its functions with one that declares them
  --keep DIR     write the packages there and keep them; without it, under the system's
                 temporary directory, and they are removed afterwards";

struct Options {
    functions: usize,
    calls: usize,
    runs: usize,
    is_block: bool,
    imports: bool,
    keep: Option<PathBuf>,
}

fn options() -> Result<Option<Options>, String> {
    let mut options =
        Options { functions: 100, calls: 300, runs: 7, is_block: false, imports: false, keep: None };
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        if arg == "--help" || arg == "-h" {
            return Ok(None);
        }
        if arg == "--block" {
            options.is_block = true;
            continue;
        }
        if arg == "--imported" {
            options.imports = true;
            continue;
        }
        let value = args.next().ok_or(format!("`{arg}` needs a value"))?;
        let number = || value.parse::<usize>().map_err(|_| format!("`{value}` is not a number"));
        match arg.as_str() {
            "--functions" => options.functions = number()?.max(2),
            "--calls" => options.calls = number()?,
            "--runs" => options.runs = number()?.max(1),
            "--keep" => options.keep = Some(PathBuf::from(&value)),
            _ => return Err(format!("unknown option `{arg}`: see `--help`")),
        }
    }
    Ok(Some(options))
}

fn main() -> ExitCode {
    match options().and_then(|options| options.map(|options| measure(&options)).transpose()) {
        Ok(Some(())) => ExitCode::SUCCESS,
        Ok(None) => {
            println!("{HELP}");
            ExitCode::SUCCESS
        }
        Err(message) => {
            eprintln!("error: {message}");
            ExitCode::FAILURE
        }
    }
}

fn measure(options: &Options) -> Result<(), String> {
    let root = options.keep.clone().unwrap_or_else(|| {
        std::env::temp_dir().join(format!("jointlambda-compile-time-{}", std::process::id()))
    });
    let source = source(options);
    let declared = ("with_macro", with_macro(&source, options.is_block));
    let (packages, columns) = match options.imports {
        true => ([declared, ("imported", imported(&source))], "declared | imported"),
        false => ([("plain", plain(&source)), declared], "plain | with the macro"),
    };

    let mut dirs = Vec::new();
    for (name, text) in &packages {
        dirs.push(write(&root, name, text).map_err(|error| format!("failed to write {name}: {error}"))?);
    }
    for dir in &dirs {
        check(&root, dir)?; // builds the dependencies
    }
    println!("{} functions, {} calls, medians of {} runs\n", options.functions, source.calls, options.runs);
    println!("| `cargo check` | {columns} | ratio |\n|---|---|---|---|");
    for change in [Change::Touch, Change::Function, Change::Workflow, Change::NoCache] {
        let mut times = [Vec::new(), Vec::new()];
        // In turns, so that a busy moment of the machine affects both.
        for run in 0..options.runs {
            for (dir, times) in dirs.iter().zip(&mut times) {
                change
                    .make(&root, dir, run)
                    .map_err(|error| format!("failed to change the source: {error}"))?;
                times.push(check(&root, dir)?);
            }
        }
        let [base, other] = times.map(|mut times| {
            times.sort();
            times[times.len() / 2]
        });
        let ratio = other.as_secs_f64() / base.as_secs_f64();
        println!("| {} | {} ms | {} ms | {ratio:.2} |", change.name(), base.as_millis(), other.as_millis());
    }
    if options.keep.is_none() {
        _ = fs::remove_dir_all(&root);
    }
    Ok(())
}

/// What happens to a package before it is checked.
#[derive(Clone, Copy)]
enum Change {
    Touch,
    Function,
    Workflow,
    NoCache,
}

impl Change {
    fn name(self) -> &'static str {
        match self {
            Change::Touch => "after a save without a change",
            Change::Function => "after an edit of a function",
            Change::Workflow => "after an edit of the workflow function",
            Change::NoCache => "without rustc's cache",
        }
    }

    fn make(self, root: &Path, dir: &Path, run: usize) -> std::io::Result<()> {
        let file = dir.join("src/lib.rs");
        let mut text = fs::read_to_string(&file)?;
        let mut add_term = |to: &str| {
            let at = text.find(to).expect("the source has this code") + to.len();
            text.insert_str(at, &format!(" + {run}"));
        };
        match self {
            Change::Touch => {}
            Change::Function => add_term("Ok(Item { number: number"),
            Change::Workflow => add_term("    Ok(Item { number: x.number"),
            // There is no such folder if incremental compilation is off.
            Change::NoCache => _ = fs::remove_dir_all(root.join("target/debug/incremental")),
        }
        fs::write(file, text)
    }
}

/// Times `cargo check`.
fn check(root: &Path, dir: &Path) -> Result<Duration, String> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let begin = Instant::now();
    let output = Command::new(cargo)
        .args(["check", "--quiet", "--offline"])
        .current_dir(dir)
        .env("CARGO_TARGET_DIR", root.join("target"))
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("failed to start cargo: {error}"))?;
    let time = begin.elapsed();
    if !output.status.success() {
        return Err(format!("the package does not check:\n{}", String::from_utf8_lossy(&output.stderr)));
    }
    Ok(time)
}

fn write(root: &Path, name: &str, text: &str) -> std::io::Result<PathBuf> {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize()?;
    let dir = root.join(name);
    fs::create_dir_all(dir.join("src"))?;
    let manifest = format!(
        "[package]\nname = \"{name}\"\nversion = \"0.0.0\"\nedition = \"2024\"\n\n[dependencies]\n\
         jointlambda = {{ path = {workspace:?} }}\nserde = {{ version = \"1\", features = [\"derive\"] }}\n\n[workspace]\n"
    );
    fs::write(dir.join("Cargo.toml"), manifest)?;
    fs::copy(workspace.join("Cargo.lock"), dir.join("Cargo.lock"))?;
    fs::write(dir.join("src/lib.rs"), text)?;
    Ok(dir)
}

struct Source {
    /// The functions, without their attributes.
    functions: Vec<String>,
    body: String,
    calls: usize,
}

fn source(options: &Options) -> Source {
    let functions = (0..options.functions).map(function).collect();
    let (mut body, mut calls, mut block) = (String::new(), 0, 0);
    while calls < options.calls {
        let mut call = || {
            calls += 1;
            (calls - 1) % options.functions
        };
        let (a, b, c) = (call(), call(), call());
        _ = match block % 5 {
            0 => write!(
                body,
                "    let x = step{a}(x).await?;\n    let x = step{b}(x).await?;\n    let x = step{c}(x).await?;\n"
            ),
            1 => write!(
                body,
                "    let list = try_fan_out(0..x.number % 4, async |i| {{\n        \
                 let y = step{a}(Item {{ number: i, text: x.text.clone() }}).await?;\n        \
                 let y = step{b}(y).await?;\n        step{c}(y).await\n    }})\n    .await?;\n    \
                 let x = Item {{ number: list.iter().map(|y| y.number).sum(), text: x.text }};\n"
            ),
            2 => write!(
                body,
                "    let x = if x.number > 10 {{\n        step{a}(x).await?\n    }} else if x.number > 5 {{\n        \
                 step{b}(x).await?\n    }} else {{\n        let y = step{c}(x).await?;\n        \
                 Item {{ number: y.number + 1, ..y }}\n    }};\n"
            ),
            3 => write!(
                body,
                "    let mut x = x;\n    for round in 0..3 {{\n        let y = step{a}(x.clone()).await?;\n        \
                 if y.number > 1000 {{\n            break;\n        }}\n        \
                 x = match step{b}(y).await {{\n            Ok(y) => y,\n            \
                 Err(error) => step{c}(Item {{ number: round, text: error.to_string() }}).await?,\n        }};\n    }}\n"
            ),
            _ => write!(
                body,
                "    let (p, q, r) = try_join!(step{a}(x.clone()), step{b}(x.clone()), async {{\n        \
                 let y = step{c}(x).await?;\n        Ok(y)\n    }})?;\n    \
                 let x = Item {{ number: p.number + q.number, text: format!(\"{{}}{{}}\", q.text, r.text) }};\n"
            ),
        };
        block += 1;
    }
    body.push_str("    Ok(Item { number: x.number, ..x })\n");
    Source { functions, body, calls }
}

fn function(i: usize) -> String {
    format!(
        "async fn step{i}(item: Item) -> Result<Item> {{\n    let Item {{ number, text }} = item;\n    \
         let parts: Vec<&str> = text.split(' ').filter(|part| !part.is_empty()).collect();\n    \
         if parts.len() > {i} + 100 {{\n        return Err(Error::new(format!(\"{{}} parts\", parts.len())));\n    }}\n    \
         let text = parts.iter().rev().map(|part| part.to_uppercase()).collect::<Vec<_>>().join(\" \");\n    \
         Ok(Item {{ number: number + {i}, text }})\n}}\n"
    )
}

const ITEM: &str = "#[derive(Clone, Debug, Serialize, Deserialize)]\npub struct Item {\n    number: u64,\n    text: String,\n}\n\n";
const CLOUD: &str = "const AWS: Cloud = Cloud::aws(\"ap-northeast-1\");\n\n";
const RUN: &str = "pub async fn run(x: Item) -> Result<Item>";
const USE: &str = "use jointlambda::prelude::*;\n\n";

fn plain(source: &Source) -> String {
    let (body, functions) = (&source.body, source.functions.join("\n"));
    format!("pub mod steps {{\n{USE}{ITEM}{RUN} {{\n{body}}}\n\n{functions}}}\n")
}

fn with_macro(source: &Source, is_block: bool) -> String {
    let functions: Vec<_> =
        source.functions.iter().map(|function| format!("#[function]\n{function}")).collect();
    let (body, functions) = (&source.body, functions.join("\n"));
    let items = format!("{CLOUD}#[workflow]\n{RUN} {{\n{body}}}\n\n{functions}");
    match is_block {
        true => format!("pub mod steps {{\n{USE}{ITEM}jointlambda::workflow! {{\n{items}}}\n}}\n"),
        false => format!("#[jointlambda::workflow_mod]\npub mod steps {{\n{USE}{ITEM}{items}}}\n"),
    }
}

fn imported(source: &Source) -> String {
    let functions: Vec<_> =
        source.functions.iter().map(|function| format!("#[function]\npub {function}")).collect();
    let item = ITEM.replace("    number", "    pub number").replace("    text", "    pub text");
    let library = format!("pub mod library {{\n{USE}{item}{}}}\n", functions.join("\n"));

    let body = &source.body;
    format!(
        "#[jointlambda::workflow_mod]\npub mod steps {{\n{USE}use super::library::*;\n\n{CLOUD}#[workflow]\n{RUN} {{\n{body}}}\n}}\n\n{library}"
    )
}
