//! PostgreSQL servers on loopback, in temporary folders, run by a user other than root.

use std::{
    env, fs,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    net::{Ipv4Addr, SocketAddr},
    os::unix::{fs::chown, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{
        Arc, LazyLock, Mutex, PoisonError, Weak,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    thread,
};

use tempfile::{NamedTempFile, TempDir};
use tokio::runtime::Builder;
use tokio_postgres::{Config, NoTls, SimpleQueryMessage};

use crate::{eventually_blocking, free_address, program::Program, proxy::Proxy, target_folder};

/// Whether commits wait for the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    /// Commits wait, as in production. For tests of crashes.
    Waits,
    /// Commits do not wait. A crash of the machine could lose data, but a crash of PostgreSQL does not.
    IsQuick,
}

/// The database of a test, on its server. Dropping the value ends all its sessions, and the server if no other test uses it.
pub struct Postgres {
    server: Arc<Server>,
    name: String,
}

struct Server {
    folder: TempDir,
    port: u16,
    settings: Vec<String>,
    process: Option<Child>,
}

/// The database that every server has.
const DEFAULT: &str = "postgres";

impl Postgres {
    /// Creates a database on the server that the tests of this process share, where commits do not wait for the disk.
    /// Roles, transaction ids, the log and `pg_stat_activity` belong to the whole server.
    pub fn shared() -> Self {
        static SHARED: Mutex<Weak<Server>> = Mutex::new(Weak::new());
        static CREATED: AtomicU32 = AtomicU32::new(0);
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        let server =
            shared.upgrade().unwrap_or_else(|| Server::start(Disk::IsQuick, &["max_connections=1000"]));
        *shared = Arc::downgrade(&server);
        drop(shared);
        let (name, default) = (
            format!("test_{}", CREATED.fetch_add(1, Relaxed)),
            Postgres { server, name: DEFAULT.to_owned() },
        );
        default.ask(&format!("create database {name} template template0"));
        Postgres { server: default.server.clone(), name }
    }

    /// Starts a new server, for a test that crashes or freezes it.
    pub fn start(disk: Disk) -> Self {
        Postgres::start_with::<&str>(disk, &[])
    }

    /// Starts a new server with more settings, such as `max_connections=10`.
    pub fn start_with<S: AsRef<str>>(disk: Disk, settings: &[S]) -> Self {
        Postgres { server: Server::start(disk, settings), name: DEFAULT.to_owned() }
    }

    /// Starts the server again.
    pub fn begin(&mut self) {
        self.own_server().begin();
    }

    /// Ends the server at once, like a crash. It recovers when it starts again.
    pub fn crash(&mut self) {
        self.own_server().quit();
    }

    /// Stops or continues all its processes. Their connections stay open.
    pub fn set_frozen(&mut self, is_frozen: bool) {
        self.own_server().set_frozen(is_frozen);
    }

    /// Starts a standby of this server, which accepts no writes.
    pub fn standby(&self) -> Postgres {
        let mut standby = Server::empty(Disk::IsQuick, &["hot_standby=on"]);
        standby.run("pg_basebackup", &["-d", &self.address(), "-R", "-c", "fast", "--no-sync", "-D", "data"]);
        standby.begin();
        Postgres { server: Arc::new(standby), name: self.name.clone() }
    }

    /// The URL of the database, for the role `postgres`.
    pub fn address(&self) -> String {
        self.address_for("postgres")
    }

    /// The URL of the database, for another role.
    pub fn address_for(&self, role: &str) -> String {
        url(role, self.port(), &self.name)
    }

    /// The URL of the database behind a proxy or a pooler.
    pub fn address_through(&self, proxy: SocketAddr) -> String {
        url("postgres", proxy.port(), &self.name)
    }

    /// The name of the database.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The port that the server listens on.
    pub fn port(&self) -> u16 {
        self.server.port
    }

    /// Starts a proxy before the server.
    pub fn proxy(&self) -> Proxy {
        Proxy::before((Ipv4Addr::LOCALHOST, self.port()).into())
    }

    /// The server's log so far.
    pub fn said(&self) -> String {
        self.server.said()
    }

    /// Runs SQL. Returns the result, with a line for each row.
    pub fn ask(&self, sql: &str) -> String {
        self.ask_as("postgres", sql)
    }

    /// The same as another role.
    pub fn ask_as(&self, role: &str, sql: &str) -> String {
        query(&self.address_for(role), sql).unwrap_or_else(|error| panic!("{sql}: {error:?}"))
    }

    /// Copies the database into a new one, by `pg_dump` and `pg_restore`.
    pub fn restored(&self) -> Postgres {
        let copy = Postgres { server: self.server.clone(), name: format!("{}_restored", self.name) };
        self.ask(&format!("create database {}", copy.name));
        self.server.run("pg_dump", &["--format=custom", "--file", &copy.name, &self.address()]);
        self.server.run("pg_restore", &["--exit-on-error", "--dbname", &copy.address(), &copy.name]);
        copy
    }

    /// Starts a session that runs SQL, while the test continues.
    pub fn spawn(&self, sql: &str) -> Program {
        let mut psql = self.server.command("psql");
        psql.args(["-X", "-c", sql, &self.address()]);
        Program::spawn(psql.stdout(Stdio::null()).stderr(Stdio::null()))
    }

    fn own_server(&mut self) -> &mut Server {
        Arc::get_mut(&mut self.server).expect("the test has a server of its own")
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        if self.name != DEFAULT {
            let sql = format!("drop database {} with (force)", self.name);
            // If this fails, the database is deleted with the server's folder.
            _ = query(&url("postgres", self.port(), DEFAULT), &sql);
        }
    }
}

impl Server {
    fn start<S: AsRef<str>>(disk: Disk, settings: &[S]) -> Arc<Self> {
        let mut server = Server::empty(disk, settings);
        server.create_data();
        server.begin();
        Arc::new(server)
    }

    fn empty<S: AsRef<str>>(disk: Disk, settings: &[S]) -> Self {
        let folder = tempfile::Builder::new().prefix("jl-pg-").tempdir().expect("there is room for a folder");
        if let Some((user, group)) = owner() {
            chown(folder.path(), Some(user), Some(group)).expect("root may do so");
        }
        let mut settings: Vec<_> = settings.iter().map(|one| one.as_ref().to_owned()).collect();
        if disk == Disk::IsQuick {
            settings.push("fsync=off".to_owned());
        }
        Server { folder, port: free_address().port(), settings, process: None }
    }

    /// Creates the data directory.
    fn create_data(&self) {
        let input = fs::File::open(empty_cluster()).expect("the archive was made");
        let unpacked = self.command("tar").args(["-xf", "-"]).stdin(input).status();
        assert!(unpacked.is_ok_and(|status| status.success()), "failed to unpack the data directory");
    }

    fn begin(&mut self) {
        let (mut command, port) = (self.command("postgres"), self.port.to_string());
        command.args(["-D", "data", "-p", &port, "-h", "127.0.0.1", "-k"]).arg(self.folder.path());
        for setting in &self.settings {
            command.args(["-c", setting]);
        }
        let log = fs::File::options().create(true).append(true).open(self.log()).expect("it can be written");
        self.process = Some(command.stdout(Stdio::null()).stderr(log).spawn().expect("PostgreSQL starts"));
        eventually_blocking("PostgreSQL to start", || {
            let asked = self.command("pg_isready").args(["-q", "-h", "127.0.0.1", "-p", &port]).status();
            if asked.is_ok_and(|status| status.success()) { Ok(()) } else { Err(self.said()) }
        });
    }

    /// Shuts down without a checkpoint. Unlike SIGKILL, this frees the server's shared memory.
    fn quit(&mut self) {
        self.set_frozen(false);
        if let Some(mut process) = self.process.take() {
            _ = Command::new("kill").args(["-QUIT", &process.id().to_string()]).status();
            _ = process.wait();
        }
    }

    fn set_frozen(&self, is_frozen: bool) {
        let Some(id) = self.process.as_ref().map(|process| process.id().to_string()) else { return };
        let signal = if is_frozen { "-STOP" } else { "-CONT" };
        Command::new("kill").args([signal, &id]).status().expect("kill starts");
        Command::new("pkill").args([signal, "-P", &id]).status().expect("pkill starts");
    }

    fn said(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.log()).unwrap_or_default()).into_owned()
    }

    /// Runs a tool, and returns its output.
    fn run(&self, tool: &str, arguments: &[&str]) -> Vec<u8> {
        let output = self.command(tool).args(arguments).output().expect("it starts");
        assert!(output.status.success(), "{tool}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    /// A PostgreSQL tool, in the server's folder and with the server's user.
    fn command(&self, tool: &str) -> Command {
        let mut command = Command::new(found(tool));
        command.current_dir(self.folder.path()).stdin(Stdio::null());
        if let Some((user, group)) = owner() {
            command.uid(user).gid(group);
        }
        command
    }

    fn log(&self) -> PathBuf {
        self.folder.path().join("log")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.quit();
    }
}

fn url(role: &str, port: u16, database: &str) -> String {
    format!("postgres://{role}@127.0.0.1:{port}/{database}")
}

/// Runs SQL in a new session named `test`, and separates the columns by `|`. Tests poll with it, for which psql starts too slowly.
fn query(url: &str, sql: &str) -> Result<String, tokio_postgres::Error> {
    let session = async {
        let (client, connection) = url.parse::<Config>()?.application_name("test").connect(NoTls).await?;
        let connection = tokio::spawn(connection);
        let messages = client.simple_query(sql).await;
        drop(client);
        _ = connection.await;
        messages
    };
    // The caller may be on a runtime, and cannot block on another one there.
    let run = || Builder::new_current_thread().enable_all().build().expect("it starts").block_on(session);
    let messages = thread::scope(|scope| scope.spawn(run).join()).expect("the driver does not panic")?;
    let rows = messages.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => {
            Some((0..row.len()).map(|at| row.get(at).unwrap_or_default()).collect::<Vec<_>>().join("|"))
        }
        _ => None,
    });
    Ok(rows.collect::<Vec<_>>().join("\n").trim_end().to_owned())
}

