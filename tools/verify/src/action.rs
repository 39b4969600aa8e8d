//! What the functions do.

use std::{
    hint::black_box,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    thread,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

use crate::{TEXT, latencies};

/// How much memory [`Action::Hog`] takes, in MB: four times that of a function.
pub const HOG_MB: usize = 1024;
/// The panic of an execution that finds an earlier one in its process.
pub const STILL_RUNS: &str = "an execution that timed out still runs in this process";
/// How long a connection may take to open.
const CONNECT: Duration = Duration::from_secs(3);

/// One call.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Logs a text, and returns it with a dot.
    Append(String),
    /// Returns a text of so many bytes.
    Fill(usize),
    /// Returns the length of a text.
    Count(String),
    /// Returns the id of its call.
    Identify,
    /// Returns the tenant in the context, and the `traceparent`.
    Context,
    /// Streams a few words, each with a padding of so many bytes.
    Say(usize),
    /// Keeps its thread for longer than a connection may take to open.
    Compute,
    /// Panics.
    Panic,
    /// Takes more memory than it has.
    Hog,
    /// Returns those URLs to whose hosts no connection opens.
    Reach(Vec<String>),
    /// Returns the [`Latencies`](crate::Latencies) of the cloud with this index as JSON, or else an error.
    Measure(usize),
}

impl Action {
    pub(crate) async fn perform(self) -> String {
        match self {
            Action::Append(text) => {
                eprintln!("appending to {text}");
                text + "."
            }
            Action::Fill(bytes) => "x".repeat(bytes),
            Action::Count(text) => text.len().to_string(),
            Action::Identify => jointlambda::call().id().to_owned(),
            Action::Context => {
                let tenant = jointlambda::context("tenant").unwrap_or_default();
                format!("{tenant} {}", jointlambda::call().traceparent())
            }
            Action::Say(padding) => {
                let said = TEXT.write(async |out| {
                    for word in words(padding) {
                        out.emit(word);
                        sleep(Duration::from_millis(100)).await;
                    }
                    Ok::<_, ()>(String::new())
                });
                said.await.unwrap_or_default()
            }
            Action::Compute => {
                tokio::task::block_in_place(|| thread::sleep(CONNECT));
                String::new()
            }
            Action::Panic => panic!("it was told to"),
            Action::Hog => {
                let taken: Vec<_> = (0..HOG_MB).map(|_| black_box(vec![1_u8; 1 << 20])).collect();
                // A platform may need a moment to notice.
                sleep(Duration::from_secs(10)).await;
                taken.len().to_string()
            }
            Action::Reach(urls) => {
                let mut unreached = Vec::new();
                for url in urls {
                    if !is_reached(&url).await {
                        unreached.push(url);
                    }
                }
                unreached.join(", ")
            }
            Action::Measure(cloud) => match latencies::measure(cloud).await {
                Ok(latencies) => serde_json::to_string(&latencies).expect("numbers are JSON"),
                Err(error) => error.to_string(),
            },
        }
    }
}

/// What [`Action::Say`] streams.
pub(crate) fn words(padding: usize) -> impl Iterator<Item = String> {
    (0..4).map(move |number| format!("{number}{} ", "!".repeat(padding)))
}

async fn is_reached(url: &str) -> bool {
    let host = url.split('/').nth(2).unwrap_or_default();
    let address = if host.contains(':') { host.to_owned() } else { format!("{host}:443") };
    matches!(timeout(CONNECT, TcpStream::connect(address)).await, Ok(Ok(_)))
}

/// Keeps its thread for longer than all deliveries of an event take.
pub(crate) fn block() -> String {
    static BLOCKS: AtomicBool = AtomicBool::new(false);
    assert!(!BLOCKS.swap(true, SeqCst), "{STILL_RUNS}");
    thread::sleep(Duration::from_secs(3_600));
    String::new()
}
