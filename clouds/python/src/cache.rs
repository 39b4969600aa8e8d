//! Makes the cache of an image's base visible to Python. Libraries have downloaded their weights into root's `~/.cache` there, but
//! the process has another user, whose `HOME` is the only writable folder on Lambda.

use std::{env, fs, io, os::unix::fs::symlink, path::Path, sync::Once};

use jointlambda_providers::deployed::BASE_CACHE;

pub(crate) fn link_once() {
    static LINKED: Once = Once::new();

    LINKED.call_once(|| {
        let Some((cache, home)) = env::var_os(BASE_CACHE).zip(env::var_os("HOME")) else { return };
        // Without the links, a library downloads what it needs, or says what is missing.
        _ = link(Path::new(&cache), &Path::new(&home).join(".cache"));
    });
}

/// Links each file, and creates each folder, so that a library can add its lock files and further downloads.
fn link(from: &Path, to: &Path) -> io::Result<()> {
    let entries = fs::read_dir(from)?;
    fs::create_dir_all(to)?;

    for entry in entries {
        let entry = entry?;
        let own = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            link(&entry.path(), &own)?;
        } else if !own.is_symlink()
            && !own.exists()
            && entry.path().extension().is_none_or(|end| end != "lock")
        {
            symlink(entry.path(), own)?;
        }
    }
    Ok(())
}
