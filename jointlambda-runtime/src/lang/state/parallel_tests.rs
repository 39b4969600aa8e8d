//! Parallel tests share the value of an `#[init]`, but each has its own virtual time. A test that waits for another
//! one's thread looks idle to tokio, which would skip to the deadline of its run.

use std::{
    any::TypeId,
    cell::RefCell,
    collections::HashMap,
    sync::{Arc, mpsc},
    time::Duration,
};

use futures_util::future::{BoxFuture, join};
use tokio::{
    sync::{Mutex, OnceCell, oneshot},
    task::spawn_blocking,
};

use super::Value;
use crate::{backoff, error::Result, lang::rig::rig};

thread_local! {
    /// The calls of a test queue here. So the first one waits for other threads only.
    static QUEUES: RefCell<HashMap<TypeId, Arc<Mutex<()>>>> = RefCell::default();
}

/// Like [`OnceCell::get_or_try_init`], but a test skips no time while another thread creates the value.
pub(super) async fn get_or_try_init(
    ty: TypeId,
    cell: &'static OnceCell<Value>,
    make: BoxFuture<'_, Result<Value>>,
) -> Result<&'static Value> {
    if cell.initialized() || rig().is_none() {
        return cell.get_or_try_init(|| make).await;
    }
    let _first = QUEUES.with_borrow_mut(|queues| queues.entry(ty).or_default().clone()).lock_owned().await;
    let (waiting, waited) = oneshot::channel::<()>();
    let made = cell.get_or_try_init(|| {
        drop(waiting);
        make
    });
    let paced = async {
        tokio::select! {
            biased;
            _ = waited => {}
            () = follow_real_time() => {}
        }
    };
    join(made, paced).await.0
}

/// Slows virtual time down. Stopping it would deadlock two tests whose `#[init]`s sleep while each waits for the other's.
async fn follow_real_time() {
    const STEP: Duration = Duration::from_secs(1);
    loop {
        // tokio skips no time while a blocking task runs.
        let (_holding, released) = mpsc::channel::<()>();
        _ = spawn_blocking(move || released.recv_timeout(STEP)).await;
        backoff::pause(STEP).await;
    }
}
