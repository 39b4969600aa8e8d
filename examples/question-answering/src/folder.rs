//! Reads a folder of documents.

use std::path::Path;

use encoding_rs::{UTF_8, WINDOWS_1252};
use jointlambda::{Error, Result};
use walkdir::{DirEntry, WalkDir};

use crate::Document;

const EXTENSIONS: [&str; 3] = ["txt", "md", "rst"];
/// The documents are the input of a run, and one function indexes them all.
const MAX_MB: u64 = 16;

/// The text files in and below a folder, ordered by name. Hidden files and those without words are left out.
pub(crate) fn read(folder: &Path) -> Result<Vec<Document>> {
    let failed = |path: &Path, error| Error::new(format!("failed to read {}: {error}", path.display()));
    std::fs::read_dir(folder).map_err(|error| failed(folder, error))?;
    let (mut documents, mut size) = (Vec::new(), 0);
    let walk = WalkDir::new(folder).min_depth(1).sort_by_file_name().into_iter();
    for entry in walk.filter_entry(|entry| !entry.file_name().as_encoded_bytes().starts_with(b".")) {
        let path = entry.map(DirEntry::into_path)?;
        if !is_text(&path) {
            continue;
        }
        size += path.metadata()?.len();
        if size > MAX_MB << 20 {
            return Err(Error::new(format!("{} has more than {MAX_MB} MB of text", folder.display())));
        }
        let text = decode(&std::fs::read(&path).map_err(|error| failed(&path, error))?);
        if text.contains('\0') {
            return Err(Error::new(format!("{} is not text: save it as UTF-8", path.display())));
        }
        if text.contains(char::is_alphanumeric) {
            let name = path.strip_prefix(folder)?.with_extension("").to_string_lossy().into_owned();
            documents.push(Document { name, text });
        }
    }
    if documents.is_empty() {
        let kinds = EXTENSIONS.join(", .");
        return Err(Error::new(format!(
            "no documents: {} has no file with text (.{kinds})",
            folder.display()
        )));
    }
    Ok(documents)
}

fn is_text(path: &Path) -> bool {
    path.extension().is_some_and(|own| EXTENSIONS.iter().any(|known| own.eq_ignore_ascii_case(known)))
        && path.is_file()
}

fn decode(bytes: &[u8]) -> String {
    // A byte order mark overrides this choice.
    let encoding = if str::from_utf8(bytes).is_ok() { UTF_8 } else { WINDOWS_1252 };
    encoding.decode(bytes).0.replace("\r\n", "\n").replace('\r', "\n")
}
