//! Dead letters: events that a platform has given up on. It sends them to the sweeper, each with a record of
//! the reason.
//!
//! A function names the cause in the `errorType` of its response. A process that ends without a response counts as the function's
//! fault, unless several events share a process. An error without a code of the service counts as a fault of the infrastructure.
//!
//! The sweeper has no dead-letter queue. If a sweep itself fails, the run stays in the run index, and a later sweep finds it.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;

use jointlambda_providers::Provider;
use jointlambda_runtime::error::{Cause, GivenUp};

use crate::event::from_text;

const OF_THE_FUNCTION: &str = "jointlambda.function";
const OF_THE_CALL: &str = "jointlambda.call";
const OF_THE_SURROUNDINGS: &str = "jointlambda.surroundings";

/// The `errorType` with which a function reports a failure of this cause to the platform.
pub(crate) fn error_type(cause: Cause) -> &'static str {
    match cause {
        Cause::Function => OF_THE_FUNCTION,
        Cause::Call => OF_THE_CALL,
        _ => OF_THE_SURROUNDINGS,
    }
}

/// Reads why a platform gave up on an event, from the record that it sends to the sweeper. `None` for any
/// other event.
#[doc(hidden)]
pub fn read_given_up(event: &[u8]) -> Option<GivenUp> {
    let record = serde_json::from_slice::<Record<'_>>(event).ok()?;
    let (provider, _) = deployed(&record.context.function)?;
    from_text(record.payload.get().as_bytes())?;
    Some(given_up(&record, provider, false))
}

/// A platform's record of a given-up event, as it sends it to a destination on failure. Every other event of
/// a sweeper comes from a timer or wakes a wait.
#[derive(Deserialize)]
pub(crate) struct Record<'m> {
    #[serde(rename = "requestContext", borrow)]
    pub(crate) context: Context<'m>,
    #[serde(rename = "requestPayload", borrow)]
    pub(crate) payload: &'m RawValue,
    #[serde(rename = "responseContext", borrow, default)]
    answer: Option<Answer<'m>>,
    #[serde(rename = "responsePayload", borrow)]
    response: Option<&'m RawValue>,
}

#[derive(Deserialize)]
pub(crate) struct Context<'m> {
    #[serde(rename = "functionArn", borrow)]
    pub(crate) function: Cow<'m, str>,
    #[serde(borrow)]
    condition: Cow<'m, str>,
    #[serde(rename = "approximateInvokeCount")]
    attempts: Option<u32>,
}

#[derive(Default, Deserialize)]
pub(crate) struct Answer<'m> {
    #[serde(rename = "functionError", borrow, default)]
    error: Option<Cow<'m, str>>,
}

/// Reads the reason from a platform's record. `shares_processes` says whether one process may handle several
/// events at once.
pub(crate) fn given_up(record: &Record<'_>, provider: Provider, shares_processes: bool) -> GivenUp {
    let (service, give_ups) = (provider.row().function_service, &provider.row().give_ups);
    let said = record.response.and_then(said);
    let error = record.answer.as_ref().and_then(|answer| answer.error.as_deref());
    let error_type = said.as_ref().and_then(|said| said.error_type.as_deref());
    let condition = &*record.context.condition;
    let cause = match (condition, error, error_type) {
        // If the platform gave up for another reason in the end, the earlier errors of the function do not
        // count. If the provider documents no conditions, only that of an old event is used.
        (condition, ..)
            if condition == give_ups.too_old
                || give_ups.failed_each_time.is_some_and(|word| word != condition) =>
        {
            Cause::Surroundings
        }
        (_, _, Some(OF_THE_FUNCTION)) => Cause::Function,
        (_, _, Some(OF_THE_CALL)) => Cause::Call,
        (_, _, Some(OF_THE_SURROUNDINGS)) => Cause::Surroundings,
        // The process ended without an answer, or the platform ended it.
        (_, Some(error), error_type)
            if give_ups.is_end_of_process(error, error_type) && !shares_processes =>
        {
            Cause::Function
        }
        _ => {
            tracing::warn!(
                condition,
                error,
                error_type,
                "{service} dead-lettered an event with an error that is not known as the function's: the call stays open"
            );
            Cause::Surroundings
        }
    };
    let why = said.map(|said| said.message).unwrap_or_else(|| match error {
        Some(error) => format!("{service} gave up: {condition}, {error}"),
        None => format!("{service} gave up: {condition}"),
    });
    GivenUp { cause, why, attempts: record.context.attempts.unwrap_or(1) }
}

/// Reads the provider of a function and its deployed name from its ARN, without a qualifier.
pub(crate) fn deployed(arn: &str) -> Option<(Provider, &str)> {
    let split = |&provider: &Provider| Some((provider, arn.split_once(provider.row().before_function?)?.1));
    let (provider, name) = Provider::ALL.iter().find_map(split)?;
    Some((provider, name.split([':', '/']).next()?))
}

