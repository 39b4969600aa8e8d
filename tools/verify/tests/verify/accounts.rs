//! Accounts on the emulators, and what these lack: timers, limits of memory, some services of Alibaba Cloud, and
//! Terraform's provider for it.

use std::{
    env,
    fs::{self, File},
    io::Write as _,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use aliyun_emulator::Options;
use aliyun_wire::text::parse_query;
use jointlambda_cloud_tests::{
    AliyunAccount, AwsAccount,
    artefacts::{Deployed, Plan},
    exchange, processes,
    tls::{Certificate, Front},
};
use jointlambda_test_support::emulator::Emulator;
use jointlambda_test_support::terraform::{AWS_6, Terraform};
use serde_json::{Value, json};
use tempfile::TempDir;

const REGION: &str = "ap-northeast-1";
pub(crate) const ALIYUN: &[&str] = &["--aliyun", REGION];
pub(crate) const BOTH: &[&str] = &["--aws", REGION, "--aliyun", REGION];
/// The account on Alibaba Cloud.
pub(crate) const ACCOUNT: &str = "1234567890123456";
/// How often the sweeper on Alibaba Cloud runs.
const SWEEP: Duration = Duration::from_secs(10);

/// Runs Terraform for AWS, and gives a function's URL as ministack's path for it, because its host would resolve to AWS. For Alibaba
/// Cloud it leaves a request, and waits until the test has served it.
const TERRAFORM: &str = r#"#!/bin/sh
here=$(dirname "$0")
[ -e "$here/aws.sh" ] && . "$here/aws.sh"
case "$*" in
*/aws\ output*http) terraform "$@" | sed -E "s|https?://([^./]*)[^\"]*|$AWS_ENDPOINT_URL/_aws/lambda-url/\1/|" ;;
*/aws\ *) exec terraform "$@" ;;
*\ output\ *) cat "$here/urls" ;;
*\ plan\ *) ! cat "$here/drift" 2>/dev/null || exit 2 ;;
*\ apply\ * | *\ destroy\ *)
    printf '%s\n' "$*" "$TF_VAR_keys" "$TF_VAR_environment" >"$here/draft" && mv "$here/draft" "$here/request"
    while [ -e "$here/request" ]; do sleep 0.1; done
esac
"#;

pub(crate) struct Accounts {
    pub(crate) aliyun: AliyunAccount,
    aws: Option<(Emulator, Front)>,
    certificate: Certificate,
    variables: Vec<(String, String)>,
    folder: TempDir,
}

/// How the command ended.
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) said: String,
    pub(crate) report: String,
}

/// The folder with the compiled binaries.
pub(crate) fn compiled() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_jointlambda-verify")).parent().unwrap()
}

impl Accounts {
    /// An account on Alibaba Cloud.
    pub(crate) async fn new(change: impl FnOnce(&mut Options)) -> Self {
        let folder = TempDir::new().unwrap();
        let (certificate, logs) = (Certificate::new(folder.path()), folder.path().join("emulator"));
        let (name, authority) = certificate.variable();
        let aliyun = AliyunAccount::empty(REGION, |options| {
            options.function_environment = vec![(name.to_owned(), authority.to_owned())];
            options.folder = Some(logs.clone());
            change(options);
        })
        .await;
        let mut variables = aliyun.variables();
        let others = exchange::serve(move |asked| {
            Some(exchange::http(200, &[], other_service(asked.line(), &logs).to_string().as_bytes()))
        });
        variables.extend(
            ["ACCOUNT", "LOG"].map(|name| (format!("ALIBABA_CLOUD_{name}_ENDPOINT"), others.clone())),
        );
        certificate.secure(&mut variables);

        let binaries = folder.path().join("target/debug");
        fs::create_dir_all(&binaries).unwrap();
        symlink(compiled().join("jointlambda-verify"), binaries.join("jointlambda-verify")).unwrap();
        let accounts = Accounts { aliyun, aws: None, certificate, variables, folder };
        accounts.add_binary("jointlambda-verify-aliyun");
        fs::write(accounts.path("terraform"), TERRAFORM).unwrap();
        fs::set_permissions(accounts.path("terraform"), fs::Permissions::from_mode(0o755)).unwrap();
        accounts
    }

