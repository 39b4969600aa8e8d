//! Corrects the times that were written while the clock of the database was days ahead. Otherwise an event, a report or a limit
//! would wait for that day. All of these may come early without harm.

use std::{sync::Arc, time::Duration};

use super::ms;
use crate::connect::pool::{Pool, values};
use jointlambda_runtime::backend::StoreError;

/// Beyond its lease, nothing is put off for so long.
const TOO_FAR: Duration = Duration::from_secs(2 * 24 * 3600);

const EVENTS_AND_REPORTS: &str = "\
with events as (
    update jl.events set leased = false, visible_at = now(), due_at = least(due_at, now())
    where function = any($1::text[]) and visible_at > now() + $3::int8 * interval '1 ms' returning 1),
reports as (
    delete from jl.rows where key > $2::text || 'w/' and key < $2::text || 'w0'
        and expires_at + 0 > (extract(epoch from now()) * 1000)::int8 + $3::int8)
select count(*) from events";

/// The next step of each key corrects the rest.
const LIMITS: &str = "\
update jl.limit_keys set check_at = 0 where check_at > (extract(epoch from now()) * 1000)::int8 + $1::int8";

/// What the workers of a deployment correct.
pub(crate) struct Times {
    pub(crate) functions: Vec<String>,
    pub(crate) has_limits: bool,
    pub(crate) lease: Duration,
}

impl Times {
    pub(crate) async fn correct(&self, pool: &Arc<Pool>, stage: &str) -> Result<(), StoreError> {
        let too_far = ms(TOO_FAR.saturating_add(self.lease));
        let rows =
            pool.ask(EVENTS_AND_REPORTS, values![self.functions.clone(), stage.to_owned(), too_far]).await?;
        if let Some(events @ 1..) = rows.first().map(|row| row.get::<_, i64>(0)) {
            tracing::warn!(events, "the clock of PostgreSQL was set back by days: these events are due now");
        }

        if self.has_limits {
            pool.ask(LIMITS, values![too_far]).await?;
        }
        Ok(())
    }
}
