//! Replaces the secret of a workflow while runs are waiting that have a week.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use jointlambda::{Client, Options, RunId, Workflow, prelude::Ticket, runs::SignalError};
use jointlambda_runtime::{backend::Backend, keys::Keys};

use crate::{approval::ticket_of, executions::Executions, forged::dropped};

/// The time that a run has by default.
const WEEK_MS: u64 = 7 * 24 * 3_600 * 1_000;
/// The shortest sleep that a sweep must end, in seconds.
const SLEEP_S: u64 = 3;
/// How long runs may take to end. Processes must start first.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The pause between two sweeps.
const PAUSE: Duration = Duration::from_millis(300);
/// The answer that each run gets, and the run's result.
const ANSWER: u64 = 3;
const RESULT: u64 = 5;

/// A run that waits.
struct Open {
    name: String,
    run: RunId,
    /// The ticket, if the run waits for an answer. `None` if it waits for a time.
    ticket: Option<Ticket>,
}

/// Replaces the secret of [`approval`](crate::approval) in the three steps that the README names. Between two
/// steps, it starts one run that waits for an answer, and one that sleeps. The functions have the secret
/// `old` at first, and `apply` gives them new secrets. Only `sweep` sweeps.
///
/// # Panics
/// If an event is dropped, or a run does not end as it should.
pub async fn replaces_the_secret<W>(
    backend: Backend,
    executions: &Executions,
    old: &str,
    apply: impl AsyncFn(&str),
    sweep: impl AsyncFn(),
) where
    W: Workflow<Input = (String, u64), Output = u64>,
{
    let new = Keys::secret_from(b"its successor");
    let client = |secrets: &str| {
        Client::<W>::new(vec![backend.clone()], Options::default().keys(secrets.parse().expect("secrets")))
    };
    let begin = async |client: &Client<W>, name: String, sleep_s: u64| {
        let run = client.start(&name, (name.clone(), sleep_s)).await.expect("it starts");
        let report = client.report(&run).await.expect("it is there");
        assert_eq!(report.deadline - report.started_at, WEEK_MS);
        let ticket = ticket_of(executions, &name).await;
        Open { name, run, ticket: Some(ticket) }
    };
    let end = async |client: &Client<W>, open: Vec<Open>| {
        for Open { name, ticket, .. } in &open {
            if let Some(ticket) = ticket {
                client.signal(ticket, ANSWER).await.unwrap_or_else(|error| panic!("{name}: {error}"));
            }
        }
        let (began, mut ended) =
            (Instant::now(), pin!(join_all(open.iter().map(|one| client.result(&one.run)))));
        let ended = loop {
            sweep().await;
            if let Ok(ended) = tokio::time::timeout(PAUSE, &mut ended).await {
                break ended;
            }
            assert!(began.elapsed() < TIMEOUT, "runs do not end");
        };
        for (Open { name, .. }, ended) in open.iter().zip(ended) {
            assert_eq!(ended.unwrap_or_else(|error| panic!("{name}: {error}")), RESULT, "{name}");
        }
    };

    let (both, turned) = (format!("{old},{new}"), format!("{new},{old}"));
    let (mut open, mut first_ticket) = (Vec::new(), None);
    for (step, secrets) in [old, &both, &turned, &new].into_iter().enumerate() {
        if step == 3 {
            // The runs that began before the previous step must end first.
            let later = open.split_off(4);
            end(&client(&turned), open).await;
            open = later;
        }
        if step > 0 {
            apply(secrets).await;
        }
        let client = client(secrets);
        let asks = begin(&client, format!("asks after {step} changes"), 0).await;
        first_ticket = first_ticket.or_else(|| asks.ticket.clone());
        let asleep = begin(&client, format!("sleeps after {step} changes"), SLEEP_S).await;
        client.signal(asleep.ticket.as_ref().expect("it has asked"), ANSWER).await.expect("it is taken");
        open.extend([asks, Open { ticket: None, ..asleep }]);
    }
    let client = client(&new);
    end(&client, open).await;
    let refused = client.signal(&first_ticket.expect("a run has begun"), ANSWER).await;
    assert!(matches!(refused, Err(SignalError::NoTicket(_))), "{refused:?}");
    assert_eq!(dropped(&executions.logs()), 0, "events were dropped");
}
