//! Tests the documents: the files and links that they name must exist, and the program in
//! the readme must work.

use std::{
    fs,
    path::{Path, PathBuf},
};

use jointlambda_test_support::generated;
use serde_json::Value;
use walkdir::{DirEntry, WalkDir};

use crate::structure::{packages, workspace};

fn read(path: impl AsRef<Path>) -> String {
    let path = workspace().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The repository's files with this ending. It does not ask git, which a downloaded archive lacks.
fn files(ending: &str) -> Vec<String> {
    let is_source =
        |entry: &DirEntry| ![".git", "target", "wip"].iter().any(|name| entry.file_name() == *name);
    let entries = WalkDir::new(workspace()).into_iter().filter_entry(is_source).flatten();
    let names =
        entries.filter_map(|entry| Some(entry.path().strip_prefix(workspace()).ok()?.to_str()?.to_owned()));
    names.filter(|name| name.ends_with(ending)).collect()
}

/// The texts between backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

#[test]
fn a_document_names_files_that_there_are() {
    let all = files(".rs");
    let is_there = |name: &str| {
        let mut before = all.iter().filter_map(|file| file.strip_suffix(name));
        before.any(|folder| folder.is_empty() || folder.ends_with('/'))
    };
    let mut found = 0;
    // The changelog may name files that no longer exist.
    for document in files(".md").into_iter().filter(|name| name != "CHANGELOG.md") {
        let text = read(&document);
        // `<name>.rs` and `.rs` stand for any file.
        let is_name = |name: &&str| !name.starts_with(['<', '.']) && !name.contains(char::is_whitespace);
        for name in quoted(&text).filter(|name| name.ends_with(".rs")).filter(is_name) {
            assert!(is_there(name), "{document} names `{name}`, which is not there");
            found += 1;
        }
    }
    assert!(found > 50, "only {found} names of files were found");
}

/// The text outside code blocks.
fn prose(text: &str) -> String {
    text.split("```").step_by(2).collect()
}

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = text.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | ' '));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[test]
fn links_lead_to_pages_and_headings_that_there_are() {
    let mut found = 0;
    for document in files(".md") {
        let folder = Path::new(&document).parent().expect("a file is in a folder");
        let text = prose(&read(&document));
        let links = text.split("](").skip(1).filter_map(|rest| rest.split([')', ' ']).next());
        // `cargo xtask docs` puts the API documentation beside the book.
        for link in links.filter(|link| !link.contains("://") && !link.starts_with("../api/")) {
            let (path, heading) = link.split_once('#').unwrap_or((link, ""));
            let page = if path.is_empty() { PathBuf::from(&document) } else { folder.join(path) };
            assert!(workspace().join(&page).exists(), "{document} links to {link}, which is not there");
            let is_in_book = !document.starts_with("docs/") || !link.starts_with("../../");
            assert!(is_in_book, "{document} links to {link}, which the built book lacks");

            let has_heading =
                || prose(&read(&page)).lines().any(|line| line.starts_with('#') && anchor(line) == heading);
            assert!(heading.is_empty() || has_heading(), "{document} links to {link}: no such heading");
            found += 1;
        }
    }
    assert!(found > 50, "only {found} links were found");
}

#[test]
fn the_contents_of_the_guide_list_each_page() {
    let contents = read("docs/SUMMARY.md");
    for page in files(".md").iter().filter_map(|file| file.strip_prefix("docs/")) {
        assert!(
            page == "SUMMARY.md" || contents.contains(&format!("({page})")),
            "docs/SUMMARY.md lacks {page}"
        );
    }
}

#[test]
fn each_part_of_the_guide_keeps_its_size() {
    const PARTS: [(&str, usize); 7] = [
        ("Start", 4_000),
        ("Write workflows", 9_500),
        ("Deploy", 14_000),
        ("Operate", 10_000),
        ("Advanced", 10_500),
        ("Reference", 12_000),
        ("Internals", 8_000),
    ];

    let contents = read("docs/SUMMARY.md");
    let parts = Vec::from_iter(contents.split("\n# ").skip(1));
    assert_eq!(parts.len(), PARTS.len());

    for (part, (title, most)) in parts.iter().zip(PARTS) {
        assert!(part.starts_with(title), "{part}");
        let pages = part.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        let mut in_all = 0;

        for page in pages {
            let text = read(Path::new("docs").join(page));
            let words = if text.starts_with(generated::MARK) { 0 } else { text.split_whitespace().count() };
            assert!(words <= 2_000 || page.ends_with("benchmarks.md"), "{page} has {words} words");
            in_all += words;
        }
        assert!(in_all <= most, "{title} has {in_all} words, of at most {most}: move facts to their homes");
    }
}

