//! A proxy between functions and a service on loopback. It counts requests, sends some twice, and loses
//! answers.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
};

use crate::exchange::{self, WholeRequest};

/// A proxy that runs until the process ends.
#[derive(Clone)]
pub struct Proxy {
    /// The URL of the proxy.
    pub url: String,
    seen: Arc<Seen>,
}

#[derive(Default)]
struct Seen {
    counts: Mutex<BTreeMap<String, u64>>,
    twice: AtomicBool,
    doubled: AtomicU64,
    /// How many invocations there are until the one with the lost answer, that one included.
    until_lost: AtomicU64,
    lost: AtomicU64,
    invocations: AtomicU64,
    keeps: AtomicBool,
}

impl Proxy {
    /// A proxy before the service at `url`.
    pub fn before(url: &str) -> Self {
        let service = url.trim_start_matches("http://").to_owned();
        let seen = Arc::new(Seen::default());
        let shared = seen.clone();
        Proxy { url: exchange::serve(move |asked| pass(asked, &service, &shared)), seen }
    }

    /// From now on, sends every invocation twice.
    pub fn invoke_twice(&self) {
        self.seen.twice.store(true, SeqCst);
    }

    /// How many invocations were sent twice.
    pub fn doubled(&self) -> u64 {
        self.seen.doubled.load(SeqCst)
    }

    /// Loses the answer to one invocation, after `skip` others. The function still runs.
    pub fn lose_answer(&self, skip: u32) {
        self.seen.until_lost.store(u64::from(skip) + 1, SeqCst);
    }

    /// How many answers were lost.
    pub fn lost(&self) -> u64 {
        self.seen.lost.load(SeqCst)
    }

    /// From now on, accepts invocations of functions but does not forward them.
    pub fn keep_invocations(&self) {
        self.seen.keeps.store(true, SeqCst);
    }

    /// How many functions were invoked asynchronously.
    pub fn invocations(&self) -> u64 {
        self.seen.invocations.load(SeqCst)
    }

    /// How many requests there were, by operation.
    pub fn counts(&self) -> BTreeMap<String, u64> {
        self.seen.counts.lock().expect("nobody panics with it").clone()
    }

    /// Sets the counts to 0.
    pub fn reset(&self) {
        self.seen.counts.lock().expect("nobody panics with it").clear();
    }
}

/// Forwards the one request of a connection. A client needs a new connection for the next.
fn pass(asked: &WholeRequest, service: &str, seen: &Seen) -> Option<Vec<u8>> {
    let kind = asked.header("x-amz-invocation-type").or_else(|| asked.header("x-fc-invocation-type"));
    // The backend of Function Compute opens a connection with a request for the function `-`.
    let invokes = asked.line().contains("/invocations")
        && !asked.line().contains("/functions/-/")
        && matches!(kind, Some("Event" | "Async"));
    let operation = match asked.header("x-amz-target") {
        // Each new process asks once, whatever its events are.
        Some(_) if String::from_utf8_lossy(&asked.body).contains(r#"{"S":"time"}"#) => "the time".to_owned(),
        Some(target) => target.rsplit('.').next().unwrap_or_default().to_owned(),
        None if invokes => "Invoke".to_owned(),
        None => asked.line().split(' ').next().unwrap_or_default().to_owned(),
    };
    *seen.counts.lock().expect("nobody panics with it").entry(operation).or_default() += 1;
    if invokes {
        seen.invocations.fetch_add(1, SeqCst);
        if seen.keeps.load(SeqCst) {
            return Some(exchange::http(202, &[], b""));
        }
    }
    if invokes && seen.twice.load(SeqCst) {
        asked.passed_on(service)?;
        seen.doubled.fetch_add(1, SeqCst);
    }
    let answer = asked.passed_on(service)?;
    let next = |left: u64| left.checked_sub(1);
    if invokes && seen.until_lost.fetch_update(SeqCst, SeqCst, next) == Ok(1) {
        seen.lost.fetch_add(1, SeqCst);
        return None;
    }
    Some(answer)
}
