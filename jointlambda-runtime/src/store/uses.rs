//! The marks by which clients show that they still use a deployment. Run rows expire too soon for that.
//!
//! Each day with a start has one row, which holds the time of the first start that has recorded it.

use jointlambda_providers::bounds::CELL_DAYS;

use super::{cell::day_of, rows::Rows};
use crate::{
    backend::NewRow,
    codec,
    error::{Fault, StoreError},
    id::{DeploymentId, RowKey},
    time::{DAY_MS, Timestamp},
};

/// How many days a mark stays.
const KEPT_DAYS: u32 = 90;

impl Rows<'_> {
    /// Marks today. A start waits for this, so a failed request is not repeated.
    pub(crate) async fn mark_as_used(self, deployment: DeploymentId) -> Result<(), StoreError> {
        let now = self.now();
        let key = RowKey::used(deployment, day_of(now));
        let row = |days: u32| NewRow {
            body: codec::pack_row(&now),
            expires_at: now + u64::from(days) * DAY_MS,
            ..NewRow::default()
        };

        match self.table.create(&key, row(KEPT_DAYS)).await {
            // A table of a release up to a21105e refuses lasting rows.
            Err(StoreError::Denied(_)) => self.table.create(&key, row(CELL_DAYS)).await.map(drop),
            created => created.map(drop),
        }
    }

    /// The time in the newest mark of a deployment.
    pub(crate) async fn last_use(self, deployment: DeploymentId) -> Result<Option<Timestamp>, Fault> {
        self.learn_time().await?;

        // It may already be tomorrow for a writer.
        let today = day_of(self.now());
        let days = today.saturating_sub(KEPT_DAYS)..=today + 1;
        let keys = Vec::from_iter(days.map(|day| RowKey::used(deployment, day)));

        let newest = self.get_many(&keys).await?.into_iter().rev().find_map(|row| row?.body);
        newest.map(|body| codec::unpack_row(&body, "the mark of a use")).transpose()
    }
}
