//! Forged events, and the replacement of a secret. A forger may invoke the functions, but lacks the workflow's secret.

use std::{collections::BTreeSet, time::Duration};

use jointlambda::{Client, RunId, Workflow as _, prelude::Ticket, runs::SignalError};
use jointlambda_cloud_tests::{
    Account as _, Deploy,
    forged::{EVENTS, Forged, Victim},
    sweeping,
};
use jointlambda_deploy::deployment_of;
use jointlambda_providers::deployed::KEYS;
use jointlambda_runtime::{
    envelope::Term,
    id::{Incarnation, RowKey},
    keys::Keys,
};
use jointlambda_test_support::in_time;
use serde_json::json;

use super::{Approval, Cloud};

/// The answer that each run gets, and the run's result.
const ANSWER: u64 = 3;
const RESULT: u64 = 5;

async fn deployed(secrets: &str) -> Cloud {
    let account = Cloud::start().await;
    account.deploy::<Approval>(Deploy::with([(KEYS, secrets)])).await;
    account
}

fn old_and_new() -> [String; 2] {
    ["old", "new"].map(|name| Keys::secret_from(name.as_bytes()))
}

/// How many events the functions have dropped. The alarms of `cargo jointlambda` count this message.
fn dropped(account: &Cloud) -> usize {
    account.executions().logged().matches("not signed with the workflow's secret").count()
}

/// Starts a run, and returns once it waits for its answer.
async fn begin(account: &Cloud, client: &Client<Approval>, name: &str, sleep_s: u64) -> (RunId, Ticket) {
    let run = client.start(name, (name.to_owned(), sleep_s)).await.expect("it starts");
    let ticket = account.executions().ticket(name).await;
    account.settle().await;
    (run, ticket)
}

async fn victim(account: &Cloud, client: &Client<Approval>, event: &Forged) -> Victim {
    let ((run, ticket), definition) = (begin(account, client, event.name, 0).await, Approval::definition());
    let report = client.report(&run).await.expect("it is there");
    let term = Term::new(report.started_at, report.deadline);
    let gates = format!("{}t/", RowKey::prefix(&Incarnation::of(&run, term.started_at)));
    let gate = account.stored().await.into_keys().find(|key| key.starts_with(&gates)).expect("the run waits");
    let (names, deployment) =
        (account.names::<Approval>(), deployment_of(definition, &account.settings::<Approval>()));
    Victim { definition, names, deployment, run, term, gate: RowKey::from_stored(&gate), ticket }
}

/// Sends an event. Returns the function's response, and everything that the event has changed.
async fn send(account: &Cloud, event: &Forged, victim: &Victim) -> (Result<String, String>, Vec<String>) {
    let state = async || {
        let mut state = account.stored().await;
        state.insert("invocations".to_owned(), account.tap().invocations().to_string());
        state.insert("executions".to_owned(), format!("{:?}", account.executions().counts()));
        state
    };
    let before = state().await;
    let response = account.tell::<Approval>(event.to, &(event.event)(victim)).await;
    let after = state().await;
    let keys: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    (response, keys.into_iter().filter(|key| before.get(*key) != after.get(*key)).cloned().collect())
}

/// Each event must be acknowledged, be counted, and change nothing. Its run must then end as usual.
async fn expect_drops(account: &Cloud, secrets: &str, events: &[Forged]) {
    let client = account.client::<Approval>(secrets);
    for event @ Forged { name, .. } in events {
        let (victim, before) = (victim(account, &client, event).await, dropped(account));
        let (response, changed) = send(account, event, &victim).await;
        assert!(response.is_ok() && changed.is_empty(), "{name}: {response:?}, {changed:?}");
        assert!(dropped(account) > before, "{name}: no alarm counts it");
        client.signal(&victim.ticket, ANSWER).await.expect(name);
        assert_eq!(in_time(client.result(&victim.run)).await.expect(name), RESULT, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_made_up_event_is_dropped_where_there_is_a_secret() {
    // This is the state in the middle of a change of the secret.
    let [old, new] = old_and_new();
    expect_drops(&deployed(&format!("{new},{old}")).await, &old, &EVENTS).await;
}

/// Shows that the other test would notice the harm.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn made_up_events_do_harm_where_there_is_no_secret() {
    let (account, mut victims) = (deployed("").await, Vec::new());
    let client = account.client::<Approval>("");
    for event in &EVENTS {
        victims.push(victim(&account, &client, event).await);
    }
    account.tap().keep_invocations();
    for (event, victim) in EVENTS.iter().zip(&victims) {
        let (response, changed) = send(&account, event, victim).await;
        assert_eq!(!changed.is_empty(), event.does_harm, "{}: {changed:?}, {response:?}", event.name);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_secret_may_be_in_a_secret_store() {
    let (account, [old, new]) = (Cloud::start().await, old_and_new());
    let arn = account.set_secret("team/keys", &json!({ KEYS: old }).to_string()).await;
    account.deploy::<Approval>(Deploy::with(account.variables_of_secret(&arn))).await;
    expect_drops(&account, &old, &EVENTS[..1]).await;

    // Functions read the secret when they start. A change in their environment restarts them.
    account.settle().await;
    account.set_secret("team/keys", &json!({ KEYS: new }).to_string()).await;
    account.set_variable::<Approval>("SECRET_OF", "today").await;
    expect_drops(&account, &new, &EVENTS[1..2]).await;
}

/// Replaces the secret in the three steps that the guide names. Between two steps, it starts one run that waits for an
/// answer, and one that sleeps until a sweep.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_is_replaced_while_runs_of_a_year_wait() {
    let [old, new] = old_and_new();
    let account = deployed(&old).await;
    let end = async |secrets: &str, open: Vec<(RunId, Option<Ticket>)>| {
        let client = account.client::<Approval>(secrets);
        for (run, ticket) in open {
            if let Some(ticket) = ticket {
                client.signal(&ticket, ANSWER).await.expect("it is taken");
            }
            let sweep = async || account.sweep::<Approval>().await;
            let result = sweeping(Duration::from_secs(1), sweep, in_time(client.result(&run))).await;
            assert_eq!(result.expect("it returns"), RESULT);
        }
        account.settle().await;
    };
    let (both, turned) = (format!("{old},{new}"), format!("{new},{old}"));
    let (mut open, mut first_ticket) = (Vec::new(), None);
    for (step, secrets) in [&old, &both, &turned, &new].into_iter().enumerate() {
        if step == 3 {
            // The runs that began before the previous step must end first.
            end(&turned, open.drain(..4).collect()).await;
        }
        if step > 0 {
            account.set_variable::<Approval>(KEYS, secrets).await;
        }
        let client = account.client::<Approval>(secrets);
        let (asks, ticket) = begin(&account, &client, &format!("asks after {step} changes"), 0).await;
        let report = client.report(&asks).await.expect("it is there");
        assert_eq!(report.deadline - report.started_at, 365 * 24 * 3_600_000);
        first_ticket.get_or_insert_with(|| ticket.clone());
        let (sleeps, answered) = begin(&account, &client, &format!("sleeps after {step} changes"), 3).await;
        client.signal(&answered, ANSWER).await.expect("it is taken");
        open.extend([(asks, Some(ticket)), (sleeps, None)]);
    }
    end(&new, open).await;
    let refused = account.client::<Approval>(&new).signal(&first_ticket.unwrap(), ANSWER).await;
    assert!(matches!(refused, Err(SignalError::NoTicket(_))), "{refused:?}");
    assert_eq!(dropped(&account), 0, "events were dropped");
}
