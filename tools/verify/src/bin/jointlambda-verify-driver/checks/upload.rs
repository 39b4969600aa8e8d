//! Looks for the run of the object that the second release has uploaded. No document of AWS says whether EventBridge encodes the
//! name of an object.

use std::time::{Duration, Instant};

use jointlambda::{Client, runs::Filter};
use jointlambda_deploy::account::Outcome;
use jointlambda_providers::Provider;
use jointlambda_verify::JlVerifyUpload;
use tokio::time::sleep;

use super::{
    Checks, Verdict,
    service::{NOT_RELEASED, SecondRelease},
};
use crate::deployment::UPLOAD;

const CHECK: &str = "an upload starts a run, which gets the name of the object unchanged";
const PATIENCE: Duration = Duration::from_secs(5 * 60);
const POLL: Duration = Duration::from_secs(3);
/// More than the runs that the scenarios have started.
const MOST_RUNS: usize = 100;

impl Checks<'_> {
    pub(super) async fn upload(&self, second: &SecondRelease, uploads: &Client<JlVerifyUpload>) {
        if self.cloud.provider() != Provider::AWS {
            return self.add(CHECK, Outcome::NotChecked("no trigger of OSS is deployed".to_owned()));
        }
        if !second.has_succeeded {
            return self.add(CHECK, Outcome::NotChecked(NOT_RELEASED.to_owned()));
        }

        self.check(CHECK, arrival(uploads)).await;
    }
}

async fn arrival(uploads: &Client<JlVerifyUpload>) -> Verdict {
    let began = Instant::now();

    while began.elapsed() < PATIENCE {
        let found = uploads.find(&Filter::default(), MOST_RUNS).await.map_err(|error| error.to_string())?;
        for run in found.runs {
            let result = uploads.result_within(&uploads.run_id(&run.key), POLL).await;
            match result.ok().flatten().filter(|name| name.starts_with("real")) {
                Some(name) if name == format!("{UPLOAD}.") => return Ok(String::new()),
                Some(name) => return Err(format!("the run has returned `{name}` for `{UPLOAD}`")),
                None => {}
            }
        }
        sleep(POLL).await;
    }
    Err(format!("no run has ended within {} minutes", PATIENCE.as_secs() / 60))
}
