//! The three stores: plain tables, which know nothing of seals or epochs.

use super::{
    EPOCHS,
    history::{Row, Slot},
};

/// The number of stores, and of their pairs.
pub(super) const PAIRS: u8 = 3;
/// The lone caller may move the row twice.
pub(super) const ALL_EPOCHS: usize = EPOCHS + 2 * PAIRS as usize;

/// The head and the tail of an epoch.
pub(super) fn pair(epoch: usize) -> [u8; 2] {
    [[0, 1], [1, 2], [0, 2]][epoch % 3]
}

/// A stored body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Body {
    /// The row's body in epoch 0, or the base of a later one.
    Row(Row),
    Seal,
    /// A seal that says that the row is empty.
    Erased,
}

/// A request to one store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Command {
    Get,
    /// Also replaces a copy that expires before `replaces`.
    Create {
        body: Body,
        expires: u8,
        replaces: u8,
    },
    /// A fenced arrival is refused if there is a stored body. `run` is the incarnation that it needs.
    Fill {
        slot: u8,
        content: Slot,
        fenced: bool,
        run: Option<u8>,
    },
    /// Fills the slot that seals a copy with a body.
    Seal {
        expires: u8,
    },
    Delete,
}

/// A command for the head (0) or the tail (1) of an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Message {
    pub(super) epoch: usize,
    pub(super) side: usize,
    pub(super) command: Command,
}

impl Message {
    pub(super) fn store(&self) -> u8 {
        pair(self.epoch)[self.side]
    }
}

/// A copy as a caller reads it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Replica {
    pub(super) is_sealed: bool,
    pub(super) body: Option<Body>,
    pub(super) row: Row,
    pub(super) expires: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Stored {
    body: Option<Body>,
    slots: [Option<Slot>; 2],
    has_seal: bool,
    is_listed: bool,
    expires: u8,
}

impl Stored {
    fn read(&self, epoch: usize) -> Replica {
        let Stored { body, expires, .. } = *self;
        let mut row = match body {
            Some(Body::Row(row)) => row,
            Some(Body::Erased) => Row { expires, ..Row::default() },
            _ => Row::default(),
        };
        if body != Some(Body::Erased) && (epoch == 0 || row.expires > 0) && self.slots != [None; 2] {
            row = Row { slots: [0, 1].map(|slot| row.slots[slot].or(self.slots[slot])), expires, ..row };
        }
        Replica {
            is_sealed: self.has_seal || matches!(body, Some(Body::Seal | Body::Erased)),
            body,
            row,
            expires,
        }
    }
}

/// The head and the tail of each epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Stores([[Stored; 2]; ALL_EPOCHS]);

impl Stores {
    /// Returns whether the command changed the copy, and the copy afterwards.
    pub(super) fn handle(&mut self, Message { epoch, side, command }: Message) -> (bool, Replica) {
        let stored = &mut self.0[epoch][side];
        let before = *stored;
        let or_new = |expires| if before.expires == 0 { expires } else { before.expires };
        match command {
            Command::Get => {}
            Command::Create { body, expires, replaces } => {
                if replaces > 0 && (stored.body.is_none() || stored.expires < replaces) {
                    *stored = Stored::default();
                }
                if stored.body.is_none() {
                    let is_listed = matches!(body, Body::Row(row) if row.body.is_some());
                    *stored = Stored { body: Some(body), expires, is_listed, ..*stored };
                }
            }
            Command::Fill { slot, content, fenced, run } => {
                if !(fenced && stored.body.is_some()) && (run.is_none() || stored.read(epoch).row.body == run)
                {
                    stored.slots[usize::from(slot)].get_or_insert(content);
                    stored.expires = or_new(u8::MAX);
                }
            }
            Command::Seal { expires } => (stored.has_seal, stored.expires) = (true, or_new(expires)),
            Command::Delete => *stored = Stored::default(),
        }
        (*stored != before, stored.read(epoch))
    }

    /// The last epoch whose base has reached its tail. Bases of expired runs do not count.
    pub(super) fn current(&self) -> usize {
        let since = (0..EPOCHS).flat_map(|epoch| self.0[epoch].map(|one| one.read(epoch).row.since)).max();
        let counts = |epoch: &usize| matches!(self.0[*epoch][1].body, Some(Body::Row(row)) if Some(row.expires) >= since);
        (0..EPOCHS).rfind(counts).unwrap_or(0)
    }

    /// Seals a copy, and takes it out of the index. `erases` also empties it, if it is of another run than the row.
    pub(super) fn retire(&mut self, epoch: usize, side: usize, erases: bool) {
        let current = self.0[self.current()][1].read(1).row;
        let stored = &mut self.0[epoch][side];
        (stored.has_seal, stored.is_listed) = (true, false);
        if erases && current.since > 0 && stored.read(epoch).row.body != current.body {
            *stored = Stored { body: Some(Body::Erased), expires: stored.expires, ..Stored::default() };
        }
    }

    pub(super) fn remove(&mut self, epoch: usize, side: usize) {
        self.0[epoch][side] = Stored::default();
    }

    pub(super) fn is_sealed(&self, epoch: usize, side: usize) -> bool {
        self.0[epoch][side].read(epoch).is_sealed
    }

    pub(super) fn is_listed(&self, epoch: usize, side: usize) -> bool {
        self.0[epoch][side].is_listed
    }

    pub(super) fn has_expired(&self, epoch: usize, side: usize, now: u8) -> bool {
        (1..now).contains(&self.0[epoch][side].expires)
    }

    /// How many stores have the row in their index.
    pub(super) fn listing(&self) -> usize {
        let lists = |store: &u8| {
            super::copies().any(|(epoch, side)| pair(epoch)[side] == *store && self.is_listed(epoch, side))
        };
        (0..PAIRS).filter(lists).count()
    }
}
