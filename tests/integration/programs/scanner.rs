//! A program whose input has only optional fields, for the tests of the command line.

use jointlambda::prelude::*;

/// What is scanned.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Scan {
    key: String,
    dry_run: bool,
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Scans an object.
    #[workflow(events)]
    pub async fn scanner(scan: Scan) -> String {
        read(scan).await
    }

    #[function(on = AWS)]
    async fn read(scan: Scan) -> String {
        format!("{} {}", scan.key, scan.dry_run)
    }
}

jointlambda::main!(Scanner);

pub(crate) const MAIN: crate::Main = main;
