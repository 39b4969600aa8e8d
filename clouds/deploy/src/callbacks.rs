//! The public address of a workflow: everyone with a ticket can send `POST /TICKET` with an answer in JSON.
//! It exists only if the workflow asks for it. Its function does nothing else, so no request can pass for an
//! event of the workflow.
//!
//! The function has the newest binary, and accepts the tickets of all versions. If the binary lacks the type of a signal or the
//! table of its run, the sweeper of the ticket's own version takes the signal.
//!
//! A caller learns only whether the answer was accepted. A ticket is a secret, so paths are never logged.
//!
//! On AWS a function URL leads here, and on Alibaba Cloud an HTTP trigger. No emulator shows whether the permissions of a
//! function URL are right, or what Alibaba Cloud's own domain adds to a response. That domain is meant for tests, and makes
//! browsers download the responses. A user's own domain in front of the trigger does not.

use bytes::Bytes;
use http_body_util::Full;
use jointlambda_runtime::{
    SignalError, Ticket, backend::Backend, client::Client, error::chain, runtime::Options,
    untyped::AnyWorkflow,
};

use serde::{Deserialize, Serialize};

use crate::{
    CloudSettings, Names, SWEEPER,
    http::{Content, Unread},
    reach::{Ask, NoResponse},
};

/// The longest answer, in bytes. A row holds less; the client then says how much.
pub const LONGEST: usize = 128 * 1024;

/// Headers of every reply: it is plain text, must not be cached, and is for no other site.
pub const HEADERS: [(&str, &str); 5] = [
    ("content-type", "text/plain; charset=utf-8"),
    ("cache-control", "no-store"),
    ("content-security-policy", "default-src 'none'; frame-ancestors 'none'"),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
];

/// A reply: an HTTP status and one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The status.
    pub status: u16,
    /// The line, with its line end.
    pub line: String,
    /// The header that the status needs.
    header: Option<(&'static str, &'static str)>,
}

impl Reply {
    /// All headers of the response.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
        HEADERS.into_iter().chain(self.header)
    }

    /// The reply to a request that may succeed later.
    pub fn unavailable() -> Self {
        Reply { header: Some(("retry-after", "1")), ..Reply::new(503, "signal not accepted: try again") }
    }

    fn new(status: u16, text: &str) -> Self {
        let one_line = text.chars().map(|c| if c.is_control() { ' ' } else { c });
        Reply { status, line: one_line.chain(['\n']).collect(), header: None }
    }
}

/// Accepts answers for the runs of a workflow.
pub struct Callbacks {
    client: Client,
    other_versions: Option<OtherVersions>,
}

/// What it takes to invoke the sweepers of the workflow's other versions, on this cloud.
pub(crate) struct OtherVersions {
    pub(crate) workflow: &'static str,
    pub(crate) cloud: CloudSettings,
    pub(crate) names: Names,
    pub(crate) ask: Ask,
}

/// The event that passes a signal to a sweeper. The ticket is its only proof, as at the public URL.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PassedSignal {
    ticket: Ticket,
    signal: String,
}

/// The sweeper's response to a [`PassedSignal`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PassedReply {
    status: u16,
    line: String,
}

impl PassedSignal {
    pub(crate) async fn deliver(&self, client: &Client) -> PassedReply {
        let Reply { status, line, .. } = said(client.signal_json(&self.ticket, &self.signal).await);
        PassedReply { status, line }
    }
}

impl Callbacks {
    /// Accepts answers for runs of a workflow on these clouds.
    pub fn of(workflow: AnyWorkflow, clouds: Vec<Backend>, options: Options) -> Self {
        // Anyone can reach this endpoint, so it never accepts a ticket that anyone could make.
        let keys = options.keys.clone().without_none();
        Callbacks { client: Client::of(workflow, clouds, options.keys(keys)), other_versions: None }
    }

    pub(crate) fn passing_to(self, other_versions: Option<OtherVersions>) -> Self {
        Callbacks { other_versions, ..self }
    }

    /// Whether the ticket in a path is of a run of this very deployment.
    pub async fn is_own(&self, path: &str) -> bool {
        let ticket = path.trim_start_matches('/').parse::<Ticket>().ok();
        let Some(run) = ticket.and_then(|ticket| self.client.run_of(&ticket).ok()) else { return false };
        self.client.summary(&run).await.is_ok_and(|run| !run.is_of_another_version)
    }

    /// Refuses a request that no body can make right. So a client without a ticket cannot make the process read one.
    ///
    /// # Errors
    /// It has another method, or no ticket of this workflow.
    pub fn admit(&self, method: &str, path: &str) -> Result<Ticket, Reply> {
        if method != "POST" {
            return Err(Reply {
                header: Some(("allow", "POST")),
                ..Reply::new(405, "post the signal as JSON")
            });
        }
        let ticket = path.trim_start_matches('/').parse().ok();
        ticket.filter(|ticket| self.client.run_of(ticket).is_ok()).ok_or_else(no_ticket)
    }

