//! Rewrites the store's file after a purge.
//!
//! `redb` never overwrites a page in place, so the values of a purged run stay readable in its free pages. A new file with only the
//! live entries has none of them.

use std::{error::Error, fs, io, path::Path};

use redb::{Database, ReadableDatabase as _, TableHandle as _};

use super::{STORE_FILE, sync_directory};
use crate::{
    format,
    layout::{self, Names},
};

/// This empty file exists from a purge until the rewrite. So a later process makes up for a rewrite that failed or was interrupted.
const PURGED_FILE: &str = "store.redb.purged";

/// Whether the file of the store in `directory` may still hold values that were purged.
pub fn has_purged_values(directory: &Path) -> bool {
    directory.join(PURGED_FILE).exists()
}

/// Records durably that the file in `directory` needs a rewrite.
pub(super) fn request(directory: &Path) -> io::Result<()> {
    fs::File::create(directory.join(PURGED_FILE))?;
    sync_directory(directory)
}

/// Replaces the file in `directory` by a copy of `database`, which still has that file locked. A crash leaves the old file.
pub(super) fn rewrite(database: &Database, directory: &Path) -> Result<(), Box<dyn Error>> {
    let path = directory.join(STORE_FILE);

    // A process that was killed here has left its copy, with the values of runs that may have been purged since.
    _ = fs::remove_file(directory.join(format!("{STORE_FILE}.new")));
    let new =
        tempfile::Builder::new().prefix(STORE_FILE).rand_bytes(0).suffix(".new").tempfile_in(directory)?;
    new.as_file().set_permissions(fs::metadata(&path)?.permissions())?;

    let copy = Database::create(new.path())?;
    let from = database.begin_read()?;
    let to = copy.begin_write()?;
    layout::copy_table(&from, &to, format::FACTS)?;
    for table in from.list_tables()? {
        // The file may also have the tables of clouds that the workflow no longer declares.
        if let Some(cloud) = table.name().strip_suffix("/rows") {
            Names::of(cloud).copy(&from, &to)?;
        }
    }
    to.commit()?;
    drop(copy);

    new.as_file().sync_all()?;
    new.persist(&path)?;
    sync_directory(directory)?;

    // If this fails, the file is only rewritten once more.
    _ = fs::remove_file(directory.join(PURGED_FILE));
    Ok(())
}

/// Whether `path` still names the file that this process has opened. Another process may have rewritten the store just before this
/// one got the lock.
pub(super) fn is_current(opened: &fs::Metadata, path: &Path) -> io::Result<bool> {
    #[cfg(unix)]
    {
        use std::os::unix::fs::MetadataExt as _;
        Ok(fs::metadata(path)?.ino() == opened.ino())
    }
    // Elsewhere, a file that is open cannot be replaced.
    #[cfg(not(unix))]
    {
        _ = (opened, path);
        Ok(true)
    }
}
