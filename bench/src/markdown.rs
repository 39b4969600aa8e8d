//! Tables in Markdown. A table is a list of lines, so that a test can look for each line in a document.

/// The documents that show tables, from the folder of this package.
#[cfg(test)]
pub(crate) const GUIDE: &str = "../docs/reference/benchmarks.md";
#[cfg(test)]
pub(crate) const README: &str = "README.md";

/// The lines of a table: its head, the rule below the head, and its rows.
pub(crate) fn table(head: &str, rows: impl IntoIterator<Item = String>) -> Vec<String> {
    let columns = head.matches('|').count() - 1;
    let rule = format!("|{}", "---|".repeat(columns));
    [head.to_owned(), rule].into_iter().chain(rows).collect()
}

pub(crate) fn print(lines: &[String]) {
    println!("{}\n", lines.join("\n"));
}

/// A number with commas, such as 10,000.
pub(crate) fn with_commas(number: u64) -> String {
    if number < 1_000 {
        number.to_string()
    } else {
        format!("{},{:03}", with_commas(number / 1_000), number % 1_000)
    }
}

/// Checks that a document has each of these lines. The document's rows may have further columns.
#[cfg(test)]
#[track_caller]
pub(crate) fn assert_documented(document: &str, lines: &[String]) {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(document);
    let text = std::fs::read_to_string(path).expect("the document can be read");

    let missing: Vec<&str> = lines.iter().map(String::as_str).filter(|line| !text.contains(*line)).collect();
    assert!(missing.is_empty(), "{document} must have these lines:\n\n{}\n", missing.join("\n"));
}