    /// Accounts on both clouds.
    pub(crate) async fn with_aws() -> Self {
        let mut accounts = Accounts::new(|_| {}).await;
        let ministack = Emulator::ministack(&[accounts.certificate.variable(), ("AUTH", "true")]);
        let front = accounts.certificate.before(&ministack.url);
        // Behind its front, ministack sees plain HTTP.
        let terraform = Terraform::new(accounts.folder.path(), Some(AWS_6))
            .with("TF_VAR_https_only", "false")
            .on(&ministack);
        let exports = terraform.variables().map(|(name, value)| format!("export {name}='{value}'\n"));
        fs::write(accounts.path("aws.sh"), exports.collect::<Vec<_>>().concat()).unwrap();
        accounts.variables.extend(AwsAccount::at(&front.url).variables());
        accounts.add_binary("jointlambda-verify-aws");
        Accounts { aws: Some((ministack, front)), ..accounts }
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

    /// From now on, a plan for Alibaba Cloud would change this resource.
    pub(crate) fn drift(&self, resource: &str) {
        fs::write(self.path("drift"), format!("  # {resource} will be updated in-place\n")).unwrap();
    }

    pub(crate) fn out(&self) -> PathBuf {
        self.path("out")
    }

    /// Runs the command with this input. `at_apply` gets its process id when it applies on Alibaba Cloud.
    pub(crate) async fn verify(&self, arguments: &[&str], typed: &str, at_apply: impl Fn(u32)) -> Ended {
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
        _ = child.stdin.take().unwrap().write_all(typed.as_bytes());

        let _limits = processes::enforce_memory(self.certificate.variable().1);
        let (mut deployed, mut swept) = (Deployed::default(), Instant::now());
        let status = loop {
            if let Ok(request) = fs::read_to_string(self.path("request")) {
                if request.contains(" apply ") {
                    at_apply(child.id());
                }
                self.serve(&request, &mut deployed).await;
                fs::remove_file(self.path("request")).unwrap();
            }
            if let Some(status) = child.try_wait().unwrap() {
                break status;
            }
            if swept.elapsed() > SWEEP {
                for sweeper in &deployed.timers {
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
        }
    }

    /// Does what Terraform would on Alibaba Cloud. Of all that it destroys, the functions stand for the rest.
    async fn serve(&self, request: &str, deployed: &mut Deployed) {
        let [arguments, keys, environment] = request.lines().collect::<Vec<_>>()[..] else {
            panic!("{request}")
        };
        let root = Path::new(arguments.split(' ').next().unwrap().trim_start_matches("-chdir="));
        let variables = json!({ "keys": keys, "keep_data": false, "environment": serde_json::from_str::<Value>(environment).unwrap() });
        let mut plan = Plan::new(root, variables.as_object().unwrap(), &Deployed::default()).unwrap();
        let targets: Vec<_> = arguments.split(' ').filter_map(|word| word.strip_prefix("-target=")).collect();
        plan.resources
            .retain(|one| targets.is_empty() || targets.iter().any(|target| one.address.starts_with(target)));
        if arguments.contains(" apply ") {
            *deployed = self.aliyun.apply(&plan.resources, std::mem::take(deployed)).await.unwrap();
            fs::write(self.path("urls"), json!({ "jl_verify": deployed.urls.values().next() }).to_string())
                .unwrap();
            return;
        }
        plan.resources.retain(|one| one.kind == "alicloud_fcv3_function");
        for function in &plan.resources {
            _ = self.aliyun.delete_function(function.fields["function_name"].as_str().unwrap()).await;
        }
    }

    pub(crate) fn invocations_over_http2(&self) -> usize {
        self.aws.as_ref().map_or(0, |(_, front)| front.answered_over_http2("/invocations"))
    }

    /// The functions on Alibaba Cloud.
    pub(crate) async fn functions(&self) -> Vec<String> {
        self.aliyun.functions().await
    }

    pub(crate) async fn assert_empty(&self) {
        assert_eq!(self.functions().await, Vec::<String>::new());
        if let Some((ministack, _)) = &self.aws {
            assert_eq!(AwsAccount::in_region(&ministack.url, REGION).contents().await, Vec::<String>::new());
        }
        let left = fs::read_dir(self.out()).unwrap().flatten().filter(|entry| entry.path().is_dir());
        assert_eq!(left.count(), 0, "Terraform's state has credentials");
    }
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
