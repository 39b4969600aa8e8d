//! AWS on ministack and Alibaba Cloud on the emulator, with a workflow on both. Requests between the clouds
//! pass through gates.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use aliyun_emulator::Options;
use jointlambda::{Client, Workflow};
use jointlambda_deploy::{Backends, CloudSettings, Names, from_toml};
use jointlambda_providers::{
    Provider,
    deployed::{LOG_FORMAT, QUORUM},
};
use jointlambda_runtime::backend::Backend;
use serde_json::json;

use crate::{
    Standin,
    account::{Account, BUCKET, cloud_of},
    aliyun::AliyunAccount,
    executions::Executions,
    gate::Gate,
    named::{PLATFORMS, WORKFLOW},
    tls::{Certificate, Front},
};

/// The region of both clouds.
const REGION: &str = "ap-northeast-1";
/// The table on AWS.
const TABLE: &str = "rows";
/// The most instances of a function on Alibaba Cloud. It is low because all of them run on one machine.
const MAX_INSTANCES: usize = 64;

/// Two clouds. Dropping this ends all their processes.
pub struct TwoClouds {
    /// The stand-in for AWS.
    pub standin: Standin,
    /// The account on AWS.
    pub aws: Account,
    /// The account on Alibaba Cloud.
    pub ali: AliyunAccount,
    /// The recorded executions of the functions.
    pub executions: Executions,
    /// The gates between the clouds.
    pub gates: Gates,
    /// More variables for the functions of both clouds.
    pub environment: Vec<(String, String)>,
    /// The stores of the quorum and the URL of its spare, if there is one.
    quorum: Option<([&'static str; 3], String)>,
}

/// The gates between the functions of one cloud and the services of the other.
pub struct Gates {
    /// Before AWS's services.
    pub to_aws: Gate,
    /// Before TableStore.
    pub to_tablestore: Gate,
    /// Before OSS.
    pub to_oss: Gate,
    /// Before Function Compute, for functions on AWS.
    pub to_functions: Gate,
    /// Before Function Compute, for clients and for functions on Alibaba Cloud.
    pub own_functions: Gate,
}

impl Gates {
    /// How many bytes have crossed between the clouds, in both directions.
    pub fn crossed(&self) -> u64 {
        [&self.to_aws, &self.to_tablestore, &self.to_oss, &self.to_functions].map(Gate::passed).iter().sum()
    }
}

impl TwoClouds {
    /// Starts two clouds with a table and a bucket each, and without functions.
    pub async fn start() -> Self {
        let standin = Standin::ministack_with(&[("LAMBDA_ASYNC_RETRY_BASE_SECONDS", "0.1")]);
        let aws = Account::in_region(&standin.url, REGION);
        aws.create_table(TABLE).await;
        aws.create_bucket();
        let mut options = Options::default();
        (options.retry_pause_ms, options.max_instances) = (100, MAX_INSTANCES);
        let mut ali = AliyunAccount::start_with(REGION, options).await;
        let emulator = &ali.emulator;
        let address = standin.url.trim_start_matches("http://").parse().expect("it is on loopback");
        let gates = Gates {
            to_aws: Gate::before(address),
            to_tablestore: Gate::before(emulator.tablestore()),
            to_oss: Gate::before(emulator.oss()),
            to_functions: Gate::before(emulator.function_compute()),
            own_functions: Gate::before(emulator.function_compute()),
        };
        ali.invoke_at(&gates.own_functions.url);
        TwoClouds {
            standin,
            aws,
            ali,
            executions: Executions::default(),
            gates,
            environment: Vec::new(),
            quorum: None,
        }
    }

    /// Starts two clouds, and initialises a quorum of `stores` for `W`. `SPARE` is the database at `spare`.
    pub async fn with_quorum<W: Workflow>(stores: [&'static str; 3], spare: String) -> Self {
        let clouds = TwoClouds { quorum: Some((stores, spare)), ..TwoClouds::start().await };
        let (mut backends, settings) = clouds.reach::<W>();
        for CloudSettings { table, bucket, .. } in &settings {
            if let Some((instance, _)) = table.split_once('/') {
                clouds.ali.create_store(instance, bucket).await;
            } else {
                clouds.aws.create_table(table).await;
                clouds.aws.create_bucket_named(bucket);
            }
        }
        backends
            .quorum(&settings[0])
            .expect("it is built")
            .expect("it is set")
            .init()
            .await
            .expect("the stores are new");
        clouds
    }

    fn variable_of_quorum(&self) -> Option<(String, String)> {
        let (stores, spare) = self.quorum.as_ref()?;
        Some(owned((
            QUORUM,
            &json!({ "quorum": { "stores": stores }, "stores": { "SPARE": { "database": spare } } })
                .to_string(),
        )))
    }

    /// Deploys the functions of `W` on the clouds where they may run, and a sweeper on each cloud.
    pub async fn deploy<W: Workflow>(&self, on_aws: &Path, on_ali: &Path) {
        self.deploy_with::<W>(on_aws, on_ali, &[]).await;
    }

    /// Like [`deploy`](Self::deploy), with more environment variables for the functions on Alibaba Cloud.
    pub async fn deploy_with<W: Workflow>(&self, on_aws: &Path, on_ali: &Path, extra: &[(&str, &str)]) {
        self.deploy_on_aws::<W>(on_aws, &self.variables_on_aws::<W>()).await;
        let mut variables = self.variables_on_ali::<W>();
        variables.extend(extra.iter().copied().map(owned));
        self.ali.deploy::<W>(on_ali, &variables, true).await;
    }

    /// Like [`deploy`](Self::deploy). The functions on Alibaba Cloud get their key for AWS from a KMS secret,
    /// not from their environment.
    pub async fn deploy_with_secret<W: Workflow>(&self, on_aws: &Path, on_ali: &Path) {
        self.deploy_on_aws::<W>(on_aws, &self.variables_on_aws::<W>()).await;
        let variables = self.variables_on_ali::<W>();
        let (key, mut variables): (Vec<_>, Vec<_>) =
            variables.into_iter().partition(|(name, _)| name.contains("ACCESS_KEY"));
        assert_eq!(key.len(), 2, "its id and its secret");
        let text = json!(key.into_iter().collect::<BTreeMap<_, _>>()).to_string();
        let arn = self.ali.set_secret("keys", &text).await;
        variables.extend(self.ali.variables_of_secret(&arn));
        self.ali.deploy::<W>(on_ali, &variables, true).await;
    }

    /// Like [`deploy`](Self::deploy). The functions reach all services of both clouds over TLS, through these fronts.
    pub async fn deploy_behind_tls<W: Workflow>(&self, on_aws: &Path, on_ali: &Path) -> Vec<Front> {
        let (mut of_aws, mut of_ali) = (self.variables_on_aws::<W>(), self.variables_on_ali::<W>());
        let services = ["DYNAMODB", "LAMBDA", "S3", "SQS"];
        of_aws.extend(services.map(|name| (format!("AWS_ENDPOINT_URL_{name}"), self.standin.url.clone())));
        of_ali.extend(self.ali.variables().into_iter().filter(|(name, _)| name.ends_with("_ENDPOINT")));
        let certificate = Certificate::new(self.standin.folder());
        let fronts = [&mut of_aws, &mut of_ali].into_iter().flat_map(|all| certificate.secure(all)).collect();
        self.deploy_on_aws::<W>(on_aws, &of_aws).await;
        self.ali.deploy::<W>(on_ali, &of_ali, true).await;
        fronts
    }

    async fn deploy_on_aws<W: Workflow>(&self, program: &Path, variables: &[(String, String)]) {
        let variables: Vec<_> = variables.iter().map(|(name, value)| (&**name, &**value)).collect();
        self.aws.deploy_with::<W>(program, TABLE, &variables, true).await;
    }

    /// The additional environment variables of functions on AWS.
    fn variables_on_aws<W: Workflow>(&self) -> Vec<(String, String)> {
        let ali = cloud_of::<W>(Provider::ALIYUN);
        let mut variables = self.ali.variables();
        for (name, value) in &mut variables {
            match name.as_str() {
                "ALIBABA_CLOUD_TABLESTORE_ENDPOINT" => value.clone_from(&self.gates.to_tablestore.url),
                "ALIBABA_CLOUD_OSS_ENDPOINT" => value.clone_from(&self.gates.to_oss.url),
                "ALIBABA_CLOUD_FC_ENDPOINT" => value.clone_from(&self.gates.to_functions.url),
                _ => {}
            }
        }
        let others = json!({ ali: self.ali.section_as_json() }).to_string();
        variables.push(owned(("JOINTLAMBDA_CLOUDS", &others)));
        variables.extend([self.executions.variable(), owned((WORKFLOW, W::definition().name))]);
        variables.extend(self.variable_of_quorum());
        variables.extend(self.environment.clone());
        variables.push(owned((LOG_FORMAT, "json")));
        variables
    }

    /// The additional environment variables of functions on Alibaba Cloud.
    fn variables_on_ali<W: Workflow>(&self) -> Vec<(String, String)> {
        let aws = cloud_of::<W>(Provider::AWS);
        let mut variables = self.aws.variables();
        variables.retain(|(name, _)| name != "AWS_ENDPOINT_URL");
        variables.push(owned(("AWS_ENDPOINT_URL", &self.gates.to_aws.url)));
        let others = json!({ aws: { "table": TABLE, "bucket": BUCKET } }).to_string();
        variables.push(owned(("JOINTLAMBDA_CLOUDS", &others)));
        variables.extend([self.executions.variable(), owned((WORKFLOW, W::definition().name))]);
        variables.extend(self.variable_of_quorum());
        variables.extend(self.environment.clone());
        variables
    }

    /// The backends of a workflow's clouds, as a client outside both reaches them.
    pub fn backends<W: Workflow>(&self) -> Vec<Backend> {
        let (backends, settings) = self.reach::<W>();
        backends.of_clouds(&settings).expect("all providers are built")
    }

    fn reach<W: Workflow>(&self) -> (Backends<'static>, Vec<CloudSettings>) {
        let settings = from_toml(&self.settings::<W>(), W::definition()).expect("they are right");
        let names = Names::of_deployment(W::definition(), &settings);
        let backend = |one: &CloudSettings| match one.provider {
            Provider::AWS => self.aws.backend_of(one, names.clone()),
            _ => self.ali.backend_of(one, names.clone()),
        };
        let none = Backends::new(PLATFORMS, W::definition(), &settings);
        (settings.iter().fold(none, |all, one| all.with(one, backend(one))), settings)
    }

    /// A client of a workflow.
    pub fn client<W: Workflow>(&self) -> Client<W> {
        Client::new(self.backends::<W>(), jointlambda::Options::default())
    }

    /// The text of `jointlambda.toml` for the workflow's clouds.
    pub fn settings<W: Workflow>(&self) -> String {
        let (aws, ali) = (cloud_of::<W>(Provider::AWS), cloud_of::<W>(Provider::ALIYUN));
        let quorum =
            |(stores, spare): &_| format!("quorum.stores = {stores:?}\nstores.SPARE.database = '{spare}'\n");
        let quorum = self.quorum.as_ref().map(quorum).unwrap_or_default();
        format!("{quorum}[clouds.{aws}]\n{}[clouds.{ali}]\n{}", self.aws.section(TABLE), self.ali.section())
    }

    /// Writes the settings to a file, and returns its path.
    ///
    /// # Panics
    /// If it cannot be written.
    pub fn settings_file<W: Workflow>(&self) -> PathBuf {
        let path = self.executions.folder().join("jointlambda.toml");
        fs::write(&path, self.settings::<W>()).expect("a folder can be written to");
        path
    }

    /// The environment variables with which a command reaches both clouds.
    pub fn variables(&self) -> Vec<(String, String)> {
        self.aws.variables().into_iter().chain(self.ali.variables()).collect()
    }

    /// Calls the sweepers of both clouds, in place of their schedules. Ignores errors.
    pub async fn sweep<W: Workflow>(&self) {
        let (aws, ali) = tokio::join!(self.aws.try_sweep::<W>(), self.ali.try_sweep::<W>());
        for failed in [aws, ali].into_iter().filter_map(Result::err) {
            eprintln!("a sweep failed: {failed}");
        }
    }

    /// A text in the environment of this deployment's functions, and of no other process.
    pub fn mark(&self) -> String {
        let (name, value) = self.executions.variable();
        format!("{name}={value}\0")
    }
}

fn owned((name, value): (&str, &str)) -> (String, String) {
    (name.to_owned(), value.to_owned())
}
