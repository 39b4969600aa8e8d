//! The files that `new` writes. The tests of the tutorial compile and run them.

use std::{fs, path::Path};

use toml::{Table, Value};

use crate::harness::run_in;

/// Creates a package, and returns its manifest.
fn manifest(args: &[&str]) -> Table {
    let folder = tempfile::tempdir().expect("a directory");
    run_in(folder.path(), &[&["new", "shop"], args].concat()).ok();

    let text = fs::read_to_string(folder.path().join("shop/Cargo.toml")).expect("it is written");
    text.parse().expect("it is TOML")
}

#[test]
fn a_tool_from_a_checkout_writes_its_path() {
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("it is there");

    assert_eq!(manifest(&[])["dependencies"]["jointlambda"]["path"].as_str(), checkout.to_str());
}

#[test]
fn credentials_in_a_given_url_stay_out_of_the_manifest() {
    let manifest = manifest(&["--git", "https://me:secret@git.invalid/jl.git"]);

    for section in ["dependencies", "dev-dependencies"] {
        assert_eq!(manifest[section]["jointlambda"]["git"].as_str(), Some("https://git.invalid/jl.git"));
    }
}

#[test]
fn the_binary_of_each_provider_needs_the_features_of_all() {
    let manifest = manifest(&["--on", "server", "--on", "aws"]);

    for (index, provider) in [(1, "server"), (2, "aws")] {
        let binary = &manifest["bin"][index];
        assert_eq!(binary["name"], Value::from(format!("shop-{provider}")));
        assert_eq!(binary["required-features"], Value::from(vec!["server", "aws"]));
        assert_eq!(manifest["features"][provider], Value::from(vec![format!("jointlambda/{provider}")]));
    }
}

#[test]
fn a_wrong_name_or_source_creates_nothing() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("taken"), "mine").expect("it can be written");
    for (args, cause) in [
        (&["My Shop"][..], "lower-case"),
        (&["test"], "has that name"),
        (&["shop-aws"], "another ending"),
        (&["taken"], "exists already"),
        (&["shop", "--path", "."], "no checkout"),
        (&["shop", "--on", "gcp"], "write one of"),
    ] {
        let ran = run_in(folder.path(), &[&["new"], args].concat());
        assert!(ran.code != Some(0) && ran.stderr.contains(cause), "{ran:?}");
        assert_eq!(fs::read_dir(folder.path()).expect("it is there").count(), 1);
    }
}
