//! Runs an event in a separate process after its process has died, so that it cannot take other events
//! down with it. If the child dies, the function is to blame: the parent survives and sees how the child
//! ended. If the parent dies too, the cause stays unknown.
//!
//! The child is the same program, started with the same arguments. Its standard input is a socket, which
//! carries the event to the child and the result back. The child ends when the parent does.
//!
//! A death of the child counts as a failed delivery, and other deaths of workers do not count. A program that does not wait for
//! the end of its workers isolates an event only after its second loss.

use std::{
    collections::BTreeMap,
    env, io,
    os::unix::process::{ExitStatusExt as _, parent_id},
    path::PathBuf,
    pin::pin,
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
    process::Command,
    sync::Semaphore,
    time::timeout,
};

use super::{delivery, quarantine::Quarantine};
use crate::{
    backend::Connected,
    connect::{CHILD_VARIABLE, address::Address, pool::Pool},
    process::basis::Fact,
    sql::queue::{Event, Verdict, cause_of, word_of},
};
use jointlambda_deploy::SWEEPER;
use jointlambda_runtime::{
    backend::Handler,
    current::functions_left,
    error::{Cause, GivenUp},
    has_found_a_begun_call,
};

/// How much longer than its function a child may run: it also has to start and to commit.
const AROUND: Duration = Duration::from_secs(30);

/// How often a child checks whether its parent still runs.
const LOOKS_AFTER_PARENT: Duration = Duration::from_millis(200);
/// The delay before the next delivery if a child has not found its event in the database.
const WITHOUT_EVENT: Duration = Duration::from_secs(1);

/// After this many dead processes, the event is given up. This happens when something ends a whole container
/// each time. Sweeps then send the call again, at growing intervals.
const MOST_LOST: u32 = 32;

/// The signals with which people and supervisors end processes: SIGHUP, SIGINT, SIGTERM.
const FROM_OUTSIDE: [i32; 3] = [1, 2, 15];
/// How many children begin at once. Each has a connection of its own.
static PERMITS: Semaphore = Semaphore::const_new(16);
/// How many of them one function gets. A bad one that hangs must leave some to others.
const PERMITS_OF_FUNCTION: usize = 12;
/// A child that runs for longer is in its function, and has closed its connection.
const PERMIT_FOR: Duration = Duration::from_secs(10);

/// The message to a child.
#[derive(Debug, Serialize, Deserialize)]
struct Request {
    id: i64,
    function: String,
    envelope: bytes::Bytes,
    attempt: u32,
    lost: u32,
    age_ms: u64,
    time_ms: u64,
}

/// The messages from a child: first that it begins, and then the result.
#[derive(Debug, Serialize, Deserialize)]
enum Reply {
    Begins,
    /// The function still keeps a thread after its timeout.
    Blocks,
    /// The function has `at_most_once`, and the dead worker had begun it.
    WasBegun,
    Done,
    Again {
        attempt: u32,
        after_ms: u64,
        given_up: Option<(String, String, u32)>,
    },
}

/// What a child has said before its verdict.
#[derive(Default)]
struct Heard {
    has_begun: bool,
    blocks: bool,
    was_begun: bool,
}

