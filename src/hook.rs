//! One hook around every call: see [`around!`](crate::around).

pub use jointlambda_runtime::around::{Done, Next};

/// Puts a function around each attempt of each call in this program. Write it once, where each binary includes it.
///
/// ```
/// use jointlambda::{
///     CurrentCall,
///     hook::{Done, Next},
/// };
///
/// jointlambda::around!(timed);
///
/// async fn timed(call: CurrentCall, next: Next) -> Done {
///     let (function, began) = (next.function(), std::time::Instant::now());
///     let done = next.await;
///     println!("{function} took {:?} for {:?}", began.elapsed(), call.context("tenant"));
///     done
/// }
/// # fn main() {}
/// ```
///
/// The hook runs inside the function's `timeout`, and its panic counts as the function's. It is dropped with a function that is
/// interrupted. The direct call has no hook.
#[macro_export]
macro_rules! around {
    ($hook:path $(,)?) => {
        $crate::private::inventory::submit! {
            $crate::private::Hook(|call, next| ::std::boxed::Box::pin($hook(call, next)))
        }
    };
}

/// A hook for `tracing-opentelemetry`: `jointlambda::around!(jointlambda::hook::traced);`
///
/// It gives each attempt a span below that of its call. So the function's own spans are in the trace of its run.
#[cfg(feature = "opentelemetry")]
pub async fn traced(call: crate::CurrentCall, next: Next) -> Done {
    use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt as _, TraceFlags, TraceId};
    use tracing::{Instrument as _, field::Empty};
    use tracing_opentelemetry::OpenTelemetrySpanExt as _;

    let (name, attempt) = (format!("attempt of {}", next.function()), call.attempt());
    let span =
        tracing::info_span!(parent: None, "attempt", otel.name = name, otel.status_code = Empty, attempt);
    if let Some(parent) = call.parent_span() {
        let (trace, id) =
            (TraceId::from_bytes(parent.trace.bytes()), SpanId::from_bytes(parent.span.bytes()));
        let state = call.tracestate().and_then(|state| state.parse().ok()).unwrap_or_default();
        let parent = SpanContext::new(trace, id, TraceFlags::new(parent.flags), true, state);
        // This fails only if nobody records the span.
        _ = span.set_parent(opentelemetry::Context::new().with_remote_span_context(parent));
    }
    let done = next.instrument(span.clone()).await;
    if done.is_err() {
        span.record("otel.status_code", "error");
    }
    done
}
