//! The sweep of a process that is [limited](Runtime::limited_to) to some runs. It changes no other run.

use futures_util::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};

use super::{AT_ONCE, SweepResult, Sweeper};
use crate::{backend::Band, error::Fault, id::RowKey, runtime::Runtime};

/// How many due timers of a band are searched. Where no other workers run, those of other runs pile up.
const MOST_SEARCHED: usize = 100_000;

impl Runtime {
    /// Handles the due timers of the runs to which this runtime is limited.
    ///
    /// # Errors
    /// A store fails. The next sweep tries again.
    #[doc(hidden)]
    pub fn sweep_own_runs(&self) -> BoxFuture<'_, Result<(), Fault>> {
        Box::pin(async move {
            let sweeper = Sweeper::of(self);
            sweeper.rows.learn_time().await?;
            let Some(own_runs) = self.options.own_runs.as_ref().filter(|_| !self.is_clock_disputed()) else {
                return Ok(());
            };

            for band in [Band::Waits, Band::Young, Band::Old] {
                let mut due = sweeper.timers.due(band, sweeper.rows.now(), MOST_SEARCHED).await?;
                due.retain(|key| own_runs.has_row(key));

                let each = Vec::from_iter(due.into_iter().map(|key| handle(sweeper, band, key)));
                stream::iter(each).buffer_unordered(AT_ONCE).try_collect::<()>().await?;
            }
            Ok(())
        })
    }
}

async fn handle(sweeper: Sweeper<'_>, band: Band, key: RowKey) -> Result<(), Fault> {
    if band != Band::Waits {
        return sweeper.check(&key, None, &mut SweepResult::default()).await;
    }

    if let Some(row) = sweeper.rows.get(&key).await? {
        sweeper.wake_one(&key, row).await;
    }
    Ok(())
}
