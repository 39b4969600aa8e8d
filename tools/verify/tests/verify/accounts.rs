//! Accounts on the emulators, and what these lack: timers, limits of memory, some services of Alibaba Cloud, and
//! Terraform's provider for it.

use std::{
    collections::BTreeSet,
    env,
    fs::{self, File},
    io::Write as _,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{Arc, Mutex, OnceLock},
    time::{Duration, Instant},
};

use aliyun_emulator::Options;
use aliyun_wire::text::parse_query;
use jointlambda_cloud_tests::{
    AliyunAccount, AwsAccount,
    artefacts::terraform_script::TerraformScript,
    exchange, processes,
    tls::{Certificate, Front},
    variables,
};
use jointlambda_test_support::{
    emulator::Emulator,
    terraform::{AWS_6, Terraform},
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

const REGION: &str = "ap-northeast-1";
pub(crate) const ALIYUN: &[&str] = &["--aliyun", REGION];
pub(crate) const BOTH: &[&str] = &["--aws", REGION, "--aliyun", REGION];
/// The account on Alibaba Cloud.
pub(crate) const ACCOUNT: &str = "1234567890123456";
/// How often the sweeper on Alibaba Cloud runs.
const SWEEP: Duration = Duration::from_secs(10);

/// What the name of a state bucket contains.
const OF_STATE: &str = "-state-";

/// Runs the shared [`TerraformScript`]. On AWS, it then replaces the URL of the HTTP API in the outputs with ministack's path for it,
/// because its host would resolve to AWS. On Alibaba Cloud, it adds the messages in the file `drift` to each plan of a release.
const TERRAFORM: &str = r#"#!/bin/sh
here=$(dirname "$0")
case "$*" in
-chdir=*/aws\ apply*)
    trap : INT
    "$here/script/terraform" "$@" || exit
    . "$here/script/aws.sh"
    url='("jl_verify": ?")https://([^."]*)\.lambda-url\.[^"]*'
    exec sed -E -i "s|$url|\1$AWS_ENDPOINT_URL/_aws/lambda-url/\2/|g" "${1#-chdir=}/terraform.tfstate" ;;
*\ -destroy*) ;;
-chdir=*/aliyun\ plan*) cat "$here/drift" 2>/dev/null ;;
esac
exec "$here/script/terraform" "$@"
"#;

pub(crate) struct Accounts {
    pub(crate) aliyun: Arc<AliyunAccount>,
    aws: Option<(Emulator, Front)>,
    certificate: Certificate,
    script: TerraformScript,
    /// The message with which OSS refuses to delete objects, once that is set.
    refusal: Arc<OnceLock<String>>,
    variables: Vec<(String, String)>,
    folder: TempDir,
}

/// How the command ended.
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) said: String,
    pub(crate) report: String,
    /// The ids of the access keys for AWS that the sweepers on Alibaba Cloud had.
    pub(crate) keys_for_aws: BTreeSet<String>,
}

/// The folder with the compiled binaries.
pub(crate) fn compiled() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_jointlambda-verify")).parent().unwrap()
}

impl Accounts {
    /// An account on Alibaba Cloud.
    pub(crate) async fn new(change: impl FnOnce(&mut Options)) -> Self {
        let folder = TempDir::new().unwrap();
        let certificate = Certificate::new(folder.path());
        Accounts::start(folder, certificate, None, change).await
    }

    /// Accounts on both clouds.
    pub(crate) async fn with_aws() -> Self {
        let folder = TempDir::new().unwrap();
        let certificate = Certificate::new(folder.path());
        let ministack = Emulator::ministack(&[certificate.variable(), ("AUTH", "true")]);
        let front = certificate.before(&ministack.url);
        let of_aws = AwsAccount::at(&front.url).variables();

        let mut accounts = Accounts::start(folder, certificate, Some((ministack, front)), |_| {}).await;
        accounts.variables.extend(of_aws);
        // Behind its front, ministack sees plain HTTP.
        accounts.variables.extend(variables([("TF_VAR_https_only", "false")]));
        accounts.add_binary("jointlambda-verify-aws");
        accounts
    }