/// Runs an event in a child, and puts its function into quarantine if that kills or blocks the child. `None` if no child could begin.
pub(super) async fn deliver(
    handler: &dyn Handler,
    identity: &str,
    quarantine: &Quarantine,
    function: &str,
    event: &Event,
    time: Duration,
) -> Option<Verdict> {
    if event.lost > MOST_LOST {
        let why = format!("{} processes died with it, and all that saw how", event.lost);
        let given_up = GivenUp { cause: Cause::Surroundings, why, attempts: event.attempt };
        return Some(delivery::report_given_up(handler, function, event, given_up).await);
    }
    if event.lost > 0 {
        tracing::warn!(
            run = delivery::run_of(event),
            function,
            lost = event.lost,
            "a worker has died or lost its lease during the call: running it in a child process"
        );
    }

    let mut heard = Heard::default();
    let asked = with_permit(&event.function, || {
        timeout(time + AROUND, ask(identity, function, event, time, &mut heard))
    })
    .await;
    let why = match asked {
        Ok(Ok(Ended::Verdict(verdict))) => {
            if heard.blocks && event.lost > 0 {
                quarantine.add(&event.function).await;
            } else if heard.was_begun && event.lost > 0 {
                quarantine.suspect(&event.function).await;
            }
            return Some(verdict);
        }
        // The signal came from outside, so it says nothing about the function.
        Ok(Ok(Ended::Process(how))) if how.signal().is_some_and(|signal| FROM_OUTSIDE.contains(&signal)) => {
            return Some(Verdict::Again { attempt: event.attempt, after: Duration::ZERO, given_up: None });
        }
        Ok(Ok(Ended::Process(how))) if heard.has_begun => format!("{function} ended its process: {how}"),
        Err(_) if heard.has_begun => {
            format!("{function} was still running after {} s, and was killed", time.as_secs())
        }
        other => {
            let why = match other {
                Ok(Ok(Ended::Process(how))) => how.to_string(),
                Ok(Err(error)) => error.to_string(),
                _ => "it took too long to start".to_owned(),
            };
            tracing::error!(
                function,
                why,
                "failed to isolate the call in a child process: start workers before anything that only one process can have, such as a port"
            );
            return None;
        }
    };

    quarantine.add(&event.function).await;
    let given_up = GivenUp { cause: Cause::Function, why, attempts: event.attempt + 1 };
    Some(delivery::failed(handler, function, event, given_up, Some(Duration::ZERO)).await)
}

async fn with_permit<F: Future>(function: &str, begin: impl FnOnce() -> F) -> F::Output {
    static OF_FUNCTIONS: Mutex<BTreeMap<String, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());
    let new = || Arc::new(Semaphore::new(PERMITS_OF_FUNCTION));
    let own = OF_FUNCTIONS.lock().entry(function.to_owned()).or_insert_with(new).clone();

    let permit = (own.acquire().await, PERMITS.acquire().await);
    let mut child = pin!(begin());
    if let Ok(ended) = timeout(PERMIT_FOR, child.as_mut()).await {
        return ended;
    }

    drop(permit);
    child.await
}

/// The path of this program. On Linux it stays valid after an update of the file.
pub(super) fn program() -> io::Result<PathBuf> {
    if cfg!(target_os = "linux") { Ok("/proc/self/exe".into()) } else { env::current_exe() }
}

enum Ended {
    Verdict(Verdict),
    /// The process ended without a verdict.
    Process(ExitStatus),
}

async fn ask(
    identity: &str,
    function: &str,
    event: &Event,
    time: Duration,
    heard: &mut Heard,
) -> io::Result<Ended> {
    let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
    let mut child = Command::new(program()?)
        .args(env::args_os().skip(1))
        .env(CHILD_VARIABLE, identity)
        .stdin(Stdio::from(std::os::fd::OwnedFd::from(theirs)))
        // Use a separate process group. A signal from the terminal then goes only to the parent.
        .process_group(0)
        .kill_on_drop(true)
        .spawn()?;
    ours.set_nonblocking(true)?;
    let mut socket = UnixStream::from_std(ours)?;
    let request = Request {
        id: event.id,
        function: function.to_owned(),
        envelope: event.envelope.clone(),
        attempt: event.attempt,
        lost: event.lost,
        age_ms: event.age.as_millis() as u64,
        time_ms: time.as_millis() as u64,
    };
    let exchange = async {
        write(&mut socket, &request).await?;
        loop {
            let given_up = match read(&mut socket).await? {
                Reply::Begins => {
                    heard.has_begun = true;
                    continue;
                }
                Reply::Blocks => {
                    heard.blocks = true;
                    continue;
                }
                Reply::WasBegun => {
                    heard.was_begun = true;
                    continue;
                }
                Reply::Done => return Ok::<_, io::Error>(Verdict::Done),
                Reply::Again { attempt, after_ms, given_up } => (attempt, after_ms, given_up),
            };
            let (attempt, after_ms, given_up) = given_up;
            let given_up =
                given_up.map(|(cause, why, attempts)| GivenUp { cause: cause_of(&cause), why, attempts });
            return Ok(Verdict::Again { attempt, after: Duration::from_millis(after_ms), given_up });
        }
    };
    let exchange = exchange.await;
    match exchange {
        Ok(verdict) => Ok(Ended::Verdict(verdict)),
        // The socket closes when the process ends.
        Err(_) => Ok(Ended::Process(child.wait().await?)),
    }
}

