//! Errors as responses.

use std::{error::Error, fmt::Display};

use http::{HeaderValue, StatusCode};
use jointlambda_runtime::{Fault, FollowError, RunError, SendError, StartError, error::chain};

use super::{Response, Unread, json};

/// Messages of serde quote the request.
const MAX_MESSAGE_BYTES: usize = 500;

pub(super) struct Refusal {
    status: StatusCode,
    message: String,
    header: Option<(&'static str, &'static str)>,
}

impl Refusal {
    pub(super) fn new(status: StatusCode, message: impl Display) -> Self {
        Refusal { status, message: message.to_string(), header: None }
    }

    pub(super) fn unauthorised(message: &str) -> Self {
        Refusal {
            header: Some(("www-authenticate", "Bearer")),
            ..Refusal::new(StatusCode::UNAUTHORIZED, message)
        }
    }

    pub(super) fn other_method(allowed: &'static str) -> Self {
        Refusal {
            header: Some(("allow", allowed)),
            ..Refusal::new(StatusCode::METHOD_NOT_ALLOWED, format!("this path takes {allowed}"))
        }
    }

    /// The cause names tables and hosts, so only the log gets it.
    pub(super) fn unavailable(cause: &(dyn Error + 'static)) -> Self {
        tracing::error!(why = chain(cause), "failed to serve a request");
        Refusal::try_again("the request may not have taken effect: send it again")
    }

    pub(super) fn empty_series() -> Self {
        Refusal::new(StatusCode::NOT_FOUND, "this series has no run: send it a message")
    }

    /// Sending the request again cannot help.
    fn damaged() -> Self {
        Refusal::new(
            StatusCode::CONFLICT,
            "the run with this key is damaged: the commands `cancel` and `purge` remove it",
        )
    }

    pub(super) fn try_again(message: &str) -> Self {
        Refusal {
            header: Some(("retry-after", "1")),
            ..Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message)
        }
    }

    pub(super) fn into_response(self) -> Response {
        let message = &self.message[..self.message.floor_char_boundary(MAX_MESSAGE_BYTES)];
        let mut response = json(self.status, &serde_json::json!({ "message": message }));
        if let Some((name, value)) = self.header {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }
}

impl From<Unread> for Refusal {
    fn from(unread: Unread) -> Self {
        Refusal { header: unread.header(), ..Refusal::new(unread.status(), unread) }
    }
}

impl From<StartError> for Refusal {
    fn from(error: StartError) -> Self {
        let status = match error {
            StartError::OtherInput { .. }
            | StartError::OtherDeployment { .. }
            | StartError::KeyOfSeries { .. } => StatusCode::CONFLICT,
            StartError::BadKey { .. } => StatusCode::NOT_FOUND,
            StartError::Fault(ref fault) if fault.is_damage() => return Refusal::damaged(),
            StartError::BadContext { .. } | StartError::Fault(Fault::Value { .. }) => {
                StatusCode::UNPROCESSABLE_ENTITY
            }
            _ => return Refusal::unavailable(&error),
        };
        Refusal::new(status, error)
    }
}

impl From<RunError> for Refusal {
    fn from(error: RunError) -> Self {
        match error {
            RunError::NoSuchRun(_) => Refusal::new(StatusCode::NOT_FOUND, "there is no run with this key"),
            RunError::Fault(fault) if fault.is_damage() => Refusal::damaged(),
            RunError::OtherDeployment(_) => Refusal::new(StatusCode::CONFLICT, error),
            _ => Refusal::unavailable(&error),
        }
    }
}

impl From<SendError> for Refusal {
    fn from(error: SendError) -> Self {
        let status = match error {
            SendError::NoSuchRun(_)
            | SendError::NoSuchTopic { .. }
            | SendError::BadId { .. }
            | SendError::BadSeries { .. } => StatusCode::NOT_FOUND,
            SendError::NoReplies(_) => StatusCode::BAD_REQUEST,
            SendError::NotStarted(error) => return error.into(),
            SendError::Closing => return Refusal::try_again(&error.to_string()),
            SendError::NoOpenRun(_) => {
                let why = "the series has no open run: to start one, the token needs `start`, and the workflow its `input`";
                return Refusal::new(StatusCode::CONFLICT, why);
            }
            SendError::Ended(_)
            | SendError::Closed
            | SendError::Full { .. }
            | SendError::OtherMessage
            | SendError::OtherType
            | SendError::NoReply(_)
            | SendError::OtherReply { .. }
            | SendError::ReplyTooLarge
            | SendError::Held { .. }
            | SendError::Purged
            | SendError::OtherDeployment(_) => StatusCode::CONFLICT,
            SendError::NotOfItsType { .. } => StatusCode::UNPROCESSABLE_ENTITY,
            SendError::Fault(ref fault) if fault.is_damage() => return Refusal::damaged(),
            SendError::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            _ => return Refusal::unavailable(&error),
        };
        Refusal::new(status, error)
    }
}

impl From<FollowError> for Refusal {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::NoSuchRun(_) | FollowError::NoSuchStream { .. } => {
                Refusal::new(StatusCode::NOT_FOUND, error)
            }
            FollowError::Fault(fault) if fault.is_damage() => Refusal::damaged(),
            _ => Refusal::unavailable(&error),
        }
    }
}
