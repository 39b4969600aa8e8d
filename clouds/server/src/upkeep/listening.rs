//! Finds out for `doctor` whether processes hear each other's notifications. Otherwise each run waits for polls.

use std::{sync::Arc, time::Duration};

use tokio::time::timeout;

use super::diagnosis::Finding;
use crate::connect::{
    address::{Address, Listen},
    connection::{Commits, Connector},
    error::StatementError,
    pool::Pool,
};
use jointlambda_runtime::{backend::StoreError, error::chain};

const HEARD_WITHIN: Duration = Duration::from_secs(5);

/// Why processes with these settings cannot listen. The pool must have connected.
pub(super) async fn why_deaf(pool: &Arc<Pool>) -> Option<Finding> {
    if !pool.connector.address.notifies {
        return None;
    }

    let (fact, remedy) = match &pool.connector.address.listen {
        Listen::Direct(direct) => {
            (why_unheard(pool, direct).await?, "correct that URL, which must lead to the same database without a pooler".to_owned())
        }
        _ if !pool.connector.is_pooled() => return None,
        Listen::Same => (
            "PostgreSQL is behind a pooler, through which no process can listen".to_owned(),
            "name the database's direct URL in `listen_database` beside `database`, or in JOINTLAMBDA_LISTEN_DATABASE_ and the name of the cloud's constant"
                .to_owned(),
        ),
        Listen::Unset(name) => (
            format!("`listen_database` is `${name}`, which is not set here"),
            format!("set {name} for each worker and each client"),
        ),
    };
    Some((format!("{fact}, so runs wait for polls"), remedy))
}

/// Sends a notification through the pool, and expects it at the direct address.
async fn why_unheard(pool: &Arc<Pool>, direct: &Address) -> Option<String> {
    let connector = Connector::new(direct.clone());

    let tried = async {
        let (connection, mut notifications) = connector.connect_and_hear(Commits::Quick).await?;
        if connector.is_pooled() {
            return Ok(Some("`listen_database` leads to a pooler, too"));
        }

        connection.run_script("listen jointlambda_doctor").await?;
        pool.ask("select pg_notify('jointlambda_doctor', '')", Vec::new()).await?;
        let is_heard = matches!(timeout(HEARD_WITHIN, notifications.recv()).await, Ok(Some(_)));
        Ok::<_, StatementError>(
            (!is_heard).then_some("`listen_database` leads to another database than `database`"),
        )
    };

    match tried.await {
        Ok(fact) => fact.map(str::to_owned),
        Err(error) => Some(format!("`listen_database` cannot be used ({})", chain(&StoreError::from(error)))),
    }
}
