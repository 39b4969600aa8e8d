//! A program with an `at_most_once` function, for the tests of the command line.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Pays.
    #[workflow]
    pub async fn pay() -> u32 {
        transfer().await
    }

    /// Appends a line to the file `LEDGER`, and panics after the first one. Returns the number of lines.
    #[function(at_most_once)]
    async fn transfer() -> u32 {
        let path = std::env::var("LEDGER").expect("the test names a file");
        let ledger = std::fs::read_to_string(&path).unwrap_or_default() + "sent\n";
        std::fs::write(&path, &ledger).expect("the file can be written");

        let lines = ledger.lines().count() as u32;
        assert!(lines > 1, "the response is lost");
        lines
    }
}

jointlambda::main!(Pay);

pub(crate) const MAIN: crate::Main = main;
