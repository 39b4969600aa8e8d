//! The cleanup after a direct call, in a test.

use std::{
    cell::RefCell,
    panic::{AssertUnwindSafe, resume_unwind},
    rc::Rc,
};

use bytes::Bytes;
use futures_util::{FutureExt as _, future::LocalBoxFuture};

use super::{AbortReason, Aborted, Cleanup, CleanupSite};
use crate::{
    codec,
    error::message_of,
    lang::{child::called, direct, machine::Workflow, rig::rig},
    wire::envelope::{Ended, Value},
};

/// Makes the direct call of a cleanup workflow.
pub(super) type Call = fn(Aborted<Bytes>) -> LocalBoxFuture<'static, ()>;

/// A run of a workflow with `cleanup`. It is dropped when it has ended, or has lost a race.
struct Open {
    site: &'static CleanupSite,
    /// `None` once it has returned a value.
    aborted: RefCell<Option<Aborted<Bytes>>>,
}

tokio::task_local! {
    static RUN: Rc<Open>;
}

pub(super) fn add(compensation: Bytes) {
    _ = RUN.try_with(|run| run.aborted.borrow_mut().as_mut().map(|run| run.compensations.push(compensation)));
}

pub(super) fn call<W: Cleanup>(aborted: Aborted<Bytes>) -> LocalBoxFuture<'static, ()> {
    let run = async move { drop(called::<W>(W::NAME, aborted.decoded().expect("they have its type")).await) };
    direct::run(0, None, Box::pin(run))
}

/// The direct call of a workflow. If it ends without a value, the test gets the direct call of its cleanup.
pub fn with_cleanup<W: Workflow>(input: W::Input) -> LocalBoxFuture<'static, W::Output> {
    let (Some(site), workflow) = (&W::code().links.cleanup, W::definition().name.to_owned()) else {
        return W::plain(input);
    };
    Box::pin(async move {
        let (key, reason) = (direct::key().unwrap_or_default(), AbortReason::Cancelled);
        let aborted = RefCell::new(Some(Aborted { workflow, key, reason, compensations: Vec::new() }));
        let run = Rc::new(Open { site, aborted });
        let ended = AssertUnwindSafe(RUN.scope(run.clone(), W::plain(input))).catch_unwind().await;
        let reason = match ended.as_ref().map(|output| codec::encode(output, "the result")) {
            Ok(Ok(output)) if codec::is_err(&output) => {
                Ended::Err(Value::Inline(output)).error_text(W::code().error_text).map(AbortReason::Err)
            }
            Ok(_) => None,
            Err(panic) => Some(AbortReason::Failed(message_of(&**panic))),
        };
        let aborted = run.aborted.take().zip(reason).map(|(aborted, reason)| Aborted { reason, ..aborted });
        run.aborted.replace(aborted);
        drop(run);
        ended.unwrap_or_else(|panic| resume_unwind(panic))
    })
}

impl Drop for Open {
    fn drop(&mut self) {
        if let Some((rig, aborted)) = rig().zip(self.aborted.take()) {
            rig.clean_up((self.site.call)(aborted));
        }
    }
}
