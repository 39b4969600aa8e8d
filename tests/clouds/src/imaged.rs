//! A workflow with a function that is deployed as an image.

use jointlambda::{Python, prelude::*};

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("us-east-1");
    static MODEL: Python = Python::module("model");

    /// Returns what Python returns.
    #[workflow]
    pub async fn imaged() -> Result<u32> {
        infer().await
    }

    #[function(python = MODEL, memory = 256, timeout = "30s")]
    async fn infer() -> Result<u32> {
        MODEL.call("infer", ()).await
    }
}
