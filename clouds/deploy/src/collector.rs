//! Sends ended runs to an OpenTelemetry collector. No run depends on it, so its failures are only logged.

use std::{
    env,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use reqwest::{Client, header::CONTENT_TYPE, redirect::Policy};
use tokio::time::Instant;

use crate::{ErrorTexts, Mistake, SettingsError};
use jointlambda_runtime::{Exporter, Traced, definition::Definition, error::chain};
use jointlambda_trace::{Errors, HEADERS, Options, headers, requests, spans};

/// The timeout of a request to the collector.
const ANSWERED_WITHIN: Duration = Duration::from_secs(5);
/// After this many failures in a row, sweeps send it nothing for a while: they have other work.
const FAILURES: u32 = 3;
/// How long they send nothing.
const PAUSE: Duration = Duration::from_secs(60);

/// A collector that receives runs over HTTP.
pub(crate) struct Collector {
    definition: &'static Definition,
    url: String,
    /// What it is told.
    options: Options,
    headers: Vec<(String, String)>,
    client: Client,
    failures: Mutex<Failures>,
}

#[derive(Default)]
struct Failures {
    in_a_row: u32,
    last: Option<Instant>,
}

impl Collector {
    /// The collector at an address. Its headers come from the environment.
    pub(crate) fn at(
        definition: &'static Definition,
        url: &str,
        errors: ErrorTexts,
    ) -> Result<Self, SettingsError> {
        // A redirect would take the traces and the key in the headers elsewhere.
        let client = Client::builder().timeout(ANSWERED_WITHIN).redirect(Policy::none());
        let client = client.build().map_err(|error| {
            Mistake::new(
                format!("no traces can be sent: {}", chain(&error)),
                "remove `telemetry` from the settings",
            )
        })?;
        let errors = match errors {
            ErrorTexts::Text => Errors::Text,
            ErrorTexts::Kind => Errors::Kind,
        };
        let headers = headers(&env::var(HEADERS).unwrap_or_default());
        Ok(Collector {
            definition,
            url: jointlambda_trace::address(url),
            options: Options::default().errors(errors),
            headers,
            client,
            failures: Mutex::default(),
        })
    }

    async fn send(&self, run: &Traced) -> Result<(), String> {
        let spans = spans(self.definition, run, &self.options);
        for line in requests(self.definition, &spans).map_err(|error| error.to_string())? {
            let request = self.client.post(&self.url).header(CONTENT_TYPE, "application/json").body(line);
            let request =
                self.headers.iter().fold(request, |request, (name, value)| request.header(name, value));
            let answer = request.send().await.map_err(|error| chain(&error.without_url()))?;
            if !answer.status().is_success() {
                return Err(format!("the collector returned {}", answer.status()));
            }
        }
        Ok(())
    }

    fn failures(&self) -> std::sync::MutexGuard<'_, Failures> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl Exporter for Collector {
    fn is_ready(&self) -> bool {
        let failures = self.failures();
        failures.in_a_row < FAILURES || failures.last.is_none_or(|last| last.elapsed() >= PAUSE)
    }

    async fn export(&self, run: &Traced) -> Result<(), String> {
        let sent = self.send(run).await;
        let mut failures = self.failures();
        match &sent {
            Ok(()) => *failures = Failures::default(),
            Err(why) => {
                if failures.in_a_row == 0 {
                    // Do not log the address: it may contain a key.
                    tracing::warn!(run = %run.run, why, "failed to export a run");
                }
                *failures = Failures { in_a_row: failures.in_a_row + 1, last: Some(Instant::now()) };
            }
        }
        sent
    }
}
