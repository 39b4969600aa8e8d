//! Warns when a process has grown far beyond the memory that its functions declare. Workers would then take more calls than fit.

use std::{collections::BTreeSet, fs};

/// What the runtime and the allocator may take besides, in MB.
const SLACK_MB: u64 = 128;

#[derive(Default)]
pub(super) struct MemoryWatch {
    /// The size of the process when it last ran no function.
    at_rest_mb: Option<u64>,
    /// Each function is named once.
    named: BTreeSet<String>,
}

impl MemoryWatch {
    /// `declared_mb` is that of all calls in the process, unless there are none. `running` are those of its functions that declare any.
    pub(super) fn check<'f>(&mut self, declared_mb: Option<u64>, running: impl Iterator<Item = &'f String>) {
        let Some(resident_mb) = resident_mb() else { return };
        let at_rest_mb = self.at_rest_mb.get_or_insert(resident_mb);
        let Some(declared_mb) = declared_mb else {
            *at_rest_mb = resident_mb;
            return;
        };

        let grown_mb = resident_mb.saturating_sub(*at_rest_mb);
        if grown_mb > 2 * declared_mb + SLACK_MB {
            let functions =
                Vec::from_iter(running.filter(|name| self.named.insert((*name).clone())).map(String::as_str));
            if !functions.is_empty() {
                let functions = functions.join(", ");
                tracing::warn!(
                    functions,
                    grown_mb,
                    declared_mb,
                    "the process uses more memory than its functions declare: raise their `memory`"
                );
            }
        }
    }
}

fn resident_mb() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let kilobytes = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.split_whitespace().next()?;
    Some(kilobytes.parse::<u64>().ok()? / 1024)
}
