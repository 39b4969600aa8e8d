//! The checks of a deployment. The name of each states what jointlambda assumes.

mod features;
mod service;
mod upload;

use std::{
    cell::RefCell,
    env,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use jointlambda::{Client, Failure, Workflow, private::PLATFORMS, runs::InstanceState};
use jointlambda_deploy::{
    CloudSettings, Deployed, Names, Platform, account::Outcome, backends, logs::Wanted,
};
use jointlambda_runtime::{
    backend::{Backend, Invoked},
    keys::Keys,
};
use jointlambda_testkit::conformance::{self, Subject};
use jointlambda_verify::{
    Action, Case, HOG_MB, JlVerify, STILL_RUNS,
    scenarios::{Runs, SWEEP, retried},
};
use tokio::time::sleep;

use crate::{
    cloud::{Cloud, NOT_CHECKED},
    deployment::{Deployment, deployed},
    latencies::{self, Figures},
    report::Report,
    say,
};

/// The key of the first run on each cloud.
pub(crate) const CHAIN: &str = "chain";
/// How many calls the chain has. By default Lambda stops a recursion after about 16.
const CALLS: u32 = 20;
/// The text that the chain logs.
const LOGGED: &str = "jointlambdaverifies";
/// How long an index may be behind its table.
const LAG: Duration = Duration::from_secs(2);

/// What was observed, or why the check failed.
type Verdict = Result<String, String>;

/// Makes all checks. An error if none can be made.
pub(crate) async fn all(
    clouds: &[Cloud],
    deployment: &Deployment<'_>,
    text: &str,
    report: &Report,
) -> Result<(), String> {
    let own = deployed::<JlVerify>(text)?;
    let keys = deployment.keys(report).await?;

    let (definition, settings) = (own.definition, &own.clouds);
    let backends = backends(PLATFORMS, definition, settings).map_err(|error| error.to_string())?;
    let forger = client::<JlVerify>(&own, Keys::default())?;
    let client = client(&own, keys.clone())?;
    let (names, figures) = (Names::of_deployment(definition, settings), RefCell::new(Figures::new()));
    let each = clouds.iter().map(|cloud| {
        let (own, backend) = (&settings[cloud.index], &backends[cloud.index]);
        Checks {
            cloud,
            settings: own,
            backend,
            client: &client,
            report,
            is_home: *own == settings[usize::from(definition.home)],
        }
    });
    let each: Vec<_> = each.collect();

    // These come first and alone, so that nothing else slows them.
    let works = join_all(each.iter().map(|checks| checks.chain())).await;
    if works.contains(&false) {
        report.add("", "the other runs", Outcome::NotChecked("the first run did not return".to_owned()));
        join_all(each.iter().map(Checks::contracts)).await;
        return Ok(());
    }
    join_all(
        each.iter().map(|checks| checks.check("latencies are measured", checks.latencies(clouds, &figures))),
    )
    .await;
    if !figures.borrow().is_empty() {
        report.set_latencies(latencies::means(&figures.borrow()));
    }
    say("Some runs must fail, which takes the platform several minutes.");
    join_all(each.iter().map(async |checks| {
        // Alone, because a forged run must be looked at before a sweep repairs it.
        checks.events(&forger, &names).await;
        tokio::join!(checks.contracts(), checks.runs_that_return(), checks.runs_that_fail());
        checks.unchecked();
    }))
    .await;

    let second = service::second_release(&each, deployment, &names, &keys).await;
    features::check(&each, &second, text, &keys).await?;

    NOT_CHECKED.iter().for_each(|(name, why)| report.add("", name, Outcome::NotChecked((*why).to_owned())));
    if let [aws, aliyun] = &each[..] {
        aws.check("a run crosses to the other cloud and back", aws.returns("cross", Case::Cross, "..."))
            .await;
        let failover = async {
            aws.returns("no failover", Case::Failover, aliyun.cloud.def.name).await?;
            deployment.release_without(aliyun.cloud).await?;
            aws.returns("failover", Case::Failover, aws.cloud.def.name).await
        };
        aliyun.check("a call fails over after a release without this cloud", failover).await;
    }
    Ok(())
}

fn client<W: Workflow>(deployed: &Deployed, keys: Keys) -> Result<Client<W>, String> {
    let backends =
        backends(PLATFORMS, deployed.definition, &deployed.clouds).map_err(|error| error.to_string())?;
    Ok(Client::new(backends, deployed.options.clone().keys(keys)))
}

/// The checks of one cloud.
struct Checks<'c> {
    cloud: &'c Cloud,
    settings: &'c CloudSettings,
    backend: &'c Backend,
    client: &'c Client<JlVerify>,
    report: &'c Report,
    /// Whether it has the run rows and the sleeps.
    is_home: bool,
}

