//! Checks the owner and the format of a store when it is opened, and migrates an older format.

use std::{fs, io, path::Path};

use jointlambda_runtime::error::chain;
use redb::{Database, ReadableTable, TableDefinition, TableError};

use super::{
    config::OpenError,
    disk::{STORE_FILE, sync_directory},
    layout::{self, Names, Refusal, unnumbered},
};

/// The format of the stores that this build writes. A store without a number has this one, or that of 930fd55.
const FORMAT: u32 = 5;
/// The directory inside a migrated store that holds the original.
const ORIGINAL: &str = "930fd55";

/// The store's own properties.
pub(super) const FACTS: TableDefinition<'_, &str, &str> = TableDefinition::new("facts");
const OWNER_FACT: &str = "owner";
const FORMAT_FACT: &str = "format";

/// Makes the store in `directory` ready for `clouds`, in one transaction. An error leaves the store as it was.
pub(super) fn prepare(
    database: &Database,
    directory: &Path,
    clouds: &[&Names],
    owner: Option<&str>,
) -> Result<(), OpenError> {
    let path = directory.join(STORE_FILE);
    let failed = |cause: String| OpenError::Store { path: path.clone(), cause };
    let refused = |refusal| match refusal {
        Refusal::Store(error) => failed(chain(&error)),
        Refusal::Disk(error) => failed(error.to_string()),
    };
    let state = layout::committed(database).map_err(refused)?;
    if let Some(theirs) =
        fact(&state, FORMAT_FACT).map_err(refused)?.filter(|theirs| *theirs != FORMAT.to_string())
    {
        return Err(OpenError::Newer { path, theirs, ours: FORMAT });
    }
    let theirs = fact(&state, OWNER_FACT).map_err(refused)?;
    if let (Some(ours), Some(theirs)) = (owner, &theirs)
        && ours != theirs
    {
        return Err(OpenError::OtherOwner { path, theirs: theirs.clone(), ours: ours.to_owned() });
    }
    let old = unnumbered::old_clouds(&state).map_err(refused)?;
    if !old.is_empty() {
        keep_original(directory)
            .map_err(|error| failed(format!("failed to copy it before its migration: {error}")))?;
    }
    let write = || {
        let transaction = database.begin_write().map_err(|error| Refusal::Disk(error.into()))?;
        if !old.is_empty() {
            unnumbered::migrate(&state, &transaction, &old, theirs.as_deref())?;
        }
        for names in clouds {
            names.create(&transaction)?;
        }
        let mut facts = transaction.open_table(FACTS)?;
        facts.insert(FORMAT_FACT, FORMAT.to_string().as_str())?;
        if let Some(owner) = owner {
            facts.insert(OWNER_FACT, owner)?;
        }
        drop(facts);
        transaction.commit().map_err(|error| Refusal::Disk(error.into()))
    };
    write().map_err(refused)
}

fn fact(state: &redb::ReadTransaction, name: &str) -> Result<Option<String>, Refusal> {
    match state.open_table(FACTS) {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        facts => Ok(facts?.get(name)?.map(|value| value.value().to_owned())),
    }
}

/// Copies the store, which this process has locked, durably and in one step.
fn keep_original(directory: &Path) -> io::Result<()> {
    let kept = directory.join(ORIGINAL);
    fs::create_dir_all(&kept)?;
    let copy = tempfile::NamedTempFile::new_in(&kept)?;
    fs::copy(directory.join(STORE_FILE), copy.path())?;
    copy.as_file().sync_all()?;
    copy.persist(kept.join(STORE_FILE))?;
    sync_directory(&kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_of_a_later_release_is_refused_with_both_formats() {
        let directory = tempfile::tempdir().unwrap();
        let database = Database::create(directory.path().join(STORE_FILE)).unwrap();
        prepare(&database, directory.path(), &[], None).unwrap();
        let transaction = database.begin_write().unwrap();
        let before = transaction
            .open_table(FACTS)
            .unwrap()
            .insert(FORMAT_FACT, "6")
            .unwrap()
            .map(|it| it.value().to_owned());
        assert_eq!(before.as_deref(), Some("5"));
        transaction.commit().unwrap();
        // The second error shows that the first refusal left the number alone.
        for _ in 0..2 {
            let error = prepare(&database, directory.path(), &[], None).unwrap_err().to_string();
            assert!(
                error.ends_with("has format 6, and this build reads format 5: use a newer build"),
                "{error}"
            );
        }
    }
}