/// The path of an archive with a new data directory. `initdb` computes for a second, and each test may be a process
/// of its own, so all processes share one archive for each installation of PostgreSQL.
fn empty_cluster() -> PathBuf {
    const OPTIONS: [&str; 10] =
        ["-A", "trust", "-U", "postgres", "-E", "UTF8", "--locale=C", "--no-sync", "-D", "data"];

    let initdb = found("initdb");
    let mut installation = DefaultHasher::new();
    (&initdb, fs::metadata(&initdb).and_then(|file| file.modified()).ok(), OPTIONS).hash(&mut installation);

    let folder = target_folder().join("tmp");
    let archive = folder.join(format!("postgres-{:016x}.tar", installation.finish()));
    if !archive.exists() {
        let template = Server::empty::<&str>(Disk::IsQuick, &[]);
        template.run("initdb", &OPTIONS);

        // Another process may do the same, so the archive gets its name only when it is complete.
        fs::create_dir_all(&folder).expect("the target folder can be written");
        let partial = NamedTempFile::new_in(&folder).expect("the target folder can be written");
        fs::write(&partial, template.run("tar", &["-cf", "-", "data"]))
            .expect("there is room for the archive");
        partial.persist(&archive).expect("the archive can be renamed");
    }
    archive
}

/// The user and group for the server, because PostgreSQL refuses to run as root.
pub(crate) fn owner() -> Option<(u32, u32)> {
    static OWNER: LazyLock<Option<(u32, u32)>> = LazyLock::new(|| {
        let id = |arguments: &[&str]| {
            let output = Command::new("id").args(arguments).output().ok()?;
            String::from_utf8(output.stdout).ok()?.trim().parse::<u32>().ok()
        };
        (id(&["-u"]) == Some(0)).then(|| {
            let both = id(&["-u", "postgres"]).zip(id(&["-g", "postgres"]));
            both.expect("the package of PostgreSQL has made the user `postgres`")
        })
    });
    *OWNER
}

/// The path of a PostgreSQL program, from the folder `$POSTGRES_BIN` or the newest installed version.
fn found(tool: &str) -> PathBuf {
    let mut folders =
        env::var_os("POSTGRES_BIN").map_or_else(|| installed(Path::new("/")), |bin| vec![bin.into()]);
    folders.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let found = folders.into_iter().map(|folder| folder.join(tool)).find(|path| path.is_file());
    found.unwrap_or_else(|| panic!("`{tool}` of PostgreSQL is not there: run `cargo xtask install postgres`"))
}

/// The folders where packages put PostgreSQL's programs, with the newest version first. `cargo xtask` looks in
/// the same ones.
pub fn installed(root: &Path) -> Vec<PathBuf> {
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
