//! The hook around calls. It applies to a whole program, so its tests are a program of their own.

use std::{
    future::{IntoFuture as _, ready},
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};

use async_trait::async_trait;
use axum::{Extension, Router, http::HeaderMap, routing::post};
use jointlambda::{
    Client, CurrentCall, Keys, Options, Workflow as _,
    hook::{Done, Next, traced},
    http::{Api, RunContext, Scope, Verb},
    testing::Conditions,
};
use jointlambda_local::{
    LocalClouds,
    embedded::{add_children, config_of},
};
use jointlambda_runtime::{Exporter, Runtime, Traced, definition::Definition, untyped::AnyWorkflow};
use jointlambda_test_support::{eventually, traces::Received};
use opentelemetry::{
    global::BoxedTracer,
    propagation::TextMapPropagator as _,
    trace::{Span as _, TraceContextExt as _, Tracer as _, TracerProvider as _},
};
use opentelemetry_proto::{
    tonic::collector::trace::v1::ExportTraceServiceRequest,
    transform::trace::tonic::group_spans_by_resource_and_scope,
};
use opentelemetry_sdk::{
    Resource,
    error::OTelSdkResult,
    propagation::TraceContextPropagator,
    trace::{SdkTracerProvider, SpanData, SpanExporter},
};
use tokio::net::TcpListener;
use tracing_subscriber::layer::SubscriberExt as _;

use self::workflow::{Flaky, Order};

/// Each attempt of the tenant `counted`.
static ATTEMPTS: Mutex<Vec<(&str, u32, bool)>> = Mutex::new(Vec::new());

jointlambda::around!(guarded);

async fn guarded(call: CurrentCall, next: Next) -> Done {
    let (function, tenant) = (next.function(), call.context("tenant"));
    assert!(tenant.as_deref() != Some("banned"), "this tenant is banned");
    // The function keeps its call in another task.
    let done = tokio::spawn(traced(call.clone(), next)).await.unwrap();
    if tenant.as_deref() == Some("counted") {
        ATTEMPTS.lock().unwrap().push((function, call.attempt(), done.is_err()));
    }
    done
}

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::{call, child, context, prelude::*};
    use tracing::Instrument as _;

    const HOME: Cloud = Cloud::server("home");

    #[workflow(http, context)]
    pub(super) async fn order(bank: String) -> String {
        child::<Payment>(bank).await
    }

    #[workflow(child, context)]
    async fn payment(bank: String) -> String {
        charge(bank).await
    }

    #[function]
    async fn charge(bank: String) -> String {
        let request = reqwest::Client::new().post(bank).header("traceparent", call().traceparent());
        request.send().instrument(tracing::info_span!("ask the bank")).await.unwrap();
        format!("{} {}", context("tenant").unwrap(), call().tracestate().unwrap_or_default())
    }

    #[workflow(context)]
    pub(super) async fn flaky() -> Result<(), ()> {
        second_time().await
    }

    #[function(retry(attempts = 2))]
    async fn second_time() -> Result<(), ()> {
        if call().attempt() == 1 { Err(()) } else { Ok(()) }
    }
}

#[test]
fn the_hook_sees_each_attempt_and_its_panic_is_that_of_the_function() {
    Conditions::default().context("tenant", "counted").run::<Flaky>(()).unwrap().unwrap();
    assert_eq!(*ATTEMPTS.lock().unwrap(), [("second_time", 1, true), ("second_time", 2, false)]);
    let error = Conditions::default().context("tenant", "banned").run::<Flaky>(()).unwrap_err();
    assert!(error.to_string().contains("this tenant is banned"), "{error}");
}

/// The spans that the SDK has finished.
#[derive(Clone, Debug, Default)]
struct Finished(Arc<Mutex<Vec<SpanData>>>);

impl SpanExporter for Finished {
    fn export(&self, spans: Vec<SpanData>) -> impl Future<Output = OTelSdkResult> + Send {
        self.0.lock().unwrap().extend(spans);
        ready(Ok(()))
    }
}

