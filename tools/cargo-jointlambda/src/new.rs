//! `new`: creates a package that runs, has a test, and builds for its providers.

use std::{fmt::Write as _, fs, path::Path};

use jointlambda_text::shell_word;
use toml::Value;

use crate::{
    args::NewArgs,
    ignored::{self, IGNORE_FILE},
    origin::{Origin, checkout},
    platform::Provider,
    print, settings,
    trouble::Trouble,
};

const MANIFEST: &str = include_str!("new/manifest.template");
const LIBRARY: &str = include_str!("new/lib.template");
const CONCURRENCY: &str = "\
# How many calls a worker runs at once. This suits functions that mostly wait: lower it if yours compute, or need much memory.
concurrency = 512
";

/// Names that a crate cannot have here: Rust's own, and those of the dependencies.
const TAKEN: &str = "abstract alloc anyhow as async await become box break build const continue core crate deps do dyn else \
    enum examples extern false final fn for gen if impl in incremental jointlambda let loop macro match mod move mut \
    override priv proc_macro pub ref return self serde static std struct super test tracing trait true try type typeof \
    unsafe unsized use virtual where while yield";

/// Runs the command.
pub(crate) fn run(args: &NewArgs) -> Result<(), Trouble> {
    let directory = &args.directory;
    let name = name_of(directory)?;
    let mut providers = Vec::new();
    args.on
        .iter()
        .for_each(|&provider| providers.extend((!providers.contains(&provider)).then_some(provider)));
    let files = files(name, &providers, &origin(args)?.manifest_keys());
    if directory.exists() && !fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_none()) {
        return Err(
            Trouble::new(format!("{} exists already", directory.display())).hint("choose another name")
        );
    }
    for (path, text) in files {
        let path = directory.join(path);
        let written =
            fs::create_dir_all(path.parent().unwrap_or(directory)).and_then(|()| fs::write(&path, text));
        written.map_err(|error| Trouble::of(format!("write {}", path.display()), &error))?;
    }
    let mut next = format!(
        "Created `{name}`. The workflow is in src/lib.rs.\n\n  cd {}\n  cargo run -- run\n  cargo test\n",
        shell_word(&directory.to_string_lossy())
    );
    if providers.contains(&Provider::SERVER) {
        let database = database(name);
        _ = writeln!(next, "  createdb {database}");
        _ = writeln!(
            next,
            "  cargo run --features server -- run --target server --database postgres://$USER@localhost/{database}"
        );
    }
    let has_cloud = providers.iter().any(|provider| *provider != Provider::SERVER);
    print(&format!(
        "{next}  cargo jointlambda build{} --out deploy\n",
        if has_cloud { " --zigbuild" } else { "" }
    ))
}

/// The name of the package in a directory.
fn name_of(directory: &Path) -> Result<&str, Trouble> {
    let name = directory.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
    let hint = if !name.starts_with(|c: char| c.is_ascii_lowercase())
        || !name.chars().all(is_plain)
        || name.len() > 40
    {
        "write at most 40 lower-case letters, digits, `-` and `_`, and begin with a letter"
    } else if TAKEN.split_whitespace().any(|taken| taken == name.replace('-', "_")) {
        "Rust or a dependency has that name: choose another"
    } else if Provider::ALL.iter().any(|provider| name.ends_with(&format!("-{provider}"))) {
        "such a name is that of the binary for a provider: choose another ending"
    } else {
        return Ok(name);
    };
    Err(Trouble::new(format!("`{}` cannot be the name of a package", name.escape_debug())).hint(hint))
}

/// Where the package takes jointlambda from.
fn origin(args: &NewArgs) -> Result<Origin, Trouble> {
    let origin = match (&args.git, &args.path) {
        (Some(repository), _) => Ok(Origin::from_repository(repository)),
        (None, Some(path)) => checkout(path).map(Origin::Checkout),
        (None, None) => Origin::detect(),
    };
    origin
        .map_err(|trouble| trouble.hint("say where jointlambda comes from, with `--path DIR` or `--git URL`"))
}

fn database(name: &str) -> String {
    name.replace('-', "_")
}

/// The files of the package, by their paths.
fn files(name: &str, providers: &[Provider], source: &str) -> Vec<(String, String)> {
    let cloud = |provider: &Provider| provider.id().to_uppercase();
    let lines =
        |line: &dyn Fn(&Provider) -> String| providers.iter().map(line).collect::<Vec<_>>().join("\n");
    // Each program invokes the functions on the other clouds, so it needs all their features.
    let all = Value::from(providers.iter().map(|provider| provider.id()).collect::<Vec<_>>());
    let manifest = MANIFEST
        .replace("$FEATURES", &lines(&|provider| format!("{provider} = [\"jointlambda/{provider}\"]")))
        .replace(
            "$PROGRAMS",
            &lines(&|provider| format!("[[bin]]\nname = \"{name}-{provider}\"\nrequired-features = {all}\n")),
        )
        .replace("$NAME", name)
        .replace("$SOURCE", source);
    let declared = |provider: &Provider| {
        format!("    const {}: Cloud = Cloud::{provider}(\"{}\");", cloud(provider), provider.row().region)
    };
    let placed = ["$FIRST", "$SECOND", "$THIRD"].into_iter().zip(providers.iter().cycle());
    let library = placed.fold(LIBRARY.replace("$CLOUDS", &lines(&declared)), |text, (place, provider)| {
        text.replace(place, &cloud(provider))
    });

    let workflow = format!("{}::orders::Order", name.replace('-', "_"));
    let mut files = vec![
        ("Cargo.toml".to_owned(), manifest),
        (IGNORE_FILE.to_owned(), ignored::with_terraform("/target\n".to_owned())),
        ("orders.lock".to_owned(), String::new()),
        ("src/lib.rs".to_owned(), library),
        ("src/main.rs".to_owned(), format!("jointlambda::main!({workflow});\n")),
    ];
    for provider in providers {
        files.push((
            format!("src/bin/{name}-{provider}.rs"),
            format!("jointlambda::serve!({workflow}, {provider});\n"),
        ));
    }
    let mut text = "deltas = true\n".to_owned();
    if providers.contains(&Provider::SERVER) {
        let (cloud, database) = (cloud(&Provider::SERVER), database(name));
        text.push_str(CONCURRENCY);
        _ = writeln!(text, "\n[clouds.{cloud}]\ndatabase = \"postgres://jl_run@localhost/{database}\"");
    }
    files.push((settings::FILE.to_owned(), text));
    files
}
