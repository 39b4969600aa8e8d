//! One Python process, which runs `host.py`.
//!
//! All of this blocks. A process outlives the tokio runtime that started it, so its socket can belong to none.

use std::{
    env,
    ffi::OsString,
    fmt,
    io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _},
    mem,
    os::{
        fd::OwnedFd,
        unix::{net::UnixStream, process::CommandExt as _},
    },
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::mpsc;

use jointlambda_runtime::{
    Error, Result,
    external::{ExternalWork, GRACE},
};

use crate::cache;

const INTERPRETER: &str = "JOINTLAMBDA_PYTHON";
/// Files in the working directory must not replace Python's modules. The script is in a variable, so that `ps` shows a short line.
const RUN_HOST: &str =
    "import os, sys; sys.path = [*filter(None, sys.path)]; exec(os.environ.pop('JOINTLAMBDA_HOST'))";
const HOST: &str = concat!(include_str!("values.py"), include_str!("leftovers.py"), include_str!("host.py"));
/// What Python needs to start, and so gets even from a narrowed environment.
const ALWAYS_INHERITED: [&str; 9] =
    ["PATH", "HOME", "TMPDIR", "TZ", "LANG", "LC_*", "PYTHON*", "LD_LIBRARY_PATH", "VIRTUAL_ENV"];
/// How often a blocked thread checks whether Python still runs, and whether the caller still waits.
const TICK: Duration = Duration::from_millis(10);
const MAX_REPLY_MB: usize = 64;

/// A message from Python.
pub(crate) enum Reply {
    Chunk(Vec<u8>),
    Returned(Vec<u8>),
    Raised(Error),
}

/// Why a process cannot take another call.
pub(crate) enum Lost {
    Ended(String),
    TooLarge,
    Unresponsive,
}

impl fmt::Display for Lost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lost::Ended(how) => write!(f, "the Python process has ended ({how})"),
            Lost::TooLarge => {
                write!(
                    f,
                    "a value has over {MAX_REPLY_MB} MB as JSON; store it elsewhere, and return its URL"
                )
            }
            Lost::Unresponsive => f.write_str("the Python process does not respond as it should"),
        }
    }
}

/// Dropping this kills the process, with its group.
pub(crate) struct Process {
    python: Child,
    socket: BufReader<UnixStream>,
    /// The part of a reply that has arrived.
    line: Vec<u8>,
    is_loaded: bool,
    _group: Group,
}

impl Process {
    /// Starts the interpreter, which begins to import the module.
    pub(crate) fn start(module: &str, inherited: &[&str]) -> Result<Self> {
        cache::link_once();

        let group =
            Group::new().map_err(|why| Error::new(format!("failed to start /bin/sh for Python: {why}")))?;
        Process::start_in(group, module, inherited).map_err(|why| {
            let name = interpreter().display().to_string();
            Error::new(format!(
                "failed to start `{name}`: {why}; install Python, or name it in {INTERPRETER}"
            ))
        })
    }

    fn start_in(group: Group, module: &str, inherited: &[&str]) -> io::Result<Self> {
        let (ours, theirs) = UnixStream::pair()?;
        ours.set_read_timeout(Some(TICK))?;
        ours.set_write_timeout(Some(TICK))?;
        let mut command = Command::new(interpreter());
        for (name, _) in env::vars_os().filter(|(name, _)| !is_inherited(&name.to_string_lossy(), inherited))
        {
            command.env_remove(name);
        }

        let python = command
            .args(["-u", "-c", RUN_HOST, module])
            .args(folder())
            .env("JOINTLAMBDA_HOST", HOST)
            .stdin(OwnedFd::from(theirs))
            // The command's own output may be JSON for another program.
            .stdout(io::stderr())
            .process_group(Pid::from_child(&group.0).as_raw_pid())
            .spawn()?;
        Ok(Process {
            python,
            socket: BufReader::new(ours),
            line: Vec::new(),
            is_loaded: false,
            _group: group,
        })
    }

    pub(crate) fn is_alive(&mut self) -> bool {
        matches!(self.python.try_wait(), Ok(None))
    }

    pub(crate) fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    /// Waits for the import of the module, for as long as `is_wanted` says.
    pub(crate) fn import(mut self, module: &str, is_wanted: &dyn Fn() -> bool) -> Result<Self> {
        while !self.is_loaded && is_wanted() {
            let error = match self.receive() {
                Ok(Some(Reply::Raised(error))) => error,
                Err(lost) => Error::new(lost),
                Ok(reply) => {
                    self.is_loaded = reply.is_some();
                    continue;
                }
            };
            let place =
                folder().map_or("no folder `python`".to_owned(), |it| format!("the folder {}", it.display()));
            let name = interpreter().display().to_string();
            // This is one line of a log, so it has only the innermost frame of the traceback.
            let mut lines = error.causes().iter().flat_map(|traceback| traceback.lines());
            let frame = lines.rfind(|line| line.starts_with("  File ") && !line.contains("importlib"));
            let at = frame.map(|frame| format!(" ({})", frame.trim())).unwrap_or_default();
            return Err(Error::new(format!(
                "failed to import `{module}` with `{name}` and {place}: {error}{at}"
            )));
        }
        Ok(self)
    }