/// Sends the runs of a workflow to a receiver.
struct Collector(&'static Definition, String);

#[async_trait]
impl Exporter for Collector {
    async fn export(&self, run: &Traced) -> Result<(), String> {
        let spans = jointlambda_trace::spans(self.0, run, &jointlambda_trace::Options::default());
        for request in jointlambda_trace::requests(self.0, &spans).unwrap() {
            reqwest::Client::new().post(&self.1).body(request).send().await.unwrap();
        }
        Ok(())
    }
}

async fn listen(router: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, router).into_future());
    address
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_trace_goes_from_an_http_caller_through_a_child_to_a_server_without_a_missing_parent() {
    let finished = Finished::default();
    let provider = SdkTracerProvider::builder().with_simple_exporter(finished.clone()).build();
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("functions"));
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layer)).unwrap();
    let tracer = Arc::new(BoxedTracer::new(Box::new(provider.tracer("others"))));

    let requests = Arc::new(Mutex::new(Vec::new()));
    let taken = requests.clone();
    let receiver =
        listen(Router::new().route("/", post(async move |body| taken.lock().unwrap().push(body)))).await;
    let of_bank = tracer.clone();
    let charge = async move |headers: HeaderMap| {
        let header = ("traceparent".to_owned(), headers["traceparent"].to_str().unwrap().to_owned());
        let caller = TraceContextPropagator::new().extract(&std::collections::HashMap::from([header]));
        of_bank.start_with_context("the bank", &caller).end();
    };
    let bank = listen(Router::new().route("/", post(charge))).await;

    let mut config = config_of(Order::definition());
    add_children(AnyWorkflow::of::<Order>(), &mut config);
    let clouds = LocalClouds::new(config).unwrap();
    let options = Options::default().exported().check_after(Duration::from_millis(200));
    let runtime = Runtime::new::<Order>(clouds.backends(), options.clone());
    clouds.serve(0, runtime.clone().with_children());
    let client = Client::<Order>::new(clouds.backends(), options);
    let api = Api::of(&client, Keys::secret_from(b"one").parse().unwrap()).unwrap();
    let token =
        api.token(&Scope::new(&["order"], &[Verb::Start], SystemTime::now() + Duration::from_hours(1)));
    let tenant = Extension(RunContext::default().with("tenant", 42));
    let front = listen(Router::new().fallback_service(api).layer(tenant)).await;

    let caller = opentelemetry::Context::current_with_span(tracer.start("the caller"));
    let (trace, span) = (caller.span().span_context().trace_id(), caller.span().span_context().span_id());
    let unsampled = format!("00-{}-{span}-00", "1".repeat(32));
    for (key, traceparent) in [("sampled", format!("00-{trace}-{span}-01")), ("unsampled", unsampled)] {
        let request = reqwest::Client::new().put(format!("{front}/v1/order/runs/{key}")).bearer_auth(&token);
        let request =
            request.header("traceparent", traceparent).header("tracestate", "a=1").header("tenant", "13");
        request.json(&bank).send().await.unwrap().error_for_status().unwrap();
        assert_eq!(client.result(&client.run_id(key)).await.unwrap(), "42 a=1");
    }
    caller.span().end();

    eventually("all runs are exported", async || {
        let mut is_done = true;
        for one in runtime.family() {
            one.sweep_and_export(Duration::from_secs(60), &Collector(one.definition(), receiver.clone()))
                .await
                .unwrap();
            let ends = Received::of(&requests.lock().unwrap());
            is_done &= ends.all().any(|span| span.name == format!("end {}", one.definition().name));
        }
        is_done
    })
    .await;
    let own = std::mem::take(&mut *finished.0.lock().unwrap());
    let resource_spans = group_spans_by_resource_and_scope(own, &(&Resource::builder_empty().build()).into());
    reqwest::Client::new()
        .post(&receiver)
        .json(&ExportTraceServiceRequest { resource_spans })
        .send()
        .await
        .unwrap();

    let received = Received::of(&requests.lock().unwrap());
    let path = |name: &str| {
        let [span] = received.all().filter(|span| span.name == name).collect::<Vec<_>>().try_into().unwrap();
        Vec::from_iter(
            std::iter::successors(Some(span), |span| received.parent(span)).map(|span| &*span.name),
        )
    };
    let (of_bank, of_function) = (path("the bank"), path("ask the bank"));
    assert_eq!(of_function[..3], ["ask the bank", "attempt of charge", "charge"]);
    assert_eq!(of_bank[1..], of_function[2..]);
    assert!(
        of_bank.contains(&"run payment") && of_bank.ends_with(&["run order", "the caller"]),
        "{of_bank:?}"
    );
    for span in received.all().filter(|span| span.trace_id == trace.to_bytes()) {
        assert!(
            span.name == "the caller" || received.parent(span).is_some(),
            "`{}` has no parent",
            span.name
        );
    }
    assert!(received.all().all(|span| span.trace_id != [0x11; 16]), "an unsampled run is not exported");
}
