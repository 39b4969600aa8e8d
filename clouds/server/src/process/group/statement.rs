//! The SQL of a group. It has only the parts that the group needs, because even an empty part takes time.

use std::{
    array,
    collections::{BTreeMap, HashMap},
    sync::LazyLock,
};

use tokio_postgres::Row;

use super::{Timer, Write, Written};
use crate::{
    connect::{
        connection::Values,
        pool::{Blob, values},
    },
    sql::{LIMIT, SLOT_BYTES, queue::HOLDER, signed},
};

/// The parts, in the order of their values.
#[derive(Clone, Copy)]
enum Part {
    Created,
    Queued,
    Leased,
    Arrived,
    Ended,
    Timed,
    Finished,
}

/// The SQL of each [`Part`]. Each numbers its values from 1.
const PARTS: [&str; 7] = [
    "created as (
  insert into jl.rows (key, shard, check_at, body, bytes, expires_at, inc)
  select unnest($1::text[]), unnest($2::text[]), unnest($3::int8[]), unnest($4::bytea[]), unnest($5::int4[]),
    unnest($6::int8[]), unnest($7::int8[])
  on conflict (key) do nothing returning key)",
    "queued as (
  insert into jl.events (function, envelope)
  select f, e from (select unnest($1::text[]) k, unnest($2::text[]) f, unnest($3::bytea[]) e) u
  where k = any(array(select key from created)))",
    // An event without a key needs no row.
    "leased as (
  insert into jl.events (id, function, envelope, leased, visible_at, why) overriding system value
  select id, f, e, true, now() + ms * interval '1 ms', $6::text
  from (select unnest($1::text[]) k, unnest($2::text[]) f, unnest($3::bytea[]) e, unnest($4::int8[]) id, unnest($5::int8[]) ms) u
  where k is null or k = any(array(select key from created)))",
    // The slots of a row are the slice `lo:hi` of the slots of all rows.
    "arrived as (
  insert into jl.rows as r (key, slot_ids, slot_values, slot_numbers, filled, ok, added, bytes, expires_at)
  select k, ($7::int8[])[lo:hi], ($8::bytea[])[lo:hi], ($9::int4[])[lo:hi], hi - lo + 1, ($9::int4[])[hi], hi - lo + 1, bytes, ms
  from (select unnest($1::text[]) k, unnest($2::int4[]) lo, unnest($3::int4[]) hi, unnest($4::int4[]) bytes, unnest($5::int8[]) ms) u
  on conflict (key) do update set
    slot_ids = r.slot_ids || excluded.slot_ids, slot_values = r.slot_values || excluded.slot_values,
    slot_numbers = r.slot_numbers || array(select r.ok + unnest(excluded.slot_numbers)),
    filled = r.filled + excluded.filled, ok = r.ok + excluded.ok, added = excluded.added,
    bytes = r.bytes + excluded.bytes - octet_length(r.key),
    check_at = case when r.filled + excluded.filled < ($6::int8[])[array_position($1::text[], r.key)] then r.check_at end
  where not r.slot_ids && excluded.slot_ids and r.bytes + excluded.bytes <= $10::int4
  returning r.*)",
    // A join could get a plan that reads the whole table.
    "ended as (
  update jl.rows r set slot_ids = '{0}', slot_values = array[($3::bytea[])[array_position($1::text[], key)]],
    slot_numbers = '{0}', filled = 1, added = 1, bytes = bytes + ($4::int4[])[array_position($1::text[], key)],
    check_at = case when 1 < ($5::int8[])[array_position($1::text[], key)] then check_at end
  where key = any($1::text[]) and filled = 0 and inc = ($2::int8[])[array_position($1::text[], key)]
    and bytes + ($4::int4[])[array_position($1::text[], key)] <= $6::int4
  returning r.*)",
    "timed as (
  update jl.rows set shard = coalesce(($2::text[])[array_position($1::text[], key)], shard),
    check_at = ($3::int8[])[array_position($1::text[], key)],
    looked_at = coalesce(($4::int8[])[array_position($1::text[], key)], looked_at)
  where key = any($1::text[]) and check_at + 0 is not null and filled >= ($5::int8[])[array_position($1::text[], key)])",
    "finished as (delete from jl.events where id = any($1::int8[]))",
];

