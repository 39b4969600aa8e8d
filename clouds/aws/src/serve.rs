//! The program that Lambda runs. The same program serves all functions of a workflow on AWS, its sweeper, and
//! its public address. The environment says which of them a process is.
//!
//! A function returns an error if another delivery may help. Otherwise it does at once what the sweeper would do with the dead
//! letter, and reports success. The sweeper takes an event that it does not recognise as the signal for a sweep.
//!
//! A cold start connects to the table before its first poll, for at most 1 s. If a function still runs after its timeout, the
//! process responds and then replaces itself with `exec`. Only emulators have seen that restart.
//!
//! Functions are deployed with `recursive_loop = "Allow"`, because Lambda would stop a loop after about 16 invocations. The
//! emulator ministack 1.5.33 has the same limit, but counts in a header that it adds only for Python and Node.js. So the tests do
//! not count our chains.

use std::{
    process::ExitCode,
    sync::Arc,
    time::{Duration, SystemTime},
};

use lambda_runtime::{
    Context, Diagnostic, LambdaEvent, layers::TracingLayer, service_fn, tower::util::MapResponseLayer,
};
use serde_json::{Value, json, value::RawValue};

use jointlambda_deploy::{
    self as deployment, Platform,
    handler::{Function, Unhandled},
    intake::{Intake, resend, trial},
    process,
};
use jointlambda_providers::{
    Provider,
    deployed::{EVENTS, ON_LAMBDA},
};
use jointlambda_runtime::{
    app::{AnyApp, App},
    backend::Handler,
    runtime::Runtime,
};

use super::{lambda, secret, url};

/// The program's `main`. With the argument `--describe` it prints the description of the deployment.
pub fn main<A: App>(platforms: &[Platform]) -> ExitCode {
    main_with::<A>(platforms, |runtime| Arc::new(runtime))
}

/// Like [`main()`], with another receiver of the functions' events. Tests use it to see how the platform
/// handles events.
pub fn main_with<A: App>(
    platforms: &[Platform],
    receive: impl FnOnce(Runtime) -> Arc<dyn Handler>,
) -> ExitCode {
    start(&A::any_app(), platforms, Box::new(receive))
}

fn start(
    app: &AnyApp,
    platforms: &[Platform],
    receive: Box<dyn FnOnce(Runtime) -> Arc<dyn Handler> + '_>,
) -> ExitCode {
    if let Some(code) = deployment::answer(app, platforms, Provider::AWS) {
        return code;
    }

    deployment::https::use_compiled_roots();
    let function =
        secret::restart_with_secret().and_then(|()| Function::of_environment(app, platforms, receive));
    if trial::is_child() {
        return trial::serve(function.as_ref().ok().and_then(Function::intake));
    }

    deployment::log(&app.workflows, "");
    match function {
        Err(error) => {
            eprintln!("error: {error}");
            // Keep running, and fail each event with this error. If the process ended here, Lambda would
            // report a crashed process for each event.
            match std::env::var_os(ON_LAMBDA) {
                Some(_) if std::env::var(deployment::FUNCTION).as_deref() == Ok(EVENTS) => {
                    serve(None, async |event: &[u8], context| {
                        receive_events(Err(&error.to_string()), event, context).await
                    })
                }
                Some(_) => {
                    serve(None, async |_, _| Err::<Value, _>(Unhandled::not_started(error.to_string())))
                }
                None => ExitCode::from(2),
            }
        }
        Ok(function) => match function.callbacks() {
            Some(callbacks) => serve(Some(&function), async |event: &[u8], _| {
                Ok::<_, Unhandled>(url::answer(callbacks, event).await)
            }),
            None if let Some(api) = function.api() => serve(Some(&function), async |event: &[u8], _| {
                Ok::<_, Unhandled>(url::answer_api(api, event).await)
            }),
            None if let Some(intake) = function.intake() => {
                serve(Some(&function), async |event: &[u8], context| {
                    receive_events(Ok(intake), event, context).await
                })
            }
            None => serve(Some(&function), async |event: &[u8], context: Context| {
                function.handle(event, Some(remaining(context.deadline))).await.map(|done| json!(done))
            }),
        },
    }
}

async fn receive_events(
    intake: Result<&Intake, &str>,
    event: &[u8],
    context: Context,
) -> Result<Value, Unhandled> {
    let send = async |again| lambda::invoke_anew(&context.invoked_function_arn, again).await;
    resend::receive(intake, event, &context.request_id, &[lambda::MAX_ASYNC_BYTES], send).await
}

fn serve(
    function: Option<&Function>,
    handle: impl AsyncFn(&[u8], Context) -> Result<Value, Unhandled>,
) -> ExitCode {
    let service = service_fn(async |event: LambdaEvent<Box<RawValue>>| {
        let (payload, context) = event.into_parts();
        handle(payload.get().as_bytes(), context).await.map_err(diagnostic)
    });
    let served = process::serve_on_this_thread(async {
        // Until its first poll a process has a whole processor, and afterwards a share by its memory. So the first
        // TLS handshake belongs here (github.com/aws/aws-lambda-rust-runtime/issues/1101).
        if let Some(function) = function.filter(|_| !process::is_restarted()) {
            function.connect().await;
        }
        let events = lambda_runtime::Runtime::new(service).layer(TracingLayer::new());
        events.layer(MapResponseLayer::new(|()| after_response(function.is_some()))).run().await
    });
    match served {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: failed to start: {error}");
            ExitCode::FAILURE
        }
        Ok(Err(error)) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Stops a function that still runs, or gives a process that has not started another try: Lambda uses an instance again after
/// an error. The process restarts in place, because Lambda would report an exit as a crash, even after a response.
fn after_response(has_started: bool) {
    let failed = if has_started {
        process::has_runaway_function().then(process::restart)
    } else {
        deployment::secret::read_again()
    };
    if let Some(error) = failed {
        eprintln!("error: failed to restart: {error}");
        std::process::exit(1);
    }
}

/// The answer to Lambda about an event that was not handled.
fn diagnostic(unhandled: Unhandled) -> Diagnostic {
    Diagnostic { error_type: unhandled.error_type().to_owned(), error_message: unhandled.why }
}

/// The time until `deadline`, when Lambda ends the execution. `deadline` is in milliseconds since the epoch.
fn remaining(deadline: u64) -> Duration {
    let end = SystemTime::UNIX_EPOCH + Duration::from_millis(deadline);
    end.duration_since(SystemTime::now()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_that_is_over_is_none() {
        assert_eq!(remaining(0), Duration::ZERO);
        assert!(remaining(u64::from(u32::MAX) * 1_000) > Duration::from_secs(1));
    }
}
