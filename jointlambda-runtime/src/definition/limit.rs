//! Limits across runs, as a workflow declares them. `protocol/extensions/limits` enforces them.

use std::{fmt, time::Duration};

use jointlambda_providers::span;
use serde::{Deserialize, Serialize};

/// The longest name of a limit, in bytes.
const MAX_NAME_BYTES: usize = 64;
/// The longest key or lane, in bytes.
pub const MAX_KEY_BYTES: usize = 256;
/// The highest priority.
pub const MAX_PRIORITY: u8 = 9;
const MAX_AT_ONCE: u32 = 10_000;
/// The largest rate, burst or cost. Sums of such numbers are still exact as `f64`.
pub const MAX_AMOUNT: u64 = 1_000_000_000_000;
/// A cloud forgets a key that is not used for a week, so its bucket must fill much sooner.
const MAX_PERIOD_MS: u64 = 24 * 3_600_000;

/// A limit on the calls of functions, across all runs: how many run at once, and how much they cost in a period.
///
/// A function names it in `#[function(limit = …)]`. There these methods may follow it, whose arguments can use the
/// function's parameters:
///
/// | method | what it says | default |
/// |---|---|---|
/// | `.of(key)` | each key has the whole limit for itself | one key for all calls |
/// | `.cost(number)` | how much of the rate each attempt takes | 1 |
/// | `.lane(name)` | the waiting calls of a key take turns by lane, on PostgreSQL | one lane |
/// | `.priority(number)` | waiting calls with a higher number, up to 9, go first | 0 |
///
/// A limit key or a lane is any value with `Display`, of up to 256 bytes. A call fails if its limit key or lane is longer. A call
/// also fails if its cost is negative, above 10¹² or not finite, or if its priority is not a whole number from 0 to 9. Among the
/// waiting calls with the same limit key and priority, each lane gets an equal share of the total cost.
///
/// All workflows and versions with one home table share a limit by its name. If two versions declare different numbers for one
/// limit, the version that made the latest call decides. The direct call ignores limits.
///
/// ```
/// # use jointlambda_runtime::Limit;
/// const TENANT: Limit = Limit::named("tenant").at_once(2);
/// const MODEL: Limit = Limit::named("model").at_once(50).rate(90_000, "1m").burst(8_000);
/// ```
///
/// # Panics
/// Each method refuses wrong numbers. In a `const`, the compiler reports that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    name: &'static str,
    numbers: LimitNumbers,
}

/// What a limit allows for each key. A number that is missing bounds nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LimitNumbers {
    /// How many executions may run at once.
    pub at_once: Option<u32>,
    /// How much attempts may cost over time.
    pub rate: Option<Rate>,
    /// How much they may cost at once after a quiet time. Without it, that is the rate of one second.
    pub burst: Option<u64>,
}

/// An amount in a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rate {
    /// The sum of the costs.
    pub amount: u64,
    /// The period, in milliseconds.
    pub period_ms: u64,
}

impl Limit {
    /// A limit without numbers. It holds no call back until an operator pauses it, or gives it numbers.
    ///
    /// The name has up to 64 lower-case letters, digits, `-` or `_`.
    #[track_caller]
    pub const fn named(name: &'static str) -> Self {
        assert!(is_name(name), "the name of a limit has 1 to 64 lower-case letters, digits, `-` or `_`");
        Limit { name, numbers: LimitNumbers { at_once: None, rate: None, burst: None } }
    }

    /// Lets at most this many executions of a key run at once. The maximum is 10,000.
    #[must_use]
    #[track_caller]
    pub const fn at_once(self, executions: u32) -> Self {
        self.with(self.numbers.at_once(executions))
    }

    /// Lets the attempts of a key cost at most `amount` in each `period`, which is written like `"1s"`, `"1m"` or `"24h"`.
    ///
    /// The period is at most a day.
    #[must_use]
    #[track_caller]
    pub const fn rate(self, amount: u64, period: &str) -> Self {
        let Some(period) = period_of(period) else {
            panic!(
                "the period of a rate is a whole number with the unit `ms`, `s`, `m`, `h` or `d`, such as `1m`"
            );
        };
        self.with(self.numbers.rate(amount, period))
    }

    /// Lets the attempts of a key cost this much at once after a quiet time. The default is the rate of one second.
    ///
    /// The burst is the size of the token bucket. A call that costs more than the burst still runs. It waits until the whole
    /// burst is available, and later calls then wait longer. For example, take a rate of 10 a second and a burst of 10. After a
    /// call that costs 50, later calls wait 4 seconds longer, for the extra 40. `limit resume` ends that wait.
    #[must_use]
    #[track_caller]
    pub const fn burst(self, amount: u64) -> Self {
        assert!(self.numbers.rate.is_some(), "`burst` belongs to a rate: write `.rate(…)` before it");
        self.with(self.numbers.burst(amount))
    }

    /// Its name.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    pub(crate) const fn numbers(&self) -> LimitNumbers {
        self.numbers
    }

    /// Whether both have one name, and other numbers.
    pub(crate) const fn contradicts(&self, other: &Limit) -> bool {
        let (ours, theirs, mut same) = (self.numbers.all(), other.numbers.all(), 0);
        while same < ours.len() && ours[same] == theirs[same] {
            same += 1;
        }
        same < ours.len() && self.name.eq_ignore_ascii_case(other.name)
    }

    #[track_caller]
    const fn with(self, numbers: LimitNumbers) -> Self {
        match numbers.mistake() {
            Some(mistake) => panic!("{}", mistake),
            None => Limit { numbers, ..self },
        }
    }
}

