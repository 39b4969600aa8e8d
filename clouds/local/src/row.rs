//! The pure state transitions of a row, shared by the store in memory and the one on disk.
//!
//! A transition sees only the row's head (its sizes and counts), so neither store has to load a row to change
//! it.

use jointlambda_providers::Provider;
use jointlambda_runtime::{
    backend::{Arrival, ArrivalMode, Check, Look, NewRow, StoreError, Timestamp},
    id::RowKey,
};

/// The bytes that a filled slot adds to a row besides its value, for the slot's number.
pub const SLOT_BYTES: usize = 8;
/// The bytes that the number of an arrival adds to that.
pub const NUMBER_BYTES: usize = 6;

/// The size of a row by the provider's rules: the key, the body, and each slot's value and number.
pub fn row_bytes(key: &RowKey, body_bytes: usize, slot_bytes: impl IntoIterator<Item = usize>) -> usize {
    let slots: usize = slot_bytes.into_iter().map(|bytes| bytes + SLOT_BYTES).sum();
    key.as_str().len() + body_bytes + slots
}

/// The part of a row that a transition reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) has_body: bool,
    pub(super) filled: u32,
    /// How many slots were filled by an arrival that was `ok`.
    pub(super) ok: u32,
    /// The size of the whole row.
    pub(super) bytes: usize,
    pub(super) check: Option<Check>,
    pub(super) looked_at: Option<Timestamp>,
    pub(super) inc: Option<Timestamp>,
    pub(super) expires_at: Timestamp,
}

/// The result of `create`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Creation {
    /// Write this new head together with the body; the slots stay.
    Written(Head),
    /// Write this new head and the body in place of everything that was there; the slots go.
    Replaced(Head),
    /// The row already has a body, and stays as it is.
    Kept,
}

/// The result of `arrive`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arriving {
    /// Write this new head, and the slot's value unless the slot is filled.
    Written(Head),
    /// The row is closed to the arrival.
    Closed,
    /// No row of that incarnation exists.
    Gone,
}

impl Head {
    fn empty(key: &RowKey) -> Self {
        let bytes = row_bytes(key, 0, []);
        Head {
            has_body: false,
            filled: 0,
            ok: 0,
            bytes,
            check: None,
            looked_at: None,
            inc: None,
            expires_at: 0,
        }
    }

    /// Whether `postpone` changes the row.
    pub(super) fn is_to_move(&self, look: Look) -> bool {
        self.check.is_some() && (look.inc.is_none() || self.inc == look.inc)
    }

    /// `postpone`: the new head of a row that moves in the run index.
    pub(super) fn postponed(self, look: Look) -> Self {
        Head { check: Some(look.next), looked_at: Some(look.looked_at), ..self }
    }

    /// Whether the row has expired. As in DynamoDB, an expiry time of 0 means never.
    pub(super) fn expired(&self, now: Timestamp) -> bool {
        self.expires_at != 0 && self.expires_at <= now
    }
}

/// `create`. `found` must not have expired.
pub(super) fn create(
    provider: Provider,
    key: &RowKey,
    found: Option<&Head>,
    row: &NewRow,
) -> Result<Creation, StoreError> {
    let (before, replaces) = match (found, row.run) {
        (Some(head), Some(run)) if !head.has_body || head.expires_at < run.expired_before => {
            (Head::empty(key), true)
        }
        (Some(head), _) if head.has_body => return Ok(Creation::Kept),
        (Some(head), _) => (*head, false),
        (None, _) => (Head::empty(key), false),
    };
    let after = Head {
        has_body: true,
        bytes: before.bytes + row.body.len(),
        check: row.check,
        inc: row.run.map(|run| run.inc),
        expires_at: before.expires_at.max(row.expires_at),
        ..before
    };
    check_size(provider, after.bytes)?;
    Ok(if replaces { Creation::Replaced(after) } else { Creation::Written(after) })
}

/// `arrive`. `found` must not have expired. `slot_taken` says whether one of the slots is filled.
pub(super) fn arrive(
    provider: Provider,
    key: &RowKey,
    found: Option<&Head>,
    slot_taken: bool,
    arrival: &Arrival,
) -> Result<Arriving, StoreError> {
    if arrival.incarnation().is_some() && found.is_none_or(|head| head.inc != arrival.incarnation()) {
        return Ok(Arriving::Gone);
    }
    let mut head = match found {
        Some(head) => *head,
        None => Head { expires_at: arrival.expires_at, ..Head::empty(key) },
    };
    if !slot_taken && arrival.mode == ArrivalMode::IfOpen && (head.has_body || head.filled >= arrival.of) {
        return Ok(Arriving::Closed);
    }
    if !slot_taken {
        for (_, value) in arrival.slots() {
            head.filled += 1;
            head.ok += u32::from(arrival.ok);
            head.bytes += value.len() + SLOT_BYTES;
        }
        if keeps_number(provider, arrival) {
            head.bytes += NUMBER_BYTES;
        }
        check_size(provider, head.bytes)?;
    }
    if head.filled >= arrival.of {
        head.check = None;
    }
    Ok(Arriving::Written(head))
}

/// Whether a store of this provider keeps an arrival's number with its slot. DynamoDB's update computes the
/// number in the same step; TableStore's cannot.
pub(super) fn keeps_number(provider: Provider, arrival: &Arrival) -> bool {
    arrival.mode == ArrivalMode::Numbered && provider.row().numbers_arrivals
}

/// Whether an arrival that completes a row gets the whole row as its answer. DynamoDB's update returns it
/// free of charge; TableStore's returns only counters.
pub(super) fn returned_when_enough(provider: Provider) -> bool {
    provider.row().returns_rows
}

fn check_size(provider: Provider, bytes: usize) -> Result<(), StoreError> {
    let limit = provider.limits().row_bytes;
    if bytes > limit {
        return Err(StoreError::TooLarge { what: "row".into(), bytes, limit });
    }
    Ok(())
}