/// It is evaluated before any part. So one locked row delays the others only shortly.
const SHORT_LOCKS: &str = "set_config('lock_timeout', '100ms', true)";

/// The text for each set of parts.
static TEXTS: LazyLock<[String; 1 << PARTS.len()]> = LazyLock::new(|| array::from_fn(text));

/// Makes an array for each expression, with an element for each item.
macro_rules! columns {
    ($items:expr, |$item:pat_param| $($column:expr),+ $(,)?) => {{
        #[expect(unused_variables, reason = "each column uses a part of the item")]
        let columns: Values = values![$($items.iter().map(|$item| $column).collect::<Vec<_>>()),+];
        columns
    }};
}

#[derive(Default)]
pub(super) struct Statement {
    /// A bit for each part.
    parts: usize,
    values: Values,
}

type Writes<'w> = BTreeMap<&'w str, &'w Write>;

impl Statement {
    pub(super) fn of(writes: &Writes<'_>, finished: Vec<i64>) -> Self {
        let mut statement = Statement::default();
        statement.create(writes);
        statement.arrive(writes);
        statement.end(writes);
        statement.time(writes);
        statement.add(Part::Finished, finished.len(), || values![finished]);
        statement
    }

    pub(super) fn into_parts(self) -> (&'static str, Values) {
        (&TEXTS[self.parts], self.values)
    }

    fn create(&mut self, writes: &Writes<'_>) {
        let (mut rows, mut queued, mut leased) = (Vec::new(), Vec::new(), Vec::new());
        for (&key, write) in writes {
            if let Write::HandOff(event) = write {
                leased.extend(event.reservation.as_ref().map(|reservation| (None, event, reservation)));
            }

            let Write::Create { row, part, events } = write else { continue };
            rows.push((key, part, row));
            for event in events {
                match &event.reservation {
                    Some(reservation) => leased.push((Some(key), event, reservation)),
                    None => queued.push((key, event)),
                }
            }
        }
        self.add(Part::Created, rows.len() + leased.len(), || {
            columns! { rows, |&(key, part, row)|
                key.to_owned(), part.clone(), row.check.map(|check| signed(check.at)), Blob(row.body.clone()),
                (key.len() + row.body.len()) as i32, signed(row.expires_at), row.run.map(|run| signed(run.inc)),
            }
        });
        self.add(Part::Queued, queued.len(), || {
            columns! { queued, |&(key, event)| key.to_owned(), event.function.clone(), Blob(event.envelope.clone()) }
        });
        self.add(Part::Leased, leased.len(), || {
            let mut values = columns! { leased, |&(key, event, reservation)|
                key.map(str::to_owned), event.function.clone(), Blob(event.envelope.clone()), reservation.id,
                reservation.lease.as_millis() as i64,
            };
            values.push(Box::new(HOLDER.as_deref()));
            values
        });
    }

    fn arrive(&mut self, writes: &Writes<'_>) {
        let (mut rows, mut slots) = (Vec::new(), Vec::new());
        for (&key, write) in writes {
            let Write::Arrive(all) = write else { continue };
            rows.push((key, slots.len(), all, key.len() + write.bytes() + all.len() * SLOT_BYTES));
            slots.extend(all.iter().scan(0, |ok, one| {
                *ok += i32::from(one.ok);
                Some((one, *ok))
            }));
        }
        self.add(Part::Arrived, rows.len(), || {
            let mut values = columns! { rows, |&(key, before, all, bytes)|
                key.to_owned(), before as i32 + 1, (before + all.len()) as i32, bytes as i32,
                all.iter().map(|one| signed(one.expires_at)).max(), i64::from(all[0].of),
            };
            values.extend(columns! { slots, |&(one, ok)| i64::from(one.slot), Blob(one.value.clone()), ok });
            values.push(Box::new(LIMIT as i32));
            values
        });
    }

