//! The checks of a second `apply`, and of what it adds: the URL, and a secret.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use jointlambda::Workflow as _;
use jointlambda_deploy::{
    Names,
    account::Outcome,
    reach::{self, Reach},
};
use jointlambda_providers::Provider;
use jointlambda_runtime::{error::chain, keys::Keys};
use jointlambda_verify::{Case, JlVerify};
use reqwest::{Method, StatusCode};
use tokio::time::sleep;

use super::{Checks, SWEEP, Verdict};
use crate::deployment::Deployment;

/// The key of the run that is open during the second `apply`.
const OPEN: &str = "open";
const HTTP: &str = "the URL answers the preflight of a browser";
const SECRET: &str = "the functions read their keys from a secret";
const PLAN: &str = "a plan after the second `apply` is empty";
/// How long the platform may take to use a permission or a URL that Terraform has just created.
const PROPAGATION: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_secs(3);

/// Applies again on each cloud while a run is open there, and checks what that adds. Returns the URL, if it works.
pub(super) async fn second_apply(
    each: &[Checks<'_>],
    deployment: &Deployment<'_>,
    names: &Names,
    keys: &Keys,
) -> Option<String> {
    let open = join_all(each.iter().map(async |checks| checks.runs().start(OPEN, Case::Message).await)).await;
    let mut applied = Vec::new();
    for checks in each {
        let secret = match checks.cloud.provider() {
            Provider::AWS => Some(deployment.create_secret(checks.cloud).await),
            _ => None,
        };
        let arn = secret.clone().and_then(Result::ok);
        applied.push((secret, deployment.apply_again(checks.cloud, arn).await));
    }

    let mut working_url = None;
    for ((checks, open), (secret, variables)) in each.iter().zip(open).zip(applied) {
        let applied = variables.as_ref().map(|_| String::new()).map_err(Clone::clone);
        checks
            .check("a second `apply` updates the functions, and adds the HTTP API", async { applied })
            .await;
        let goes_on = async {
            open?;
            checks.runs().send(OPEN, "again").await?;
            checks.returns(OPEN, Case::Message, "again.").await
        };
        checks.check("a run stays open through it, and takes a message", goes_on).await;
        checks.check("the functions reach all stores and clouds", checks.reach(names, keys)).await;
        let Ok(variables) = variables else {
            for name in secret.map(|_| SECRET).into_iter().chain([HTTP, PLAN]) {
                checks.add(name, Outcome::NotChecked("the second `apply` failed".to_owned()));
            }
            continue;
        };
        if let Some(secret) = secret {
            let is_read = async {
                secret?;
                checks.have_their_keys(names).await
            };
            checks.check(SECRET, is_read).await;
        }
        if !checks.is_away(&[HTTP]) {
            let url = deployment.url(checks.cloud);
            if checks.check(HTTP, patiently(async || preflight(&url.clone()?).await)).await {
                working_url = url.ok();
            }
        }
        checks
            .check(PLAN, async { deployment.plan(checks.cloud, variables).await.map(|()| String::new()) })
            .await;
    }
    working_url
}

impl Checks<'_> {
    async fn ask(&self, names: &Names, keys: &Keys) -> Result<Option<Reach>, String> {
        let ask = self.platform().ask.expect("a cloud has a sweeper");
        patiently(async || reach::ask(ask, self.settings, names, keys).await).await
    }

    async fn reach(&self, names: &Names, keys: &Keys) -> Verdict {
        match self.ask(names, keys).await? {
            Some(Reach::Unreached(all)) if all.is_empty() => Ok(String::new()),
            other => Err(format!("{other:?}")),
        }
    }

    /// Without keys, a function would respond to anyone.
    async fn have_their_keys(&self, names: &Names) -> Verdict {
        match self.ask(names, &Keys::default()).await? {
            Some(Reach::OtherSecret {}) => Ok(String::new()),
            _ => Err("the sweeper takes an event that is not signed".to_owned()),
        }
    }
}

async fn preflight(url: &str) -> Verdict {
    let request = reqwest::Client::new()
        .request(Method::OPTIONS, format!("{url}/v1/{}/runs/http", JlVerify::definition().name))
        .header("origin", "https://example.org")
        .header("access-control-request-method", "PUT")
        .timeout(SWEEP);
    let response = request.send().await.map_err(|error| chain(&error))?;

    // A browser refuses a second one, which a platform may add.
    let origins = response.headers().get_all("access-control-allow-origin").iter().count();
    match response.status() {
        StatusCode::OK if origins == 1 => Ok(String::new()),
        status => Err(format!("it got {status}, with {origins} allowed origins")),
    }
}

/// Repeats a request until it succeeds, for [`PROPAGATION`] at most.
async fn patiently<T>(request: impl AsyncFn() -> Result<T, String>) -> Result<T, String> {
    let began = Instant::now();
    loop {
        match request().await {
            Err(_) if began.elapsed() < PROPAGATION => sleep(POLL).await,
            response => return response,
        }
    }
}
