//! An AWS account on a stand-in. Creates what a deployment needs, through the services' own APIs.

mod stored;
mod waits;

use std::{
    collections::BTreeMap,
    io::{Cursor, Read as _, Write as _},
    net::TcpStream,
    path::Path,
    time::Duration,
};

use aws_sdk_dynamodb::{
    config::{BehaviorVersion, Credentials, Region},
    types::{
        AttributeDefinition, BillingMode, GlobalSecondaryIndex, KeySchemaElement, KeyType, Projection,
        ProjectionType, ScalarAttributeType,
    },
};
use aws_sdk_lambda::{
    client::Waiters as _,
    primitives::Blob,
    types::{DestinationConfig, Environment, FunctionCode, InvocationType, OnFailure, Runtime},
};
use futures_util::future::join_all;
use jointlambda::Workflow;
use jointlambda_aws::{self as aws, backend_with};
use jointlambda_deploy::{CALLBACKS, CloudSettings, HTTP, Names, SWEEPER, from_toml};
use jointlambda_providers::Provider;
use jointlambda_runtime::{backend::Backend, definition::CloudDef};
use zip::{CompressionMethod, ZipWriter, write::SimpleFileOptions};

use crate::names::DeployedNames;

/// The region, unless a test says otherwise.
const REGION: &str = "us-east-1";
/// The stand-in's account.
const ACCOUNT: &str = "000000000000";
/// The bucket of objects.
pub const BUCKET: &str = "objects";
/// How long a function may take to become active.
const READY: Duration = Duration::from_secs(60);

/// An account at the address of a stand-in.
pub struct Account {
    url: String,
    region: String,
    deployed: DeployedNames,
}

/// Options for a deployment.
#[derive(Clone, Copy, Default)]
pub struct Deploy<'a> {
    /// Additional environment variables.
    pub extra: &'a [(&'a str, &'a str)],
    /// Whether failed events are lost. Otherwise they are delivered again, and at last go to the sweeper.
    pub loses_events: bool,
    /// The folder for the functions' stderr. `None` leaves it to the stand-in.
    pub log: Option<&'a Path>,
    /// Whether all clouds of the workflow are this one.
    pub is_alone: bool,
}

impl Account {
    /// The account at `url`.
    pub fn at(url: &str) -> Self {
        Account::in_region(url, REGION)
    }

    /// The account at `url`, in another region.
    pub fn in_region(url: &str, region: &str) -> Self {
        Account { url: url.to_owned(), region: region.to_owned(), deployed: DeployedNames::default() }
    }

    /// The backend of a workflow that is only on this cloud, with rows in `table`.
    pub fn backend<W: Workflow>(&self, table: &str) -> Backend {
        let text = format!("[clouds.{}]\n{}", cloud_of::<W>(Provider::AWS), self.section(table));
        let settings = from_toml(&text, W::definition()).expect("they are right");
        self.backend_of(&settings[0], Names::of_deployment(W::definition(), &settings))
    }

    /// The backend of a cloud of this account.
    pub fn backend_of(&self, settings: &CloudSettings, names: Names) -> Backend {
        let credentials = aws::Credentials {
            access_key_id: "test".to_owned(),
            secret_access_key: "test".to_owned(),
            session_token: None,
        };
        backend_with(settings, names, credentials)
    }

    /// The settings of this cloud, for the section under its name.
    pub fn section(&self, table: &str) -> String {
        format!("table = \"{table}\"\nbucket = \"{BUCKET}\"\nendpoint = \"{}\"\n", self.url)
    }

    /// The environment variables with which a program reaches this cloud.
    pub fn variables(&self) -> Vec<(String, String)> {
        let pairs = [
            ("AWS_ENDPOINT_URL", &*self.url),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
        ];
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec()
    }

    /// Creates a table like the one that `cargo jointlambda build` deploys.
    pub async fn create_table(&self, name: &str) {
        let attribute = |name, kind| {
            AttributeDefinition::builder()
                .attribute_name(name)
                .attribute_type(kind)
                .build()
                .expect("complete")
        };
        let key = |name, kind| {
            KeySchemaElement::builder().attribute_name(name).key_type(kind).build().expect("complete")
        };
        let index = GlobalSecondaryIndex::builder()
            .index_name("due")
            .key_schema(key("shard", KeyType::Hash))
            .key_schema(key("check_at", KeyType::Range))
            .projection(Projection::builder().projection_type(ProjectionType::KeysOnly).build())
            .build()
            .expect("complete");
        self.dynamodb()
            .create_table()
            .table_name(name)
            .billing_mode(BillingMode::PayPerRequest)
            .attribute_definitions(attribute("key", ScalarAttributeType::S))
            .attribute_definitions(attribute("shard", ScalarAttributeType::S))
            .attribute_definitions(attribute("check_at", ScalarAttributeType::N))
            .key_schema(key("key", KeyType::Hash))
            .global_secondary_indexes(index)
            .send()
            .await
            .expect("the table can be made");
    }

