//! The SQL statements of the table. Each is one transaction. PostgreSQL locks the row of an update, and
//! evaluates the condition on the row's newest version. That holds only for this row, so no condition or
//! value reads another one.
//!
//! `+ 0` keeps a condition from the index of its column. For an empty table, that looks as good as the primary key.
//!
//! The table's pages are filled completely. Nearly every update changes an indexed column, so room beside a row would save
//! nothing.
//!
//! A distributed PostgreSQL would need READ COMMITTED, `for update skip locked` over the whole queue, array columns, `ctid`,
//! advisory locks, range scans of keys, and several writes to one table in a statement. And each group commit would be a
//! distributed transaction.

/// All columns of a row.
macro_rules! columns {
    () => {
        "key, inc, check_at, looked_at, body, slot_ids, slot_values, slot_numbers, filled, ok, bytes, expires_at"
    };
}

pub(crate) const GET: &str = concat!("select ", columns!(), " from jl.rows where key = any($1::text[])");

/// If arrivals have already created the row, it gets its body and keeps its slots.
macro_rules! create {
    () => {
        "\
insert into jl.rows as r (key, shard, check_at, body, bytes, expires_at)
values ($1::text, $2::text, $3::int8, $4::bytea, $5::int4, $6::int8)
on conflict (key) do update set
  body = excluded.body, shard = excluded.shard, check_at = excluded.check_at,
  bytes = r.bytes + octet_length(excluded.body), expires_at = greatest(r.expires_at, excluded.expires_at)
where r.body is null and r.bytes + octet_length(excluded.body) <= $7::int4
returning 1"
    };
}

/// A run row replaces one that has expired or lost its body, slots included. A transaction of the user may hold its key
/// for long: see `process/held.rs`. Another database may have fenced it: see `upkeep/moved.rs`.
macro_rules! create_run {
    () => {
        "\
insert into jl.rows as r (key, shard, check_at, body, bytes, expires_at, inc)
select $1::text, $2::text, $3::int8, $4::bytea, $5::int4, $6::int8, $7::int8 where set_config('lock_timeout', '100ms', true) is not null
on conflict (key) do update set
  body = excluded.body, shard = excluded.shard, check_at = excluded.check_at, looked_at = null,
  bytes = excluded.bytes, expires_at = excluded.expires_at, inc = excluded.inc,
  slot_ids = '{}', slot_values = '{}', slot_numbers = '{}', filled = 0, ok = 0, added = 0
where (r.body is null or r.expires_at < $8::int8) and (-r.looked_at >= greatest($7::int8, 1)) is not true
returning 1"
    };
}

/// The same with events that are sent if the row is new and all their functions are registered, which the answer says.
macro_rules! with_events {
    ($create:expr, $functions:literal, $envelopes:literal) => {
        concat!(
            "with made as (",
            $create,
            "), sent as (insert into jl.events (function, envelope) select f, e from made, unnest(",
            $functions,
            "::text[], ",
            $envelopes,
            "::bytea[]) with ordinality a(f, e, n) where not exists (select from unnest(",
            $functions,
            "::text[]) b(f) where not exists (select from jl.functions where name = b.f)) order by n
returning 1) select exists (select from sent) as sent from made"
        )
    };
}

pub(crate) const CREATE: &str = create!();
pub(crate) const CREATE_RUN: &str = create_run!();
pub(crate) const CREATE_AND_SEND: &str = with_events!(create!(), "$8", "$9");
pub(crate) const CREATE_RUN_AND_SEND: &str = with_events!(create_run!(), "$9", "$10");

/// Whether a gate is due, as in `gate::Rule`: `$6` of `$5` slots must be `ok`, or all must be filled if `$6`
/// is null.
macro_rules! due {
    () => {
        "(filled >= $5::int8 or ok >= $6::int8 or greatest($5::int8 - (filled - ok), 0) < $6::int8) is true"
    };
}

/// Returns the row after an arrival, with its contents only if the row is due.
macro_rules! returning {
    () => {
        concat!(
            " returning key, inc, check_at, looked_at, slot_ids, slot_numbers, filled, ok, added, bytes, expires_at, ",
            due!(),
            " as due, case when ",
            due!(),
            " then body end as body, case when ",
            due!(),
            " then slot_values end as slot_values"
        )
    };
}

