//! Tests the dependencies: which crates a function's binary contains, and which crates and modules may import
//! which.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use proc_macro2::{TokenStream, TokenTree};
use syn::{Item, UseTree, Visibility, visit::Visit};

pub(crate) fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The output of `cargo tree` for a package: a line for each crate, with its features.
fn tree(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--prefix", "none", "--format", "{p} [{f}]"])
        // Functions and the heavy suites are built for Linux.
        .args(["--target", "x86_64-unknown-linux-gnu"])
        .args(arguments)
        .current_dir(workspace())
        .output()
        .expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("it is text")
}

#[test]
fn a_function_program_has_neither_the_command_nor_embedded_clouds_nor_a_test_hook() {
    for provider in ["aws", "aliyun", "server"] {
        let of_program = ["--package", "monte-carlo", "--no-default-features", "--features", provider];
        let tree = tree(&[&of_program[..], &["--edges", "normal"]].concat());
        let line = |name: &str| tree.lines().find(|line| line.split(' ').next() == Some(name));
        for left_out in [
            "axum",
            "clap",
            "console",
            "indicatif",
            "redb",
            "jointlambda-cli",
            "jointlambda-graph",
            "jointlambda-local",
            "jointlambda-page",
            "jointlambda-plan",
            "jointlambda-testing",
            "jointlambda-testkit",
            "jointlambda-trace",
            "maud",
        ] {
            // The program of a server has a command line of its own.
            if (provider, left_out) != ("server", "clap") {
                assert_eq!(line(left_out), None, "{provider}");
            }
        }
        let runtime = line("jointlambda-runtime").expect("it is what runs");
        assert!(!runtime.contains("testing"), "{provider}: {runtime}");
    }
}

#[test]
fn all_suites_share_one_build() {
    let builds = |selection: &[&str]| -> BTreeSet<_> {
        tree(selection).lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    };
    // More packages only add features. So the least and the largest selection stand for all between them.
    let all = builds(&["--workspace", "--features", "inference-tests/models"]);
    let shared = ["--package", "jointlambda-test-features"];
    for selection in [&shared[..], &[&shared[..], &["--package", "jointlambda-cloud-tests"]].concat()] {
        let mut twice = builds(selection);
        assert!(twice.iter().any(|build| build.starts_with("jointlambda-runtime ")));
        // The facade has the SDKs, and the examples have their models, only in the suites that need them.
        twice.retain(|build| {
            !all.contains(build) && !build.starts_with("jointlambda v") && !build.contains("/examples/")
        });
        let name = |build: &str| build.split(" [").next().map(str::to_owned);
        let wanted = all.iter().filter(|build| twice.iter().any(|other| name(other) == name(build)));
        assert!(
            twice.is_empty(),
            "turn these on in tests/features/Cargo.toml: {:#?}",
            Vec::from_iter(wanted)
        );
    }
}

/// The workspace's packages, as `cargo metadata` describes them.
pub(crate) fn packages() -> Vec<serde_json::Value> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--locked", "--format-version", "1"]).current_dir(workspace());
    let metadata: serde_json::Value = serde_json::from_slice(&cargo.output().unwrap().stdout).unwrap();
    metadata["packages"].as_array().unwrap().clone()
}

fn published() -> impl Iterator<Item = serde_json::Value> {
    // `publish` is a list of registries, or null for all of them.
    packages().into_iter().filter(|package| package["publish"].is_null())
}

#[test]
fn a_library_gets_a_test_executable_only_if_it_has_tests() {
    for package in packages() {
        let is_library = |target: &&serde_json::Value| target["kind"][0] == "lib";
        let Some(library) = package["targets"].as_array().unwrap().iter().find(is_library) else { continue };
        let mut all = Vec::new();
        let folder = Path::new(library["src_path"].as_str().unwrap()).parent().unwrap();
        files(folder, &mut all);
        all.retain(|file| !file.starts_with(folder.join("bin")));
        let has_tests = all.iter().any(|file| fs::read_to_string(file).unwrap().contains("#[cfg(test)]"));
        assert_eq!(library["test"], has_tests, "correct `test` in the `[lib]` of {}", package["name"]);

        let has_doctests = all.iter().any(|file| has_doctest(&fs::read_to_string(file).unwrap()));
        assert!(
            library["doctest"] == true || !has_doctests,
            "the doctests of {} do not run",
            package["name"]
        );
    }
}

fn has_doctest(source: &str) -> bool {
    let comments = source.lines().filter_map(|line| line.trim().strip_prefix("//")?.strip_prefix(['/', '!']));
    let mut languages = comments.filter_map(|line| line.trim().strip_prefix("```")).step_by(2);
    languages.any(|language| ["", "rust", "no_run", "compile_fail", "should_panic"].contains(&language))
}

