//! The recipe that calls an existing Lambda, against a function in Python.

use std::io::{Cursor, Write as _};

use aws_sdk_lambda::{
    client::Waiters as _,
    types::{FunctionCode, Runtime},
};
use jointlambda::Embedded;
use jointlambda_cloud_tests::{AwsAccount, existing_lambda::Quote};
use jointlambda_test_support::PATIENCE;
use zip::{ZipWriter, write::SimpleFileOptions};

const RECIPE: &str = include_str!("../../../../../examples/samples/aws/existing_lambda.rs");
const SOURCE: &str = include_str!("../../../src/existing_lambda.rs");
const PRICING: &str = "def handle(event, _):\n    return {'tea': 300}[event['item']]\n";

async fn create_pricing(account: &AwsAccount) {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    archive.start_file("pricing.py", SimpleFileOptions::default()).unwrap();
    archive.write_all(PRICING.as_bytes()).unwrap();
    let code = FunctionCode::builder().zip_file(archive.finish().unwrap().into_inner().into()).build();

    let lambda = account.lambda();
    let role = account.create_role("pricing");
    let function = lambda.create_function().function_name("pricing").role(role).timeout(30);
    function.runtime(Runtime::Python311).handler("pricing.handle").code(code).send().await.unwrap();
    lambda.wait_until_function_active_v2().function_name("pricing").wait(PATIENCE).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_recipe_returns_the_result_or_the_error_of_the_function() {
    assert!(RECIPE.contains(SOURCE.split_once("\n\n").unwrap().1), "the example has other code");

    let account = AwsAccount::start().await;
    jointlambda::provide(account.lambda());
    let clouds = Embedded::<Quote>::in_memory();
    let quote = async |key, item: &str| {
        clouds.run(key, item.to_owned()).await.unwrap().map_err(|error| error.to_string())
    };

    let missing = quote("before", "tea").await.unwrap_err();
    assert!(missing.contains("ResourceNotFoundException"), "{missing}");

    create_pricing(&account).await;
    assert_eq!(quote("tea", "tea").await, Ok(300));

    let failed = quote("jam", "jam").await.unwrap_err();
    assert!(failed.starts_with("pricing has failed") && failed.contains("jam"), "{failed}");
}