    async fn start(
        folder: TempDir,
        certificate: Certificate,
        aws: Option<(Emulator, Front)>,
        change: impl FnOnce(&mut Options),
    ) -> Self {
        let logs = folder.path().join("emulator");
        let (name, authority) = certificate.variable();
        let mut aliyun = AliyunAccount::empty(REGION, |options| {
            options.function_environment = vec![(name.to_owned(), authority.to_owned())];
            options.folder = Some(logs.clone());
            change(options);
        })
        .await;

        let refusal = Arc::<OnceLock<String>>::default();
        aliyun.objects_at(&proxy_before_oss(&aliyun.endpoints().oss, refusal.clone()));
        let aliyun = Arc::new(aliyun);

        let others = exchange::serve(move |asked| {
            Some(exchange::http(200, &[], other_service(asked.line(), &logs).to_string().as_bytes()))
        });
        let mut all = aliyun.variables();
        all.extend(["ACCOUNT", "LOG"].map(|name| (format!("ALIBABA_CLOUD_{name}_ENDPOINT"), others.clone())));
        certificate.secure(&mut all);
        all.extend(variables([("AWS_EC2_METADATA_DISABLED", "true"), ("CHECKPOINT_DISABLE", "1")]));

        let terraform = match &aws {
            Some((ministack, _)) => Terraform::new(folder.path(), Some(AWS_6)).on(ministack),
            None => Terraform::new(folder.path(), None),
        };
        let script =
            TerraformScript::start(&folder.path().join("script"), terraform.variables(), aliyun.clone());

        let accounts = Accounts { aliyun, aws, certificate, script, refusal, variables: all, folder };
        fs::write(accounts.path("terraform"), TERRAFORM).unwrap();
        fs::set_permissions(accounts.path("terraform"), fs::Permissions::from_mode(0o755)).unwrap();

        fs::create_dir_all(accounts.path("target/debug")).unwrap();
        for name in ["jointlambda-verify", "jointlambda-verify-driver"] {
            symlink(compiled().join(name), accounts.path("target/debug").join(name)).unwrap();
        }
        accounts.add_binary("jointlambda-verify-aliyun");
        accounts
    }

    /// Copies a binary without its symbols, which are most of a test build.
    fn add_binary(&self, name: &str) {
        let stripped = Command::new("strip")
            .arg("-o")
            .arg(self.path("target/debug").join(name))
            .arg(compiled().join(name))
            .status();
        assert!(stripped.is_ok_and(|status| status.success()), "`strip` of binutils is needed");
    }

    fn path(&self, path: &str) -> PathBuf {
        self.folder.path().join(path)
    }

    /// From now on, a plan for Alibaba Cloud would update the resource with this type and name.
    pub(crate) fn drift(&self, kind: &str, name: &str) {
        let resource = json!({ "addr": format!("{kind}.{name}"), "module": "", "resource_type": kind });
        let message =
            json!({ "type": "planned_change", "change": { "action": "update", "resource": resource } });
        fs::write(self.path("drift"), format!("{message}\n")).unwrap();
    }

    /// From now on, OSS refuses with this message to delete an object, unless the object is in a state bucket.
    pub(crate) fn refuse_deletions(&self, message: String) {
        self.refusal.set(message).unwrap();
    }

    pub(crate) fn out(&self) -> PathBuf {
        self.path("out")
    }

