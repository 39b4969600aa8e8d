//! A command to pass as `--terraform`. It runs the real Terraform for AWS, and [our stand-in](super::terraform) for Alibaba Cloud.

use std::{
    env, fs,
    os::unix::fs::PermissionsExt as _,
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::FutureExt as _;
use serde_json::{Map, Value};
use tokio::task::JoinHandle;

use crate::aliyun::AliyunAccount;

/// Runs Terraform for AWS. For Alibaba Cloud it leaves a request, and waits until the test has served it, also after Ctrl-C.
const SCRIPT: &str = r#"#!/bin/sh
here=$(dirname "$0")
case "$1" in
-chdir=*/aliyun) ;;
*) . "$here/aws.sh" && exec terraform "$@" ;;
esac
trap '' INT
{ printf '%s\n' "$@"; env | grep ^TF_VAR_; } >"$here/$$.draft"
mv "$here/$$.draft" "$here/$$.request"
while [ -e "$here/$$.request" ]; do sleep 0.1; done
cat "$here/$$".output
[ ! -e "$here/$$.failed" ]
"#;

/// What a test does before the stand-in runs a command. It gets the words that follow `terraform`.
type Observer = Arc<dyn Fn(&[&str]) + Send + Sync>;

/// The script, and the task that serves its requests until this value is dropped.
pub struct TerraformScript {
    path: PathBuf,
    observer: Arc<Mutex<Observer>>,
    server: JoinHandle<()>,
}

impl TerraformScript {
    /// Writes the script into `folder`, as the file `terraform`. The real Terraform gets the environment variables `for_aws`.
    pub fn start(
        folder: &Path,
        for_aws: impl IntoIterator<Item = (String, String)>,
        account: Arc<AliyunAccount>,
    ) -> Self {
        // A test may put this folder on the `PATH`, and the script must not find itself there.
        let variables = for_aws.into_iter().chain([("PATH".to_owned(), env::var("PATH").unwrap())]);
        let exports = variables.map(|(name, value)| format!("export {name}='{value}'\n"));

        let path = folder.join("terraform");
        fs::create_dir_all(folder).unwrap();
        fs::write(folder.join("aws.sh"), exports.collect::<Vec<_>>().concat()).unwrap();
        fs::write(&path, SCRIPT).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();

        let observer = Arc::new(Mutex::<Observer>::new(Arc::new(|_| {})));
        let server = tokio::spawn(serve(folder.to_owned(), account, observer.clone()));
        TerraformScript { path, observer, server }
    }

    /// Where the script is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// From now on, calls `observer` before each command for Alibaba Cloud, with the words that follow `terraform`.
    pub fn observe(&self, observer: impl Fn(&[&str]) + Send + Sync + 'static) {
        *self.observer.lock().unwrap() = Arc::new(observer);
    }
}

impl Drop for TerraformScript {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn serve(folder: PathBuf, account: Arc<AliyunAccount>, observer: Arc<Mutex<Observer>>) {
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let mut files = fs::read_dir(&folder).into_iter().flatten().flatten().map(|entry| entry.path());
        let Some(request) = files.find(|path| path.extension().is_some_and(|end| end == "request")) else {
            continue;
        };

        let text = fs::read_to_string(&request).unwrap();
        let (variables, words): (Vec<_>, Vec<_>) = text.lines().partition(|line| line.starts_with("TF_VAR_"));
        let variables = Map::from_iter(variables.into_iter().map(parse_variable));

        // After a panic, the script must not wait for ever.
        let observer = observer.lock().unwrap().clone();
        let run = AssertUnwindSafe(async {
            observer(&words);
            super::terraform::run(&account, &words, variables).await
        });
        let output =
            run.catch_unwind().await.unwrap_or_else(|_| Err("the stand-in has panicked\n".to_owned()));

        if output.is_err() {
            fs::write(request.with_extension("failed"), "").unwrap();
        }
        fs::write(request.with_extension("output"), output.unwrap_or_else(|output| output)).unwrap();
        fs::remove_file(request).unwrap();
    }
}

/// Parses a line `TF_VAR_NAME=VALUE`, whose value is a JSON object or a string.
fn parse_variable(line: &str) -> (String, Value) {
    let (name, value) = line.trim_start_matches("TF_VAR_").split_once('=').unwrap();
    (name.to_owned(), serde_json::from_str(value).ok().filter(Value::is_object).unwrap_or(value.into()))
}
