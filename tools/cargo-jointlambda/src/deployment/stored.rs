//! The file in which an output folder, the state bucket and `dev` store a deployment.

use std::{collections::BTreeMap, path::Path};

use serde::{Deserialize, Serialize};

use super::{Deployment, import};
use crate::{package::settings_file::read_text, terminal::shown, trouble::Trouble};

/// The name of the file.
pub(crate) const MANIFEST: &str = ".jointlambda.json";
/// The tool refuses a file with a higher number. The first format had no number.
const FORMAT: u32 = 2;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Manifest {
    format: u32,
    /// The files that the tool has written, by their paths, each with the SHA-256 of its content.
    pub(crate) files: BTreeMap<String, String>,
    pub(crate) deployment: Deployment,
}

#[derive(Deserialize)]
struct Numbered {
    format: Option<u32>,
}

impl Manifest {
    pub(crate) fn new(files: BTreeMap<String, String>, deployment: Deployment) -> Self {
        Manifest { format: FORMAT, files, deployment }
    }

    /// Reads an output folder. A folder without builds has an empty deployment.
    pub(crate) fn read(folder: &Path) -> Result<Self, Trouble> {
        let text = read_text(&folder.join(MANIFEST))?;
        let parsed = Manifest::parse(text.as_deref(), || import::texts_in(folder));

        parsed.map_err(|why| {
            Trouble::new(format!("failed to read the output folder {}: {why}", shown(folder)))
                .hint("restore that folder as it was at the last `apply`")
        })
    }

    /// Reads the `texts` of an output folder, by their paths.
    pub(crate) fn from_texts(texts: &BTreeMap<String, String>) -> Result<Self, String> {
        Manifest::parse(texts.get(MANIFEST).map(String::as_str), || Ok(texts.clone()))
    }

    pub(crate) fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("strings and maps serialise") + "\n"
    }

    fn parse(
        text: Option<&str>,
        all_texts: impl FnOnce() -> Result<BTreeMap<String, String>, String>,
    ) -> Result<Self, String> {
        let unreadable = |error: serde_json::Error| format!("{MANIFEST}: {error}");
        let numbered = text.map(serde_json::from_str::<Numbered>).transpose().map_err(unreadable)?;

        match text.zip(numbered.and_then(|numbered| numbered.format)) {
            None => import::manifest(&all_texts()?),
            Some((text, FORMAT)) => serde_json::from_str(text).map_err(unreadable),
            Some(_) => Err("a later version of `cargo jointlambda` has written it".to_owned()),
        }
    }
}
