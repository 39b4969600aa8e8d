//! Keeps Terraform's secrets out of git. Users commit the output folder, because it is their record of versions.
//!
//! The zips are not ignored. A later build cannot make the zip of an earlier version, and `apply` needs that zip if nobody has
//! applied the version yet, or if a function must be created again.

/// Git's file with the patterns to ignore.
pub(crate) const IGNORE_FILE: &str = ".gitignore";

const HEADING: &str = "# Terraform's state, variables and saved plans hold secrets. Its downloads are large.";

const PATTERNS: [&str; 8] = [
    "*.tfstate",
    "*.tfstate.*",
    "*.tfvars",
    "*.tfvars.json",
    "*.tfplan",
    "tfplan",
    "crash.log",
    ".terraform/",
];

/// Appends the patterns that the text of a `.gitignore` lacks.
pub(crate) fn with_terraform(mut text: String) -> String {
    let has = |pattern: &str| text.lines().any(|line| line.trim() == pattern);
    let missing: Vec<_> = PATTERNS.into_iter().filter(|pattern| !has(pattern)).collect();
    if missing.is_empty() {
        return text;
    }

    if !text.is_empty() {
        text.push('\n');
    }
    text + HEADING + "\n" + &missing.join("\n") + "\n"
}
