//! Forged events. Their sender may invoke the functions, but does not have the workflow's secret.

use std::path::Path;

use jointlambda::Options;
use jointlambda_cloud_tests::{
    AliyunAccount,
    approval::aliyun::Approval,
    executions::Executions,
    forged::{EVENTS, Stored, Target},
    proxy::Proxy,
    rotation::replaces_the_secret,
};
use jointlambda_deploy::CloudSettings;
use jointlambda_providers::deployed::KEYS;
use jointlambda_runtime::keys::Keys;

const PROGRAM: &str = env!("CARGO_BIN_EXE_approval-aliyun");

struct Deployed {
    account: AliyunAccount,
    settings: Vec<CloudSettings>,
    /// Between the functions.
    proxy: Proxy,
    executions: Executions,
}

impl Deployed {
    /// Starts an account without functions.
    async fn empty() -> Self {
        let executions = Executions::default();
        let mut options = aliyun_emulator::Options::default();
        (options.retry_pause_ms, options.folder) = (100, Some(executions.folder().to_owned()));
        let mut account = AliyunAccount::start_with("cn-hongkong", options).await;
        let proxy = Proxy::before(&account.endpoints().function_compute);
        account.invoke_at(&proxy.url);
        let settings = vec![account.settings::<Approval>()];
        Deployed { account, settings, proxy, executions }
    }

    async fn deploy(&self, variables: &[(String, String)]) {
        let extra = [variables, &[self.executions.variable()]].concat();
        self.account.deploy::<Approval>(Path::new(PROGRAM), &extra, true).await;
    }

    /// Deploys functions with these secrets.
    async fn new(secrets: &str) -> Self {
        let deployed = Deployed::empty().await;
        deployed.deploy(&[(KEYS.to_owned(), secrets.to_owned())]).await;
        deployed
    }

    /// The workflow as a stranger finds it. Its own client has these secrets.
    fn target(
        &self,
        secrets: &str,
    ) -> Target<'_, impl AsyncFn(&str, &str) -> Result<String, String>, impl AsyncFn() -> Stored> {
        Target {
            backend: self.account.backend::<Approval>(),
            settings: &self.settings,
            names: self.account.names::<Approval>(),
            options: Options::default().keys(secrets.parse().expect("secrets")),
            invoke: async |function: &str, event: &str| self.account.tell::<Approval>(function, event).await,
            stored: async || self.account.stored().await,
            proxy: &self.proxy,
            executions: &self.executions,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_made_up_event_is_dropped_where_there_is_a_secret() {
    let secret = Keys::secret_from(b"one");
    Deployed::new(&secret).await.target(&secret).expect_drops::<Approval>(&EVENTS).await;
}

/// Shows that the other test would notice the harm.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn made_up_events_do_harm_where_there_is_no_secret() {
    Deployed::new("").await.target("").expect_harm::<Approval>(&EVENTS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_secret_may_be_in_a_secret_store() {
    let [old, new] = ["old", "new"].map(|name| Keys::secret_from(name.as_bytes()));
    let text = |secret: &str| serde_json::json!({ KEYS: secret }).to_string();
    let deployed = Deployed::empty().await;
    let account = &deployed.account;
    let arn = account.set_secret("team/keys", &text(&old)).await;
    deployed.deploy(&account.variables_of_secret(&arn)).await;
    deployed.target(&old).expect_drops::<Approval>(&EVENTS[..1]).await;

    // Functions read the secret when they start. A change in their environment restarts them.
    account.set_secret("team/keys", &text(&new)).await;
    account.set_variable::<Approval>("SECRET_OF", "today").await;
    deployed.target(&new).expect_drops::<Approval>(&EVENTS[1..2]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_is_replaced_while_runs_of_a_week_wait() {
    let old = Keys::secret_from(b"old");
    let deployed = Deployed::new(&old).await;
    let Deployed { account, executions, .. } = &deployed;
    let apply = async |secrets: &str| account.set_variable::<Approval>(KEYS, secrets).await;
    let sweep = async || drop(account.sweep::<Approval>().await);
    replaces_the_secret::<Approval>(account.backend::<Approval>(), executions, &old, apply, sweep).await;
}