    /// The names of all functions, tables and buckets.
    ///
    /// # Panics
    /// If the emulator does not list them.
    pub async fn contents(&self) -> Vec<String> {
        let functions = self.lambda().list_functions().send().await.expect("it lists them").functions;
        let tables = self.dynamodb().list_tables().send().await.expect("it lists them").table_names;
        let buckets = self.ask("s3", "GET", "/", "");
        let buckets =
            buckets.split("<Name>").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0.to_owned()));
        let functions = functions.into_iter().flatten().filter_map(|function| function.function_name);
        functions.chain(tables.into_iter().flatten()).chain(buckets).collect()
    }

    /// Creates the bucket.
    pub fn create_bucket(&self) {
        self.create_bucket_named(BUCKET);
    }

    pub(crate) fn create_bucket_named(&self, name: &str) {
        // S3 takes no name for the first region.
        let place = match &*self.region {
            REGION => String::new(),
            region => format!(
                "<CreateBucketConfiguration><LocationConstraint>{region}</LocationConstraint></CreateBucketConfiguration>"
            ),
        };
        self.ask("s3", "PUT", &format!("/{name}"), &place);
    }

    /// Deploys all functions of `W` and its sweeper. Each runs `program`.
    pub async fn deploy<W: Workflow>(&self, program: &Path, table: &str) {
        self.deploy_with::<W>(program, table, &[], true).await;
    }

    /// Like [`deploy`](Self::deploy), with more environment variables. `delivered_again` says whether failed
    /// events are delivered again and at last go to the sweeper.
    pub async fn deploy_with<W: Workflow>(
        &self,
        program: &Path,
        table: &str,
        extra: &[(&str, &str)],
        delivered_again: bool,
    ) {
        let deploy = Deploy { extra, loses_events: !delivered_again, ..Deploy::default() };
        self.deploy_as::<W>(program, table, deploy).await;
    }

    /// Like [`deploy`](Self::deploy), with all options.
    pub async fn deploy_as<W: Workflow>(&self, program: &Path, table: &str, deploy: Deploy<'_>) {
        let (region, lambda, definition) = (&self.region, self.lambda(), W::definition());
        let code = FunctionCode::builder().zip_file(Blob::new(archive(program, deploy.log))).build();
        let here = cloud_of::<W>(Provider::AWS);
        let same = |def: &&CloudDef| deploy.is_alone && def.name != here;
        let others = definition.clouds.iter().filter(same);
        let others: Vec<_> =
            others.map(|def| format!("\"{}\": {{\"same_as\": \"{here}\"}}", def.name)).collect();
        let others = format!("{{{}}}", others.join(", "));
        let own = [
            ("JOINTLAMBDA_CLOUD", here),
            ("JOINTLAMBDA_TABLE", table),
            ("JOINTLAMBDA_BUCKET", BUCKET),
            ("JOINTLAMBDA_CLOUDS", &others),
            // The tests are about what happens between two calls, so each call gets its own event.
            ("JOINTLAMBDA_FUSION", "off"),
        ];
        let environment: BTreeMap<_, _> = own.into_iter().chain(deploy.extra.iter().copied()).collect();
        let names = self.deployed.add::<W>(|name| Some((*environment.get(name)?).to_owned()));
        let role = self.create_role::<W>();
        let functions: Vec<_> = match deploy.is_alone {
            true => definition.functions.iter().map(|function| function.name).collect(),
            false => functions_on::<W>(Provider::AWS).collect(),
        };
        // Like Lambda, the stand-in takes a while to make a function active.
        let made = own_functions::<W>(Provider::AWS).chain(functions).map(async |function| {
            let mut variables = Environment::builder().variables("JOINTLAMBDA_FUNCTION", function);
            for (name, value) in &environment {
                variables = variables.variables(*name, *value);
            }
            let name = names.of(function);
            let declared = definition.functions.iter().find(|def| def.name == function);
            let created = lambda
                .create_function()
                .function_name(&name)
                .runtime(Runtime::Providedal2023)
                .handler("bootstrap")
                .role(format!("arn:aws:iam::{ACCOUNT}:role/{role}"))
                .code(code.clone())
                .timeout(declared.map_or(0, |def| (def.timeout_ms / 1000) as i32).max(30))
                .memory_size(256)
                .environment(variables.build());
            created.send().await.expect("the function can be made");
            let active = lambda.wait_until_function_active_v2().function_name(&name);
            active.wait(READY).await.expect("it becomes active");
            if ![SWEEPER, CALLBACKS, HTTP].contains(&function) {
                let sweeper = format!("arn:aws:lambda:{region}:{ACCOUNT}:function:{}", names.of(SWEEPER));
                let failures = OnFailure::builder().destination(sweeper).build();
                let to_sweeper = DestinationConfig::builder().on_failure(failures).build();
                let wired = lambda
                    .put_function_event_invoke_config()
                    .function_name(&name)
                    .maximum_retry_attempts(if deploy.loses_events { 0 } else { 2 })
                    .set_destination_config((!deploy.loses_events).then_some(to_sweeper));
                wired.send().await.expect("failed events can go to the sweeper");
            }
        });
        join_all(made).await;
        if definition.has_precise_waits() {
            self.create_queue::<W>().await;
        }
    }

    /// The names of the functions of `W`.
    ///
    /// # Panics
    /// If they are not deployed.
    pub fn names<W: Workflow>(&self) -> Names {
        self.deployed.of::<W>()
    }

    /// The name of the functions' role.
    fn role_of<W: Workflow>(&self) -> String {
        self.names::<W>().of("role")
    }

    /// Creates the functions' role, without any permissions.
    fn create_role<W: Workflow>(&self) -> String {
        let name = self.role_of::<W>();
        let policy = encoded(r#"{"Version": "2012-10-17", "Statement": []}"#);
        let role =
            format!("Action=CreateRole&Version=2010-05-08&RoleName={name}&AssumeRolePolicyDocument={policy}");
        self.ask("iam", "POST", "/", &role);
        name
    }

    /// Adds `policy` to the role of the functions of `W`. The stand-in may check it.
    pub fn grant<W: Workflow>(&self, policy: &str) {
        let role = self.role_of::<W>();
        let put = format!("Action=PutRolePolicy&Version=2010-05-08&RoleName={role}&PolicyName=jointlambda");
        self.ask("iam", "POST", "/", &format!("{put}&PolicyDocument={}", encoded(policy)));
    }

    /// Calls the sweeper as its schedule does. Returns its answer.
    ///
    /// # Panics
    /// If it fails.
    pub async fn sweep<W: Workflow>(&self) -> String {
        self.try_sweep::<W>().await.expect("it sweeps")
    }

    /// Like [`sweep`](Self::sweep), for a sweeper that may be killed meanwhile.
    ///
    /// # Errors
    /// The reason why it failed.
    pub async fn try_sweep<W: Workflow>(&self) -> Result<String, String> {
        let clock = r#"{"source": "aws.events", "detail-type": "Scheduled Event", "detail": {}}"#;
        self.tell::<W>(SWEEPER, clock).await
    }

    /// Invokes a function of `W` with an event, and waits for its answer.
    ///
    /// # Errors
    /// The reason why the function did not handle the event.
    pub async fn tell<W: Workflow>(&self, function: &str, event: &str) -> Result<String, String> {
        let name = self.names::<W>().of(function);
        let called = self
            .lambda()
            .invoke()
            .function_name(name)
            .invocation_type(InvocationType::RequestResponse)
            .payload(Blob::new(event));
        let answer = called.send().await.map_err(|error| format!("{error:?}"))?;
        let payload = answer.payload.map(Blob::into_inner).unwrap_or_default();
        let said = String::from_utf8_lossy(&payload).into_owned();
        if answer.function_error.is_some() { Err(said) } else { Ok(said) }
    }

    /// Sets an environment variable for all functions of `W`.
    ///
    /// # Panics
    /// If they are not deployed.
    pub async fn set_variable<W: Workflow>(&self, name: &str, value: &str) {
        let (lambda, names) = (self.lambda(), self.names::<W>());
        let functions = own_functions::<W>(Provider::AWS).chain(functions_on::<W>(Provider::AWS));
        let changes = functions.map(async |function| {
            let function = names.of(function);
            let told = lambda.get_function_configuration().function_name(&function).send().await;
            let told = told.expect("it is deployed").environment.and_then(|told| told.variables);
            let mut variables = told.unwrap_or_default();
            variables.insert(name.to_owned(), value.to_owned());
            let environment = Environment::builder().set_variables(Some(variables)).build();
            let changed = lambda.update_function_configuration().function_name(&function);
            changed.environment(environment).send().await.expect("it can be changed");
            let ready = lambda.wait_until_function_updated_v2().function_name(&function);
            ready.wait(READY).await.expect("it is");
        });
        join_all(changes).await;
    }

    /// Stores a text in Secrets Manager. Returns the ARN of the secret.
    ///
    /// # Panics
    /// If the stand-in refuses it.
    pub async fn create_secret(&self, name: &str, text: &str) -> String {
        let body = serde_json::json!({ "Name": name, "SecretString": text }).to_string();
        let request = self
            .request("secretsmanager", reqwest::Method::POST, "")
            .header("content-type", "application/x-amz-json-1.1")
            .header("x-amz-target", "secretsmanager.CreateSecret")
            .body(body);
        let answer = request.send().await.expect("the stand-in answers").bytes().await.expect("whole");
        let answer: serde_json::Value = serde_json::from_slice(&answer).expect("in JSON");
        answer["ARN"].as_str().unwrap_or_else(|| panic!("{answer}")).to_owned()
    }

    /// A request to a service. The stand-in does not check the signature.
    fn request(&self, service: &str, method: reqwest::Method, path: &str) -> reqwest::RequestBuilder {
        let scope = format!("Credential=test/20260101/{}/{service}/aws4_request", self.region);
        reqwest::Client::new()
            .request(method, format!("{}{path}", self.url))
            .header("authorization", format!("AWS4-HMAC-SHA256 {scope}, SignedHeaders=host, Signature=0"))
    }

    fn dynamodb(&self) -> aws_sdk_dynamodb::Client {
        let config = aws_sdk_dynamodb::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new(self.region.clone()))
            .credentials_provider(Credentials::new("test", "test", None, None, "test"))
            .endpoint_url(&self.url)
            .http_client(aws::http_client())
            .build();
        aws_sdk_dynamodb::Client::from_conf(config)
    }

    fn lambda(&self) -> aws_sdk_lambda::Client {
        let config = aws_sdk_lambda::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new(self.region.clone()))
            .credentials_provider(Credentials::new("test", "test", None, None, "test"))
            .endpoint_url(&self.url)
            .http_client(aws::http_client())
            .build();
        aws_sdk_lambda::Client::from_conf(config)
    }

    /// Sends a request to a service for which nothing else here needs a client. Returns the body of the
    /// answer. The stand-in does not check the signature.
    fn ask(&self, service: &str, method: &str, path: &str, body: &str) -> String {
        let address = self.url.trim_start_matches("http://");
        let mut stream = TcpStream::connect(address).expect("the stand-in listens");
        let scope = format!("test/20260101/{}/{service}/aws4_request", self.region);
        let request = format!(
            "{method} {path} HTTP/1.0\r\nHost: {address}\r\nContent-Length: {}\r\n\
             Content-Type: application/x-www-form-urlencoded\r\n\
             Authorization: AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host, Signature=0\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).expect("it listens");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("it answers");
        let is_done = answer.lines().next().is_some_and(|line| line.contains(" 200 "));
        // Several workflows share the role.
        let is_there = answer.contains("EntityAlreadyExists");
        assert!(is_done || is_there, "{service}: {answer}");
        answer.split_once("\r\n\r\n").map(|(_, body)| body.to_owned()).unwrap_or_default()
    }
}