impl Checks<'_> {
    fn add(&self, name: &str, outcome: Outcome) {
        self.report.add(self.cloud.name(), name, outcome);
    }

    /// Reports a check. Returns whether it passed.
    async fn check(&self, name: &str, verdict: impl Future<Output = Verdict>) -> bool {
        let verdict = verdict.await;
        let has_passed = verdict.is_ok();
        self.add(name, verdict.map_or_else(Outcome::Failed, Outcome::Passed));
        has_passed
    }

    fn platform(&self) -> &'static Platform {
        PLATFORMS
            .iter()
            .find(|platform| platform.provider == self.cloud.provider())
            .expect("it has a backend")
    }

    /// Reports checks that only the home cloud can make. Returns whether this is another one.
    fn is_away(&self, names: &[&str]) -> bool {
        let why = "AWS does this if there are two clouds: verify this one alone too";
        names
            .iter()
            .filter(|_| !self.is_home)
            .for_each(|name| self.add(name, Outcome::NotChecked(why.to_owned())));
        !self.is_home
    }

    fn runs(&self) -> Runs<'_> {
        Runs { client: self.client, on: self.cloud.vendor.on }
    }

    async fn returns(&self, key: &str, case: Case, expected: &str) -> Verdict {
        let began = Instant::now();
        self.runs().returns(key, case, expected).await?;
        Ok(format!("{:.1} s", began.elapsed().as_secs_f64()))
    }

    async fn chain(&self) -> bool {
        let expected = format!("{LOGGED} {}", ".".repeat(CALLS as usize));
        let case = Case::Chain(format!("{LOGGED} "), CALLS);
        self.check(&format!("a chain of {CALLS} invocations returns"), self.returns(CHAIN, case, &expected))
            .await
    }

    async fn latencies(&self, all: &[Cloud], figures: &RefCell<Figures>) -> Verdict {
        let own = latencies::measure(self.runs(), self.cloud, all).await?;
        figures.borrow_mut().extend(&own);
        Ok(own.iter().map(|(name, ms)| format!("{name} {ms}")).collect::<Vec<_>>().join(", "))
    }

    /// The conformance suite. Its part for functions needs a receiver on this machine, so runs stand for that part.
    async fn contracts(&self) {
        let subject = |nonce| (self.cloud.vendor.subject)(Subject::new(self.backend.clone(), nonce));
        // Checksums of large rows take long enough to time out the other requests of a task.
        let run = async |checks, subject: Subject| {
            tokio::spawn(async move { conformance::run(checks, &subject).await })
                .await
                .expect("a check does not panic")
        };
        for (service, suite) in
            [("the table", conformance::table as fn() -> _), ("the bucket", conformance::objects)]
        {
            let first = run(suite(), subject("first")).await;
            // DynamoDB's index is eventually consistent. Waiting in all checks would take minutes.
            let again = suite().into_iter().filter(|check| !first.passed.contains(&check.name)).collect();
            let again = run(again, subject("again").with_lag(LAG)).await;
            for (clause, why) in &again.failed {
                self.add(&format!("{service}: {}", clause.replace('_', " ")), Outcome::Failed(why.clone()));
            }
            if again.failed.is_empty() {
                let observed =
                    format!("{} clauses at once, {} at a second try", first.passed.len(), again.passed.len());
                self.add(&format!("{service} keeps its contract"), Outcome::Passed(observed));
            }
        }
    }

    async fn runs_that_return(&self) {
        self.check(
            "a function may keep its thread",
            self.returns("compute", Case::Call(Action::Compute), ""),
        )
        .await;
        self.optional_urls().await;
    }

    async fn optional_urls(&self) {
        let Some(identity) = &self.cloud.identity else { return };
        let urls = (self.cloud.vendor.api.optional_urls)(self.settings, identity);
        let outcome = match self.runs().result("reach", Case::Call(Action::Reach(urls.clone()))).await {
            Ok(unreached) if unreached.is_empty() => Outcome::Passed(urls.join(", ")),
            Ok(unreached) => Outcome::Noted(format!("no connection opens to {unreached}")),
            Err(why) => Outcome::Failed(why),
        };
        self.add(self.cloud.vendor.optional_urls, outcome);
    }

    async fn runs_that_fail(&self) {
        let limits = self.cloud.provider().limits();
        let fails = async |key, case, is_right: fn(&Failure) -> bool| {
            let began = Instant::now();
            let failure = self.runs().failure(key, case).await?;
            let observed = format!("after {} s: {failure}", began.elapsed().as_secs());
            if is_right(&failure) { Ok((observed, failure.attempts)) } else { Err(observed) }
        };
        let panic = async {
            let (observed, attempts) =
                fails("panic", Case::Call(Action::Panic), |failure| failure.cause.contains("told to"))
                    .await?;
            let (deliveries, waits_s) =
                (limits.redeliveries + 1, limits.redelivered_after_s.iter().sum::<u32>());
            let observed = format!("{observed} (assumed: {deliveries} deliveries in {waits_s} s)");
            if attempts == deliveries { Ok(observed) } else { Err(observed) }
        };
        let timeout = async {
            Ok(fails("timeout", Case::Timeout, |failure| !failure.cause.contains(STILL_RUNS)).await?.0)
        };
        let memory = async { Ok(fails("memory", Case::Call(Action::Hog), |_| true).await?.0) };
        let hog = format!("a function that takes {HOG_MB} MB is killed, and fails its run");
        tokio::join!(
            self.check("a panic is delivered again, dead-lettered, and fails its run", panic),
            self.check("a function that blocks past its timeout is stopped, and fails its run", timeout),
            self.check(&hog, memory),
        );
    }

    async fn events(&self, forger: &Client<JlVerify>, names: &Names) {
        let bytes = self.cloud.provider().limits().async_payload_bytes;
        let is_unsettled = |invoked: &_| {
            matches!(invoked, Invoked::Throttled | Invoked::Unavailable(_) | Invoked::Unknown(_))
        };
        let invoke = |function, bytes| {
            retried(move || self.backend.functions.invoke(function, vec![1; bytes].into()), is_unsettled)
        };
        let largest = async {
            match invoke(self.cloud.vendor.function, bytes).await {
                Invoked::Accepted => Ok(String::new()),
                other => Err(format!("{other:?}")),
            }
        };
        self.check(&format!("an event with an envelope of {bytes} bytes is accepted"), largest).await;
        let missing = async {
            match invoke("missing", 1).await {
                Invoked::Denied(_) => Ok(String::new()),
                other => Err(format!("{other:?}")),
            }
        };
        self.check("an invocation of a missing function is refused", missing).await;
        self.check("a forged event is dropped", self.forged(Runs { client: forger, ..self.runs() })).await;
        self.check("the logs of a function can be read", self.logs(names)).await;
    }

    /// Starts a run without the secret. Its row is genuine, so after a minute a sweep would send a signed event.
    async fn forged(&self, forger: Runs<'_>) -> Verdict {
        let case = || Case::Call(Action::Append(String::new()));
        let (began, run) = (Instant::now(), forger.start("forged", case()).await?);
        self.returns("after the forged one", case(), ".").await?;
        sleep(Duration::from_secs(5)).await;
        let report = self.client.report(&run).await.map_err(|error| error.to_string())?;
        self.client.cancel(&run).await.map_err(|error| error.to_string())?;
        match report.instances.iter().any(|step| matches!(step.state, InstanceState::Committed { .. })) {
            false => Ok(String::new()),
            true => Err(format!("its call was committed within {} s", began.elapsed().as_secs())),
        }
    }

    async fn logs(&self, names: &Names) -> Verdict {
        let (read, began) = (self.platform().logs, Instant::now());
        loop {
            let now = self.backend.table.now();
            let (functions, times) =
                (vec![self.cloud.vendor.function.to_owned()], (now - 3_600_000, now + 60_000));
            let wanted = Wanted { functions, text: LOGGED.to_owned(), times, most: 1 };
            if !read(self.settings.clone(), names.clone(), wanted).await?.lines.is_empty() {
                return Ok(String::new());
            }
            if began.elapsed() > 3 * SWEEP {
                return Err("no line of the chain was found in 3 minutes".to_owned());
            }
            sleep(Duration::from_secs(5)).await;
        }
    }

    /// Reports the assumptions that need more than this deployment.
    fn unchecked(&self) {
        let variable = format!("TF_VAR_{}", self.cloud.vendor.alarms);
        let alarms = match env::var(&variable) {
            Ok(_) => Outcome::Passed(format!("{variable} was applied")),
            Err(_) => Outcome::NotChecked(format!("set {variable}")),
        };
        self.add("the alarms are accepted", alarms);
        for (name, why) in self.cloud.vendor.not_checked {
            self.add(name, Outcome::NotChecked((*why).to_owned()));
        }
    }
}
