//! Tickets: texts with which someone outside can answer what a workflow waits for.

use std::{fmt, str::FromStr, sync::OnceLock};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use jointlambda_providers::deployed::PUBLIC_URL;
use serde::{Deserialize, Serialize};

use crate::{
    codec,
    error::Error,
    id::{DeploymentId, RunId, TicketId},
    time::Timestamp,
    wire::keys::Keys,
};

/// The maximum length of a ticket's text, in bytes. Tickets are untrusted input.
const LONGEST: usize = 512;

/// Set in a deployed process: the URL that accepts its workflow's signals, if it was told one.
static URL_FOR_SIGNALS: OnceLock<Option<String>> = OnceLock::new();
/// What stands for that URL in tests and on embedded clouds. No resolver knows this host (RFC 2606).
const PLACEHOLDER: &str = "https://jointlambda.invalid";

/// Identifies one answer that a run waits for. It is text for an e-mail or a URL: letters, digits, `-` and
/// `_`. If the workflow has a secret, the ticket is signed with it. Anyone who has the ticket can answer,
/// once.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Ticket(String);

/// The text is not a [`Ticket`] of this workflow: it was truncated or changed, or signed with another secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not a ticket of the workflow: it was cut off or changed, or signed with another secret")]
pub struct NoTicket;

/// The content of a ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claims {
    /// The deployment whose code continues with the answer.
    pub(crate) deployment: DeploymentId,
    pub(crate) run: RunId,
    /// When the run was started. This identifies its incarnation.
    pub(crate) started_at: Timestamp,
    /// The wait in that run.
    pub(crate) id: TicketId,
    /// The index of the answer among those of the wait.
    pub(crate) slot: u32,
    /// How many answers the wait has.
    pub(crate) of: u32,
    /// Identifies the type of the answer.
    pub(crate) shape: u32,
}

impl Ticket {
    pub(crate) fn new(claims: &Claims, keys: &Keys) -> Self {
        Ticket(BASE64_URL_SAFE_NO_PAD.encode(keys.seal_ticket(&codec::pack(claims))))
    }

    /// The content of the ticket, if one of these keys signed it.
    pub(crate) fn claims(&self, keys: &Keys) -> Result<Claims, NoTicket> {
        let bytes = (self.0.len() <= LONGEST).then(|| BASE64_URL_SAFE_NO_PAD.decode(&self.0).ok()).flatten();
        let bytes = bytes.ok_or(NoTicket)?;
        let claims = keys.open_ticket(&bytes).ok_or(NoTicket)?;
        codec::unpack(claims, "a ticket").map_err(|_| NoTicket)
    }

    /// The ticket as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The public URL to which anyone can post this ticket's signal as JSON, for a link in a mail or for a webhook. The URL
    /// outlasts releases. Call this in a `#[function]` of the workflow that has made the ticket, because each workflow has
    /// its own URL.
    ///
    /// Tests and embedded clouds have no such endpoint, and get `https://jointlambda.invalid/TICKET`.
    ///
    /// # Errors
    /// The workflow is deployed without `callbacks = public`, or this process was not told the URL.
    pub fn url(&self) -> Result<String, Error> {
        let base = URL_FOR_SIGNALS.get().map_or(Some(PLACEHOLDER), Option::as_deref).ok_or_else(|| {
            Error::new(format!(
                "this process knows no public URL for signals: write `#[workflow(callbacks = public)]`. Workers need the URL \
                 in {PUBLIC_URL}, and functions of another provider than the home's in Terraform's variable `public_urls`"
            ))
        })?;
        Ok(format!("{}/{self}", base.trim_end_matches('/')))
    }

    /// Tells [`url`](Self::url) that this process is deployed, and where its signals are accepted. The first call counts.
    #[doc(hidden)]
    pub fn accept_at(url: Option<String>) {
        URL_FOR_SIGNALS.get_or_init(|| url);
    }
}

impl FromStr for Ticket {
    type Err = NoTicket;

    /// Checks only the form. Using the ticket shows whether it belongs to the workflow.
    fn from_str(text: &str) -> Result<Self, NoTicket> {
        let text = text.trim();
        let is_text = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        if text.is_empty() || text.len() > LONGEST || !text.bytes().all(is_text) {
            return Err(NoTicket);
        }
        Ok(Ticket(text.to_owned()))
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Ticket {
    /// Hides the ticket itself, because it is a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ticket({} bytes)", self.0.len())
    }
}

/// Reads any bytes as the text of a ticket, and as the signed content of one. Returns whether the content is
/// valid.
#[cfg(feature = "testing")]
pub(crate) fn is_said(bytes: &[u8]) -> bool {
    let keys = Keys::default();
    _ = std::str::from_utf8(bytes).map(|text| text.parse::<Ticket>().and_then(|ticket| ticket.claims(&keys)));
    Ticket(BASE64_URL_SAFE_NO_PAD.encode(keys.seal_ticket(bytes))).claims(&keys).is_ok()
}

/// The content of a valid ticket.
#[cfg(any(test, feature = "testing"))]
pub(crate) fn claims() -> Claims {
    let run = RunId::derive("w", "k");
    Claims { deployment: DeploymentId(7), run, started_at: 5, id: TicketId(9), slot: 2, of: 4, shape: 3 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_comes_back_from_its_text() {
        let keys: Keys = Keys::secret_from(b"one").parse().unwrap();
        let ticket = Ticket::new(&claims(), &keys);
        let read: Ticket = format!(" {ticket}\n").parse().unwrap();
        assert_eq!(read.claims(&keys), Ok(claims()));
        assert!(ticket.as_str().len() < 120, "{ticket}");
        assert!(!format!("{ticket:?}").contains(ticket.as_str()));
    }

    #[test]
    fn a_text_that_was_changed_or_cut_is_no_ticket() {
        let keys: Keys = Keys::secret_from(b"one").parse().unwrap();
        let text = Ticket::new(&claims(), &keys).to_string();
        for end in 0..text.len() {
            let cut = text[..end].parse::<Ticket>().and_then(|ticket| ticket.claims(&keys));
            assert_eq!(cut, Err(NoTicket), "{end}");
        }
        let other: Keys = Keys::secret_from(b"other").parse().unwrap();
        assert_eq!(text.parse::<Ticket>().unwrap().claims(&other), Err(NoTicket));
        for text in ["", "a b", "é", &"a".repeat(LONGEST + 1)] {
            assert_eq!(text.parse::<Ticket>(), Err(NoTicket), "{text}");
        }
    }
}