/// The workflow's name for its cloud on a provider.
pub(crate) fn cloud_of<W: Workflow>(provider: Provider) -> &'static str {
    let cloud = W::definition().clouds.iter().find(|def| def.cloud.provider == provider);
    cloud.expect("the workflow has one there").name
}

/// The functions of a workflow that may run on a provider.
pub(crate) fn functions_on<W: Workflow>(provider: Provider) -> impl Iterator<Item = &'static str> {
    let definition = W::definition();
    let is_there = move |cloud| definition.clouds[usize::from(cloud)].cloud.provider == provider;
    let there = definition.functions.iter().filter(move |one| one.placements().any(is_there));
    there.map(|function| function.name)
}

/// The functions that a deployment has on a provider besides those of its workflow.
pub(crate) fn own_functions<W: Workflow>(provider: Provider) -> impl Iterator<Item = &'static str> {
    let definition = W::definition();
    let is_home = definition.clouds[usize::from(definition.home)].cloud.provider == provider;
    let callbacks = (is_home && definition.public_callbacks).then_some(CALLBACKS);
    [SWEEPER]
        .into_iter()
        .chain(callbacks)
        .chain(jointlambda::private::AnyWorkflow::of::<W>().http().filter(|_| is_home).map(|_| HTTP))
}

/// The package of a function. The stand-in runs functions on this machine. So `bootstrap` only starts the
/// program, which is large in a test build. It has as many file descriptors as on Lambda.
pub(crate) fn archive(program: &Path, log: Option<&Path>) -> Vec<u8> {
    let options =
        SimpleFileOptions::default().compression_method(CompressionMethod::Stored).unix_permissions(0o755);
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    archive.start_file("bootstrap", options).expect("memory can be written");
    let log = log.map(|log| format!(" 2>>'{}'", log.display())).unwrap_or_default();
    write!(archive, "#!/bin/sh\nulimit -n 1024\nexec '{}' \"$@\"{log}\n", program.display())
        .expect("memory can be written");
    archive.finish().expect("memory can be written").into_inner()
}

/// A percent-encoded value for a form.
fn encoded(text: &str) -> String {
    let one = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(one).collect()
}
