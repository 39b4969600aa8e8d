//! Debounce: a document is edited many times in a row, and is indexed only once the edits stop.
//!
//! Send each edit to a series. If the series has no open run, the edit starts one.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// The revisions of a document.
    #[topic]
    pub const EDITS: Topic<u32> = Topic::named("edits");

    /// Indexes the newest revision after each quiet minute.
    #[workflow(series = "restart")]
    pub async fn debounce() {
        let mut edits = EDITS.open();

        // If an edit has arrived during `reindex`, `next_or_close` returns that edit. Otherwise it closes this run's topic
        // and returns `None`, so the run ends. A later edit starts a new run, which has its own topic.
        while let Some(mut newest) = edits.next_or_close().await {
            while let Ok(newer) = edits.next().within("1m").await {
                newest = newer;
            }
            reindex(newest).await;
        }
    }

    #[function]
    async fn reindex(_revision: u32) {}
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::{Conditions, calls};

    use super::*;

    #[test]
    fn each_burst_is_indexed_once() {
        let edits =
            Conditions::default().series().send("0s", &EDITS, 1).send("30s", &EDITS, 2).send("1h", &EDITS, 3);
        edits.run::<Debounce>(()).unwrap();
        assert_eq!(calls().iter().map(ToString::to_string).collect::<Vec<_>>(), ["reindex(2)", "reindex(3)"]);
    }
}
