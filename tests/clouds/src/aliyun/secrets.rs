//! Secrets in KMS.

use aliyun_wire::text::{Unescaped, percent_encode};
use jointlambda_providers::deployed::SECRET;

use super::{ACCOUNT, AliyunAccount};
use crate::{Variables, variables};

impl AliyunAccount {
    /// Creates a secret with this text, or gives an existing secret a new version. Returns its ARN.
    ///
    /// # Panics
    /// If the emulator refuses it.
    pub async fn set_secret(&self, name: &str, text: &str) -> String {
        let version = format!("{:032x}", fastrand::u128(..));
        let form = [("SecretName", name), ("SecretData", text), ("VersionId", &version)];
        let form = form.map(|(name, value)| format!("{name}={}", percent_encode(value, Unescaped::Nothing)));
        let send = async |action: &str| self.kms(action, form.join("&")).await;
        if let Err(exists) = send("CreateSecret").await {
            assert!(exists.contains("Rejected.ResourceExist"), "{exists}");
            send("PutSecretValue").await.expect("it is there");
        }
        format!("acs:kms:{}:{ACCOUNT}:secret/{name}", self.region())
    }

    /// The environment variables for functions that read more variables from a secret.
    pub fn variables_of_secret(&self, arn: &str) -> Variables {
        let kms = format!("http://{}", self.emulator.kms());
        variables([(SECRET, arn), ("ALIBABA_CLOUD_KMS_ENDPOINT", &kms)])
    }
}
