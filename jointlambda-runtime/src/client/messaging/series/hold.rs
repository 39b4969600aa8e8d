//! Finds the series that are held, and resets one.

use futures_util::future::BoxFuture;
use thiserror::Error;

use super::{AnySeries, Series};
use crate::{
    carryover,
    client::{Client, Condition, Core, Filter, MAX_LISTED, RunError, StartError},
    error::Fault,
    protocol::start::{self, Extras},
    runtime::Runtime,
    store::{
        runs::{EndOfHold, Run},
        series::{Hold, Member, SeriesRows},
    },
};

/// The reason why a series was not reset.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ResetError {
    /// No run holds the series. An earlier reset may have succeeded.
    #[error("the series is not held: to reset one with an open run, cancel that first")]
    NotHeld,
    /// A redrive or a repair of the run came first.
    #[error("a redrive or a repair has continued its run")]
    Redriven,
    /// The next run was not started.
    #[error(transparent)]
    NotStarted(#[from] StartError),
    /// The stores failed. It is safe to reset the series again.
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl<W> Series<W> {
    /// Ends the hold of a run that has ended without a value, and gives up its state. The next run gets its unread messages.
    /// After [`or_start`](Self::or_start), this starts the next run with that input before any sender can.
    ///
    /// # Errors
    /// See [`ResetError`].
    pub async fn reset(&self) -> Result<(), ResetError> {
        self.of.reset().await
    }
}

#[doc(hidden)]
impl<W> Client<W> {
    /// The keys of the series that a stored run holds. Except on PostgreSQL, this reads all rows if the workflow holds its series.
    pub async fn held_series(&self) -> Result<Vec<String>, RunError> {
        let core = self.core.located().await?;
        let mut held = core.held_series().await?;

        // `doctor` reports a table that cannot be read on its own.
        for table in core.runtime.old_tables.iter() {
            for run in core.on_old_table(table).holders().await.unwrap_or_default() {
                if let Some(hold) = Hold::of(&core.runtime, &run)
                    && hold.is_in_force().await?
                {
                    held.push(hold.series.key.to_owned());
                }
            }
        }
        Ok(held)
    }
}

impl Runtime {
    /// How many series a stored run holds: see [`Client::held_series`].
    #[doc(hidden)]
    pub fn count_held_series(&self) -> BoxFuture<'_, Result<usize, RunError>> {
        Box::pin(async move { Ok(Core::new(self.clone()).held_series().await?.len()) })
    }
}

impl AnySeries {
    fn reset(&self) -> BoxFuture<'_, Result<(), ResetError>> {
        Box::pin(async move {
            let core = self.core.signing().await?;
            let runtime = &core.runtime;
            let series = SeriesRows { runtime, key: &self.key };

            start::check_tags(&core.tags)?;
            let context = start::context_of(runtime, &core.context)?;
            let input = self.input.as_ref().map(|input| start::Request::of(input()?)).transpose()?;
            if input.is_some() {
                start::check_version(runtime).await?;
            }

            let next = core.give_up_holder(series).await?;
            if let Some((request, input)) = input {
                let extras = Extras { context, tags: &core.tags, ..Extras::default() };
                start::start(runtime, &next.key(&self.key), input, &request, extras).await?;
            }

            // Until here, senders are refused unless that run exists.
            series.advance(next).await?;
            series.forget_holder().await?;
            if core.run_with(&next.key(&self.key)).await?.is_some() {
                series.note_state(next).await?;
            }
            Ok(())
        })
    }
}

impl Core {
    async fn held_series(&self) -> Result<Vec<String>, RunError> {
        let series = |run: &Run| Some(Member::of(&run.record.key)?.0.to_owned());
        Ok(self.holders().await?.iter().filter_map(series).collect())
    }

    /// The runs that hold their series, as far as this table knows.
    async fn holders(&self) -> Result<Vec<Run>, RunError> {
        let mut held = Vec::new();
        let conditions = vec![Condition::Failed, Condition::Err, Condition::Cancelled];
        let mut filter = Filter { conditions, text: "@".to_owned(), ..Filter::default() };

        if !self.runtime.code.links.holds_series {
            return Ok(held);
        }

        loop {
            let page = self.find(filter.clone(), MAX_LISTED).await?;
            for found in page.runs {
                if let Some(run) = self.rows().latest(&found.run).await?
                    && let Some(hold) = Hold::of(&self.runtime, &run)
                    && hold.is_in_force().await?
                {
                    held.push(run);
                }
            }

            filter.after = page.next;
            if filter.after.is_none() {
                break;
            }
        }
        Ok(held)
    }

    /// Makes sure that the run that holds a series is never redriven. Returns the run that begins next.
    async fn give_up_holder(&self, series: SeriesRows<'_>) -> Result<Member, ResetError> {
        if let Some(newest) = self.newest_of(series.key).await?
            && let Some(run) = self.run_with(&newest).await?
            && let Some(hold) = Hold::of(&self.runtime, &run)
            && hold.is_in_force().await?
        {
            self.holding(&run.actor.run).await?.forbid_redrive(&run).await?;
            return Ok(hold.member.next());
        }

        let named = self.member_of(series.key).await?.unwrap_or_else(|| Member::first(&self.runtime));
        if series.lost_holder(named).await?.is_none()
            || self.run_with(&named.key(series.key)).await?.is_some()
        {
            return Err(ResetError::NotHeld);
        }
        Ok(series.advance(named).await?)
    }

    async fn forbid_redrive(&self, run: &Run) -> Result<(), ResetError> {
        if self.rows().decide_end_of_hold(run, EndOfHold::Reset).await? {
            return Ok(());
        }

        // The client of that redrive may have crashed, and nobody may be able to finish it.
        if carryover::forestall_redrive(&self.runtime, run).await? {
            Ok(())
        } else {
            Err(ResetError::Redriven)
        }
    }
}
