//! The run index, and the list of runs. Each copy has its own entry, so an entry only says where to look. Checking the
//! entries is all the repair that a store needs when it returns.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, future::try_join_all, stream};
use jointlambda_runtime::{
    backend::{Arrival, ArrivalMode, IndexPart, Look, Page, StoreError, Timestamp},
    id::RowKey,
};

use crate::{
    FIRST, Quorum, Result, SECOND, SPARE,
    epoch::Epoch,
    format::{self, Replica, logical_key, stored_inc},
    state::Request,
    store::Failure,
    walk::{CONCURRENT, Done},
};

/// How many pages of stale entries one request removes.
const STALE_PAGES: usize = 64;
/// How often a timer follows its row to a later epoch.
const MOVES: usize = 8;

impl Quorum {
    pub(crate) async fn due_rows(
        &self,
        part: IndexPart,
        now: Timestamp,
        limit: usize,
    ) -> Result<Vec<RowKey>> {
        let mut due = Vec::new();
        for _ in 0..STALE_PAGES {
            let lists = self.ask_all(|store| self.table(store).due(part, now, limit)).await?;
            let has_more = lists.iter().any(|(_, list)| list.len() >= limit);
            let mut entries = BTreeMap::<RowKey, Vec<_>>::new();
            for (store, list) in lists {
                for (key, epoch) in list.into_iter().map(logical_key) {
                    entries.entry(key).or_default().push((store, epoch));
                }
            }
            let keys: Vec<_> = entries.keys().cloned().collect();
            let (rows, mut stale) = (self.read_many(&keys, &Request::Complete).await, Vec::new());
            due.clear();
            for ((key, entries), row) in entries.iter().zip(&rows) {
                // One row that cannot be read must not stop a sweep. Its reader gets the error.
                let at = row.as_ref().map_or(Some(now), |done| done.state.check_at);
                due.extend(at.filter(|at| *at <= now).map(|at| (at, key.clone())));
                for &(store, epoch) in entries {
                    let moved = row.as_ref().ok().filter(|done| done.epoch != epoch);
                    stale.extend(moved.map(|done| retire(self.epoch(key, epoch), store, done)));
                }
            }
            let retired: Vec<_> = stream::iter(stale).buffer_unordered(CONCURRENT).collect().await;
            if due.len() >= limit || !has_more || !retired.iter().any(|one| matches!(one, Ok(true))) {
                break;
            }
        }
        due.sort();
        Ok(due.into_iter().take(limit).map(|(_, key)| key).collect())
    }

    /// A store does not say whether this came after a seal. So it counts only if the row is still in that epoch afterwards.
    pub(crate) async fn move_timer(&self, key: &RowKey, look: Look) -> Result<()> {
        let look = Look { inc: look.inc.map(stored_inc), ..look };
        let mut avoided = self.avoided();
        let mut guess = matches!(avoided, None | Some(SPARE)).then_some(0);
        for _ in 0..MOVES {
            if let Some(epoch) = guess.map(|number| self.epoch(key, number)) {
                let stored = epoch.stored_key();
                let both =
                    epoch.stores().map(|store| self.ask(store, self.table(store).postpone(&stored, look)));
                match try_join_all(both).await {
                    Ok(_) => {}
                    Err(Failure::Down(store, _)) => (guess, avoided) = (None, Some(store)),
                    Err(Failure::Final(error)) => return Err(error),
                }
            }
            let Done { epoch, state, .. } = self.request_without(avoided, key, &Request::Read).await?;
            if guess == Some(epoch) || state.check_at.is_none() {
                return Ok(());
            }
            guess = Some(epoch);
        }
        Err(StoreError::Unknown("other callers keep moving the row".to_owned()))
    }

    /// Every run has a row or a seal under its key in the first store or the second. This lists the first, and then
    /// what only the second has. A cursor begins with its phase.
    pub(crate) async fn run_rows(&self, after: Option<&RowKey>, limit: usize) -> Result<Page, Failure> {
        const OF_FIRST: &str = "first";
        const REST_OF_SECOND: &str = "rest";
        const ALL_OF_SECOND: &str = "second";
        let start = if self.avoided() == Some(FIRST) { ALL_OF_SECOND } else { OF_FIRST };
        let (phase, after) = after.and_then(|after| after.as_str().split_once(' ')).unwrap_or((start, ""));
        let store = if phase == OF_FIRST { FIRST } else { SECOND };
        if phase == REST_OF_SECOND && self.avoided() == Some(SECOND) {
            return Ok(Page::default());
        }
        let after = (!after.is_empty()).then(|| RowKey::from_stored(after));
        let Page { mut keys, next } = self.ask(store, self.table(store).runs(after.as_ref(), limit)).await?;
        if phase == REST_OF_SECOND {
            let mut listed = self.ask(FIRST, self.table(FIRST).get_many(&keys)).await?.into_iter();
            keys.retain(|_| listed.next().flatten().is_none());
        }
        let next = next.map(|next| format!("{phase} {next}"));
        let next = next.or_else(|| (phase == OF_FIRST).then(|| format!("{REST_OF_SECOND} ")));
        Ok(Page { keys, next: next.map(RowKey::from_stored) })
    }
}

/// Takes a copy out of the index, if `current` shows that it is stale. Returns whether it did.
pub(crate) async fn retire(epoch: Epoch<'_>, store: usize, current: &Done) -> Result<bool, Failure> {
    let Epoch { quorum, key, number } = epoch;
    let row = quorum.ask(store, quorum.table(store).get(&epoch.stored_key())).await?;
    let Some(row) = row.filter(|row| row.check_at.is_some()) else { return Ok(false) };
    let mode = row.inc.map_or(ArrivalMode::Always, ArrivalMode::IfIncarnation);
    let (copy, state) = (Replica::read(key, number, Some(row))?.state, &current.state);
    let has_moved = number < current.epoch && !state.is_absent() && state.expires_at >= copy.since();
    if !has_moved && copy.expires_at >= state.since().max(quorum.table(store).now()) {
        return Ok(false);
    }
    // A repeated start leaves its own row at a store that has missed the run. It must not begin when the run expires.
    if has_moved
        && copy.body.is_some()
        && copy.inc.is_some()
        && (copy.inc, &copy.body) != (state.inc, &state.body)
    {
        return epoch.blank(store, &copy, copy.expires_at).await;
    }
    Ok(!epoch.arrive(store, Arrival { of: 1, mode, ..format::seal_arrival(key, &copy) }).await?.gone)
}
