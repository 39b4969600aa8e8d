//! Turns doc comments into Markdown for the guide.

use std::{fs, path::Path};

use jointlambda_test_support::WORKSPACE;
use regex_lite::Regex;
use syn::{Attribute, Expr, ExprLit, Lit};

/// Parses a source file of the repository.
pub(crate) fn source(path: impl AsRef<Path>) -> syn::File {
    let path = Path::new(WORKSPACE).join(path);
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    syn::parse_file(&text).expect("it compiles")
}

/// The doc comment among these attributes, for a section whose heading has `level` signs.
pub(crate) fn markdown(attributes: &[Attribute], level: usize) -> String {
    // Links to items lead nowhere in the guide, so only their texts stay.
    let link = Regex::new(r"\[(`[^`]+`)\](?:\([^)]*\))?|\[([^\[\]`]+)\]\([\w:@!]+\)").expect("it is valid");
    let mut is_code = false;
    let mut text = String::new();

    for line in attributes.iter().filter_map(doc_line) {
        let line = line.strip_prefix(' ').unwrap_or(&line);

        if let Some(language) = line.strip_prefix("```") {
            is_code = !is_code;
            // The doctests compile these samples, with their hidden lines.
            let is_rust = is_code && ["", "rust", "no_run", "ignore"].contains(&language);
            text += if is_rust { "```rust,ignore" } else { line };
        } else if is_code {
            let is_hidden = line.trim() == "#" || line.trim_start().starts_with("# ");
            if is_hidden {
                continue;
            }
            text += line;
        } else {
            text += &"#".repeat(if line.starts_with("# ") || line.starts_with("## ") { level } else { 0 });
            text += &link.replace_all(line, "$1$2");
        }
        text.push('\n');
    }
    text.trim().to_owned()
}

fn doc_line(attribute: &Attribute) -> Option<String> {
    let pair = attribute.meta.require_name_value().ok().filter(|pair| pair.path.is_ident("doc"))?;
    let Expr::Lit(ExprLit { lit: Lit::Str(line), .. }) = &pair.value else { return None };
    Some(line.value())
}
