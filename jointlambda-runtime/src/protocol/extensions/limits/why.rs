//! Tells people why a key admits no call, and until when.

use std::fmt;

use jointlambda_providers::span;

use super::Limits;
use crate::{
    backend::{KeyLevel, LimitRule, LimitWait},
    definition::limit::LimitNumbers,
    error::Fault,
    time::Timestamp,
    wire::envelope::LimitKey,
};

impl Limits<'_> {
    /// `rules` are those of the key's limit. `None` if the next call is about to begin.
    pub(crate) async fn wait_of(
        &self,
        key: &LimitKey,
        declared: LimitNumbers,
        rules: &[LimitRule],
    ) -> Result<Option<LimitWait>, Fault> {
        // The rule for all keys is the first, and counts least.
        let mut applying = rules.iter().filter(|rule| rule.key.as_ref().is_none_or(|own| *own == key.key));
        let numbers = applying.clone().fold(declared, |weaker, rule| rule.numbers.or(weaker));
        if applying.any(|rule| rule.is_paused) {
            return Ok(Some(LimitWait::Paused));
        }

        let level = self.limiter().level(key).await?;
        Ok(LimitWait::at_level(level, numbers, self.0.runtime.home_rows().now()))
    }
}

impl LimitWait {
    /// When the first waiting call can begin, if time alone decides that. In milliseconds since the epoch.
    pub fn until(&self) -> Option<Timestamp> {
        match self {
            LimitWait::PausedByError { until } | LimitWait::Rate { until, .. } => Some(*until),
            LimitWait::Paused | LimitWait::Full { .. } => None,
        }
    }

    fn at_level(level: KeyLevel, numbers: LimitNumbers, now: Timestamp) -> Option<Self> {
        let of_error = LimitWait::PausedByError { until: level.paused_until };
        let longest =
            LimitWait::for_tokens(level, numbers).into_iter().chain([of_error]).max_by_key(LimitWait::until);

        let at_once = numbers.at_once.filter(|at_once| level.held >= u64::from(*at_once));
        longest.filter(|wait| wait.until() > Some(now)).or(at_once.map(|at_once| LimitWait::Full { at_once }))
    }

    fn for_tokens(level: KeyLevel, numbers: LimitNumbers) -> Option<Self> {
        let rate = numbers.rate?;
        let burst = numbers.burst.map_or(rate.per_second(), |burst| burst as f64);
        let (tokens, counted_at) = level.tokens?;
        let missing = level.reserved + level.next_cost.min(burst) - tokens;

        let until = counted_at.saturating_add((missing * 1_000.0 / rate.per_second()).ceil() as u64);
        (missing > 0.0).then_some(LimitWait::Rate { rate, burst: burst.ceil() as u64, until })
    }
}

/// It continues a sentence about the limit, and leaves out the time.
impl fmt::Display for LimitWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LimitWait::Paused => f.write_str("an operator has paused it"),
            LimitWait::PausedByError { .. } => f.write_str("an error has paused it"),
            LimitWait::Rate { rate, burst, .. } => {
                let period = span::text(rate.period_ms);
                write!(f, "its burst of {burst} is used up, at a rate of {} in {period}", rate.amount)
            }
            LimitWait::Full { at_once: 1 } => f.write_str("its only permit is taken"),
            LimitWait::Full { at_once } => write!(f, "its {at_once} permits are taken"),
        }
    }
}
