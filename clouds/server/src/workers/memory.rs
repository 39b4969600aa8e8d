//! Warns when a process has grown far beyond the memory that its functions declare. Workers would then take more calls than fit.
//!
//! A function may need too much while it runs, or may leak a little with each call. The first shows beside the size of the process at
//! its last rest. The second shows only in a size at rest that keeps rising.

use std::{collections::BTreeSet, fs, mem};

/// What the runtime and the allocator may take besides, in MB.
const SLACK_MB: u64 = 128;
/// A size at rest has risen if it is this much above the one before, in MB.
const RISE_MB: u64 = 64;
/// So many rises are a leak. A pool or a model that is loaded once makes one rise.
const RISES_OF_LEAK: u32 = 4;

#[derive(Default)]
pub(super) struct MemoryWatch {
    /// The size of the process when it last ran no function.
    at_rest_mb: Option<u64>,
    /// Each function is named once.
    named: BTreeSet<String>,
    trend: Option<Trend>,
}

/// How the size at rest has risen since the last warning.
#[derive(Default)]
struct Trend {
    from_mb: u64,
    /// The size after the last rise.
    reached_mb: u64,
    rises: u32,
    /// The most that the calls have declared at one time. An allocator may keep that much for later calls.
    declared_mb: u64,
    /// The functions that were seen running.
    functions: BTreeSet<String>,
}

/// What a check has found.
#[derive(Debug, PartialEq)]
enum Finding {
    TooLarge { functions: BTreeSet<String>, grown_mb: u64, declared_mb: u64 },
    Leak { functions: BTreeSet<String>, grown_mb: u64 },
}

impl MemoryWatch {
    /// `declared_mb` is that of all calls in the process, unless there are none. `running` are those of its functions that declare any.
    pub(super) fn check<'f>(&mut self, declared_mb: Option<u64>, running: impl Iterator<Item = &'f String>) {
        let Some(resident_mb) = resident_mb() else { return };
        let listed = |functions: BTreeSet<String>| Vec::from_iter(functions).join(", ");

        match self.observe(resident_mb, declared_mb, running.cloned().collect()) {
            Some(Finding::TooLarge { functions, grown_mb, declared_mb }) => tracing::warn!(
                functions = listed(functions),
                grown_mb,
                declared_mb,
                "the process uses more memory than its functions declare: raise their `memory`"
            ),
            Some(Finding::Leak { functions, grown_mb }) => tracing::warn!(
                functions = listed(functions),
                grown_mb,
                "the process keeps more memory than its functions declare, and still grows between calls: a function may leak"
            ),
            None => {}
        }
    }

    fn observe(
        &mut self,
        resident_mb: u64,
        declared_mb: Option<u64>,
        running: BTreeSet<String>,
    ) -> Option<Finding> {
        let at_rest_mb = self.at_rest_mb.get_or_insert(resident_mb);
        let trend = self.trend.get_or_insert_with(|| Trend::starting_at(resident_mb));

        let Some(declared_mb) = declared_mb else {
            *at_rest_mb = resident_mb;
            return trend.rest(resident_mb);
        };
        trend.declared_mb = trend.declared_mb.max(declared_mb);
        trend.functions.extend(running.iter().cloned());

        let grown_mb = resident_mb.saturating_sub(*at_rest_mb);
        if !is_beyond(grown_mb, declared_mb) {
            return None;
        }
        let functions =
            BTreeSet::from_iter(running.into_iter().filter(|name| self.named.insert(name.clone())));
        (!functions.is_empty()).then_some(Finding::TooLarge { functions, grown_mb, declared_mb })
    }
}

impl Trend {
    fn starting_at(resident_mb: u64) -> Self {
        Trend { from_mb: resident_mb, reached_mb: resident_mb, ..Trend::default() }
    }

    /// Takes the size of the process while it runs no function.
    fn rest(&mut self, resident_mb: u64) -> Option<Finding> {
        if resident_mb >= self.reached_mb + RISE_MB {
            self.reached_mb = resident_mb;
            self.rises += 1;
        }

        let grown_mb = resident_mb.saturating_sub(self.from_mb);
        if self.rises < RISES_OF_LEAK || !is_beyond(grown_mb, self.declared_mb) {
            return None;
        }
        let Trend { functions, .. } = mem::replace(self, Trend::starting_at(resident_mb));
        Some(Finding::Leak { functions, grown_mb })
    }
}

fn is_beyond(grown_mb: u64, declared_mb: u64) -> bool {
    grown_mb > 2 * declared_mb + SLACK_MB
}

fn resident_mb() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let kilobytes = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.split_whitespace().next()?;
    Some(kilobytes.parse::<u64>().ok()? / 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a watch finds if `render` is called between rests, and the process has these sizes after each call.
    fn findings(sizes_mb: &[u64]) -> Vec<Finding> {
        let mut watch = MemoryWatch::default();
        let mut found = Vec::from_iter(watch.observe(50, None, BTreeSet::new()));

        for &size_mb in sizes_mb {
            found.extend(watch.observe(size_mb, Some(512), ["render".to_owned()].into()));
            found.extend(watch.observe(size_mb, None, BTreeSet::new()));
        }
        found
    }

    #[test]
    fn names_a_function_that_leaks_less_with_each_call_than_it_declares() {
        let leak = Finding::Leak { functions: ["render".to_owned()].into(), grown_mb: 1_200 };
        assert_eq!(findings(&[350, 650, 950, 1_250, 1_550]), [leak]);
    }

    #[test]
    fn a_process_that_has_loaded_models_or_reuses_its_memory_has_no_leak() {
        assert_eq!(findings(&[1_000, 2_000, 2_010, 2_000, 2_020, 2_010]), []);
        assert_eq!(findings(&[150, 250, 350, 450, 100, 450, 100, 450]), []);
    }
}
