//! Waits for a service that throttles.
//!
//! A throttled request has changed nothing, and its service is up. So the request is repeated for a time, and not for a number of
//! attempts. That time is a few seconds, unless the request is made inside [`outlast_throttles`].
//!
//! A commit and a dispatch wait until a second before their execution ends. Other requests, clients, and commits in a user's
//! transaction wait for 4 s. Each pause is shortened at random by up to a half.

use std::{future::Future, mem, time::Duration};

use tokio::time::Instant;

use crate::{
    error::{Fault, StoreError},
    random,
};

/// How long a request waits by default. Services throttle by the second, so this has to be a few seconds.
const BRIEFLY: Duration = Duration::from_secs(4);
/// An execution keeps a quarter of its time for its last request and its response, and at most this much.
const RESERVED: Duration = Duration::from_secs(1);

const SHORTEST_PAUSE: Duration = Duration::from_millis(20);
/// Pauses double up to this one, and then grow more slowly.
const LONG_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// The longest pause of a request that has to get ahead of the others.
const URGENT_PAUSE: Duration = Duration::from_millis(40);
/// A sender of several requests pauses for at least this part of its time, so that senders with less time come first.
const YIELDED_PART: u32 = 400;

/// See [`Periods`].
const PERIOD: Duration = Duration::from_secs(5);

tokio::task_local! {
    static PERIODS: Periods;

    /// Until when throttled requests are repeated.
    static UNTIL: Option<Instant>;
}

/// Repeats throttled requests until shortly before an execution `ends`. This is for work that another delivery would have to repeat.
/// It must not surround a user's function, which would lose the time.
pub(crate) fn outlast_throttles<F: Future>(
    ends: Option<Instant>,
    requests: F,
) -> impl Future<Output = F::Output> {
    let before = |ends: Instant| {
        let left = ends.checked_duration_since(Instant::now()).filter(|left| !left.is_zero())?;
        Some(ends - (left / 4).min(RESERVED))
    };

    UNTIL.scope(scoped().or_else(|| ends.and_then(before)), requests)
}

/// Until when a request that is throttled now is repeated.
pub(crate) fn throttled_until() -> Instant {
    scoped().unwrap_or_else(|| Instant::now() + BRIEFLY)
}

fn scoped() -> Option<Instant> {
    UNTIL.try_get().ok().flatten()
}

/// Divides the wait of a write into periods, after each of which the write fails, and its caller begins it anew.
///
/// The caller then gives the outcome a new stamp. By the times of such stamps a sweep sees that a run is still moving.
#[derive(Clone, Copy)]
pub(crate) struct Periods {
    began: Instant,
    /// When the current period ends.
    ends: Instant,
}

impl Periods {
    pub(crate) fn new() -> Self {
        let began = Instant::now();
        Periods { began, ends: began + PERIOD }
    }

    /// Makes requests in the current period.
    pub(crate) fn limit<F: Future>(self, requests: F) -> impl Future<Output = F::Output> {
        PERIODS.scope(self, requests)
    }

    /// Begins the next period, if the result is a throttle for which the execution has more time.
    pub(crate) fn repeats<T>(&mut self, result: &Result<T, Fault>) -> bool {
        if !matches!(result, Err(Fault::Store(StoreError::Throttled))) {
            return false;
        }

        let now = Instant::now();
        let was_over = now >= mem::replace(&mut self.ends, now + PERIOD);
        was_over && scoped().is_some_and(|until| now + SHORTEST_PAUSE < until)
    }
}

/// The pauses of one sender between its throttled requests.
///
/// A long pause is at most a quarter of the time that the sender has already waited. So thousands of senders make the fewer
/// requests the longer their backlog is, and the last of them is late by no more than that quarter.
pub(crate) struct Throttle {
    /// The time of the first pause since a request was accepted.
    since: Option<Instant>,
    until: Instant,
    longest: Duration,
}

impl Throttle {
    /// Waits for as long as the caller may: see [`throttled_until`].
    pub(crate) fn new() -> Self {
        // The pauses continue to grow in a later period.
        let since = PERIODS.try_get().ok().filter(|it| it.ends > it.began + PERIOD).map(|it| it.began);
        Throttle { since, ..Throttle::until(throttled_until()) }
    }

    pub(crate) fn until(until: Instant) -> Self {
        Throttle { since: None, until, longest: LONGEST_PAUSE }
    }

    /// Waits for half as long, for a request that a sweep would make up for. The caller's other requests get the other half.
    pub(crate) fn optional() -> Self {
        let now = Instant::now();
        Throttle::until(now + throttled_until().saturating_duration_since(now) / 2)
    }

    /// Keeps the pauses short, for a request that stands for many others.
    pub(crate) fn urgent(until: Instant) -> Self {
        Throttle { longest: URGENT_PAUSE, ..Throttle::until(until) }
    }

    /// Records that a request was accepted, so that the next pause is short again.
    pub(crate) fn reset(&mut self) {
        self.since = None;
    }

    /// Sleeps before the next attempt. Returns `false` if there is no time for one, or the [period](Periods) is over.
    pub(crate) async fn pause(&mut self) -> bool {
        self.pause_for(1).await && !PERIODS.try_get().is_ok_and(|periods| Instant::now() >= periods.ends)
    }

    /// The same for a sender with so many requests to make. Such senders are few, and have to use what a service allows.
    pub(crate) async fn pause_for(&mut self, requests: usize) -> bool {
        let now = Instant::now();
        let left = self.until.saturating_duration_since(now);
        if left < SHORTEST_PAUSE {
            return false;
        }

        let waited = now - *self.since.get_or_insert(now);
        let slowly = (waited / 4).min(LONGEST_PAUSE.div_f64(requests.max(1) as f64));
        let least = if requests > 1 {
            (left / YIELDED_PART).clamp(SHORTEST_PAUSE, LONG_PAUSE / 2)
        } else {
            SHORTEST_PAUSE
        };
        let most = waited.clamp(least, LONG_PAUSE).max(slowly).min(self.longest).min(left);

        super::pause(most.mul_f64(1.0 - random::rng().f64() / 2.0)).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_makes_few_attempts_and_stops_before_its_execution_ends() {
        for (time_s, most_attempts) in [(1, 15), (60, 45), (900, 160)] {
            let ends = Instant::now() + Duration::from_secs(time_s);
            let mut throttle = outlast_throttles(Some(ends), async { Throttle::new() }).await;

            let mut attempts = 1;
            while throttle.pause().await {
                attempts += 1;
            }
            assert!(attempts <= most_attempts, "{attempts} attempts in {time_s} s");
            assert!((ends - 2 * RESERVED..ends - SHORTEST_PAUSE).contains(&Instant::now()));
        }
    }
}
