//! Migrates the tables of a store that the release 930fd55 wrote. Run rows and stored values are kept.

use std::collections::HashMap;

use jointlambda_runtime::{
    backend::StoreError,
    error::Fault,
    id::{Incarnation, RowKey, RunId},
    unnumbered::{migrate_body, migrate_slot},
};
use redb::{ReadTransaction, ReadableTable as _, TableError, TableHandle as _, WriteTransaction};

use super::{Head, NUMBER, Names, Refusal, all_slots, encode};

/// The length of a run's id as text. The keys of a run's values begin with it.
const RUN_ID: usize = 32;

/// The clouds whose tables have the old layout.
pub(crate) fn old_clouds(state: &ReadTransaction) -> Result<Vec<Names>, Refusal> {
    let clouds = state.list_tables()?.filter_map(|table| table.name().strip_suffix("/index").map(Names::of));
    let is_old =
        |names: &Names| matches!(state.open_table(names.index()), Err(TableError::TableTypeMismatch { .. }));
    Ok(clouds.filter(is_old).collect())
}

/// Replaces the tables of `clouds` with what they hold in `old`.
pub(crate) fn migrate(
    old: &ReadTransaction,
    new: &WriteTransaction,
    clouds: &[Names],
    workflow: Option<&str>,
) -> Result<(), Refusal> {
    for table in old.list_tables()? {
        if table.name().contains('/') {
            new.delete_table(table)?;
        }
    }
    let mut incarnations = HashMap::new();
    for names in clouds {
        migrate_runs(old, new, names, workflow, &mut incarnations)?;
    }
    // Values were named after their run, and are now named after its incarnation.
    let renamed = |key: &str| {
        let (run, rest) = key.split_at_checked(RUN_ID)?;
        Some(format!("{}{rest}", incarnations.get(&RunId::parse(run)?)?))
    };
    for names in clouds {
        let mut rows = new.open_table(names.rows())?;
        for entry in old.open_table(names.rows())?.iter()? {
            let (key, stored) = entry?;
            if let Some(key) = renamed(key.value()).filter(|key| RowKey::from_stored(key).is_value()) {
                let (head, body) = decode(stored.value())?;
                rows.insert(key.as_str(), encode(&head, body).as_slice())?;
            }
        }
        let (mut objects, mut puts) = (new.open_table(names.objects())?, new.open_table(names.puts())?);
        let old_puts = old.open_table(names.puts())?;
        for entry in old.open_table(names.objects())?.iter()? {
            let (key, bytes) = entry?;
            if let (Some(put_at), Some(key)) = (old_puts.get(key.value())?, renamed(key.value())) {
                objects.insert(key.as_str(), bytes.value())?;
                puts.insert(key.as_str(), put_at.value())?;
            }
        }
    }
    Ok(())
}

fn migrate_runs(
    old: &ReadTransaction,
    new: &WriteTransaction,
    names: &Names,
    workflow: Option<&str>,
    incarnations: &mut HashMap<RunId, Incarnation>,
) -> Result<(), Refusal> {
    let damaged = |fault: Fault| StoreError::Corrupt(fault.to_string());
    let (mut rows, mut slots) = (new.open_table(names.rows())?, new.open_table(names.slots())?);
    let old_slots = old.open_table(names.slots())?;
    for entry in old.open_table(names.rows())?.iter()? {
        let (key, stored) = entry?;
        let (key, (head, body)) = (RowKey::from_stored(key.value()), decode(stored.value())?);
        let Some(run) = key.as_run().filter(|_| head.has_body) else { continue };
        let (body, started_at) = migrate_body(workflow, &run, body).map_err(damaged)?;
        rows.insert(key.as_str(), encode(&Head { inc: Some(started_at), ..head }, &body).as_slice())?;
        for entry in old_slots.range(all_slots(&key))? {
            let (slot, value) = entry?;
            let value = migrate_slot(slot.value().1, value.value()).map_err(damaged)?;
            slots.insert(slot.value(), [&[0; NUMBER], &*value].concat().as_slice())?;
        }
        incarnations.insert(run.clone(), Incarnation::of(&run, started_at));
    }
    Ok(())
}

/// Splits a row into its head and its body. The head is the version 2, flags, `filled`, `ok`, `bytes`, `check_at`
/// and `expires_at`, all little endian. The check is dropped, because no sweep can continue the run.
fn decode(stored: &[u8]) -> Result<(Head, &[u8]), StoreError> {
    let Some(([2, flags, numbers @ ..], body)) = stored.split_first_chunk::<34>() else {
        return Err(StoreError::Corrupt("a row of 930fd55 has no head".to_owned()));
    };
    let count = |at: usize| u32::from_le_bytes(numbers[at..at + 4].try_into().expect("four bytes"));
    let number = |at: usize| u64::from_le_bytes(numbers[at..at + 8].try_into().expect("eight bytes"));
    let head = Head {
        has_body: flags & 1 != 0,
        filled: count(0),
        ok: count(4),
        bytes: number(8) as usize,
        check: None,
        looked_at: None,
        inc: None,
        expires_at: number(24),
    };
    Ok((head, body))
}
