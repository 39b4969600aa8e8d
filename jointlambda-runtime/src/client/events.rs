//! Keeps events that have started no run, and tries the code that would start one.

use super::Client;
use crate::{
    error::Fault,
    lang::{
        events::{Event, Origin},
        untyped::AnyInput,
    },
    protocol::{
        extensions::rehearsal::rehearse,
        start::{Request, first_continuation},
    },
    runtime::actor::Actor,
    store,
};

#[doc(hidden)]
impl Client {
    /// Stores an event with a reason. Returns the name of that object.
    pub async fn keep_event(&self, event: &Event, reason: &str) -> Result<String, Fault> {
        let key = store::events::keep(&self.core.runtime, event, reason).await?;
        Ok(key.as_str().to_owned())
    }

    /// The names of the first `most` objects that [`keep_event`](Self::keep_event) has stored in a bucket.
    pub async fn kept_events(&self, most: usize) -> Result<Vec<String>, Fault> {
        store::events::kept(&self.core.runtime, most).await
    }

    /// Runs the user's code for the start of a run, but starts nothing and sends no request.
    pub fn rehearse_start(&self, key: &str, input: AnyInput) {
        let runtime = &self.core.runtime;
        let actor = Actor::client_or_sweep(self.run_id(key), runtime.term_from(runtime.now()));

        if let Ok(first) =
            Request::of(input).and_then(|(_, input)| first_continuation(runtime, &actor, input))
        {
            rehearse(runtime, &actor, first);
        }
    }

    /// A client that stores a run only after the code of its start has returned. The code after the first fan-in then runs twice.
    #[must_use]
    pub fn rehearsing(mut self) -> Self {
        self.core.rehearses = true;
        self
    }

    /// Records that an event has a run or is kept, so that the next delivery of its message can skip it.
    pub async fn mark_settled(&self, origin: &Origin, event: &Event) -> Result<(), Fault> {
        store::events::mark_settled(&self.core.runtime, origin, event).await
    }

    /// Whether [`mark_settled`](Self::mark_settled) has recorded that.
    pub async fn is_settled(&self, origin: &Origin, event: &Event) -> Result<bool, Fault> {
        store::events::is_settled(&self.core.runtime, origin, event).await
    }
}
