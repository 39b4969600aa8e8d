//! An Alibaba Cloud account on the emulator. Creates what a deployment needs, through the services' own APIs.

mod secrets;
mod stored;
mod waits;

use std::{collections::BTreeMap, ops::Deref};

use aliyun_emulator::{
    Options,
    fault::{Action, Rule, Service},
};
use aliyun_wire::{
    AccessKey,
    tablestore::message::{PrimaryKeyType, TableOptions, UpdateTableRequest},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use jointlambda::Workflow;
use jointlambda::private::PLATFORMS;
use jointlambda_aliyun::{Endpoints, backend_with};
use jointlambda_deploy::{CALLBACKS, CloudSettings, HTTP, Names, SWEEPER, describe, from_toml};
use jointlambda_dev::aliyun::{self as emulated, ACCOUNT};
use jointlambda_providers::{Provider, bounds::FOR_EVER};
use jointlambda_runtime::backend::Backend;
use prost::Message as _;
use serde_json::{Value as Json, json};

use crate::{
    Account, Deploy, Deployments, Variables,
    account::{archive, cloud_of, functions_on, own_functions},
    tap::Tap,
    variables,
};

/// The region, unless a test says otherwise.
const REGION: &str = "cn-hongkong";
/// The instance of TableStore.
const INSTANCE: &str = "rows-test";
/// The table of rows; its run index is `rows_due`.
const TABLE: &str = "rows";
/// The bucket of objects.
const BUCKET: &str = "objects-test";
/// How long rows stay after their last change: two days. `cargo jointlambda build` would set more.
const TIME_TO_LIVE_S: i32 = 2 * 24 * 3_600;

/// An account on its own emulator. The services end with all functions when this is dropped.
pub struct AliyunAccount {
    account: emulated::Account,
    endpoints: Endpoints,
    tap: Tap,
    deployments: Deployments,
}

impl Deref for AliyunAccount {
    type Target = emulated::Account;

    fn deref(&self) -> &Self::Target {
        &self.account
    }
}

impl AliyunAccount {
    /// Starts an account with a table, a run index and a bucket. Its invocations pass through a tap.
    pub async fn start() -> Self {
        AliyunAccount::start_with(REGION, |_| {}).await
    }

    /// Like [`start`](Self::start), in a region, with changes to the emulator's options.
    pub async fn start_with(region: &str, change: impl FnOnce(&mut Options)) -> Self {
        let mut account = AliyunAccount::empty(region, change).await;
        account.endpoints.function_compute.clone_from(&account.tap.url);
        account.create_store(INSTANCE, BUCKET).await;
        account
    }

    /// The backend of a workflow whose services are all at `url`.
    pub fn backend_at<W: Workflow>(url: &str) -> Backend {
        let text = format!("[clouds.{}]\n{}", cloud_of::<W>(Provider::ALIYUN), section());
        let settings = from_toml(&text, W::definition()).expect("they are right");
        let (names, [tablestore, oss, function_compute]) =
            (Names::of_deployment(W::definition(), &settings), [url; 3].map(str::to_owned));
        let endpoints = Endpoints { tablestore, oss, function_compute };
        backend_with(&settings[0], names, AccessKey::new("id", "secret"), endpoints)
            .expect("the table has an instance")
    }

    /// The tap before Function Compute.
    pub fn tap(&self) -> &Tap {
        &self.tap
    }

    /// From now on, delivers every event twice. The service would refuse a signed request that is sent again.
    pub fn deliver_twice(&self) {
        let rule = Rule::new(Service::FunctionCompute, Action::Duplicate { copies: 1 }).operation("Deliver");
        self.emulator.fault(rule).expect("the rule is valid");
    }

    /// How many requests of each operation have reached the services.
    pub fn requests(&self) -> BTreeMap<String, u64> {
        self.emulator.requests().into_values().flatten().collect()
    }

    /// Lets the table refuse versions that are over a day ahead, as TableStore does by default.
    pub async fn reset_version_offset(&self) {
        let options = TableOptions { deviation_cell_version_in_sec: Some(86_400), ..TableOptions::default() };
        let request = UpdateTableRequest {
            table_name: TABLE.to_owned(),
            table_options: Some(options),
            ..Default::default()
        };
        self.table(INSTANCE, "UpdateTable", request.encode_to_vec()).await;
    }

    /// Creates a table with its run index, and a bucket.
    pub(crate) async fn create_store(&self, instance: &str, bucket: &str) {
        let keys = [("key", PrimaryKeyType::String)];
        let created =
            self.create_table(instance, TABLE, &keys, TIME_TO_LIVE_S, Some(FOR_EVER as i64 / 1_000)).await;
        created.expect("the table is new");
        let index = [
            ("shard", PrimaryKeyType::String),
            ("check_at", PrimaryKeyType::Integer),
            ("key", PrimaryKeyType::String),
        ];
        self.create_table(instance, &format!("{TABLE}_due"), &index, TIME_TO_LIVE_S, None)
            .await
            .expect("the index is new");
        self.create_bucket(bucket).await.expect("its name is valid");
    }

    /// Starts an account that has nothing in it.
    pub async fn empty(region: &str, change: impl FnOnce(&mut Options)) -> Self {
        let (mut options, deployments) = (Options::default(), Deployments::default());
        (options.region, options.retry_pause_ms) = (region.to_owned(), 100);
        options.folder = Some(deployments.executions.folder().to_owned());
        change(&mut options);
        let account = emulated::Account::start(options).await.expect("loopback has free ports");
        let emulator = &account.emulator;
        let endpoints = Endpoints {
            tablestore: format!("http://{}", emulator.tablestore()),
            oss: format!("http://{}", emulator.oss()),
            function_compute: format!("http://{}", emulator.function_compute()),
        };
        let tap = Tap::before(&endpoints.function_compute);
        AliyunAccount { account, endpoints, tap, deployments }
    }

    async fn invoke(&self, function: &str, event: &str) -> Result<String, String> {
        let event = serde_json::from_str(event).expect("the event is JSON");
        self.function_compute("POST", "InvokeFunction", &format!("functions/{function}/invocations"), &event)
            .await
    }

    /// The names of all functions.
    ///
    /// # Panics
    /// If the emulator does not list them.
    pub async fn functions(&self) -> Vec<String> {
        let listed = self
            .function_compute("GET", "ListFunctions", "functions", &Json::Null)
            .await
            .expect("it lists them");
        let listed: Json = serde_json::from_str(&listed).expect("it is JSON");
        let all = listed["functions"].as_array().into_iter().flatten();
        all.filter_map(|function| Some(function["functionName"].as_str()?.to_owned())).collect()
    }

    /// The environment variables of a function.
    ///
    /// # Panics
    /// If it is not deployed.
    pub async fn environment_of(&self, function: &str) -> BTreeMap<String, String> {
        let response =
            self.function_compute("GET", "GetFunction", &format!("functions/{function}"), &Json::Null).await;
        let mut function: Json =
            serde_json::from_str(&response.expect("it is deployed")).expect("it is JSON");
        serde_json::from_value(function["environmentVariables"].take()).expect("they are texts")
    }

    /// Sends invocations to another address, for example a proxy before Function Compute.
    pub fn invoke_at(&mut self, url: &str) {
        url.clone_into(&mut self.endpoints.function_compute);
    }

    /// Sends requests for rows to another address, for example a proxy before TableStore.
    pub fn rows_at(&mut self, url: &str) {
        url.clone_into(&mut self.endpoints.tablestore);
    }

    /// Sends requests for objects to another address, for example a proxy before OSS.
    pub fn objects_at(&mut self, url: &str) {
        url.clone_into(&mut self.endpoints.oss);
    }

    /// The addresses of the services.
    pub fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }

    /// Like [`Account::backend`], with other credentials.
    pub fn backend_with<W: Workflow>(&self, key: &AccessKey) -> Backend {
        let settings = self.settings::<W>();
        let names = Names::of_deployment(W::definition(), &settings);
        let backend = backend_with(&settings[0], names, key.clone(), self.endpoints.clone());
        backend.expect("the table has an instance")
    }

    /// The settings of this cloud, in the form for functions on other clouds.
    pub fn section_as_json(&self) -> Json {
        json!({ "table": format!("{INSTANCE}/{TABLE}"), "bucket": BUCKET })
    }

    /// The environment variables with which a program reaches this cloud.
    pub fn variables(&self) -> Variables {
        self.variables_with(self.key())
    }

    /// Like [`variables`](Self::variables), with other credentials.
    pub fn variables_with(&self, key: &AccessKey) -> Variables {
        let Endpoints { tablestore, oss, function_compute } = self.endpoints.clone();
        let pairs = [
            ("ALIBABA_CLOUD_ACCESS_KEY_ID", key.id.clone()),
            ("ALIBABA_CLOUD_ACCESS_KEY_SECRET", key.secret.clone()),
            ("ALIBABA_CLOUD_SECURITY_TOKEN", key.token.clone().unwrap_or_default()),
            ("ALIBABA_CLOUD_TABLESTORE_ENDPOINT", tablestore),
            ("ALIBABA_CLOUD_OSS_ENDPOINT", oss),
            ("ALIBABA_CLOUD_FC_ENDPOINT", function_compute),
        ];
        variables(pairs)
    }

    /// Sets an environment variable for all functions of `W`.
    ///
    /// # Panics
    /// If they are not deployed.
    pub async fn set_variable<W: Workflow>(&self, name: &str, value: &str) {
        let names = self.names::<W>();
        let own = own_functions::<W>(Provider::ALIYUN);
        for function in own.chain(functions_on::<W>(Provider::ALIYUN)) {
            let path = format!("functions/{}", names.of(function));
            let told = self
                .function_compute("GET", "GetFunction", &path, &Json::Null)
                .await
                .expect("it is deployed");
            let told: Json = serde_json::from_str(&told).expect("it is JSON");
            let mut changed = json!({ "environmentVariables": told["environmentVariables"] });
            changed["environmentVariables"][name] = value.into();
            self.control("PUT", "UpdateFunction", &path, &changed).await;
        }
    }

    async fn control(&self, method: &str, action: &str, path: &str, body: &Json) {
        self.function_compute(method, action, path, body).await.expect("it is done");
    }

    /// Sends a request to TableStore, which must succeed.
    async fn table(&self, instance: &str, operation: &str, body: Vec<u8>) -> Bytes {
        self.tablestore(instance, operation, body).await.expect("it is done")
    }

    /// Sends a request to OSS, which must succeed.
    async fn object(
        &self,
        method: &str,
        (bucket, key): (&str, &str),
        query: &[(String, Option<String>)],
        body: Vec<u8>,
    ) -> Bytes {
        self.oss(method, bucket, key, query, body).await.expect("it is done")
    }
}