/// The content of the first code block in a document that has this text.
fn block_with(document: &str, text: &str) -> String {
    let all = read(document);
    let block = all.split("```").skip(1).step_by(2).find(|block| block.contains(text));
    block
        .and_then(|block| block.split_once('\n'))
        .unwrap_or_else(|| panic!("no block has {text}"))
        .1
        .to_owned()
}

/// Checks that a text has the parts of an excerpt, in which `…` stands for any text. Indentation does not count.
fn assert_has_excerpt(text: &str, excerpt: &str) {
    let unindented = |text: &str| text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let whole = unindented(text);
    unindented(excerpt).split('…').map(str::trim).fold(&*whole, |rest, part| {
        rest.split_once(part).unwrap_or_else(|| panic!("this is missing:\n{part}\nin:\n{text}")).1
    });
}

#[test]
fn the_readme_shows_a_real_workflow_with_its_successors_and_a_real_error() {
    assert_has_excerpt(
        &read("examples/monte-carlo/src/workflow.rs"),
        &block_with("README.md", "workflow! {"),
    );
    let printed =
        crate::command::command("monte-carlo").arg("definition").output().expect("it starts").stdout;
    let shown = block_with("README.md", "-- definition");
    assert_has_excerpt(&String::from_utf8_lossy(&printed), shown.split_once('\n').expect("it has output").1);
    assert_has_excerpt(
        &read("tests/ui/placement/timeout_too_long.stderr"),
        &block_with("README.md", "error:"),
    );
}

/// The suite `clouds` builds these binaries, and deploys them.
#[test]
fn the_build_in_the_readme_makes_the_binaries_that_it_lists() {
    let shown = block_with("README.md", "$ cargo build");
    let after = |flag| {
        shown.split_whitespace().skip_while(move |word| *word != flag).nth(1).expect("it has the flag")
    };
    let package = packages().into_iter().find(|package| package["name"] == after("-p")).expect("it exists");
    assert!(shown.contains("--no-default-features"));
    let is_on = |feature: &Value| after("--features").split(',').any(|on| feature == on);
    let is_built =
        |target: &&Value| target["required-features"].as_array().is_some_and(|all| all.iter().all(is_on));
    let built = package["targets"].as_array().expect("it is a list").iter().filter(is_built);
    let listed = shown.lines().filter_map(|line| line.strip_prefix("target/debug/"));
    assert_eq!(Vec::from_iter(built.map(|target| &target["name"])), Vec::from_iter(listed));
}

#[test]
fn the_page_about_the_paper_shows_a_real_expansion() {
    for (file, text) in [("sequence.rs", "#[workflow]"), ("sequence.snap", "__glue")] {
        let real = read(Path::new("jointlambda-macros/tests/expand").join(file));
        assert_has_excerpt(&real, &block_with("docs/reference/paper.md", text));
    }
}

/// The dollar amounts and the decimal numbers in a text.
fn figures(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| !c.is_ascii_digit() && !matches!(c, '$' | '.' | ','));
    let numbers = words.map(|word| word.trim_start_matches(['.', ',']).trim_end_matches(['.', ',']));
    numbers.filter(|number| number.starts_with('$') || number.contains('.')).collect()
}

#[test]
fn the_figures_in_the_readme_are_those_of_the_benchmarks() {
    let readme = read("README.md");
    let section = readme.split("\n## ").find(|section| section.starts_with("Speed and cost"));
    let (amounts, ratios): (Vec<&str>, Vec<&str>) =
        figures(section.expect("it has the section")).into_iter().partition(|figure| figure.starts_with('$'));
    assert!(!amounts.is_empty() && !ratios.is_empty(), "only {amounts:?} and {ratios:?} were found");

    let page = read("docs/reference/benchmarks.md");
    let on_page = figures(&page);
    for amount in amounts {
        assert!(on_page.contains(&amount), "the readme has {amount}, which the benchmarks lack");
    }

    // Such a number could stand anywhere by chance, so only the rows that divide by another engine count.
    let rows = page.lines().filter(|line| line.contains("÷ Restate") || line.contains("÷ DBOS"));
    let in_rows = Vec::from_iter(rows.flat_map(figures));
    for ratio in ratios {
        assert!(in_rows.contains(&ratio), "the readme has the ratio {ratio}, which the benchmarks lack");
    }
}
