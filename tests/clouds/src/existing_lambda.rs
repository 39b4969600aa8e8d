//! A copy of `examples/samples/aws/existing_lambda.rs`. A test holds the two together.

use aws_sdk_lambda::{Client, error::DisplayErrorContext};
use jointlambda::prelude::*;
use serde_json::{Value, json};

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("us-east-1");

    /// Asks the team's existing function for a price.
    #[workflow]
    pub async fn quote(item: String) -> Result<u64> {
        price(item).await
    }

    #[function(timeout = "30s", retry(attempts = 3))]
    async fn price(item: String) -> Result<u64> {
        // A call may be repeated, so the function gets a key by which it can tell.
        let request = json!({ "item": item, "idempotency_key": jointlambda::call().id() });

        let lambda = jointlambda::state::<Client>().await?;
        let invocation = lambda.invoke().function_name("pricing").payload(request.to_string().into_bytes().into());
        let response = invocation.send().await.map_err(|error| Error::new(DisplayErrorContext(error).to_string()))?;
        let payload: Value = serde_json::from_slice(&response.payload.unwrap_or_default().into_inner())?;

        // Lambda responds with the status 200 also if the function has failed.
        if response.function_error.is_some() {
            return Err(Error::new(format!("pricing has failed with {}: {}", payload["errorType"], payload["errorMessage"])));
        }
        Ok(serde_json::from_value(payload)?)
    }
}