/// The last error of a function.
#[derive(Debug, Deserialize)]
struct FunctionError {
    #[serde(rename = "errorMessage")]
    message: String,
    #[serde(rename = "errorType", default)]
    error_type: Option<String>,
}

/// Reads the last error of a function, if it gave one: an object or, on Function Compute, an object as text.
fn said(response: &RawValue) -> Option<FunctionError> {
    let text: Cow<'_, str> = match serde_json::from_str::<String>(response.get()) {
        Ok(text) => text.into(),
        Err(_) => response.get().into(),
    };
    serde_json::from_str::<FunctionError>(&text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(arn: &str, payload: &str, response: &str) -> String {
        format!(
            r#"{{"version": "1.0", "timestamp": "2026-01-01T00:00:00.000Z",
            "requestContext": {{"requestId": "x", "functionArn": "{arn}",
                "condition": "RetriesExhausted", "approximateInvokeCount": 3}},
            "requestPayload": {payload},
            "responseContext": {{"statusCode": 200, "functionError": "Unhandled"}},
            "responsePayload": {response}}}"#
        )
    }

    #[test]
    fn a_record_of_failure_is_told_from_the_clock() {
        let lambda = (
            "arn:aws:lambda:us-east-1:1:function:w-1-f:$LATEST",
            r#"{"errorType": "jointlambda.call", "errorMessage": "f panicked: no"}"#,
        );
        let function_compute = (
            "acs:fc:cn-hongkong:1:functions/w-1-f",
            r#""{\"errorType\": \"jointlambda.call\", \"errorMessage\": \"f panicked: no\"}""#,
        );
        for (arn, response) in [lambda, function_compute] {
            let text = record(arn, r#""AQI=""#, response);
            let record: Record<'_> = serde_json::from_str(&text).expect("it is one");
            assert_eq!(deployed(&record.context.function).map(|(_, name)| name), Some("w-1-f"));
            assert_eq!(from_text(record.payload.get().as_bytes()).as_deref(), Some(&[1, 2][..]));
            let why = "f panicked: no".to_owned();
            assert_eq!(
                given_up(&record, Provider::AWS, true),
                GivenUp { cause: Cause::Call, why, attempts: 3 }
            );
        }
        for clock in
            [r#"{"source": "aws.events", "detail": {}}"#, r#"{"triggerName": "sweep", "payload": ""}"#]
        {
            assert!(serde_json::from_str::<Record<'_>>(clock).is_err());
        }
    }

    #[test]
    fn only_the_call_itself_is_to_blame_for_a_failure() {
        let arn = "arn:aws:lambda:us-east-1:1:function:w-1-f:$LATEST";
        let said = |error_type: &str| format!(r#"{{"errorType": "{error_type}", "errorMessage": "x"}}"#);
        let told_by = |provider, condition: &str, error: &str, response: &str, shares| {
            let text = record(arn, r#""AQI=""#, response)
                .replace("RetriesExhausted", condition)
                .replace(r#""Unhandled""#, error);
            let record: Record<'_> = serde_json::from_str(&text).expect("it is one");
            given_up(&record, provider, shares).cause
        };
        let told = |condition: &str, error: &str, response: &str, shares| {
            told_by(Provider::AWS, condition, error, response, shares)
        };
        let (exhausted, unhandled) = ("RetriesExhausted", r#""Unhandled""#);
        assert_eq!(told(exhausted, unhandled, &said("jointlambda.call"), false), Cause::Call);
        for error_type in
            ["jointlambda.function", "Runtime.ExitError", "Runtime.OutOfMemory", "Sandbox.Timedout"]
        {
            assert_eq!(told(exhausted, unhandled, &said(error_type), false), Cause::Function, "{error_type}");
            assert_eq!(told("EventAgeExceeded", unhandled, &said(error_type), false), Cause::Surroundings);
            assert_eq!(told("SomeOtherWord", unhandled, &said(error_type), false), Cause::Surroundings);
        }
        for error_type in ["jointlambda.surroundings", "Runtime.InvalidEntrypoint", "Extension.Crash"] {
            let cause = told(exhausted, unhandled, &said(error_type), false);
            assert_eq!(cause, Cause::Surroundings, "{error_type}");
        }
        assert_eq!(told(exhausted, "null", "null", false), Cause::Surroundings);
        // Function Compute documents no conditions, and here the function gave no answer of its own.
        let told = |error: &str, response: &str, shares| {
            told_by(Provider::ALIYUN, "SomeWord", error, response, shares)
        };
        let killed = r#""UnhandledInvocationError""#;
        assert_eq!(told(killed, "\"killed\"", false), Cause::Function);
        assert_eq!(told(killed, "\"\"", true), Cause::Surroundings);
        assert_eq!(told(r#""InitializationError""#, "\"\"", false), Cause::Surroundings);
    }

    #[test]
    fn a_response_that_is_no_error_says_nothing() {
        for response in ["null", "[]", "\"\"", "{}", "\"killed\""] {
            let raw: Box<RawValue> = serde_json::from_str(response).expect("it is JSON");
            assert!(said(&raw).is_none(), "{response}");
        }
    }
}
