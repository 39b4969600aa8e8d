//! Where the sources of this tool came from, so that a new package and `verify` use the same ones.
//!
//! The folder in which the tool was compiled may be in cargo's cache, which no other machine has. The URL is then
//! read from the record of `cargo install`. It is never compiled in, because it may hold credentials.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use cargo_metadata::MetadataCommand;
use toml::{Table, Value};

use crate::trouble::Trouble;

/// The folder in which this tool was compiled. It may no longer exist.
const SOURCES: &str = env!("CARGO_MANIFEST_DIR");
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The index by which cargo identifies crates.io, also when it uses a mirror.
const CRATES_IO: &str = "https://github.com/rust-lang/crates.io-index";

/// A place from which cargo can take jointlambda.
#[derive(Debug, PartialEq)]
pub(crate) enum Origin {
    Checkout(PathBuf),
    Git {
        url: String,
        revision: Option<String>,
    },
    /// The registry is crates.io, unless there is an index.
    Registry {
        index: Option<String>,
    },
}

impl Origin {
    /// The origin of the running tool.
    pub(crate) fn detect() -> Result<Self, Trouble> {
        let binary = env::current_exe().and_then(fs::canonicalize).ok();
        let root = binary.as_deref().and_then(|binary| binary.parent()?.parent());

        Origin::from_installation(Path::new(SOURCES), root)
            .ok_or_else(|| Trouble::new("failed to find out where this tool was installed from"))
    }

    /// The repository that the user names, by its URL or its path.
    pub(crate) fn from_repository(repository: &str) -> Self {
        // cargo takes a repository on this machine only as a URL.
        let url = match Path::new(repository).canonicalize() {
            Ok(path) => format!("file://{}", path.display()),
            Err(_) => without_credentials(repository),
        };
        Origin::Git { url, revision: None }
    }

    /// The keys that name this origin in a dependency of a manifest.
    pub(crate) fn manifest_keys(&self) -> String {
        let key = |name: &str, value: &str| format!("{name} = {}", Value::from(value));

        match self {
            Origin::Checkout(path) => key("path", &path.to_string_lossy()),
            Origin::Git { url, revision: None } => key("git", url),
            Origin::Git { url, revision: Some(revision) } => {
                [key("git", url), key("rev", revision)].join(", ")
            }
            Origin::Registry { index: None } => key("version", VERSION),
            // The key `registry` would need the name that the user's configuration gives to this index.
            Origin::Registry { index: Some(index) } => {
                [key("version", VERSION), key("registry-index", index)].join(", ")
            }
        }
    }

    /// The flags with which `cargo install` finds the tool at this origin. `None` for a checkout, which other machines lack.
    pub(crate) fn install_flags(&self) -> Option<Vec<String>> {
        let flag = |name: &str, value: Option<&str>| value.map(|value| [name.to_owned(), value.to_owned()]);

        let flags = match self {
            Origin::Checkout(_) => return None,
            Origin::Git { url, revision } => [flag("--git", Some(url)), flag("--rev", revision.as_deref())],
            Origin::Registry { index } => {
                [flag("--version", Some(VERSION)), flag("--index", index.as_deref())]
            }
        };
        Some(flags.into_iter().flatten().flatten().collect())
    }

    /// The origin of a tool that was compiled in `sources`, and is now in `root/bin`.
    fn from_installation(sources: &Path, root: Option<&Path>) -> Option<Self> {
        let recorded = root.and_then(Origin::from_record);
        let workspace = sources.parent()?.parent()?;

        // Cargo checks a repository out into CARGO_HOME/git/checkouts/NAME-HASH/SHORT_REVISION.
        if let Some(checkouts) = workspace.ancestors().nth(2).filter(|path| path.ends_with("git/checkouts")) {
            let short = workspace.file_name()?.to_str()?;

            // The binary may be a copy of the one in CARGO_HOME, and the record beside it that of another revision.
            let in_home = checkouts.ancestors().nth(2).and_then(Origin::from_record);
            return recorded.into_iter().chain(in_home).find(
                |origin| matches!(origin, Origin::Git { revision: Some(full), .. } if full.starts_with(short)),
            );
        }

        if let Ok(path) = checkout(workspace) {
            return Some(Origin::Checkout(path));
        }

        // Cargo unpacks a crate into CARGO_HOME/registry/src/HOST-HASH/NAME-VERSION.
        let registry = sources.parent()?.file_name()?.to_string_lossy();
        if registry.starts_with("index.crates.io-") {
            return Some(Origin::Registry { index: None });
        }
        recorded
    }

