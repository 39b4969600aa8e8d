//! Signatures of envelopes: they prove that the sender has the workflow's secret. Without them, anyone who
//! may invoke one function of a workflow could forge calls of its runs, and the ends of other runs.

use std::{
    fmt,
    str::FromStr,
    sync::{Arc, LazyLock},
};

use bytes::Bytes;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

use crate::wire::stamp::EventId;

/// The length of the signature after an envelope, in bytes.
pub(crate) const TAG: usize = 16;
/// The length of a secret, in hexadecimal digits.
const SECRET_DIGITS: usize = 64;
/// The entry in a list of secrets that stands for the time before the first secret.
const NONE: &str = "none";
/// The labels from which the keys of envelopes, tickets and tokens are derived.
const OF_ENVELOPES: &[u8] = b"jointlambda envelope";
const OF_TICKETS: &[u8] = b"jointlambda ticket";
const OF_TOKENS: &[u8] = b"jointlambda token";

/// Signs tickets if there is no secret. This key is public, so it proves nothing. But it reveals a ticket
/// that was truncated or changed.
static WITHOUT_SECRET: LazyLock<Hmac<Sha256>> =
    LazyLock::new(|| Hmac::new_from_slice(OF_TICKETS).expect("of any length"));

/// The secrets of a workflow, the same on all its clouds. Envelopes and tickets are signed with the first
/// secret, and accepted if any of the secrets signed them. So a secret can be replaced while runs are in
/// flight. Without a secret, events are not signed and all are accepted, and anyone can make tickets.
/// The entry `none` after a secret still accepts those events and tickets, for the runs that began without a secret.
///
/// The stored calls of a batch are signed too, so even someone who may write to the tables cannot forge them.
///
/// ```
/// use jointlambda_runtime::keys::Keys;
///
/// let keys: Keys = ["new", "old"].map(|name| Keys::secret_from(name.as_bytes())).join(",").parse()?;
/// assert_eq!(format!("{keys:?}"), "2 secrets");
/// # Ok::<(), jointlambda_runtime::keys::NoSecret>(())
/// ```
#[derive(Clone, Default)]
pub struct Keys {
    secrets: Arc<[Derived]>,
    /// Whether the list has the entry [`NONE`].
    lists_none: bool,
}

/// The keys derived from one secret.
#[derive(Clone)]
struct Derived {
    envelopes: Hmac<Sha256>,
    tickets: Hmac<Sha256>,
    tokens: Hmac<Sha256>,
}

/// The text is not a list of secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a secret has {SECRET_DIGITS} hexadecimal digits, and a `,` is between two: `cargo jointlambda key new` makes one"
)]
pub struct NoSecret;

