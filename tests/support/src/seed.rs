//! The numbers that choose what a test tries.

use std::{env, sync::LazyLock};

/// The seed of all random choices: `JOINTLAMBDA_SEED`, which `cargo xtask test` derives from the commit, or 0.
pub fn seed() -> u64 {
    static SEED: LazyLock<u64> = LazyLock::new(|| number("JOINTLAMBDA_SEED").unwrap_or(0));
    *SEED
}

/// The number in an environment variable.
///
/// # Panics
/// If the variable holds something else.
pub fn number(variable: &str) -> Option<u64> {
    let text = env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a number, and is `{text}`")))
}