    /// Reads the record that `cargo install` keeps in its root. Each key there is `NAME VERSION (SOURCE)`.
    fn from_record(root: &Path) -> Option<Self> {
        // The parser's errors are dropped, because they quote the file with its URLs.
        let record: Table = fs::read_to_string(root.join(".crates.toml")).ok()?.parse().ok()?;
        let prefix = format!("{} {VERSION} (", env!("CARGO_PKG_NAME"));
        let mut packages = record.get("v1")?.as_table()?.keys();
        let source = packages.find_map(|package| package.strip_prefix(&prefix)?.strip_suffix(')'))?;

        match source.split_once('+')? {
            ("git", location) => {
                let (url, revision) = location.rsplit_once('#')?;
                Some(Origin::Git { url: without_credentials(url), revision: Some(revision.to_owned()) })
            }
            ("registry", CRATES_IO) => Some(Origin::Registry { index: None }),
            ("registry", index) => Some(Origin::Registry { index: Some(without_credentials(index)) }),
            ("sparse", _) => Some(Origin::Registry { index: Some(without_credentials(source)) }),
            _ => None,
        }
    }
}

/// Checks that a folder is a checkout of jointlambda, and returns its absolute path.
pub(crate) fn checkout(path: &Path) -> Result<PathBuf, Trouble> {
    let found = path.canonicalize().ok().filter(|path| path.join("jointlambda-runtime/Cargo.toml").is_file());
    found.ok_or_else(|| Trouble::new(format!("{} is no checkout of jointlambda", path.display())))
}

/// A folder with the whole repository of this tool. It may be in cargo's cache, so no lasting file may name it.
pub(crate) fn own_sources() -> Result<PathBuf, Trouble> {
    if let Ok(path) = checkout(&Path::new(SOURCES).join("../..")) {
        return Ok(path);
    }

    match Origin::detect()? {
        Origin::Checkout(path) => Ok(path),
        origin @ Origin::Git { .. } => fetch(&origin),
        Origin::Registry { .. } => {
            Err(Trouble::new("this tool came from a registry, and so has no checkout"))
        }
    }
}

/// Lets cargo fetch a repository into its cache, as the dependency of an empty package.
fn fetch(origin: &Origin) -> Result<PathBuf, Trouble> {
    let folder = tempfile::tempdir().map_err(|error| Trouble::of("create a temporary directory", &error))?;
    let manifest = folder.path().join("Cargo.toml");
    let text = format!(
        "package = {{ name = \"fetch\", edition = \"2024\" }}\n\
         lib.path = \"lib.rs\"\n\
         workspace = {{}}\n\
         dependencies.jointlambda = {{ {}, default-features = false }}\n",
        origin.manifest_keys()
    );
    fs::write(&manifest, text)
        .map_err(|error| Trouble::of(format!("write {}", manifest.display()), &error))?;

    let metadata = MetadataCommand::new().manifest_path(manifest).exec();
    let metadata = metadata.map_err(|error| Trouble::of("fetch the sources of jointlambda", &error))?;

    let package = metadata.packages.iter().find(|package| package.name.as_str() == "jointlambda");
    let root = package.and_then(|package| package.manifest_path.parent());
    checkout(root.ok_or_else(|| Trouble::new("cargo did not fetch jointlambda"))?.as_std_path())
}