impl Keys {
    /// Derives a secret from some bytes. They must be impossible to guess.
    pub fn secret_from(bytes: &[u8]) -> String {
        use sha2::Digest as _;
        Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// How many secrets there are. The entry `none` counts as one.
    pub fn len(&self) -> usize {
        self.secrets.len() + usize::from(self.lists_none)
    }

    /// Whether there is no secret.
    pub fn is_empty(&self) -> bool {
        self.secrets.is_empty()
    }

    /// Whether events and tickets that no secret has signed are valid.
    pub(crate) fn accepts_unsigned(&self) -> bool {
        self.lists_none || self.is_empty()
    }

    /// The same secrets, without the entry `none`.
    #[doc(hidden)]
    #[must_use]
    pub fn without_none(self) -> Self {
        Keys { lists_none: false, ..self }
    }

    /// Each secret alone.
    pub(crate) fn each(&self) -> impl Iterator<Item = Keys> {
        self.secrets.iter().map(|key| Keys { secrets: [key.clone()].into(), lists_none: false })
    }

    /// Signs an envelope for a function. Empty without a secret.
    pub(crate) fn proof(&self, function: &str, envelope: &[u8]) -> Bytes {
        let Some(key) = self.secrets.first() else { return Bytes::new() };
        Bytes::copy_from_slice(&of(&key.envelopes, function, envelope).finalize().into_bytes()[..TAG])
    }

    /// Whether `proof` is a valid signature of an envelope for a function. Without a secret, everything is
    /// valid.
    pub(crate) fn accept(&self, function: &str, envelope: &[u8], proof: &[u8]) -> bool {
        self.accepts_unsigned() || self.is_signed(function, envelope, proof)
    }

    fn is_signed(&self, function: &str, envelope: &[u8], proof: &[u8]) -> bool {
        let is_by = |key: &Derived| {
            proof.len() == TAG && of(&key.envelopes, function, envelope).verify_truncated_left(proof).is_ok()
        };
        self.secrets.iter().any(is_by)
    }

    /// Signs the content of a ticket, and appends the signature.
    pub(crate) fn seal_ticket(&self, claims: &[u8]) -> Vec<u8> {
        sealed(self.secrets.first().map_or(&*WITHOUT_SECRET, |key| &key.tickets), claims)
    }

    /// The content of a ticket, without its signature. `None` if the signature is not valid.
    pub(crate) fn open_ticket<'t>(&self, ticket: &'t [u8]) -> Option<&'t [u8]> {
        let public = self.accepts_unsigned().then(|| &*WITHOUT_SECRET);
        self.secrets.iter().map(|key| &key.tickets).chain(public).find_map(|key| opened(key, ticket))
    }

    /// Like a ticket, but there is no token without a secret.
    pub(super) fn seal_token(&self, scope: &[u8]) -> Option<Vec<u8>> {
        Some(sealed(&self.secrets.first()?.tokens, scope))
    }

    pub(super) fn open_token<'t>(&self, token: &'t [u8]) -> Option<&'t [u8]> {
        self.secrets.iter().find_map(|key| opened(&key.tokens, token))
    }

    /// Signs an envelope, and appends the signature.
    pub(crate) fn seal(&self, function: &str, envelope: Bytes) -> Bytes {
        match self.proof(function, &envelope) {
            proof if proof.is_empty() => envelope,
            proof => [envelope, proof].concat().into(),
        }
    }

    /// The envelope without its signature. `None` if the signature is not valid.
    pub(crate) fn open(&self, function: &str, wire: &Bytes) -> Option<Bytes> {
        let length = wire.len().saturating_sub(TAG);
        if self.is_signed(function, &wire[..length], &wire[length..]) {
            return Some(wire.slice(..length));
        }
        self.accepts_unsigned().then(|| wire.clone())
    }
}

/// The name for which members of a function's batches are signed. They are in a row, which more people may be
/// able to read than an event. So a stolen member must not be valid as an event of the function.
pub(crate) fn as_member(function: &str) -> String {
    format!("{function}, in a batch")
}

fn sealed(key: &Hmac<Sha256>, claims: &[u8]) -> Vec<u8> {
    [claims, &key.clone().chain_update(claims).finalize().into_bytes()[..TAG]].concat()
}

fn opened<'s>(key: &Hmac<Sha256>, sealed: &'s [u8]) -> Option<&'s [u8]> {
    let (claims, proof) = sealed.split_at_checked(sealed.len().checked_sub(TAG)?)?;
    key.clone().chain_update(claims).verify_truncated_left(proof).is_ok().then_some(claims)
}

/// Signs everything except the event id. So the same envelope can be sent as another event, but not to
/// another function.
fn of(key: &Hmac<Sha256>, function: &str, envelope: &[u8]) -> Hmac<Sha256> {
    let mut proof = key.clone();
    proof.update(&(function.len() as u32).to_be_bytes());
    proof.update(function.as_bytes());
    let (version, rest) = envelope.split_at(envelope.len().min(1));
    proof.update(version);
    proof.update(rest.get(size_of::<EventId>()..).unwrap_or_default());
    proof
}

impl FromStr for Keys {
    type Err = NoSecret;

