//! Tests the structure of the repository: which crates a function program contains, which modules may import
//! which, and how long a file may be.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use syn::{Item, UseTree, visit::Visit};

/// The longest file, in lines.
const LONGEST: usize = 500;

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The output of `cargo tree` for a package: a line for each crate.
fn tree(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--prefix", "none", "--edges", "normal"])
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
        let tree = tree(&[&of_program[..], &["--format", "{p} [{f}]"]].concat());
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
            "jointlambda-web",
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
fn the_facade_lists_its_few_names() {
    fn names(tree: &UseTree) -> usize {
        match tree {
            UseTree::Path(path) => names(&path.tree),
            UseTree::Group(group) => group.items.iter().map(names).sum(),
            UseTree::Name(_) | UseTree::Rename(_) => 1,
            UseTree::Glob(_) => panic!("with `*`, each new item of another crate would become public"),
        }
    }
    let file = syn::parse_file(&fs::read_to_string(workspace().join("src/lib.rs")).unwrap()).unwrap();
    let exported = file.items.iter().map(|item| match item {
        Item::Use(used) if matches!(used.vis, syn::Visibility::Public(_)) => names(&used.tree),
        _ => 0,
    });
    let exported: usize = exported.sum();
    assert!((20..=28).contains(&exported), "{exported} names");
}

#[test]
fn imports_between_crates_go_down() {
    /// The layers. A crate may only depend on crates in the layers before its own.
    const LAYERS: [&[&str]; 9] = [
        &["aliyun-wire", "jointlambda-providers", "jointlambda-text"],
        &["aliyun-emulator", "jointlambda-macros", "jointlambda-runtime", "jointlambda-settings"],
        &[
            "cargo-jointlambda",
            "jointlambda-deploy",
            "jointlambda-graph",
            "jointlambda-local",
            "jointlambda-plan",
            "jointlambda-testkit",
            "jointlambda-trace",
        ],
        &["jointlambda-page", "jointlambda-remote", "jointlambda-testing"],
        &["jointlambda-web"],
        &["jointlambda-aliyun", "jointlambda-aws", "jointlambda-cli", "jointlambda-server"],
        &["jointlambda"],
        &["jointlambda-cloud-tests"],
        &["jointlambda-bench"],
    ];
    let layer_of = |name: &str| LAYERS.iter().position(|layer| layer.contains(&name));
    for folder in ["../clouds", "../tools"] {
        for entry in fs::read_dir(folder).unwrap() {
            let manifest = fs::read_to_string(entry.unwrap().path().join("Cargo.toml")).unwrap();
            let name = manifest.lines().find_map(|line| line.strip_prefix("name = ")).unwrap();
            assert!(layer_of(name.trim_matches('"')).is_some(), "{name} is in no layer");
        }
    }
    for (index, layer) in LAYERS.iter().enumerate() {
        for name in *layer {
            for other in tree(&["--package", name, "--all-features", "--depth", "1"]).lines().skip(1) {
                let other = other.split(' ').next().unwrap_or_default();
                let above = layer_of(other).is_some_and(|of_other| of_other >= index);
                assert!(!above, "`{name}` depends on `{other}`, which is not below it");
            }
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
fn files(folder: &Path, into: &mut Vec<PathBuf>) {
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

#[test]
fn no_module_of_the_protocol_imports_one_that_imports_it() {
    let source = workspace().join("jointlambda-runtime/src");
    let mut all = Vec::new();
    files(&source, &mut all);
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for file in all {
        let inside = file.strip_prefix(&source).expect("it is in there").with_extension("");
        let module = inside.components().next().expect("it has a name").as_os_str().to_string_lossy();
        if module == "lib" || inside.ends_with("tests") {
            continue;
        }
        let parsed = syn::parse_file(&fs::read_to_string(&file).expect("it is text")).expect("it is Rust");
        let mut named = Named::default();
        named.visit_file(&parsed);
        imports.entry(module.into_owned()).or_default().extend(named.0);
    }
    assert!(imports.len() > 30, "{}", imports.len());
    // Removes modules that import none of the remaining ones. Only cycles are left over.
    while let Some(done) = imports
        .iter()
        .find(|(module, named)| !named.iter().any(|other| other != *module && imports.contains_key(other)))
        .map(|(module, _)| module.clone())
    {
        imports.remove(&done);
    }
    for (module, named) in &mut imports {
        named.retain(|other| other != module);
    }
    assert!(imports.is_empty(), "these import each other, or one that does: {imports:#?}");
}

#[test]
fn what_is_to_be_pure_touches_nothing_outside() {
    let mut all = Vec::new();
    for name in [
        "clouds/aliyun-wire",
        "clouds/providers",
        "clouds/settings",
        "jointlambda-macros",
        "tools/graph",
        "tools/page",
        "tools/plan",
        "tools/trace",
    ] {
        files(&workspace().join(name).join("src"), &mut all);
    }
    all.retain(|file| !is_for_tests(file));
    assert!(all.len() > 50, "{}", all.len());
    for file in all {
        let text = fs::read_to_string(&file).expect("it is text");
        let outside =
            ["std::env", "std::fs", "std::io", "std::process", "Instant", "SystemTime", "TcpStream"];
        for name in outside {
            assert!(!text.contains(name), "{} uses {name}", file.display());
        }
    }
}

/// Whether a file contains only tests.
fn is_for_tests(file: &Path) -> bool {
    let inside = file.strip_prefix(workspace()).expect("it is in there");
    inside.iter().any(|part| part.to_string_lossy().trim_end_matches(".rs").ends_with("tests"))
}

/// Finds the constants of providers in code.
#[derive(Default)]
struct Providers(Vec<String>);

impl<'a> Visit<'a> for Providers {
    fn visit_item(&mut self, item: &'a Item) {
        if !matches!(item, Item::Mod(module) if module.ident == "tests") {
            syn::visit::visit_item(self, item);
        }
    }

    fn visit_path(&mut self, path: &'a syn::Path) {
        let names: Vec<_> = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        if let [.., of, name] = &names[..]
            && of == "Provider"
            && name != "ALL"
            && name.chars().all(char::is_uppercase)
        {
            self.0.push(name.clone());
        }
        syn::visit::visit_path(self, path);
    }
}

#[test]
fn a_provider_is_known_by_its_row_alone() {
    let mut all = Vec::new();
    for name in [
        "clouds/deploy",
        "clouds/local",
        "clouds/remote",
        "clouds/settings",
        "jointlambda-macros",
        "jointlambda-runtime",
        "tools/cli",
        "tools/graph",
        "tools/page",
        "tools/plan",
        "tools/testing",
        "tools/testkit",
        "tools/text",
        "tools/trace",
        "tools/web",
    ] {
        files(&workspace().join(name).join("src"), &mut all);
    }
    // The embedded clouds have a constructor for each provider, for tests.
    all.retain(|file| !is_for_tests(file) && !file.ends_with("clouds/local/src/config.rs"));
    assert!(all.len() > 150, "{}", all.len());
    for file in all {
        let mut named = Providers::default();
        named.visit_file(
            &syn::parse_file(&fs::read_to_string(&file).expect("it is text")).expect("it is Rust"),
        );
        let names = named.0;
        assert!(names.is_empty(), "{} names {names:?}: ask `Provider::row` instead", file.display());
    }
}

#[test]
fn a_fan_out_is_taken_apart_in_three_files() {
    let mut all = Vec::new();
    files(&workspace().join("jointlambda-runtime/src"), &mut all);
    let text = |file: &PathBuf| fs::read_to_string(file).expect("it is text");
    all.retain(|file| text(file).contains("Continuation::Fork"));
    assert!((1..=3).contains(&all.len()), "what goes through a run is a visitor of `cursor.rs`: {all:?}");
}

/// Counts the requests that write rows. Those by way of `self` and `decider` are counted where these write.
#[derive(Default)]
struct Writes(usize);

impl<'a> Visit<'a> for Writes {
    fn visit_item(&mut self, item: &'a Item) {
        if !matches!(item, Item::Mod(module) if module.ident == "tests") {
            syn::visit::visit_item(self, item);
        }
    }

    fn visit_expr_method_call(&mut self, call: &'a syn::ExprMethodCall) {
        let is_passed_on = match &*call.receiver {
            syn::Expr::Path(path) => path.path.is_ident("self"),
            syn::Expr::Field(field) => {
                matches!(&field.member, syn::Member::Named(name) if name == "decider")
            }
            _ => false,
        };
        let writes = ["arrive", "create", "create_and_invoke", "create_with"];
        self.0 += usize::from(!is_passed_on && writes.iter().any(|name| call.method == name));
        syn::visit::visit_expr_method_call(self, call);
    }

    fn visit_path(&mut self, path: &'a syn::Path) {
        let names: Vec<_> = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        self.0 += usize::from(names == ["rows", "create"]);
        syn::visit::visit_path(self, path);
    }
}

#[test]
fn an_outcome_is_decided_in_few_files() {
    /// The rows that they write have no outcome in them.
    const OTHERS: [&str; 8] = [
        "attempts.rs", // how often a call has failed
        "batch.rs",    // the members of a batch
        "client.rs",   // a new run
        "flush.rs",    // which event closed a batch
        "later.rs",    // calls that are tried again later
        "once.rs",     // which copy has begun a call
        "payload.rs",  // values that are too large for other rows
        "rows.rs",     // what the others give it
    ];
    let rules = fs::read_to_string(workspace().join("ARCHITECTURE.md")).expect("it is text");
    let rule = rules.split("\n- ").find(|rule| rule.contains("decide the outcome of a call"));
    let deciding = rule.expect("it has the rule").split('`').skip(1).step_by(2);
    let expected: BTreeSet<_> = deciding.chain(OTHERS).map(str::to_owned).collect();
    let source = workspace().join("jointlambda-runtime/src");
    let mut all = Vec::new();
    files(&source, &mut all);
    let writes = |file: &PathBuf| {
        let mut writes = Writes::default();
        writes.visit_file(
            &syn::parse_file(&fs::read_to_string(file).expect("it is text")).expect("it is Rust"),
        );
        writes.0 > 0
    };
    all.retain(|file| !is_for_tests(file) && writes(file));
    let inside = |file: &PathBuf| file.strip_prefix(&source).expect("it is in there").display().to_string();
    let found: BTreeSet<_> = all.iter().map(inside).collect();
    assert_eq!(found, expected, "an outcome is decided elsewhere than ARCHITECTURE.md says");
}

/// Finds lints that written code sets aside for ever, or without a reason.
#[derive(Default)]
struct Allowed(Vec<String>);

impl<'a> Visit<'a> for Allowed {
    fn visit_attribute(&mut self, attribute: &'a syn::Attribute) {
        let text = attribute.meta.require_list().map(|list| list.tokens.to_string()).unwrap_or_default();
        let is_bare = attribute.path().is_ident("expect") && !text.contains("reason");
        if attribute.path().is_ident("allow") || is_bare {
            self.0.push(text);
        }
    }
}

/// Code that macros write is exempt: whether a lint finds something there depends on the macro's input.
#[test]
fn a_lint_that_is_set_aside_is_expected_and_says_why() {
    let mut all = Vec::new();
    for name in [
        "bench",
        "clouds",
        "examples",
        "jointlambda-macros",
        "jointlambda-runtime",
        "model",
        "src",
        "tests/it",
        "tools",
    ] {
        files(&workspace().join(name), &mut all);
    }
    for file in all {
        let mut allowed = Allowed::default();
        allowed.visit_file(
            &syn::parse_file(&fs::read_to_string(&file).expect("it is text")).expect("it is Rust"),
        );
        let lints = allowed.0;
        assert!(lints.is_empty(), "{}: write `#[expect(…, reason = …)]` for {lints:?}", file.display());
    }
}

#[test]
fn no_file_is_too_long_to_be_read() {
    let listed = Command::new("git").args(["ls-files", "-z", "*.rs"]).current_dir(workspace()).output();
    let listed = String::from_utf8(listed.expect("git starts").stdout).expect("it is text");
    let lines = |name: &str| {
        // Git may still list a file that was removed.
        fs::read_to_string(workspace().join(name)).map_or(0, |text| text.lines().count())
    };
    let all: Vec<_> = listed.split_terminator('\0').map(|name| (lines(name), name)).collect();
    assert!(all.len() > 100, "{}", all.len());
    let long: Vec<_> = all.into_iter().filter(|(lines, _)| *lines > LONGEST).collect();
    assert!(long.is_empty(), "over {LONGEST} lines, look for the seam: {long:#?}");
}

/// Finds errors with a text that hides their cause.
#[derive(Default)]
struct Hiding {
    wrappers: usize,
    found: Vec<String>,
}

impl<'a> Visit<'a> for Hiding {
    fn visit_variant(&mut self, variant: &'a syn::Variant) {
        let is_cause = |field: &syn::Field| {
            field.attrs.iter().any(|attr| attr.path().is_ident("from") || attr.path().is_ident("source"))
        };
        let Some(position) = variant.fields.iter().position(is_cause) else { return };
        self.wrappers += 1;
        let name = variant.fields.iter().nth(position).and_then(|field| field.ident.as_ref());
        let name = name.map_or(position.to_string(), ToString::to_string);
        let shows = variant.attrs.iter().filter(|attr| attr.path().is_ident("error")).any(|attr| {
            let text = attr.meta.require_list().map(|list| list.tokens.to_string()).unwrap_or_default();
            text.contains("transparent") || text.contains(&format!("{{{name}}}"))
        });
        if !shows {
            self.found.push(variant.ident.to_string());
        }
    }
}

#[test]
fn every_error_says_what_caused_it() {
    let mut all = Vec::new();
    for folder in ["clouds", "jointlambda-runtime", "src", "tools"] {
        files(&workspace().join(folder), &mut all);
    }
    let mut hiding = Hiding::default();
    for file in all {
        let text = fs::read_to_string(&file).expect("it is text");
        hiding.visit_file(&syn::parse_file(&text).expect("it is Rust"));
    }
    assert!(hiding.wrappers > 5, "{}", hiding.wrappers);
    assert!(hiding.found.is_empty(), "the text of these leaves out their cause: {:?}", hiding.found);
}
