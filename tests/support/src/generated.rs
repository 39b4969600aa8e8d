//! Holds a generated page of the guide to its sources.

use std::{env, fs, path::Path};

use crate::WORKSPACE;

/// If this variable is set, the tests write the pages.
const UPDATE: &str = "JOINTLAMBDA_UPDATE_GUIDE";

/// What a generated page begins with.
pub const MARK: &str = "<!-- Generated from";

/// Checks that a page of `docs/reference` has this text. In the text, a page of the guide in backticks becomes a link.
///
/// # Panics
/// If the page has another text.
pub fn assert_page(name: &str, sources: &str, text: &str) {
    let path = Path::new(WORKSPACE).join("docs/reference").join(name);
    let page = format!(
        "{MARK} {sources}. Edit those, and run `cargo xtask references`. -->\n{}\n",
        linked(text.trim())
    );

    if env::var_os(UPDATE).is_some() {
        fs::write(&path, &page).expect("the page can be written");
    }
    assert!(
        fs::read_to_string(&path).is_ok_and(|found| found == page),
        "{name} is outdated: run `cargo xtask references`"
    );
}

/// Joins the lines of a text, so that it fits into an item of a list.
pub fn one_line(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

fn linked(text: &str) -> String {
    let mut parts = text.split("`docs/");
    let first = parts.next().unwrap_or_default().to_owned();

    parts.fold(first, |done, part| {
        let (target, rest) = part.split_once('`').expect("the name of a page ends with a backtick");
        let file = target.split('#').next().unwrap_or(target);
        let page = fs::read_to_string(Path::new(WORKSPACE).join("docs").join(file))
            .unwrap_or_else(|error| panic!("docs/{file}: {error}"));

        let title = page.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or(file);
        format!("{done}[{title}](../{target}){rest}")
    })
}
