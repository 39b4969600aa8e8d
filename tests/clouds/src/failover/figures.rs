//! The figures of an outage, and a check that its effects are no worse than the outage can explain.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use jointlambda::runs::{InstanceState, RunReport};

use super::{Down, HOPS, Phase};

/// The result of a test.
#[derive(Debug, Default)]
pub struct Figures {
    /// The kind of outage.
    pub how: Down,
    /// How long it lasted.
    pub length: Duration,
    /// The runs that have ended as they should.
    pub runs: Vec<(Phase, RunReport)>,
    /// Runs that did not start, did not end, or returned another result than the direct call, with the reason.
    pub wrong: Vec<String>,
    /// Calls that began more than once, and how often.
    pub twice: BTreeMap<String, u64>,
    /// Calls that never began.
    pub never: Vec<String>,
    /// Calls placed on the cloud that was down that ran on the other one.
    pub failed_over: usize,
    /// Runs that were open when the outage began.
    pub open: BTreeSet<String>,
    /// How many invocations reached the cloud during the outage. Refused connections do not count.
    pub asked: Option<u64>,
    /// How many processes have called functions of that cloud.
    pub callers: usize,
}

/// How often one process tries a cloud during such an outage: first until its circuit breaker opens, and then
/// once after each pause (`circuit_breaker.rs` of the runtime).
pub fn tries(how: Down, length: Duration) -> u64 {
    let first = if how == Down::Stalls { 1 } else { 3 };
    let mut left = length.as_secs();
    let mut pause = 2;
    let mut tries = first;
    while left >= pause {
        left -= pause;
        pause = (pause * 2).min(10);
        tries += 1;
    }
    tries
}

/// The duration of the hops that were placed on the cloud that goes down and committed on `cloud`, in
/// milliseconds. A hop begins with the commit before it.
fn hops<'r>(report: &'r RunReport, cloud: &'r str) -> impl Iterator<Item = u64> + 'r {
    report.instances.iter().filter_map(move |one| match &one.state {
        InstanceState::Committed { at, on, .. } if one.node == "there" && on == cloud => {
            Some(at.saturating_sub(one.since))
        }
        _ => None,
    })
}

impl Figures {
    /// Adds what the records of executions say.
    pub(super) fn count(&mut self, mut counts: BTreeMap<String, u64>) {
        for (_, RunReport { key, .. }) in &self.runs {
            let hops =
                (0..HOPS).map(|hop| format!("{key} {} {hop}", if hop % 2 == 0 { "there" } else { "here" }));
            let calls = hops.chain([format!("{key} begin 0"), format!("{key} add 0")]);
            self.never.extend(calls.filter(|call| !counts.contains_key(call)));
        }
        self.failed_over = self.runs.iter().map(|(_, report)| hops(report, "AWS").count()).sum();
        counts.retain(|_, count| *count > 1);
        self.twice = counts;
    }

    /// Checks that every run ended with the result of its direct call, that every call ran, that no call began
    /// more often than the outage can explain, and that processes soon left the cloud alone.
    ///
    /// # Errors
    /// What went wrong, in one line.
    pub fn check(&self) -> Result<(), String> {
        if let Some(first) = self.wrong.first() {
            return Err(format!("{} runs went wrong, such as {first}", self.wrong.len()));
        }
        if let Some(first) = self.never.first() {
            return Err(format!("{} calls never ran, such as {first}", self.never.len()));
        }
        let excess = self.twice.iter().find(|(call, count)| !self.may_begin_twice(call) || **count > 2);
        if let Some((call, count)) = excess {
            return Err(format!("a call began {count} times, which this outage cannot cause: {call}"));
        }
        // Each late request can start a call once more. Each cut connection can do so for the one call that
        // its run was at.
        let most = match self.how {
            Down::Answers => 0,
            Down::Refuses => self.open.len() as u64,
            Down::Stalls => self.asked.unwrap_or(0),
        };
        if self.twice.len() as u64 > most {
            return Err(format!("{} calls began twice, and {most} at most may", self.twice.len()));
        }
        let tries = tries(self.how, self.length) * self.callers as u64;
        match self.asked {
            Some(asked) if asked > tries => Err(format!(
                "{asked} invocations reached the cloud that was down, and {} processes try it {tries} times at most",
                self.callers
            )),
            _ => Ok(()),
        }
    }

    /// Whether the outage can make this call begin twice.
    fn may_begin_twice(&self, call: &str) -> bool {
        let mut words = call.split(' ');
        let (run, function) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        function == "there" && (self.how != Down::Refuses || self.open.contains(run))
    }
}

/// The value at this percentile.
fn percentile(sorted: &[u64], percent: usize) -> u64 {
    sorted.get((sorted.len() * percent / 100).min(sorted.len().saturating_sub(1))).copied().unwrap_or(0)
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| runs started | number | makespan p50 | p95 | longest | hops failed over |")?;
        writeln!(f, "|---|---|---|---|---|---|")?;
        for phase in [Phase::Before, Phase::During, Phase::After] {
            let of: Vec<_> =
                self.runs.iter().filter(|(when, _)| *when == phase).map(|(_, one)| one).collect();
            let spans = of.iter().filter_map(|one| Some(one.ended_at?.saturating_sub(one.started_at)));
            let mut spans: Vec<_> = spans.collect();
            spans.sort_unstable();
            let over: usize = of.iter().map(|one| hops(one, "AWS").count()).sum();
            writeln!(
                f,
                "| {} | {} | {} ms | {} ms | {} ms | {over} |",
                format!("{phase:?}").to_lowercase(),
                of.len(),
                percentile(&spans, 50),
                percentile(&spans, 95),
                spans.last().unwrap_or(&0),
            )?;
        }
        let sorted = |cloud| {
            let mut all: Vec<_> = self.runs.iter().flat_map(|(_, one)| hops(one, cloud)).collect();
            all.sort_unstable();
            all
        };
        let (normal, over) = (sorted("ALI"), sorted("AWS"));
        writeln!(
            f,
            "a hop to Alibaba Cloud: p50 {} ms, p95 {} ms ({} hops); failed over to AWS: p50 {} ms, p95 {} ms \
             ({} hops); began twice: {}; never: {}",
            percentile(&normal, 50),
            percentile(&normal, 95),
            normal.len(),
            percentile(&over, 50),
            percentile(&over, 95),
            over.len(),
            self.twice.len(),
            self.never.len(),
        )?;
        let there: usize =
            self.runs.iter().filter(|(when, _)| *when == Phase::During).count() * HOPS.div_ceil(2) as usize;
        match self.asked {
            Some(asked) => writeln!(
                f,
                "while it was down, {asked} invocations reached it, where {there} calls were to go; {} processes called it, \
                 each {} times at most",
                self.callers,
                tries(self.how, self.length),
            ),
            None => writeln!(f, "{} processes called it while it was down", self.callers),
        }
    }
}