    fn from_str(text: &str) -> Result<Self, NoSecret> {
        let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        let (none, secrets): (Vec<_>, Vec<_>) = entries.partition(|entry| *entry == NONE);
        let lists_none = !none.is_empty();
        if lists_none && secrets.is_empty() {
            return Err(NoSecret);
        }

        let key = |secret: &str| {
            let digits = secret.len() == SECRET_DIGITS && secret.bytes().all(|byte| byte.is_ascii_hexdigit());
            if !digits {
                return Err(NoSecret);
            }
            let secret = Hmac::<Sha256>::new_from_slice(secret.to_ascii_lowercase().as_bytes());
            let secret = secret.expect("of any length");
            let derived = |of| {
                let key = secret.clone().chain_update(of).finalize().into_bytes();
                Hmac::new_from_slice(&key).expect("of any length")
            };
            Ok(Derived {
                envelopes: derived(OF_ENVELOPES),
                tickets: derived(OF_TICKETS),
                tokens: derived(OF_TOKENS),
            })
        };
        Ok(Keys { secrets: secrets.into_iter().map(key).collect::<Result<_, _>>()?, lists_none })
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} secrets", self.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(names: &[&str]) -> Keys {
        names
            .iter()
            .map(|name| Keys::secret_from(name.as_bytes()))
            .collect::<Vec<_>>()
            .join(",")
            .parse()
            .unwrap()
    }

    #[test]
    fn only_what_was_sealed_with_a_known_secret_is_taken() {
        let envelope = Bytes::from_static(b"\x03EVNTa body");
        let sealed = keys(&["new", "old"]).seal("f", envelope.clone());
        assert_eq!(sealed.len(), envelope.len() + TAG);
        for (known, takes) in [(&["new"][..], true), (&["x", "new"], true), (&["old"], false)] {
            assert_eq!(keys(known).open("f", &sealed), takes.then(|| envelope.clone()), "{known:?}");
        }
        assert_eq!(keys(&["new"]).open("g", &sealed), None, "it is for another function");
        for at in 0..sealed.len() {
            let mut changed = sealed.to_vec();
            changed[at] ^= 1;
            // The event id changes each time that the envelope is sent.
            assert_eq!(
                keys(&["new"]).open("f", &changed.into()).is_some(),
                (1..5).contains(&at),
                "byte {at}"
            );
        }
        for length in 0..TAG + 5 {
            assert_eq!(keys(&["new"]).open("f", &sealed.slice(..length)), None);
        }
    }

    #[test]
    fn a_ticket_is_no_envelope_and_cannot_be_changed() {
        let ticket = keys(&["new", "old"]).seal_ticket(b"claims");
        assert_eq!(keys(&["x", "new"]).open_ticket(&ticket), Some(&b"claims"[..]));
        for others in [&["old"][..], &[]] {
            assert_eq!(keys(others).open_ticket(&ticket), None, "{others:?}");
        }
        assert_eq!(keys(&["new"]).open("f", &ticket.clone().into()), None);
        for known in [keys(&["new"]), Keys::default()] {
            let ticket = known.seal_ticket(b"claims");
            assert_eq!(known.open_ticket(&ticket), Some(&b"claims"[..]), "{known:?}");
            for at in 0..ticket.len() {
                let mut changed = ticket.clone();
                changed[at] ^= 1;
                assert_eq!(known.open_ticket(&changed), None, "{known:?}, byte {at}");
                assert_eq!(known.open_ticket(&ticket[..at]), None, "{known:?}, {at} bytes");
            }
        }
    }

    /// While one secret replaces another, a signature is accepted wherever its secret is known. Another stage
    /// accepts none of them.
    #[test]
    fn tickets_and_envelopes_are_taken_alike_while_a_secret_is_replaced() {
        let envelope = Bytes::from_static(b"\x03EVNTa body");
        for signer in [&["old"][..], &["old", "new"], &["new", "old"], &["new"]] {
            let (ticket, wire) =
                (keys(signer).seal_ticket(b"claims"), keys(signer).seal("f", envelope.clone()));
            for known in [&["old"][..], &["old", "new"], &["new", "old"], &["new"], &["stage"]] {
                let takes = known.contains(&signer[0]);
                assert_eq!(keys(known).open_ticket(&ticket).is_some(), takes, "{signer:?}, {known:?}");
                assert_eq!(keys(known).open("f", &wire).is_some(), takes, "{signer:?}, {known:?}");
            }
        }
    }

    #[test]
    fn without_a_secret_nothing_is_sealed() {
        let envelope = Bytes::from_static(b"\x03EVNTa body");
        assert_eq!(Keys::default().seal("f", envelope.clone()), envelope);
        assert_eq!(Keys::default().open("f", &envelope), Some(envelope));
    }

    #[test]
    fn a_secret_is_whole_and_never_shown() {
        for text in ["abc", "none", &"g".repeat(64), &"a".repeat(63)] {
            assert_eq!(text.parse::<Keys>().unwrap_err(), NoSecret);
        }
        assert!("".parse::<Keys>().unwrap().is_empty());
        assert_eq!(format!("{:?}", keys(&["a"])), "1 secrets");
    }
}
