//! Work that a function has handed to another process, such as a call into Python. It does not stop at the moment when the
//! function is dropped. A platform freezes an instance after its response, and would thaw that work during a later event. So an
//! event waits for it before it returns a permit, and before it responds.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use tokio::{
    sync::watch,
    time::{Instant, timeout, timeout_at},
};

/// How long the work has to stop by itself.
pub const GRACE: Duration = Duration::from_secs(1);
/// How long after the end of its event the work may still stop, and how long it then takes to kill it. The platform waits for both.
const MARGIN: Duration = Duration::from_millis(40);

/// One piece of such work. Drop this when it has stopped.
#[derive(Debug)]
pub struct ExternalWork(watch::Receiver<bool>);

/// All such work of one event.
#[derive(Clone, Debug, Default)]
pub(crate) struct AllExternalWork(Arc<OnceLock<watch::Sender<bool>>>);

impl ExternalWork {
    /// Whether its event cannot wait any longer, so that it has to be killed.
    pub fn is_overdue(&self) -> bool {
        *self.0.borrow()
    }
}

impl AllExternalWork {
    pub(crate) fn begin(&self) -> ExternalWork {
        ExternalWork(self.0.get_or_init(watch::Sender::default).subscribe())
    }

    /// Waits until all of it has stopped. The event has time until `ends`.
    pub(crate) async fn stopped(&self, ends: Option<Instant>) {
        let Some(overdue) = self.0.get().filter(|overdue| !overdue.is_closed()) else { return };

        Box::pin(async {
            let grace_ends = Instant::now() + GRACE;
            let until = ends.map_or(grace_ends, |ends| grace_ends.min(ends + MARGIN));
            if timeout_at(until, overdue.closed()).await.is_ok() {
                return;
            }

            overdue.send_replace(true);
            // The work has been killed by then, unless the machine is very busy.
            _ = timeout(GRACE, overdue.closed()).await;
            overdue.send_replace(false);
        })
        .await;
    }
}
