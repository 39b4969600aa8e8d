//! Forged events. Their sender may invoke the functions, but does not have the workflow's secret.

use std::{fs, path::Path};

use jointlambda::{Options, Workflow as _};
use jointlambda_cloud_tests::{
    Account, Deploy, Standin,
    approval::aws::Approval,
    executions::Executions,
    forged::{EVENTS, Stored, Target},
    proxy::Proxy,
    rotation::replaces_the_secret,
};
use jointlambda_deploy::{CloudSettings, from_toml};
use jointlambda_providers::deployed::{KEYS, SECRET};
use jointlambda_runtime::keys::Keys;

const TABLE: &str = "rows";
const PROGRAM: &str = env!("CARGO_BIN_EXE_approval-aws");

struct Deployed {
    _standin: Standin,
    account: Account,
    settings: Vec<CloudSettings>,
    /// Between the functions.
    proxy: Proxy,
    executions: Executions,
}

impl Deployed {
    /// Deploys functions with these secrets.
    async fn new(secrets: &str) -> Self {
        let standin = Standin::ministack_with(&[("LAMBDA_ASYNC_RETRY_BASE_SECONDS", "0.1")]);
        let (account, proxy, executions) =
            (Account::at(&standin.url), Proxy::before(&standin.url), Executions::default());
        account.create_table(TABLE).await;
        account.create_bucket();
        fs::create_dir(executions.logs()).expect("a folder can be made");
        let (log, (name, value)) = (executions.logs().join("functions"), executions.variable());
        let extra = [(KEYS, secrets), ("AWS_ENDPOINT_URL_LAMBDA", &*proxy.url), (&*name, &*value)];
        let deploy = Deploy { extra: &extra, log: Some(&log), ..Deploy::default() };
        account.deploy_as::<Approval>(Path::new(PROGRAM), TABLE, deploy).await;
        let definition = Approval::definition();
        let text = format!("[clouds.{}]\n{}", definition.clouds[0].name, account.section(TABLE));
        let settings = from_toml(&text, definition).expect("they are right");
        Deployed { _standin: standin, account, settings, proxy, executions }
    }

    /// The workflow as a stranger finds it. Its own client has these secrets.
    fn target(
        &self,
        secrets: &str,
    ) -> Target<'_, impl AsyncFn(&str, &str) -> Result<String, String>, impl AsyncFn() -> Stored> {
        Target {
            backend: self.account.backend::<Approval>(TABLE),
            settings: &self.settings,
            names: self.account.names::<Approval>(),
            options: Options::default().keys(secrets.parse().expect("secrets")),
            invoke: async |function: &str, event: &str| self.account.tell::<Approval>(function, event).await,
            stored: async || self.account.stored(TABLE).await,
            proxy: &self.proxy,
            executions: &self.executions,
        }
    }
}

#[tokio::test]
async fn each_made_up_event_is_dropped_where_there_is_a_secret() {
    let [old, new] = ["old", "new"].map(|name| Keys::secret_from(name.as_bytes()));
    // This is the state in the middle of a change of the secret.
    let deployed = Deployed::new(&format!("{new},{old}")).await;
    deployed.target(&old).expect_drops::<Approval>(&EVENTS).await;
}

/// Shows that the other test would notice the harm.
#[tokio::test]
async fn made_up_events_do_harm_where_there_is_no_secret() {
    Deployed::new("").await.target("").expect_harm::<Approval>(&EVENTS).await;
}

#[tokio::test]
async fn the_secret_may_be_in_a_secret_store() {
    let secret = Keys::secret_from(b"stored");
    let deployed = Deployed::new("").await;
    let variables = serde_json::json!({ KEYS: &secret }).to_string();
    let arn = deployed.account.create_secret("keys", &variables).await;
    deployed.account.set_variable::<Approval>(SECRET, &arn).await;
    deployed.target(&secret).expect_drops::<Approval>(&EVENTS[..1]).await;
}

#[tokio::test]
async fn a_secret_is_replaced_while_runs_of_a_week_wait() {
    let old = Keys::secret_from(b"old");
    let deployed = Deployed::new(&old).await;
    let Deployed { account, executions, .. } = &deployed;
    let apply = async |secrets: &str| account.set_variable::<Approval>(KEYS, secrets).await;
    let sweep = async || drop(account.sweep::<Approval>().await);
    replaces_the_secret::<Approval>(account.backend::<Approval>(TABLE), executions, &old, apply, sweep).await;
}