#[test]
fn crates_depend_only_on_lower_layers() {
    let page = fs::read_to_string(workspace().join("ARCHITECTURE.md")).unwrap();
    let (_, section) = page.split_once("\n## Layers\n").unwrap();
    let layers: Vec<_> = section.lines().skip_while(|line| !line.starts_with('|')).collect();
    let layer_of = |name: &str| {
        let mut rows = layers.iter().take_while(|line| line.starts_with('|'));
        rows.position(|row| {
            let short = name.strip_prefix("jointlambda-").unwrap_or(name);
            row.contains(&format!("`{short}`"))
        })
    };
    for package in published() {
        let name = package["name"].as_str().unwrap();
        let layer = layer_of(name).unwrap_or_else(|| panic!("`{name}` is in no layer of ARCHITECTURE.md"));
        for needed in package["dependencies"].as_array().unwrap() {
            if needed["path"].is_string() && needed["kind"].is_null() {
                let other = needed["name"].as_str().unwrap();
                assert!(
                    layer_of(other) < Some(layer),
                    "`{name}` depends on `{other}`, which is not below it"
                );
            }
        }
    }
}

#[test]
fn published_crates_have_what_a_registry_shows() {
    for package in published() {
        for key in ["description", "readme", "license", "keywords", "categories"] {
            let is_empty = package[key].is_null() || package[key].as_array().is_some_and(Vec::is_empty);
            assert!(!is_empty, "{} has no `{key}`", package["name"]);
        }
    }
}

/// The modules of the same crate that a file uses, by `use` and in paths.
#[derive(Default)]
struct Named(BTreeSet<String>);

impl<'a> Visit<'a> for Named {
    fn visit_item(&mut self, item: &'a Item) {
        let is_for_tests = matches!(item, Item::Mod(module) if module.ident == "tests");
        if !is_for_tests {
            syn::visit::visit_item(self, item);
        }
    }

    fn visit_item_use(&mut self, item: &'a syn::ItemUse) {
        let UseTree::Path(path) = &item.tree else { return };
        if path.ident == "crate" {
            self.first_of(&path.tree);
        }
    }

    fn visit_path(&mut self, path: &'a syn::Path) {
        let mut segments = path.segments.iter().map(|segment| segment.ident.to_string());
        if segments.next().is_some_and(|first| first == "crate") {
            self.0.extend(segments.next());
        }
        syn::visit::visit_path(self, path);
    }
}

impl Named {
    fn first_of(&mut self, tree: &UseTree) {
        match tree {
            UseTree::Path(path) => drop(self.0.insert(path.ident.to_string())),
            UseTree::Name(name) => drop(self.0.insert(name.ident.to_string())),
            UseTree::Rename(rename) => drop(self.0.insert(rename.ident.to_string())),
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.first_of(tree)),
            UseTree::Glob(_) => {}
        }
    }
}

