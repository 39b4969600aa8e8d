//! A workflow with functions that wait for each other, and with functions that take longer than their
//! timeout.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use jointlambda::prelude::*;
use tokio::sync::oneshot;

use crate::executions::{note, until_mended};

/// The input of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Visit {
    /// How many pairs of calls meet each other.
    pub pairs: u32,
    /// How long the function with a timeout of one second takes. With 0 it is not called.
    pub nap_ms: u64,
    /// How long the function with a timeout of two seconds takes. With 0 it is not called.
    pub doze_ms: u64,
    /// Whether that function waits until the test calls [`mend`](crate::executions::Executions::mend).
    pub is_held: bool,
}

/// The call that waits in this process.
static WAITING: Mutex<Option<oneshot::Sender<()>>> = Mutex::new(None);

/// Waits until another call in the same process does the same.
async fn meet_another() {
    let met = {
        let mut waiting = WAITING.lock().unwrap_or_else(PoisonError::into_inner);
        // A call that was cancelled no longer waits.
        if waiting.take().is_some_and(|other| other.send(()).is_ok()) {
            return;
        }
        let (here, met) = oneshot::channel();
        *waiting = Some(here);
        met
    };
    let _ = met.await;
}

fn note_process(function: &str) {
    note(format_args!("{function} {}", std::process::id()));
}

async fn pause(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

jointlambda::workflow! {
    const ALI: Cloud = Cloud::aliyun("cn-hongkong");

    /// Returns how many calls have met another one.
    #[workflow]
    pub async fn meeting(visit: Visit) -> u64 {
        let met = fan_out(0..2 * visit.pairs, async |_| meet().await).await;
        let mut met = met.len() as u64;
        if visit.nap_ms > 0 {
            met = nap(met, visit.nap_ms).await;
        }
        if visit.doze_ms > 0 {
            met = doze(met, visit.doze_ms, visit.is_held).await;
        }
        leave(met).await
    }

    #[function(on = ALI, memory = 128, timeout = "20s")]
    async fn leave(met: u64) -> u64 {
        note_process("leave");
        met
    }

    #[function(on = ALI, memory = 128, timeout = "20s")]
    async fn meet() -> bool {
        note_process("meet");
        meet_another().await;
        true
    }

    #[function(on = ALI, memory = 128, timeout = "1s")]
    async fn nap(met: u64, ms: u64) -> u64 {
        note_process("nap");
        pause(ms).await;
        met
    }

    #[function(on = ALI, memory = 128, timeout = "2s")]
    async fn doze(met: u64, ms: u64, is_held: bool) -> u64 {
        note_process("doze");
        if is_held {
            until_mended().await;
        }
        pause(ms).await;
        met
    }
}
