//! Simulated times of functions, for simulations in which the functions' own code does almost nothing.

use std::{fmt, sync::Arc, time::Duration};

use crate::{backoff, definition::CloudIndex};

/// Returns how long a function with this name takes on a cloud.
type Times = dyn Fn(&str, CloudIndex) -> Duration + Send + Sync;

/// How long each execution of a function waits before its code runs, by function and cloud.
#[derive(Clone)]
pub struct Pace(Arc<Times>);

impl Pace {
    /// Uses `of` to get the time of each execution. It may return random times.
    pub fn new(of: impl Fn(&str, CloudIndex) -> Duration + Send + Sync + 'static) -> Self {
        Pace(Arc::new(of))
    }

    /// Waits as long as one execution of the function takes on this cloud.
    pub async fn wait(&self, function: &str, here: CloudIndex) {
        backoff::pause((self.0)(function, here)).await;
    }
}

impl fmt::Debug for Pace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pace")
    }
}