    /// Runs the command with this input. The command gets the `signal` when Terraform begins to create its functions on Alibaba Cloud.
    pub(crate) async fn verify(&self, arguments: &[&str], typed: &str, signal: Option<Signal>) -> Ended {
        let mut command = Command::new(compiled().join("cargo-jointlambda"));
        command.args([
            "verify",
            "--compiled",
            "--no-zigbuild",
            "--profile",
            "dev",
            "--runtime",
            "custom.debian12",
        ]);
        command.args(arguments).arg("--terraform").arg(self.path("terraform")).arg("--out").arg(self.out());
        // The credentials and endpoints of a developer must not reach it.
        let kept = ["PATH", "HOME", "CARGO", "CARGO_HOME", "RUSTUP_HOME", "RUSTUP_TOOLCHAIN", "GOGC"];
        command.env_clear().envs(env::vars().filter(|(name, _)| kept.contains(&name.as_str())));
        command.envs(self.variables.clone()).env("CARGO_TARGET_DIR", self.path("target"));
        let mut child =
            command.stdin(Stdio::piped()).stderr(File::create(self.path("said")).unwrap()).spawn().unwrap();
        self.signal_at_functions(child.id(), signal);
        _ = child.stdin.take().unwrap().write_all(typed.as_bytes());

        let _limits = processes::enforce_memory(self.certificate.variable().1);
        let mut keys_for_aws = BTreeSet::new();
        let mut swept = Instant::now();

        let status = loop {
            if let Some(status) = child.try_wait().unwrap() {
                break status;
            }
            if swept.elapsed() > SWEEP {
                for sweeper in self.functions().await.iter().filter(|name| name.ends_with("-sweeper")) {
                    keys_for_aws.extend(self.key_for_aws(sweeper).await);
                    _ = self.aliyun.fire(sweeper).await;
                }
                swept = Instant::now();
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
        };

        let read = |path: PathBuf| fs::read_to_string(path).unwrap_or_default();
        Ended {
            code: status.code(),
            said: read(self.path("said")),
            report: read(self.out().join("report.md")),
            keys_for_aws,
        }
    }

    fn signal_at_functions(&self, pid: u32, signal: Option<Signal>) {
        let unsent = Mutex::new(signal);

        self.script.observe(move |words| {
            let is_of_functions = |word: &&str| word.starts_with("-target=module.functions-");
            if words.contains(&"apply")
                && words.iter().any(is_of_functions)
                && let Some(signal) = unsent.lock().unwrap().take()
            {
                assert!(processes::signal(pid, signal));
            }
        });
    }

    /// The id of the access key for AWS in the environment of a function on Alibaba Cloud, if the function still exists.
    async fn key_for_aws(&self, function: &str) -> Option<String> {
        let path = format!("functions/{function}");
        let function = self.aliyun.function_compute("GET", "GetFunction", &path, &Value::Null).await.ok()?;

        let function: Value = serde_json::from_str(&function).unwrap();
        function["environmentVariables"]["AWS_ACCESS_KEY_ID"].as_str().map(str::to_owned)
    }

    pub(crate) fn invocations_over_http2(&self) -> usize {
        self.aws.as_ref().map_or(0, |(_, front)| front.answered_over_http2("/invocations"))
    }

    /// The functions on Alibaba Cloud. The application has more than a page of the default size takes.
    pub(crate) async fn functions(&self) -> Vec<String> {
        let listed =
            self.aliyun.function_compute("GET", "ListFunctions", "functions?limit=100", &Value::Null);
        let listed: Value = serde_json::from_str(&listed.await.unwrap()).unwrap();

        let all = listed["functions"].as_array().into_iter().flatten();
        all.map(|function| function["functionName"].as_str().unwrap().to_owned()).collect()
    }

    /// Asserts that nothing is left of the deployment that a command has announced. The stand-in for Terraform deletes no stores.
    pub(crate) async fn assert_empty(&self, ended: &Ended) {
        assert_eq!(self.functions().await, Vec::<String>::new());

        if let Some((ministack, _)) = &self.aws {
            assert_eq!(AwsAccount::in_region(&ministack.url, REGION).contents().await, Vec::<String>::new());

            let users = users_on(ministack).await;
            assert!(users.contains("ListUsersResult") && !users.contains("verify"), "{users}");
        } else {
            let bucket = ended.said.lines().find_map(|line| line.strip_prefix("  the state bucket "));
            let bucket = bucket.unwrap_or_else(|| panic!("{}", ended.said));

            let secret = self.aliyun.oss("GET", bucket, "signing-secret", &[], Vec::new()).await;
            assert!(secret.is_err_and(|why| why.contains("NoSuchBucket")), "{bucket} is left");
        }

        for folder in [self.out(), self.path("target/jointlambda-deploy")] {
            let entries = fs::read_dir(folder).unwrap().flatten().map(|entry| entry.path());
            assert_eq!(Vec::from_iter(entries.filter(|path| path.is_dir())), Vec::<PathBuf>::new());
        }
    }
}

/// The response of IAM to `ListUsers`. The emulator does not check the signature.
async fn users_on(ministack: &Emulator) -> String {
    let scope = format!("Credential=test/20260101/{REGION}/iam/aws4_request");
    let request = reqwest::Client::new()
        .post(&ministack.url)
        .header("authorization", format!("AWS4-HMAC-SHA256 {scope}, SignedHeaders=host, Signature=0"))
        .header("content-type", "application/x-www-form-urlencoded")
        .body("Action=ListUsers&Version=2010-05-08");

    request.send().await.unwrap().text().await.unwrap()
}

/// Starts a proxy that answers deletions with the `refusal`, and returns its URL. A fault of the emulator could not spare the state
/// bucket.
fn proxy_before_oss(url: &str, refusal: Arc<OnceLock<String>>) -> String {
    let service = url.trim_start_matches("http://").to_owned();

    exchange::serve(move |asked| match refusal.get() {
        Some(message) if asked.line().starts_with("DELETE ") && !asked.line().contains(OF_STATE) => {
            let body = format!("<Error><Code>AccessDenied</Code><Message>{message}</Message></Error>");
            Some(exchange::http(
                403,
                &[("content-type", "application/xml"), ("x-oss-request-id", "1")],
                body.as_bytes(),
            ))
        }
        _ => asked.passed_on(&service),
    })
}

/// The response of STS, RAM, the management of TableStore, or Log Service, which searches the emulator's logs.
fn other_service(line: &str, folder: &Path) -> Value {
    let Some(query) = line.strip_prefix("GET /logstores/functions?") else {
        return json!({ "AccountId": ACCOUNT, "Arn": format!("acs:ram::{ACCOUNT}:user/ada") });
    };
    let query = parse_query(query.split(' ').next().unwrap()).unwrap();
    let text = query
        .iter()
        .find_map(|(name, value)| value.as_deref().filter(|_| name == "query"))
        .unwrap()
        .trim_matches('"');
    let entries =
        |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let found =
        entries(folder.to_owned()).flat_map(|path| entries(path.clone()).chain([path])).filter_map(|path| {
            let log = fs::read_to_string(&path).ok()?;
            let message = log.lines().find(|line| line.contains(text))?;
            Some(json!({ "__time__": "1", "functionName": path.file_stem()?.to_str()?, "message": message }))
        });
    found.collect()
}
