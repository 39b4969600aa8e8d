//! Bounds of the protocol that the macros or the planner need too.

/// How many slots one row has: for the branches of a fan-in, or for the members of a batch.
pub const SLOTS: u32 = 128;

/// The most `attempts` of a call.
#[doc(hidden)]
pub const ATTEMPTS: u32 = 100;

/// The longest pause before a retry, unless `longest` or `backoff` says more.
#[doc(hidden)]
pub const LONGEST_PAUSE_MS: u64 = 60_000;

/// How long a function runs before the read beside it begins. A shorter call needs no read: its commit decides.
pub const READ_AFTER_MS: u64 = 20;

/// How many days a table must keep the rows with the state of a schedule.
pub const CELL_DAYS: u32 = 9;

/// A row of a cell that is written to last stays for more than so many days.
#[doc(hidden)]
pub const LASTING_DAYS: u32 = CELL_DAYS + 1;

/// The expiry of a row that never expires: the year 3000, in milliseconds since the epoch.
#[doc(hidden)]
pub const FOR_EVER: u64 = 32_503_680_000_000;

/// What a definition has in the place of the number of `Ok` branches, if the fan-in waits for all unless one is an `Err`.
pub const UNTIL_ERR: &str = "all, until an Err";
