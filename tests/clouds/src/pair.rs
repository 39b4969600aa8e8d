//! A workflow on both clouds that counts its executions.

use jointlambda::prelude::*;

use crate::executions::{is_mended, note, note_caller, until_mended};

/// The run in which the first function writes to its log.
pub const LOGGED: &str = "logged";

/// The input of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Errand {
    /// The name of the run in the records of executions.
    pub run: String,
    /// The hops of a chain that alternates between the clouds.
    pub hops: u32,
    /// Branches of a map on Alibaba Cloud.
    pub branches: u32,
    /// The length of a text that the end of every branch reads, in bytes.
    pub bytes: usize,
    /// How long each function takes.
    pub pause_ms: u64,
    /// Whether the chain waits until the test calls [`mend`](crate::executions::Executions::mend).
    pub is_held: bool,
    /// Whether the last function panics until the test calls [`mend`](crate::executions::Executions::mend).
    pub fails: bool,
}

impl Errand {
    /// How many functions begin in a run without faults.
    pub fn calls(&self) -> u64 {
        // Two calls in each branch, the first call and the last one.
        u64::from(self.hops) + 2 * u64::from(self.branches) + 2
    }
}

/// The value that travels along the chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    run: String,
    step: u32,
    pause_ms: u64,
    is_held: bool,
}

impl Mark {
    async fn passed(self, function: &str) -> Mark {
        note(format_args!("{} {function} {}", self.run, self.step));
        tokio::time::sleep(std::time::Duration::from_millis(self.pause_ms)).await;
        if self.is_held {
            until_mended().await;
        }
        Mark { step: self.step + 1, ..self }
    }
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The steps of the chain.
    pub steps: u32,
    /// How many bytes the branches have read in all.
    pub read: u64,
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// A chain that alternates between the clouds, and then a map on one of them. Its branches all read the
    /// same text.
    #[workflow]
    pub async fn pair(errand: Errand) -> Found {
        let hops = errand.hops;
        let (mut mark, text) = begin(errand.clone()).await;
        let mut hop = 0;
        while hop < hops {
            mark = if hop % 2 == 0 { there(mark).await } else { here(mark).await };
            hop += 1;
        }
        let parts = fan_out(0..errand.branches, async |part| {
            let seen = look(mark.clone(), part).await;
            read(seen, text.clone()).await
        })
        .await;
        add(mark, parts, errand.fails).await
    }

    #[function(on = AWS, memory = 256, timeout = "20s")]
    async fn begin(errand: Errand) -> (Mark, String) {
        let mark = Mark { run: errand.run, step: 0, pause_ms: errand.pause_ms, is_held: errand.is_held };
        note(format_args!("{} begin 0", mark.run));
        note_caller();
        if mark.run == LOGGED {
            tracing::warn!(hops = errand.hops, "it begins");
        }
        (mark, "x".repeat(errand.bytes))
    }

    #[function(on = ALI, failover = [AWS], memory = 256, timeout = "20s")]
    async fn there(mark: Mark) -> Mark { mark.passed("there").await }

    #[function(on = AWS, failover = [ALI], memory = 256, timeout = "20s")]
    async fn here(mark: Mark) -> Mark {
        note_caller();
        mark.passed("here").await
    }

    #[function(on = ALI, failover = [AWS], memory = 256, timeout = "20s")]
    async fn look(mark: Mark, part: u32) -> Mark {
        Mark { step: part, ..mark }.passed("look").await
    }

    #[function(on = ALI, failover = [AWS], memory = 256, timeout = "20s")]
    async fn read(mark: Mark, text: String) -> u64 {
        mark.passed("read").await;
        text.len() as u64
    }

    #[function(on = AWS, memory = 256, timeout = "20s")]
    async fn add(mark: Mark, parts: Vec<u64>, fails: bool) -> Found {
        note(format_args!("{} add 0", mark.run));
        assert!(!fails || is_mended(), "as it was told to");
        Found { steps: mark.step, read: parts.into_iter().sum() }
    }
}