    fn end(&mut self, writes: &Writes<'_>) {
        let ends = writes.iter().filter_map(|(&key, write)| match write {
            Write::End(end) => Some((key, end)),
            _ => None,
        });
        let ends: Vec<_> = ends.collect();
        self.add(Part::Ended, ends.len(), || {
            let mut values = columns! { ends, |&(key, end)|
                key.to_owned(), end.incarnation().map(signed), Blob(end.value.clone()),
                (end.value.len() + SLOT_BYTES) as i32, i64::from(end.of),
            };
            values.push(Box::new(LIMIT as i32));
            values
        });
    }

    fn time(&mut self, writes: &Writes<'_>) {
        let timers: Vec<_> = timers(writes).collect();
        self.add(Part::Timed, timers.len(), || {
            columns! { timers, |&(key, timer)|
                key.to_owned(), timer.part.clone(), timer.at, timer.looked_at, timer.filled,
            }
        });
    }

    fn add(&mut self, part: Part, items: usize, values: impl FnOnce() -> Values) {
        if items > 0 {
            self.parts |= 1 << part as usize;
            self.values.extend(values());
        }
    }
}

fn timers<'w>(writes: &Writes<'w>) -> impl Iterator<Item = (&'w str, &'w Timer)> {
    writes.iter().filter_map(|(&key, &write)| match write {
        Write::Timer(timer) => Some((key, timer)),
        _ => None,
    })
}

/// What a statement has written, by key.
pub(super) fn written(writes: &Writes<'_>, rows: Vec<Row>) -> HashMap<String, Written> {
    let mut created: Vec<String> = rows.first().map(|row| row.get("created")).unwrap_or_default();
    let handed_off = writes.iter().filter(|(_, write)| matches!(write, Write::HandOff(_)));
    created.extend(handed_off.map(|(&key, _)| key.to_owned()));

    let filled =
        rows.into_iter().filter_map(|row| Some((row.get::<_, Option<String>>("key")?, Written::Filled(row))));
    let timed = timers(writes).map(|(key, _)| (key.to_owned(), Written::Timed));
    created.into_iter().map(|key| (key, Written::Created)).chain(filled).chain(timed).collect()
}

/// The statement returns each row whose slots it has filled, or one with a null key. All have the created keys.
fn text(parts: usize) -> String {
    let has = |part: usize| parts & 1 << part != 0;
    let mut values = 0;
    let with: Vec<_> =
        (0..PARTS.len()).filter(|&part| has(part)).map(|part| renumbered(PARTS[part], &mut values)).collect();
    let created = if has(Part::Created as usize) { "array(select key from created)" } else { "'{}'::text[]" };
    let (with, head) = (with.join(",\n"), format!("select {SHORT_LOCKS}, {created} as created"));
    let filled = match (has(Part::Arrived as usize), has(Part::Ended as usize)) {
        (false, false) => return format!("with {with}\n{head}, null::text as key"),
        (true, false) => "arrived",
        (false, true) => "ended",
        (true, true) => "(table arrived union all table ended)",
    };
    format!("with {with}\nselect *, true as due from ({head}) head left join {filled} filled on true")
}

/// Numbers the values of a part after those that the statement has, and counts them.
fn renumbered(part: &str, values: &mut usize) -> String {
    let before = *values;
    let pieces = part.split('$').map(|piece| {
        let numbered =
            piece.split_once("::").and_then(|(number, rest)| Some((number.parse::<usize>().ok()?, rest)));
        let Some((number, rest)) = numbered else { return piece.to_owned() };
        *values = (before + number).max(*values);
        format!("${}::{rest}", before + number)
    });
    pieces.collect()
}