/// Fills the free ones of several slots, in order. `$2` has their numbers, `$3` their values, `$4` whether
/// each is `ok`. `$7` is when the row expires, `$8` its size with only these slots, `$9` how many bytes they
/// add, `$10` the limit.
pub(crate) const ARRIVE: &str = concat!(
    "\
insert into jl.rows as r (key, slot_ids, slot_values, slot_numbers, filled, ok, added, bytes, expires_at)
select $1::text, array_agg(u.id order by u.n), array_agg(u.v order by u.n), array_agg(u.oks order by u.n),
  count(*)::int4, sum(u.ok::int4)::int4, count(*)::int4, $8::int4, $7::int8
from (select id, v, ok, n, (sum(ok::int4) over (order by n))::int4 as oks
      from unnest($2::int8[], $3::bytea[], $4::bool[]) with ordinality a(id, v, ok, n)) u
on conflict (key) do update set (slot_ids, slot_values, slot_numbers, filled, ok, added, bytes, check_at) = (
  select r.slot_ids || coalesce(array_agg(u.id order by u.n), '{}'),
    r.slot_values || coalesce(array_agg(u.v order by u.n), '{}'),
    r.slot_numbers || coalesce(array_agg(r.ok + u.oks order by u.n), '{}'),
    r.filled + count(*)::int4, r.ok + coalesce(sum(u.ok::int4), 0)::int4, count(*)::int4,
    r.bytes + coalesce(sum(octet_length(u.v) + 8), 0)::int4,
    case when r.filled + count(*) >= $5::int8 then null else r.check_at end
  from (select id, v, ok, n, (sum(ok::int4) over (order by n))::int4 as oks
        from unnest($2::int8[], $3::bytea[], $4::bool[]) with ordinality a(id, v, ok, n)
        where not a.id = any(r.slot_ids)) u)
where not r.slot_ids @> $2::int8[] and r.bytes + $9::int4 <= $10::int4",
    returning!()
);

/// The changes for an arrival that fills either all of its slots or none. `$4` is how many of them are `ok`.
macro_rules! fill {
    () => {
        "slot_ids = r.slot_ids || $2::int8[], slot_values = r.slot_values || $3::bytea[],
  slot_numbers = r.slot_numbers || array_fill(r.ok + $4::int4, array[cardinality($2::int8[])]),
  filled = r.filled + cardinality($2::int8[]), ok = r.ok + $4::int4, added = cardinality($2::int8[]),
  bytes = r.bytes + $7::int4,
  check_at = case when r.filled + cardinality($2::int8[]) >= $5::int8 then null else r.check_at end"
    };
}

/// The condition for `fill!`.
macro_rules! free {
    () => {
        "not r.slot_ids && $2::int8[] and r.bytes + $7::int4 <= $8::int4
  and (not $9::bool or (r.body is null and r.filled < $5::int8))"
    };
}

/// Fills all of several slots or none. Creates the row if it is missing: `$10` is then its expiry, `$11` its
/// size.
pub(crate) const ARRIVE_TOGETHER: &str = concat!(
    "insert into jl.rows as r (key, slot_ids, slot_values, slot_numbers, filled, ok, added, bytes, expires_at)
values ($1::text, $2::int8[], $3::bytea[], array_fill($4::int4, array[cardinality($2::int8[])]),
  cardinality($2::int8[]), $4::int4, cardinality($2::int8[]), $11::int4, $10::int8)
on conflict (key) do update set ",
    fill!(),
    " where ",
    free!(),
    returning!()
);

/// Like [`ARRIVE_TOGETHER`], for the run row of incarnation `$10`. It never creates that row.
pub(crate) const ARRIVE_AT_RUN: &str = concat!(
    "update jl.rows as r set ",
    fill!(),
    " where r.key = $1::text and r.inc = $10::int8 and ",
    free!(),
    returning!()
);

pub(crate) const DUE: &str = "\
select key, check_at from jl.rows where shard = $1::text and check_at <= $2::int8 order by check_at, key limit $3::int8";

pub(crate) const ENTRIES: &str = "\
select key, check_at from jl.rows where shard = $1::text and check_at >= $2::int8 order by check_at, key limit $3::int8";

/// The values after the key are the fields of a `group::Timer`, and the incarnation that the row must have, if any.
pub(crate) const SET_TIMER: &str = "\
update jl.rows set shard = coalesce($2::text, shard), check_at = $3::int8, looked_at = coalesce($4::int8, looked_at)
where key = $1::text and check_at + 0 is not null and filled >= $5::int8 and ($6::int8 is null or inc = $6::int8)";

pub(crate) const RUNS: &str = "\
select key from jl.rows where strpos(key, '/') = 0 and key > $1::text and key < $2::text order by key limit $3::int8";

/// The sum keeps the planner from the index of expiries.
pub(crate) const EXTEND: &str = "\
update jl.rows set expires_at = $3::int8
where key >= $1::text and key < $2::text and expires_at + 0 between (extract(epoch from now()) * 1000)::int8 and $3::int8";

/// One transaction, because the rows of a run have the timer that would repeat this.
pub(crate) const PURGE: &str = "\
with steps as (delete from jl.rows where key >= $1::text and key < $2::text)
delete from jl.rows where key = $3::text and inc = $4::int8";
