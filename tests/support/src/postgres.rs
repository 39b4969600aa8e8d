//! A PostgreSQL server on loopback, in a temporary folder, run by a user other than root. Dropping the value
//! ends it.

use std::{
    env, fs,
    os::unix::{fs::chown, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::LazyLock,
};

use tempfile::TempDir;

use crate::{eventually_blocking, free_address};

/// Whether commits wait for the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    /// Commits wait, as in production. For tests of crashes.
    Waits,
    /// Commits do not wait. A crash of the machine could lose data, but a crash of PostgreSQL does not.
    IsQuick,
}

/// A server.
pub struct Postgres {
    folder: TempDir,
    port: u16,
    owner: Option<(u32, u32)>,
    settings: Vec<String>,
    process: Option<Child>,
}

impl Postgres {
    /// Starts a new server.
    pub fn start(disk: Disk) -> Self {
        Postgres::start_with::<&str>(disk, &[])
    }

    /// Starts a new server with more settings, such as `max_connections=10`.
    pub fn start_with<S: AsRef<str>>(disk: Disk, settings: &[S]) -> Self {
        let mut server = Postgres::empty(disk, settings);
        server.create_data();
        server.begin();
        server
    }

    /// Creates the data directory. `initdb` computes for a second, so it runs once and its files are copied.
    fn create_data(&self) {
        static ARCHIVE: LazyLock<Vec<u8>> = LazyLock::new(|| {
            let template = Postgres::empty::<&str>(Disk::IsQuick, &[]);
            template.run(
                "initdb",
                &["-A", "trust", "-U", "postgres", "-E", "UTF8", "--locale=C", "--no-sync", "-D", "data"],
            );
            let packed = template.command("tar").args(["-cf", "-", "data"]).output().expect("tar starts");
            assert!(packed.status.success(), "tar: {}", String::from_utf8_lossy(&packed.stderr));
            packed.stdout
        });
        let archive = self.folder.path().join("data.tar");
        fs::write(&archive, &*ARCHIVE).expect("it can be written");
        let input = fs::File::open(&archive).expect("it was just written");
        fs::remove_file(archive).expect("it is ours");
        let unpacked = self.command("tar").args(["-xf", "-"]).stdin(input).status();
        assert!(unpacked.is_ok_and(|status| status.success()), "failed to unpack the data directory");
    }

    fn empty<S: AsRef<str>>(disk: Disk, settings: &[S]) -> Self {
        let folder = tempfile::Builder::new().prefix("jl-pg-").tempdir().expect("there is room for a folder");
        let owner = owner();
        if let Some((user, group)) = owner {
            chown(folder.path(), Some(user), Some(group)).expect("root may do so");
        }
        let port = free_address().port();
        let mut settings: Vec<_> = settings.iter().map(|one| one.as_ref().to_owned()).collect();
        if disk == Disk::IsQuick {
            settings.push("fsync=off".to_owned());
        }
        Postgres { folder, port, owner, settings, process: None }
    }

    /// Starts the server again.
    pub fn begin(&mut self) {
        let (data, sockets) = (self.data(), self.folder.path().display().to_string());
        let mut command = self.command("postgres");
        command.args(["-D", &data, "-k", &sockets, "-p", &self.port.to_string(), "-h", "127.0.0.1"]);
        for setting in &self.settings {
            command.args(["-c", setting]);
        }
        let log = fs::File::options().create(true).append(true).open(self.log()).expect("it can be written");
        command.stdout(Stdio::null()).stderr(log);
        self.process = Some(command.spawn().expect("PostgreSQL starts"));
        eventually_blocking("PostgreSQL to start", || if self.answers() { Ok(()) } else { Err(self.said()) });
    }

    fn answers(&self) -> bool {
        let port = self.port.to_string();
        let asked = self.command("pg_isready").args(["-q", "-h", "127.0.0.1", "-p", &port]).status();
        asked.is_ok_and(|status| status.success())
    }

    /// Ends the server at once, like a crash. It recovers when it starts again.
    pub fn crash(&mut self) {
        let data = self.data();
        self.run("pg_ctl", &["-D", &data, "stop", "-m", "immediate"]);
        if let Some(mut process) = self.process.take() {
            process.wait().expect("it was started here");
        }
    }

    /// Stops or continues all its processes. Their connections stay open.
    pub fn set_frozen(&self, is_frozen: bool) {
        let Some(id) = self.process.as_ref().map(|process| process.id().to_string()) else { return };
        let signal = if is_frozen { "-STOP" } else { "-CONT" };
        Command::new("kill").args([signal, &id]).status().expect("kill starts");
        Command::new("pkill").args([signal, "-P", &id]).status().expect("pkill starts");
    }

