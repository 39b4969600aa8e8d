//! A workflow that needs every permission of a deployment.

use std::time::Duration;

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("us-east-1");

    /// The total length of many pieces and a filling.
    #[workflow]
    pub async fn rights(branches: u64, fails: bool, wait_s: u64) -> usize {
        // Each piece is too large for the row of the fan-in, so it has its own row.
        let pieces = fan_out(0..branches, async |x| piece(x).await).await;
        // The filling is too large for an envelope, so it is an object.
        let filled = fill(pieces).await;
        let length = measure(filled, fails).await;
        // A queue ends this wait.
        sleep(Duration::from_secs(wait_s)).precise().await;
        length
    }

    #[function(on = AWS)]
    async fn piece(x: u64) -> String { x.to_string().repeat(2_000) }

    #[function(on = AWS)]
    async fn fill(pieces: Vec<String>) -> String { pieces.concat() + &"x".repeat(900_000) }

    // This function must read its row before it runs. Other functions go on if they cannot read theirs,
    // because the commit decides.
    #[function(on = AWS, dedupe = before)]
    async fn measure(filled: String, fails: bool) -> usize {
        assert!(!fails, "as it was told to");
        filled.len()
    }
}
