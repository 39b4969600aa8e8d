//! The reference of attributes, from the rustdoc of the macros and the comments on the Cargo features.

use std::{fmt::Write as _, fs, path::Path};

use jointlambda_test_support::{
    WORKSPACE,
    generated::{assert_page, one_line},
};
use syn::{Attribute, Item, UseTree};

use crate::rustdoc::{markdown, source};

const INTRODUCTION: &str = "# Attributes

Use this page to look up the macros, their options, and the Cargo features. [Workflows and functions](../write/workflows.md) introduces them,
and [the API documentation](../api/jointlambda/index.html) has all types and methods.
";

/// The heading of each section, and the file and the name of its item.
const SECTIONS: [(&str, &str, &str); 8] = [
    ("`workflow!` and `#[workflow]`", "src/macros.rs", "workflow"),
    ("`#[function]`", "src/macros.rs", "function"),
    ("`#[upgrade]`", "src/macros.rs", "upgrade"),
    ("`#[init]`", "src/macros.rs", "init"),
    ("`#[workflow_mod]`", "src/macros.rs", "workflow_mod"),
    ("`main!`", "src/main_macro.rs", "main"),
    ("`serve!`", "src/deployed.rs", "serve"),
    ("`app!`", "src/app_macro.rs", "app"),
];

#[test]
fn the_reference_of_attributes_is_their_rustdoc() {
    let mut page = INTRODUCTION.to_owned();

    for (heading, file, name) in SECTIONS {
        let items = source(file).items;
        let attributes = items.iter().find_map(|item| attributes_if_named(item, name));
        let text = markdown(attributes.unwrap_or_else(|| panic!("{file} lacks `{name}`")), 2);
        _ = write!(page, "\n## {heading}\n\n{text}\n");
    }

    _ = write!(page, "\n## Cargo features\n\n{}", features());
    assert_page(
        "attributes.md",
        "the rustdoc in src/, and the comments on the features in Cargo.toml",
        &page,
    );
}

fn attributes_if_named<'i>(item: &'i Item, name: &str) -> Option<&'i [Attribute]> {
    let (ident, attributes) = match item {
        Item::Macro(item) => (item.ident.as_ref()?, &item.attrs),
        Item::Mod(item) => (&item.ident, &item.attrs),
        Item::Use(item) => {
            let UseTree::Path(path) = &item.tree else { return None };
            let UseTree::Name(last) = &*path.tree else { return None };
            (&last.ident, &item.attrs)
        }
        _ => return None,
    };
    (ident == name).then_some(attributes)
}

/// A list of the features that have a comment.
fn features() -> String {
    let manifest = fs::read_to_string(Path::new(WORKSPACE).join("Cargo.toml")).expect("it is there");
    let section = manifest.lines().skip_while(|line| *line != "[features]").skip(1);
    let mut comment = String::new();
    let mut list = String::new();

    for line in section.take_while(|line| !line.starts_with('[')) {
        if let Some(text) = line.strip_prefix('#') {
            comment += text;
        } else if let Some((name, _)) = line.split_once(" = ").filter(|_| !comment.is_empty()) {
            _ = writeln!(list, "- `{name}`: {}", one_line(&comment));
            comment.clear();
        }
    }
    list
}