    /// Starts a standby of this server, which accepts no writes.
    pub fn standby(&self) -> Postgres {
        let mut standby = Postgres::empty(Disk::IsQuick, &["hot_standby=on"]);
        let (data, port) = (standby.data(), self.port.to_string());
        let from =
            ["-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-R", "-c", "fast", "--no-sync", "-D", &data];
        standby.run("pg_basebackup", &from);
        standby.begin();
        standby
    }

    /// The server's address, for the role `postgres`.
    pub fn address(&self) -> String {
        self.address_for("postgres")
    }

    /// The server's address, for another role.
    pub fn address_for(&self, role: &str) -> String {
        at(self.port, role)
    }

    /// The port that the server listens on.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Its log so far.
    pub fn said(&self) -> String {
        fs::read_to_string(self.log()).unwrap_or_default()
    }

    /// Runs SQL. Returns the result, with a line for each row.
    pub fn ask(&self, sql: &str) -> String {
        self.ask_as("postgres", sql)
    }

    /// The same as another role.
    pub fn ask_as(&self, role: &str, sql: &str) -> String {
        let port = self.port.to_string();
        let mut command = self.command("psql");
        command.args(["-h", "127.0.0.1", "-p", &port, "-U", role, "-d", "postgres", "-X", "-q", "-A", "-t"]);
        let output = command.args(["-v", "ON_ERROR_STOP=1", "-c", sql]).output().expect("psql starts");
        assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
    }

    /// Copies the database `postgres` into a new one, by `pg_dump` and `pg_restore`. Returns the address of the copy.
    pub fn restore_as(&self, name: &str) -> String {
        self.ask(&format!("create database {name}"));
        let copy = format!("postgres://postgres@127.0.0.1:{}/{name}", self.port);
        self.run("pg_dump", &["--format=custom", "--file=dump", &self.address()]);
        self.run("pg_restore", &["--exit-on-error", "--dbname", &copy, "dump"]);
        copy
    }

    /// Starts a session that runs SQL, while the test continues. It ends with the server.
    pub fn spawn(&self, sql: &str) -> Child {
        let mut command = self.command("psql");
        command
            .args(["-X", "-q", "-c", sql, &self.address()])
            .stdout(Stdio::null())
            .spawn()
            .expect("psql starts")
    }

    fn run(&self, tool: &str, arguments: &[&str]) {
        let output = self.command(tool).args(arguments).output().expect("it starts");
        assert!(output.status.success(), "{tool}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// A PostgreSQL tool, in the server's folder and with the server's user.
    fn command(&self, tool: &str) -> Command {
        let mut command = Command::new(found(tool));
        command.current_dir(self.folder.path()).stdin(Stdio::null());
        if let Some((user, group)) = self.owner {
            command.uid(user).gid(group);
        }
        command
    }

    fn data(&self) -> String {
        self.folder.path().join("data").display().to_string()
    }

    fn log(&self) -> PathBuf {
        self.folder.path().join("log")
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.set_frozen(false);
        }
        if let Some(mut process) = self.process.take() {
            // The server's child processes end with it, and its folder is deleted.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// The address of a server on loopback.
pub fn at(port: u16, role: &str) -> String {
    format!("postgres://{role}@127.0.0.1:{port}/postgres")
}

/// The user and group for the server, because PostgreSQL refuses to run as root.
pub(crate) fn owner() -> Option<(u32, u32)> {
    let id = |arguments: &[&str]| {
        let output = Command::new("id").args(arguments).output().ok()?;
        String::from_utf8(output.stdout).ok()?.trim().parse::<u32>().ok()
    };
    let is_root = id(&["-u"]) == Some(0);
    is_root.then(|| {
        let both = id(&["-u", "postgres"]).zip(id(&["-g", "postgres"]));
        both.expect("the package of PostgreSQL has made the user `postgres`")
    })
}

/// The path of a PostgreSQL program, from the folder `$POSTGRES_BIN` or the newest installed version.
fn found(tool: &str) -> PathBuf {
    let mut folders =
        env::var_os("POSTGRES_BIN").map_or_else(|| installed(Path::new("/")), |bin| vec![bin.into()]);
    folders.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let found = folders.into_iter().map(|folder| folder.join(tool)).find(|path| path.is_file());
    found.unwrap_or_else(|| panic!("`{tool}` of PostgreSQL is not there: run tests/install"))
}

/// The folders where packages put PostgreSQL's programs, with the newest version first. `install` looks in
/// the same ones.
fn installed(root: &Path) -> Vec<PathBuf> {
    let mut versions = Vec::new();
    for (folder, prefix) in
        [("usr/lib/postgresql", ""), ("usr", "pgsql-"), ("opt/homebrew/opt", "postgresql")]
    {
        for entry in fs::read_dir(root.join(folder)).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(version) = name.strip_prefix(prefix) else { continue };
            let version = version.trim_start_matches('@').parse::<u32>().unwrap_or(0);
            versions.push((version, entry.path().join("bin")));
        }
    }
    versions.sort();
    versions.into_iter().rev().map(|(_, folder)| folder).collect()
}
