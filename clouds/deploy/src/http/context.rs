//! The context of the runs that a request starts.

use std::fmt;

use jointlambda_runtime::TRACE_HEADERS;

use super::{Body, Request, runs::Served};

/// Values for the context of a run that a request starts. A layer of your server puts this into the extensions of the request.
/// No header can set them.
#[derive(Clone, Debug, Default)]
pub struct RunContext(Vec<(String, String)>);

impl RunContext {
    /// Adds a value, like [`Client::with_context`](jointlambda_runtime::Client::with_context).
    #[must_use]
    pub fn with(mut self, name: &str, value: impl fmt::Display) -> Self {
        self.0.push((name.to_owned(), value.to_string()));
        self
    }
}

impl Served {
    /// The same workflow, whose new runs get the context of a request. Callers and layers do not know which workflows take one.
    pub(super) fn for_request(&self, request: &Request<Body>) -> Served {
        let mut served = self.clone();
        if self.workflow.has_context() {
            // W3C joins several `tracestate`. Several `traceparent` are then not valid.
            let headers = TRACE_HEADERS.map(|name| {
                let values =
                    request.headers().get_all(name).iter().map(|value| value.to_str().unwrap_or_default());
                (name.to_owned(), values.collect::<Vec<_>>().join(","))
            });
            let added = request.extensions().get::<RunContext>().into_iter().flat_map(|added| &added.0);
            for (name, value) in headers.iter().chain(added) {
                served.client = served.client.with_context(name, value);
            }
        }
        served
    }
}