    /// Sends the signal in a body.
    pub async fn signal(&self, ticket: &Ticket, content: &Content) -> Reply {
        let Ok(json) = jointlambda_encoding::decode(content.bytes()) else {
            return Reply::new(400, "a signal must be JSON in UTF-8");
        };

        let signalled = self.client.signal_json(ticket, &json).await;
        if matches!(signalled, Err(SignalError::OtherType | SignalError::NoSuchRun))
            && let Some(reply) = self.pass_on(ticket, &json).await
        {
            return reply;
        }
        said(signalled)
    }

    /// Passes a signal to the version that has made its ticket. `None` if that is this version, or if it takes no signals.
    async fn pass_on(&self, ticket: &Ticket, json: &str) -> Option<Reply> {
        let OtherVersions { workflow, cloud, names, ask } = self.other_versions.as_ref()?;
        let names = names.of_other(workflow, self.client.other_maker_of(ticket)?);
        let event = PassedSignal { ticket: ticket.clone(), signal: json.to_owned() };
        let event = serde_json::to_string(&event).expect("strings are JSON");

        match ask(cloud.clone(), names, SWEEPER, event).await {
            Ok(response) => match serde_json::from_str(&response).ok()? {
                PassedReply { status: 503, .. } => Some(Reply::unavailable()),
                PassedReply { status, line } => Some(Reply::new(status, line.trim_end())),
            },
            // The version was pruned.
            Err(NoResponse::Failed(_)) => None,
            Err(NoResponse::NotInvoked(why)) => {
                tracing::error!(why, "failed to pass a signal to the version of its ticket");
                Some(Reply::unavailable())
            }
        }
    }

    /// Answers a request whose body was read. `None` stands for one that is too large.
    pub async fn answer(&self, method: &str, path: &str, encoding: &[u8], body: Option<Bytes>) -> Reply {
        let answered = async {
            let ticket = self.admit(method, path)?;
            let content =
                Content::read(Full::new(body.ok_or(Unread::TooLarge(LONGEST))?), encoding, LONGEST).await?;
            Ok(self.signal(&ticket, &content).await)
        };
        answered.await.unwrap_or_else(|refusal| refusal)
    }
}

impl From<Unread> for Reply {
    fn from(unread: Unread) -> Self {
        match unread {
            Unread::TooLarge(limit) => Reply::new(400, &format!("a signal has at most {limit} bytes")),
            _ => {
                Reply { header: unread.header(), ..Reply::new(unread.status().as_u16(), &unread.to_string()) }
            }
        }
    }
}

fn no_ticket() -> Reply {
    Reply::new(404, "there is no such ticket: it may have been cut off")
}

/// The reply to a caller whose answer was accepted or refused.
fn said(signalled: Result<(), SignalError>) -> Reply {
    match signalled {
        Ok(()) => Reply::new(200, "signal accepted"),
        Err(SignalError::NoTicket(_)) => no_ticket(),
        Err(
            error
            @ (SignalError::OtherType | SignalError::NotOfItsType { .. } | SignalError::TooLarge { .. }),
        ) => Reply::new(400, &error.to_string()),
        Err(SignalError::Answered) => {
            Reply::new(409, "this ticket already has another signal, and the first one counts")
        }
        Err(SignalError::NoSuchRun | SignalError::Ended(_) | SignalError::TooLate) => {
            Reply::new(410, "the signal comes too late: nothing waits for it any more")
        }
        Err(error) => {
            tracing::error!(why = chain(&error), "failed to accept a signal");
            Reply::unavailable()
        }
    }
}

#[cfg(test)]
mod tests {
    use jointlambda_runtime::{Status, error::Fault};

    use super::*;

    #[test]
    fn each_answer_has_its_status_and_one_line() {
        let broken = Fault::Poison("the row incarnation/t/1 is broken".to_owned());
        for (signalled, status) in [
            (Ok(()), 200),
            (Err(SignalError::NotOfItsType { why: "no\nboolean".to_owned() }), 400),
            (Err(SignalError::Answered), 409),
            (Err(SignalError::Ended(Status::Cancelled)), 410),
            (Err(SignalError::NoSuchRun), 410),
            (Err(SignalError::Fault(broken)), 503),
        ] {
            let said = said(signalled);
            assert_eq!((said.status, said.line.matches('\n').count()), (status, 1), "{said:?}");
            assert!(said.line.ends_with('\n') && !said.line.contains("incarnation"), "{said:?}");
        }
    }
}