/// All Rust files below a folder.
pub(crate) fn files(folder: &Path, into: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("it is a folder").flatten() {
        let (path, name) = (entry.path(), entry.file_name());
        if path.is_dir() {
            if name != "target" && !name.to_string_lossy().starts_with('.') {
                files(&path, into);
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            into.push(path);
        }
    }
}

const TOOL: &str = "tools/cargo-jointlambda/src";

#[test]
fn modules_import_only_from_lower_layers() {
    for source in ["jointlambda-runtime/src", "clouds/server/src", TOOL] {
        check_layers(&workspace().join(source));
    }
}

fn check_layers(source: &Path) {
    let root = fs::read_to_string(source.join("lib.rs")).unwrap();
    let layer_of =
        |module: &str| root.split("\n\n").position(|group| group.contains(&format!("mod {module};")));
    let is_root = |file: &Path| ["lib.rs", "main.rs"].iter().any(|root| file == source.join(root));
    let mut all = Vec::new();
    files(source, &mut all);
    for file in all.iter().filter(|file| !is_for_tests(file) && !is_root(file)) {
        let inside = file.strip_prefix(source).expect("it is in there").with_extension("");
        let module = inside.components().next().expect("it has a name").as_os_str().to_string_lossy();
        let own = layer_of(&module).expect("lib.rs declares it");
        let mut named = Named::default();
        named.visit_file(&syn::parse_file(&fs::read_to_string(file).unwrap()).unwrap());
        for other in named.0 {
            // A name that lib.rs only re-exports would hide its layer.
            assert!(
                layer_of(&other).is_some_and(|other| other <= own),
                "{} imports `{other}`",
                file.display()
            );
        }
    }
}

#[test]
fn only_the_import_of_old_records_parses_a_generated_document() {
    const DOCUMENTS: [&str; 6] =
        ["MODULE_FILE", "main.tf.json", "OF_COMMAND", "OF_FUNCTIONS", "OF_ROLE", "-policy.json"];

    let source = workspace().join(TOOL);
    let mut all = Vec::new();
    files(&source, &mut all);

    let parses_document = |file: &&PathBuf| {
        let text = fs::read_to_string(file).unwrap();
        let code = text.split("#[cfg(test)]\nmod tests").next().unwrap();
        let lines = Vec::from_iter(code.lines().filter(|line| !line.trim_start().starts_with("//")));
        let has_any = |words: &[&str]| lines.iter().any(|line| words.iter().any(|word| line.contains(word)));

        // Other modules parse what programs and Terraform print. `render` has no such input.
        has_any(&["from_str", "from_slice", "from_reader", "parse::<Value>"])
            && has_any(&["serde_json"])
            && (has_any(&DOCUMENTS) || file.starts_with(source.join("render")))
    };
    let parsers = Vec::from_iter(all.iter().filter(|file| !is_for_tests(file)).filter(parses_document));

    assert_eq!(parsers, [&source.join("deployment/import.rs")]);
}

const PROTOCOL: &str = "jointlambda-runtime/src/protocol";

/// The tokens of a file's code, without its comments, its literals and the tests at its end.
fn tokens_of(file: &Path) -> Vec<String> {
    fn flatten(tokens: TokenStream, into: &mut Vec<String>) {
        for token in tokens {
            match token {
                TokenTree::Group(group) => flatten(group.stream(), into),
                TokenTree::Literal(_) => {}
                other => into.push(other.to_string()),
            }
        }
    }

    let source = fs::read_to_string(file).unwrap();
    let mut tokens = Vec::new();
    flatten(source.split("#[cfg(test)]").next().unwrap().parse().unwrap(), &mut tokens);
    tokens
}

fn items_of(file: &Path) -> Vec<Item> {
    syn::parse_file(&fs::read_to_string(file).unwrap()).unwrap().items
}

/// The files of the plain protocol, and those of its extensions.
fn protocol_files() -> (Vec<PathBuf>, Vec<PathBuf>) {
    let folder = workspace().join(PROTOCOL);
    let mut all = Vec::new();
    files(&folder, &mut all);
    all.into_iter().partition(|file| !file.starts_with(folder.join("extensions")))
}

/// The names of the optional features. Each has a module behind the door.
fn features() -> BTreeSet<String> {
    let door = items_of(&workspace().join(PROTOCOL).join("extensions/mod.rs"));
    let names: BTreeSet<_> = door
        .iter()
        .filter_map(|item| if let Item::Mod(module) = item { Some(module.ident.to_string()) } else { None })
        .collect();

    assert!(["batch", "retry", "waits"].iter().all(|name| names.contains(*name)), "{names:?}");
    names
}

#[test]
fn the_plain_protocol_names_no_optional_feature() {
    let features = features();
    let folder = workspace().join(PROTOCOL);

    for file in protocol_files().0 {
        // A file further down may describe a feature's data, such as the transaction of a start, but has no path to it.
        let is_plain = file.parent() == Some(&folder);
        let tokens = tokens_of(&file);

        for (at, token) in tokens.iter().enumerate().filter(|(_, token)| features.contains(*token)) {
            let is_path = tokens[at + 1..].starts_with(&[":".into(), ":".into()])
                || tokens[..at].ends_with(&[":".into(), ":".into()]);
            // An execution has a field `delivery`, with what the platform says about its event.
            let is_field = token == "delivery";
            assert!(
                !is_path && (!is_plain || is_field),
                "{} names `{token}`: call a function of extensions/mod.rs instead",
                file.display()
            );
        }
    }
}

#[test]
fn no_feature_has_a_way_around_the_door() {
    let (plain, extensions) = protocol_files();
    let types_of = |file: &PathBuf| {
        items_of(file).into_iter().filter_map(|item| match item {
            Item::Struct(item) => Some(item.ident),
            Item::Enum(item) => Some(item.ident),
            _ => None,
        })
    };
    let all_plain_types: BTreeSet<_> = plain.iter().flat_map(types_of).collect();

    for file in extensions {
        // A feature may have a type of its own with the same name.
        let plain_types = &all_plain_types - &types_of(&file).collect();

        for item in items_of(&file) {
            match item {
                // The protocol could call such a method without naming its feature.
                Item::Impl(block) if block.trait_.is_none() => {
                    let syn::Type::Path(of) = &*block.self_ty else { continue };
                    let name = &of.path.segments.last().unwrap().ident;
                    assert!(!plain_types.contains(name), "{} adds methods to `{name}`", file.display());
                }
                Item::Use(import) if file.ends_with("extensions/mod.rs") => {
                    assert!(
                        matches!(import.vis, Visibility::Inherited),
                        "the door must not re-export a feature"
                    );
                }
                _ => {}
            }
        }
    }
}

#[test]
fn an_optional_feature_has_one_place() {
    let features = features();
    let (plain, extensions) = protocol_files();
    let behind_door = workspace().join(PROTOCOL).join("extensions");

    // A file that is named after a feature is that feature's module. The layers below the protocol only have its data.
    let mut handler = Vec::new();
    files(&workspace().join("jointlambda-runtime/src/handler"), &mut handler);
    for file in [plain, extensions, handler].concat() {
        let name = file.file_stem().unwrap().to_str().unwrap();
        let is_elsewhere = features.contains(name) && file.parent() != Some(&behind_door);
        assert!(!is_elsewhere, "{} belongs in extensions/{name}", file.display());
    }
}

/// Whether a file contains only tests.
pub(crate) fn is_for_tests(file: &Path) -> bool {
    let inside = file.strip_prefix(workspace()).expect("it is in there");
    inside.iter().any(|part| part.to_string_lossy().trim_end_matches(".rs").ends_with("tests"))
}
