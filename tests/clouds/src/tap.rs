//! A proxy before a service that reads the requests. It counts them, and doubles, holds or drops invocations.

use std::{
    collections::BTreeMap,
    net::TcpStream,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    thread,
};

use jointlambda_test_support::eventually_blocking;

use crate::exchange::{self, WholeRequest};

/// A tap that runs until the process ends.
pub struct Tap {
    /// Its URL.
    pub url: String,
    seen: Arc<Seen>,
}

#[derive(Default)]
struct Seen {
    service: String,
    counts: Mutex<BTreeMap<String, u64>>,
    invocations: AtomicU64,
    forwarded: AtomicU64,
    /// How many invocations there are until the one with the lost response, that one included.
    until_lost: AtomicU64,
    twice: AtomicBool,
    keeps: AtomicBool,
    holds: AtomicBool,
    accepts_at_once: AtomicBool,
}

impl Tap {
    /// A tap before the service at `url`.
    pub fn before(url: &str) -> Self {
        let seen =
            Arc::new(Seen { service: url.trim_start_matches("http://").to_owned(), ..Seen::default() });
        let shared = seen.clone();
        Tap { url: exchange::serve(move |asked| pass(asked, &shared)), seen }
    }

    /// From now on, accepts each invocation before it forwards it. A caller would take a slow emulator for a cloud
    /// that is down, and fail over.
    pub fn accept_at_once(&self) {
        self.seen.accepts_at_once.store(true, SeqCst);
    }

    /// Holds invocations without a response, or forwards them.
    pub fn set_holding(&self, holds: bool) {
        self.seen.holds.store(holds, SeqCst);
    }

    /// How many invocations there were, unless one has yet to be forwarded.
    pub fn idle(&self) -> Option<u64> {
        Some(self.seen.forwarded.load(SeqCst)).filter(|forwarded| *forwarded == self.invocations())
    }

    /// From now on, sends every invocation twice.
    pub fn invoke_twice(&self) {
        self.seen.twice.store(true, SeqCst);
    }

    /// Loses the answer to one invocation, after `skip` others. The function still runs.
    pub fn lose_answer(&self, skip: u32) {
        self.seen.until_lost.store(u64::from(skip) + 1, SeqCst);
    }

    /// Whether that response was lost.
    pub fn has_lost(&self) -> bool {
        self.seen.until_lost.load(SeqCst) == 0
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
}

/// Forwards the one request of a connection. A client needs a new connection for the next.
fn pass(asked: &WholeRequest, seen: &Arc<Seen>) -> Option<Vec<u8>> {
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
    if !invokes {
        return asked.passed_on(&seen.service);
    }
    seen.invocations.fetch_add(1, SeqCst);
    let is_lost = seen.until_lost.try_update(SeqCst, SeqCst, |left| left.checked_sub(1)) == Ok(1);
    let (asked, shared) = (asked.clone(), seen.clone());
    // The system opens a connection to a slow service at once, but not to one that has ended.
    let response = if seen.accepts_at_once.load(SeqCst) && TcpStream::connect(&seen.service).is_ok() {
        thread::spawn(move || forward(&asked, &shared));
        Some(exchange::http(202, &[], b""))
    } else {
        forward(&asked, seen)
    };
    response.filter(|_| !is_lost)
}

fn forward(invocation: &WholeRequest, seen: &Seen) -> Option<Vec<u8>> {
    eventually_blocking("the tap to release an invocation", || !seen.holds.load(SeqCst));
    if seen.twice.load(SeqCst) {
        invocation.passed_on(&seen.service);
    }
    let response = match seen.keeps.load(SeqCst) {
        true => Some(exchange::http(202, &[], b"")),
        false => invocation.passed_on(&seen.service),
    };
    seen.forwarded.fetch_add(1, SeqCst);
    response
}