impl Account for AliyunAccount {
    const PROVIDER: Provider = Provider::ALIYUN;
    const TIMER: &str = r#"{"triggerTime": "2026-01-01T00:00:00Z", "triggerName": "sweep", "payload": ""}"#;

    fn deployments(&self) -> &Deployments {
        &self.deployments
    }

    fn section(&self) -> String {
        section()
    }

    fn backend_of(&self, settings: &CloudSettings, names: Names) -> Backend {
        backend_with(settings, names, self.key().clone(), self.endpoints.clone())
            .expect("the table has an instance")
    }

    /// Memory and timeouts are those that the binary reports to `cargo jointlambda`.
    async fn deploy<W: Workflow>(&self, deploy: Deploy) {
        let code = STANDARD.encode(archive(&deploy.binary.unwrap_or_else(Self::binary), None));
        let described = describe(W::definition(), PLATFORMS, Provider::ALIYUN, None);
        let memory_and_timeout = |function: &str| {
            let found = described.functions.iter().find(|one| one.function == function);
            let callbacks = described.callbacks.as_ref().filter(|_| function == CALLBACKS);
            let own = callbacks.unwrap_or(&described.sweeper);
            found.map_or((own.memory_mb, own.timeout_s), |one| (one.memory_mb, one.timeout_s))
        };
        // Functions get the credentials of their role from Function Compute.
        let extra =
            self.variables().into_iter().filter(|(name, _)| name.ends_with("_ENDPOINT")).chain(deploy.extra);
        let table = format!("{INSTANCE}/{TABLE}");
        let (mut environment, names) = self.deployments.add::<W>(Provider::ALIYUN, [&table, BUCKET], extra);
        let own = own_functions::<W>(Provider::ALIYUN);
        for function in own.chain(functions_on::<W>(Provider::ALIYUN)) {
            environment.insert("JOINTLAMBDA_FUNCTION".to_owned(), function.to_owned());
            let (name, (memory_mb, timeout_s)) = (names.of(function), memory_and_timeout(function));
            let mut made = json!({
                "functionName": name,
                "runtime": "custom.debian12",
                "handler": "none",
                "timeout": timeout_s,
                "memorySize": memory_mb,
                "role": format!("acs:ram::{ACCOUNT}:role/jointlambda"),
                "environmentVariables": environment,
                "code": { "zipFile": code },
            });
            for (key, value) in deploy.settings.as_object().into_iter().flatten() {
                made[key] = value.clone();
            }
            self.control("POST", "CreateFunction", "functions", &made).await;
            if ![SWEEPER, CALLBACKS, HTTP].contains(&function) {
                let sweeper = format!("acs:fc:{}:{ACCOUNT}:functions/{}", self.region(), names.of(SWEEPER));
                let redeliveries =
                    if deploy.loses_events { 0 } else { Provider::ALIYUN.limits().redeliveries };
                let mut asynchronous = json!({ "maxAsyncRetryAttempts": redeliveries });
                if !deploy.loses_events {
                    asynchronous["destinationConfig"] = json!({ "onFailure": { "destination": sweeper } });
                }
                let path = format!("functions/{name}/async-invoke-config");
                self.control("PUT", "PutAsyncInvokeConfig", &path, &asynchronous).await;
            }
        }
    }

    async fn tell<W: Workflow>(&self, function: &str, event: &str) -> Result<String, String> {
        self.invoke(&self.names::<W>().of(function), event).await
    }

    fn idle(&self) -> Option<u64> {
        let forwarded = self.tap.idle()?;
        (self.emulator.events_in_flight() == 0 && self.tap.idle() == Some(forwarded)).then_some(forwarded)
    }
}

fn section() -> String {
    format!("table = \"{INSTANCE}/{TABLE}\"\nbucket = \"{BUCKET}\"\n")
}