    /// Makes a call, passes its chunks on, and returns its last reply. Interrupts it once nobody receives the chunks.
    pub(crate) fn call(
        &mut self,
        request: &[u8],
        chunks: &mpsc::Sender<Result<Reply, Lost>>,
        work: Option<&ExternalWork>,
    ) -> Result<Reply, Lost> {
        let mut dropped_at = None;
        let mut is_dropped = || match chunks.is_closed().then(|| *dropped_at.get_or_insert_with(Instant::now))
        {
            _ if work.is_some_and(ExternalWork::is_overdue) => Err(Lost::Unresponsive),
            Some(at) if at.elapsed() > GRACE => Err(Lost::Unresponsive),
            at => Ok(at.is_some()),
        };
        let mut unsent = request;
        while !unsent.is_empty() {
            is_dropped()?;
            match self.socket.get_mut().write(unsent) {
                Ok(sent) => unsent = &unsent[sent..],
                Err(error) => self.check(&error)?,
            }
        }
        loop {
            match self.receive()? {
                Some(chunk @ Reply::Chunk(_)) => drop(chunks.blocking_send(Ok(chunk))),
                Some(last) => return Ok(last),
                None => {}
            }
            // The signal is repeated, because Python ignores it until it has read the request.
            if is_dropped()? {
                kill_process(Pid::from_child(&self.python), Signal::INT).ok();
            }
        }
    }

    /// The next reply, or `None` after a tick.
    fn receive(&mut self) -> Result<Option<Reply>, Lost> {
        let room = (MAX_REPLY_MB << 20) - self.line.len();
        match (&mut self.socket).take(room as u64).read_until(b'\n', &mut self.line) {
            Err(error) => return self.check(&error).map(|()| None),
            Ok(_) if self.line.ends_with(b"\n") => {}
            Ok(read) if read == room => return Err(Lost::TooLarge),
            Ok(_) => return Err(self.ended()),
        }
        let mut line = mem::take(&mut self.line);
        Ok(Some(match line.remove(0) {
            b'C' => Reply::Chunk(line),
            b'R' => Reply::Returned(line),
            _ => {
                let [message, traceback]: [String; 2] =
                    serde_json::from_slice(&line).or(Err(Lost::Unresponsive))?;
                Reply::Raised(Error::new(traceback).context(message))
            }
        }))
    }

    /// Succeeds if the error is only the end of a tick. The socket stays open after a crash if Python has forked.
    fn check(&mut self, error: &io::Error) -> Result<(), Lost> {
        let is_tick =
            matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted);
        if is_tick && self.is_alive() { Ok(()) } else { Err(self.ended()) }
    }

    fn ended(&mut self) -> Lost {
        // A process that is exiting keeps its own status.
        self.python.kill().ok();
        Lost::Ended(self.python.wait().map_or_else(|why| why.to_string(), |status| status.to_string()))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.ended();
    }
}

/// A process group, whose leader kills it when its input closes. So Python ends with this process, even after SIGKILL or
/// `exec`. A thread in Python could not do that while an extension holds the interpreter's lock.
struct Group(Child);

impl Group {
    fn new() -> io::Result<Self> {
        let mut leader = Command::new("/bin/sh");
        leader.args(["-c", "trap '' TERM; read _; kill -s KILL 0"]).env_clear().process_group(0);
        leader.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(Group)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // This closes the input first.
        self.0.wait().ok();
    }
}

fn is_inherited(name: &str, patterns: &[&str]) -> bool {
    let matches =
        |pattern: &&str| pattern.strip_suffix('*').map_or(name == *pattern, |start| name.starts_with(start));
    // These variables have the workflow's secret and the passwords of its databases.
    !name.starts_with("JOINTLAMBDA_") && patterns.iter().chain(&ALWAYS_INHERITED).any(matches)
}

fn interpreter() -> OsString {
    env::var_os(INTERPRETER).filter(|name| !name.is_empty()).unwrap_or_else(|| "python3".into())
}

/// The folder `python`: beside the binary as in an image, in the package that cargo runs, or in the working directory.
fn folder() -> Option<PathBuf> {
    let beside = env::current_exe().ok().and_then(|binary| Some(binary.parent()?.to_owned()));
    let places = [beside, env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from), env::current_dir().ok()];
    places.into_iter().flatten().map(|place| place.join("python")).find(|folder| folder.is_dir())
}
