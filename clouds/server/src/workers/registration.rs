//! What workers record in their database so that others can invoke their functions. A restored database may lack it, so they
//! record it again after each restart of the server.

use std::{convert::Infallible, sync::Arc, time::Duration};

use super::queue_worker::DOWN;
use crate::upkeep::{schema, stage::Stage};
use jointlambda_runtime::backend::StoreError;

pub(super) struct Registration {
    pub(super) stage: Arc<Stage>,
    /// The names in the database.
    pub(super) functions: Vec<String>,
    /// How long objects of their runs may be needed.
    pub(super) kept: Duration,
    pub(super) has_limits: bool,
}

impl Registration {
    pub(super) async fn record(&self) -> Result<(), StoreError> {
        self.stage.record().await?;
        schema::register(&self.stage.pool, self.functions.clone(), self.kept).await
    }

    pub(super) async fn keep(&self) -> Infallible {
        let pool = &self.stage.pool;
        let restarts = &pool.connector.restarts;
        let again = || async {
            if self.has_limits {
                schema::prepare_limits(pool).await?;
            }
            self.record().await
        };

        let mut seen = restarts.count();
        loop {
            restarts.more_than(seen).await;
            seen = restarts.count();

            let mut failures = 0;
            while again().await.is_err() {
                failures += 1;
                DOWN.pause(failures).await;
            }
        }
    }
}