impl LimitNumbers {
    /// These numbers, with that of executions at once.
    #[must_use]
    pub const fn at_once(self, executions: u32) -> Self {
        LimitNumbers { at_once: Some(executions), ..self }
    }

    /// These numbers, with a rate.
    #[must_use]
    pub const fn rate(self, amount: u64, period: Duration) -> Self {
        let period_ms = period.as_secs().saturating_mul(1_000).saturating_add(period.subsec_millis() as u64);
        LimitNumbers { rate: Some(Rate { amount, period_ms }), ..self }
    }

    /// These numbers, with a burst.
    #[must_use]
    pub const fn burst(self, amount: u64) -> Self {
        LimitNumbers { burst: Some(amount), ..self }
    }

    /// These numbers, and the others' where these have none.
    pub(crate) fn or(self, others: Self) -> Self {
        LimitNumbers {
            at_once: self.at_once.or(others.at_once),
            rate: self.rate.or(others.rate),
            burst: self.burst.or(others.burst),
        }
    }

    /// Which rule they break.
    pub(crate) const fn mistake(&self) -> Option<&'static str> {
        match *self {
            LimitNumbers { at_once: Some(executions), .. } if executions == 0 || executions > MAX_AT_ONCE => {
                Some("a limit lets 1 to 10,000 executions run at once")
            }
            LimitNumbers { rate: Some(Rate { amount, .. }), .. } if amount == 0 || amount > MAX_AMOUNT => {
                Some("the amount of a rate is from 1 to 1,000,000,000,000")
            }
            LimitNumbers { rate: Some(Rate { period_ms, .. }), .. }
                if period_ms == 0 || period_ms > MAX_PERIOD_MS =>
            {
                Some("the period of a rate is from 1 ms to 1 day")
            }
            LimitNumbers { burst: Some(amount), .. } if amount == 0 || amount > MAX_AMOUNT => {
                Some("a burst is from 1 to 1,000,000,000,000")
            }
            _ => None,
        }
    }

    /// Each number, or 0, which none can be. Constants can compare these.
    const fn all(&self) -> [u64; 4] {
        let at_once = if let Some(executions) = self.at_once { executions as u64 } else { 0 };
        let rate = if let Some(rate) = self.rate { rate } else { Rate { amount: 0, period_ms: 0 } };
        [at_once, rate.amount, rate.period_ms, if let Some(burst) = self.burst { burst } else { 0 }]
    }
}

impl Rate {
    /// The amount of one second.
    pub fn per_second(self) -> f64 {
        self.amount as f64 * 1_000.0 / self.period_ms as f64
    }
}

impl fmt::Display for LimitNumbers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            self.at_once.map(|executions| format!("{executions} at once")),
            self.rate.map(|Rate { amount, period_ms }| format!("{amount} in {}", span::text(period_ms))),
            self.burst.map(|amount| format!("bursts of {amount}")),
        ];
        let parts: Vec<_> = parts.into_iter().flatten().collect();
        if parts.is_empty() { f.write_str("no numbers") } else { f.write_str(&parts.join(", ")) }
    }
}

/// Stores put a `/` between the name and a key.
const fn is_name(name: &str) -> bool {
    let mut rest = name.as_bytes();
    while let [b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_', after @ ..] = rest {
        rest = after;
    }
    rest.is_empty() && !name.is_empty() && name.len() <= MAX_NAME_BYTES
}

/// Reads a number and one unit. [`span::parse`] reads more forms, but not in a constant.
const fn period_of(text: &str) -> Option<Duration> {
    let (mut rest, mut number) = (text.as_bytes(), 0_u64);
    while let [digit @ b'0'..=b'9', after @ ..] = rest {
        (rest, number) = (after, number.saturating_mul(10).saturating_add((*digit - b'0') as u64));
    }
    let unit_ms = match rest.trim_ascii_start() {
        _ if rest.len() == text.len() => return None,
        b"ms" => 1,
        b"s" | b"sec" | b"second" | b"seconds" => 1_000,
        b"m" | b"min" | b"minute" | b"minutes" => 60_000,
        b"h" | b"hour" | b"hours" => 3_600_000,
        b"d" | b"day" | b"days" => 86_400_000,
        _ => return None,
    };
    Some(Duration::from_millis(number.saturating_mul(unit_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_means_what_any_other_duration_does() {
        for text in
            ["250ms", "1s", "10 sec", "2 seconds", "1m", "5 min", "1 minute", "24h", "1 hour", "1d", "1 day"]
        {
            assert_eq!(period_of(text), span::milliseconds(text).map(Duration::from_millis), "{text}");
        }
        for text in ["", "m", "1", "1.5s", "1M", "-1s", "1m30s"] {
            assert_eq!(period_of(text), None, "{text}");
        }
    }

    #[test]
    fn wrong_declarations_are_refused() {
        let wrong: [fn() -> Limit; 8] = [
            || Limit::named(""),
            || Limit::named("a/b"),
            || Limit::named("l").at_once(0),
            || Limit::named("l").rate(0, "1s"),
            || Limit::named("l").rate(1, "0s"),
            || Limit::named("l").rate(1, "99999999999999999999999d"),
            || Limit::named("l").burst(1),
            || Limit::named("l").rate(1, "1s").burst(0),
        ];
        assert!(wrong.into_iter().all(|declare| std::panic::catch_unwind(declare).is_err()));
    }
}
