//! Deploys the output of `cargo jointlambda build` for Alibaba Cloud on the emulator. It reads the documents
//! like Terraform's provider and Serverless Devs, and sends the same requests. It knows only what is
//! generated: any other resource, field or reference is an error.

mod evaluate;
mod fields;
mod plan;
mod provider;
pub mod serverless_devs;
pub mod terraform;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use plan::Resource;

use crate::aliyun::AliyunAccount;

/// The resources of a root module, with all expressions evaluated.
pub struct Plan {
    resources: Vec<Resource>,
}

/// The result of a deployment.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Deployed {
    /// The functions, by their names in Function Compute.
    pub functions: BTreeSet<String>,
    /// The functions that a timer calls.
    pub timers: Vec<String>,
    /// The functions that OSS invokes, by the ARN of the bucket and the prefix.
    pub uploads: BTreeMap<String, String>,
    /// The actions that the functions' role allows.
    pub actions: BTreeSet<String>,
    /// The public URLs, by function.
    pub urls: BTreeMap<String, String>,
    /// The id and the secret of each access key, by its address.
    keys: BTreeMap<String, [String; 2]>,
    /// What Terraform would have in its state.
    state: Vec<Resource>,
}

impl Plan {
    /// Evaluates the root module in `folder` with these variables.
    ///
    /// # Errors
    /// If a document contains something unknown, or refers to something missing.
    pub fn of(folder: &Path, variables: &Map<String, Value>) -> Result<Self, String> {
        Ok(Plan { resources: plan::evaluate(folder, variables, &Deployed::default())?.resources })
    }

    /// The resources.
    pub fn resources(&self) -> &[Resource] {
        &self.resources
    }

    /// Keeps only the resources that pass a test.
    pub fn retain(&mut self, keep: impl Fn(&Resource) -> bool) {
        self.resources.retain(keep);
    }

    /// Creates all resources.
    ///
    /// # Errors
    /// If a field is unknown or missing, if two resources do not fit each other, or if a service refuses a
    /// request.
    pub async fn apply(&self, account: &AliyunAccount) -> Result<Deployed, String> {
        self.apply_over(Deployed::default(), account).await
    }

    /// Changes an earlier deployment: creates what is new, updates functions, and deletes those that are gone.
    ///
    /// # Errors
    /// As for [`apply`](Self::apply).
    pub async fn apply_over(&self, earlier: Deployed, account: &AliyunAccount) -> Result<Deployed, String> {
        provider::apply(&self.resources, earlier, account).await
    }
}
