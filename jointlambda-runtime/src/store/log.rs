//! Logs: numbered rows without a gap. A row is created only if the one before it exists.

use std::sync::PoisonError;

use crate::{backend::Row, error::Fault, id::RowKey, runtime::Runtime};

/// How many rows one request reads in the search for the end of a log.
const PROBES: u32 = 8;
/// How many lengths of logs a process remembers.
const MOST_REMEMBERED: usize = 4_096;

/// The length of a log, and its last row. This is one request if the process has seen the log lately, and otherwise a
/// number that grows with the logarithm of the length.
pub(super) async fn end(runtime: &Runtime, at: impl Fn(u32) -> RowKey) -> Result<(u32, Option<Row>), Fault> {
    let name = at(0);
    let lengths = || runtime.log_lengths.lock().unwrap_or_else(PoisonError::into_inner);
    let mut length = lengths().get(&name).map_or(0, |known| known.saturating_sub(1));
    let (mut free, mut last) = (None, None);
    let mut positions: Vec<_> = (length..).take(3).collect();
    while !positions.is_empty() {
        let keys: Vec<_> = positions.iter().map(|&position| at(position)).collect();
        for (position, row) in positions.into_iter().zip(runtime.home_rows().get_many(&keys).await?) {
            if row.as_ref().is_none_or(|row| row.body.is_none()) {
                free = Some(position);
                break;
            }
            (length, last) = (position + 1, row);
        }
        positions = match free {
            Some(free) => (length..free).step_by((free - length).div_ceil(PROBES).max(1) as usize).collect(),
            None => (0..PROBES).filter_map(|power| length.checked_add(4_u32.pow(power) - 1)).collect(),
        };
    }
    let mut lengths = lengths();
    if lengths.len() >= MOST_REMEMBERED {
        lengths.clear();
    }
    // After a restore of the table, the remembered entry may be gone.
    lengths.insert(name, if last.is_some() { length } else { 0 });
    Ok((length, last))
}