/// Removes the user, the password and the query of a URL. Each may be a token, and cargo puts the branch or the tag
/// into the query.
fn without_credentials(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));

    let authority = match authority.rsplit_once('@') {
        // SSH needs its user, which is no secret.
        Some((login, host)) if scheme.contains("ssh") => {
            let user = login.split_once(':').map_or(login, |(user, _)| user);
            format!("{user}@{host}")
        }
        Some((_, host)) => host.to_owned(),
        None => authority.to_owned(),
    };

    let mut url = format!("{scheme}://{authority}{path}");
    url.truncate(url.find(['?', '#']).unwrap_or(url.len()));
    url
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    const FROM_GIT: &str = "git/checkouts/jl-0123456789abcdef/abc1234/tools/cargo-jointlambda";

    /// A root into which cargo has installed this tool from `source`, and another tool.
    fn root_with(source: &str) -> TempDir {
        let root = tempfile::tempdir().unwrap();
        let record = format!(
            "[v1]\n\"a {VERSION} (git+https://other/a#abc1234)\" = [\"a\"]\n\
             \"cargo-jointlambda {VERSION} ({source})\" = [\"cargo-jointlambda\"]\n"
        );
        fs::write(root.path().join(".crates.toml"), record).unwrap();
        root
    }

    /// The keys of a tool whose sources are deleted.
    fn keys(sources: &str, source: &str) -> Option<String> {
        let root = root_with(source);
        let origin = Origin::from_installation(&root.path().join("home").join(sources), Some(root.path()));
        origin.map(|origin| origin.manifest_keys())
    }

    #[test]
    fn a_tool_from_git_names_its_url_and_revision_without_credentials() {
        for (installed, written) in [
            ("https://host/jl.git", "https://host/jl.git"),
            ("https://host/jl?branch=a%2Fb", "https://host/jl"),
            ("https://host/jl?tag=jl@1", "https://host/jl"),
            ("file:///a@b/c++/jl?rev=abc", "file:///a@b/c++/jl"),
            ("https://token@host:8443/jl", "https://host:8443/jl"),
            ("https://me:p@ss@host/jl?token=secret", "https://host/jl"),
            ("ssh://git@host/jl", "ssh://git@host/jl"),
            ("ssh://git:secret@host/jl", "ssh://git@host/jl"),
        ] {
            let keys = keys(FROM_GIT, &format!("git+{installed}#abc1234def"));
            assert_eq!(keys, Some(format!("git = \"{written}\", rev = \"abc1234def\"")));
        }
    }

    #[test]
    fn a_checkout_in_the_cache_never_becomes_a_path() {
        let home = root_with("git+https://host/jl#abc1234def");
        let sources = home.path().join(FROM_GIT);
        let runtime = sources.ancestors().nth(2).unwrap().join("jointlambda-runtime");
        fs::create_dir_all(&runtime).unwrap();
        fs::write(runtime.join("Cargo.toml"), "").unwrap();

        assert!(matches!(Origin::from_installation(&sources, None), Some(Origin::Git { .. })));

        fs::remove_file(home.path().join(".crates.toml")).unwrap();
        assert_eq!(Origin::from_installation(&sources, None), None);
    }

    #[test]
    fn a_tool_from_a_registry_names_its_version() {
        let version = format!("version = \"{VERSION}\"");
        let unpacked = "registry/src/host-0123/cargo-jointlambda";

        assert_eq!(keys("registry/src/index.crates.io-0123/cargo-jointlambda", "").unwrap(), version);
        assert_eq!(keys(unpacked, &format!("registry+{CRATES_IO}")).unwrap(), version);
        assert_eq!(
            keys(unpacked, "sparse+https://token@host/index/").unwrap(),
            format!("{version}, registry-index = \"sparse+https://host/index/\"")
        );
    }

    #[test]
    fn an_unknown_origin_is_not_guessed() {
        assert_eq!(keys(FROM_GIT, "git+https://host/jl#0000000def"), None);
        assert_eq!(keys(FROM_GIT, "\" is not TOML"), None);
        assert_eq!(keys("deleted/tools/cargo-jointlambda", "path+file:///deleted"), None);
    }
}
