//! A workflow in two regions of AWS.

use std::env;

use jointlambda::prelude::*;

jointlambda::workflow! {
    const TOKYO: Cloud = Cloud::aws("ap-northeast-1");
    const VIRGINIA: Cloud = Cloud::aws("us-east-1");

    /// Returns the cloud on which its call has run.
    #[workflow(home = TOKYO)]
    pub async fn regions() -> String {
        place().await
    }

    #[function(on = VIRGINIA, failover = [TOKYO], memory = 256, timeout = "20s")]
    async fn place() -> String {
        env::var("JOINTLAMBDA_CLOUD").unwrap_or_default()
    }
}
