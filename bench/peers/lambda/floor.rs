//! The floor: the least that a durable step can cost with AWS's SDK. Each step makes one conditional write, and invokes the next.

use std::env;

use aws_sdk_dynamodb::{
    config::{BehaviorVersion, Credentials, Region},
    types::AttributeValue,
};
use aws_sdk_lambda::{primitives::Blob, types::InvocationType};
use aws_smithy_http_client::tls::{Provider, rustls_provider::CryptoMode};
use lambda_runtime::{Error, LambdaEvent, service_fn};

/// The key of a run, how many steps are left, and the value.
type Step = (String, u32, String);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let keys = Credentials::new(
        env::var("AWS_ACCESS_KEY_ID")?,
        env::var("AWS_SECRET_ACCESS_KEY")?,
        None,
        None,
        "env",
    );
    let http = aws_smithy_http_client::Builder::new()
        .tls_provider(Provider::Rustls(CryptoMode::AwsLc))
        .build_https();

    macro_rules! client {
        ($sdk:ident, $endpoint:literal) => {{
            let config = $sdk::Config::builder()
                .behavior_version(BehaviorVersion::latest())
                .region(Region::new(env::var("AWS_REGION")?))
                .credentials_provider(keys.clone())
                .http_client(http.clone())
                .endpoint_url(env::var($endpoint)?);
            $sdk::Client::from_conf(config.build())
        }};
    }
    let table = client!(aws_sdk_dynamodb, "AWS_ENDPOINT_URL_DYNAMODB");
    let lambda = client!(aws_sdk_lambda, "AWS_ENDPOINT_URL_LAMBDA");
    let own_name = env::var("AWS_LAMBDA_FUNCTION_NAME")?;

    let step = async |event: LambdaEvent<Step>| {
        let (run, left, value) = event.payload;

        let write = table.put_item().table_name("rows").condition_expression("attribute_not_exists(body)");
        let write = write.item("key", AttributeValue::S(format!("{run}/{left}")));
        write.item("body", AttributeValue::B(Blob::new(value.clone()))).send().await?;

        if left > 1 {
            let next = Blob::new(serde_json::to_vec(&(run, left - 1, value))?);
            let invocation = lambda.invoke().function_name(&own_name).invocation_type(InvocationType::Event);
            invocation.payload(next).send().await?;
        }
        Ok::<_, Error>(())
    };
    lambda_runtime::run(service_fn(step)).await
}