/// Names the workers of one deployment on one cloud and in one schema, among all that a program starts.
pub(super) fn identity(Connected { backend, database, names, .. }: &Connected) -> String {
    let Address { config, schema, shard, .. } = database.address();
    format!(
        "{} {} {:?} {:?} {schema:?} {shard}",
        names.of(SWEEPER),
        backend.name,
        config.get_hosts(),
        config.get_ports()
    )
}

/// Whether this process is a child of the workers with this identity.
pub(super) fn is_child_of(identity: &str) -> bool {
    env::var_os(CHILD_VARIABLE).is_some_and(|parent| parent == identity)
}

/// Handles the parent's event, and then ends the process.
pub(super) async fn be_child(pool: &Arc<Pool>, handler: &dyn Handler) -> ! {
    // The parent may be gone.
    let is_handled = handle(pool, handler).await.is_ok();
    std::process::exit(if is_handled { 0 } else { 1 })
}

async fn handle(pool: &Arc<Pool>, handler: &dyn Handler) -> io::Result<()> {
    use std::os::fd::AsFd as _;
    let socket = std::os::unix::net::UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    socket.set_nonblocking(true)?;
    let mut socket = UnixStream::from_std(socket)?;
    let request: Request = read(&mut socket).await?;
    // Use a thread, because the function may keep all others busy.
    let parent = parent_id();
    std::thread::spawn(move || {
        while parent_id() == parent {
            std::thread::sleep(LOOKS_AFTER_PARENT);
        }
        std::process::exit(1);
    });
    write(&mut socket, &Reply::Begins).await?;
    let event = Event {
        id: request.id,
        function: request.function.clone(),
        envelope: request.envelope,
        attempt: request.attempt,
        lost: request.lost,
        given_up: None,
        handed_off_at: None,
        age: Duration::from_millis(request.age_ms),
    };
    let time = Duration::from_millis(request.time_ms);

    // This process would not notice a failover before its first connection.
    let verdict = match Fact::of_event(&event).holds(pool).await {
        Ok(true) => delivery::deliver(pool, handler, &request.function, &event, time).await,
        _ => Verdict::Again { attempt: event.attempt, after: WITHOUT_EVENT, given_up: None },
    };
    let reply = match verdict {
        Verdict::Done => Reply::Done,
        Verdict::Again { attempt, after, given_up } => Reply::Again {
            attempt,
            after_ms: after.as_millis() as u64,
            given_up: given_up.map(|last| (word_of(last.cause).to_owned(), last.why, last.attempts)),
        },
    };
    if functions_left() > 0 {
        write(&mut socket, &Reply::Blocks).await?;
    }
    if has_found_a_begun_call() {
        write(&mut socket, &Reply::WasBegun).await?;
    }
    write(&mut socket, &reply).await
}

/// Writes a message: its length, and then JSON.
async fn write(socket: &mut UnixStream, message: &impl Serialize) -> io::Result<()> {
    let bytes = serde_json::to_vec(message)?;
    socket.write_u32(bytes.len() as u32).await?;
    socket.write_all(&bytes).await
}

async fn read<T: serde::de::DeserializeOwned>(socket: &mut UnixStream) -> io::Result<T> {
    let mut bytes = vec![0; socket.read_u32().await? as usize];
    socket.read_exact(&mut bytes).await?;
    Ok(serde_json::from_slice(&bytes)?)
}
