//! Creates rows in a transaction of the user.
//!
//! The insert is `on conflict do nothing`, which leaves an existing row unlocked. A database is identified by its name and the
//! start time of its server. `docs/internals/features.md` says why a function's transaction is safe, and
//! `tests/model/src/transactions.rs` checks that.

use jointlambda_runtime::{
    backend::{Created, Fence, Invocation, NewRow, Param, Row, Sql, StoreError},
    id::RowKey,
};
use jointlambda_settings::database::in_schema;

use super::{Table, changed, too_large};
use crate::sql::{LIMIT, signed};

/// Names a database on a running server. An id in a table would be the same in a restored copy, and asking for it would
/// abort a transaction on a database without that table.
const IDENTITY: &str =
    "select timestamptz_send(pg_postmaster_start_time()) || convert_to(current_database(), 'UTF8')";

/// `do update` would lock an existing row until the user commits, even if it changed nothing. Functions may begin as soon
/// as the commit is visible, so it must be durable.
///
/// The lock on a fence's row makes a cancellation wait for this transaction. If its process freezes before it commits, the
/// server ends it soon, because other runs write in one group with that cancellation.
const CREATE: &str = "\
with fence as materialized (select $10::int8 = any(slot_ids) as is_set from jl.rows where key = $9 for share),
made as (
    insert into jl.rows (key, shard, check_at, body, bytes, expires_at, inc)
    select $1, $2, $3, $4, octet_length($1) + octet_length($4), $5, $6 where not exists (select from fence where is_set)
    on conflict do nothing returning 1),
sent as (
    insert into jl.events (function, envelope) select f, e from made, unnest($7, $8) with ordinality a(f, e, n)
    where exists (select from jl.functions where name = f) order by n)
select ''::bytea, case when current_setting('synchronous_commit') in ('off', 'local') then set_config('synchronous_commit', 'on', true) end,
    case when $9 is not null then set_config('idle_in_transaction_session_timeout', '10s', true) end
from made union all select 'fenced'::bytea, null, null from fence where is_set";

/// Reads a row, or deletes it if a new run replaces it. Another database may have fenced it: see `upkeep/moved.rs`.
const READ: &str = "\
with expired as (
    delete from jl.rows where key = $1 and $2 > 0 and (body is null or expires_at + 0 < $2) and (-looked_at >= $3) is not true)
select body from jl.rows where key = $1 and body is not null and expires_at + 0 >= $2";

impl Table {
    pub(super) async fn create_within(
        &self,
        transaction: &dyn Sql,
        key: &RowKey,
        row: NewRow,
        with: &[Invocation],
        fence: Option<&Fence>,
    ) -> Result<Option<Created>, StoreError> {
        let (key, prefix) = (self.stage.stored(key).await?, self.stage.prefix().await?);
        if key.len() + row.body.len() > LIMIT {
            return Err(too_large(key.len() + row.body.len()));
        }
        self.check_database(transaction).await?;
        let run = |statement, params: &[Param]| {
            transaction.run(in_schema(statement, self.database.address().schema.as_deref()), params.to_vec())
        };
        let (key, number) = (Param::Text(Some(key)), |number: Option<u64>| Param::Number(number.map(signed)));
        let expired_before = row.run.map_or(0, |run| run.expired_before);
        let of_read = [key.clone(), number(Some(expired_before)), number(row.run.map(|run| run.inc))];
        let of_create = [
            key,
            Param::Text(row.check.map(|check| format!("{prefix}{}", check.part))),
            number(row.check.map(|check| check.at)),
            Param::Bytes(row.body.into()),
            number(Some(row.expires_at)),
            number(row.run.map(|run| run.inc)),
            Param::Texts(with.iter().map(|one| self.names.of(one.function)).collect()),
            Param::Blobs(with.iter().map(|one| one.envelope.to_vec()).collect()),
            Param::Text(fence.map(|fence| format!("{prefix}{}", fence.row))),
            number(fence.map(|fence| fence.slot.into())),
        ];
        for _before_and_after_a_delete in 0..2 {
            if let Some(refusal) = run(CREATE, &of_create).await? {
                return Ok(refusal.is_empty().then_some(Created::New));
            }
            if let Some(body) = run(READ, &of_read).await? {
                return Ok(Some(Created::Exists(Row { body: Some(body.into()), ..Row::default() })));
            }
        }
        Err(changed())
    }

    async fn check_database(&self, transaction: &dyn Sql) -> Result<(), StoreError> {
        let theirs = || transaction.run(IDENTITY.to_owned(), Vec::new());
        if theirs().await? == *self.identity.lock() {
            return Ok(());
        }
        let ours = self.pool.ask(IDENTITY, Vec::new()).await?.first().map(|row| row.get(0));
        self.identity.lock().clone_from(&ours);
        // If the server has restarted meanwhile, this fails.
        if theirs().await? == ours {
            return Ok(());
        }
        Err(StoreError::Denied(
            "the transaction is on another database than the runs: connect to the `database` of the settings"
                .to_owned(),
        ))
    }
}
