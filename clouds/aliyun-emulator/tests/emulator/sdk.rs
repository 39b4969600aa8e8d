//! Runs Alibaba Cloud's own SDKs against the emulator, on loopback only.

use std::{path::PathBuf, process::Stdio, sync::OnceLock};

use aliyun_emulator::{Emulator, Options};
use jointlambda_test_support::in_time;
use tokio::process::Command;

fn scripts() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/sdk")
}

/// The folder of the SDKs. They are installed once for all tests.
fn installed() -> PathBuf {
    static INSTALLED: OnceLock<PathBuf> = OnceLock::new();
    let install = || {
        let into = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("aliyun-sdk");
        let done = std::process::Command::new(scripts().join("install.sh")).arg(&into).output();
        let done = done.expect("bash runs");
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
        into
    };
    INSTALLED.get_or_init(install).clone()
}

async fn run(script: &str, options: Options) {
    let sdk = installed();
    let emulator = Emulator::start(options.clone()).await.unwrap();
    let program = if script.ends_with(".py") { sdk.join("venv/bin/python") } else { "node".into() };
    // Node.js looks for packages beside the script, so the script is copied there.
    let path = if script.ends_with(".py") { scripts().join(script) } else { sdk.join(script) };
    if !script.ends_with(".py") {
        std::fs::copy(scripts().join(script), &path).unwrap();
        for shared in ["check.mjs", "bootstrap.py"] {
            std::fs::copy(scripts().join(shared), sdk.join(shared)).unwrap();
        }
    }
    let child = Command::new(program)
        .arg(path)
        .env("TABLESTORE", format!("http://{}", emulator.tablestore()))
        .env("FUNCTION_COMPUTE", emulator.function_compute().to_string())
        .env("OSS", format!("http://{}", emulator.oss()))
        .env("KMS", emulator.kms().to_string())
        .env("OSS_V1", if options.oss_v1 { "on" } else { "off" })
        .env("REGION", &options.region)
        .env("ACCOUNT", &options.account_id)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("NO_PROXY", "127.0.0.1")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("the script starts");
    let output = in_time(child.wait_with_output()).await.unwrap();
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{script} failed:\n{}", String::from_utf8_lossy(&text));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tablestore_by_python() {
    run("tablestore_test.py", Options::default()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tablestore_by_node() {
    run("tablestore_test.mjs", Options::default()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oss_by_python() {
    run("oss_test.py", Options::default()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oss_by_python_with_the_first_signature() {
    let mut options = Options::default();
    options.oss_v1 = true;
    run("oss_test.py", options).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oss_by_the_second_python_sdk() {
    run("oss_v2_test.py", Options::default()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oss_by_node() {
    run("oss_test.mjs", Options::default()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn function_compute_by_python() {
    run("function_compute_test.py", Options::default()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn function_compute_by_node() {
    run("function_compute_test.mjs", Options::default()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kms_by_python() {
    run("kms_test.py", Options::default()).await;
}
