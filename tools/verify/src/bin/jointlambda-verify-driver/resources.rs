//! The Terraform that the stage has on AWS beside the generated one, as a user's package may: a bucket for uploads, and a secret.

use jointlambda_providers::deployed::KEYS;
use serde_json::{Value, json};

/// The object in the state bucket to which Terraform writes the ARN of the secret. `deploy` prints no outputs of a user's own.
pub(crate) const SECRET_ARN: &str = "verify-secret-arn";

/// A bucket that sends its events to EventBridge.
pub(crate) fn uploads_bucket(region: &str, name: &str) -> Value {
    let provider = provider_in(region);

    json!({
        "resource": {
            "aws_s3_bucket": { "uploads": { "provider": provider, "bucket": name, "force_destroy": true } },
            "aws_s3_bucket_notification": {
                "uploads": { "provider": provider, "bucket": "${aws_s3_bucket.uploads.id}", "eventbridge": true },
            },
        },
    })
}

/// An object with this name in the bucket for uploads.
pub(crate) fn upload(region: &str, name: &str) -> Value {
    let object = json!({
        "provider": provider_in(region),
        "bucket": "${aws_s3_bucket.uploads.id}",
        "key": name,
        "content": "clip",
    });
    json!({ "resource": { "aws_s3_object": { "upload": object } } })
}

/// A secret in Secrets Manager with the keys of the deployment, and with one more key that the functions get from nowhere else.
pub(crate) fn secret(region: &str, extra_key: &str, state_bucket: &str) -> Value {
    let provider = provider_in(region);
    let variables = json!({ KEYS: format!("${{var.keys}},{extra_key}") });

    json!({
        "resource": {
            "aws_secretsmanager_secret": {
                "verify": { "provider": provider, "name_prefix": "jl-verify-", "recovery_window_in_days": 0 },
            },
            "aws_secretsmanager_secret_version": {
                "verify": {
                    "provider": provider,
                    "secret_id": "${aws_secretsmanager_secret.verify.id}",
                    "secret_string": variables.to_string(),
                },
            },
            "aws_s3_object": {
                "secret_arn": {
                    "provider": provider,
                    "bucket": state_bucket,
                    "key": SECRET_ARN,
                    "content": "${aws_secretsmanager_secret.verify.arn}",
                },
            },
        },
    })
}

fn provider_in(region: &str) -> String {
    format!("aws.{region}")
}
