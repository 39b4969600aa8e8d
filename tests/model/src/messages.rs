//! The messages of one topic: what `jointlambda-runtime/src/client/messaging/send.rs` and `waits/message.rs` do.
//!
//! Two messages are sent, one of them twice at the same time. The run waits three times: the first wait may time out,
//! and the last one closes the topic. The run is redriven at any moment, and a late execution opens its first wait again.

use stateright::Property;

use crate::scripts::{
    Scripted, Scripts,
    Then::{self, Blocked, Done, Next},
};

/// No message is in the log twice.
pub const STORED_ONCE: &str = "a message is stored once";
/// The run reads the log from its start, without a gap.
pub const READ_IN_ORDER: &str = "messages are read once, in order";
/// A run that has closed the topic has read every accepted message.
pub const NONE_LOST: &str = "no accepted message is lost";
/// The run does not wait for a message that is there.
pub const RUN_CONTINUES: &str = "a message wakes its wait";
/// A sender found the topic closed.
pub const REFUSED: &str = "a message came after the close";

const WAITS: u8 = 3;
const CLOSED: u8 = u8::MAX;

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// No row records where the first attempt to send a message began.
    NoRowForId,
    /// A sender passes the entry that closes the topic.
    PassesClosed,
    /// A sender wakes the run that it found before it stored the message.
    NoSecondReadOfLink,
    /// A late wait registers after a newer one.
    OldestWaitCounts,
    /// A wait reads the log, and then registers.
    ReadsBeforeRegistering,
    /// A timeout moves the cursor.
    TimeoutConsumes,
}

/// The model.
#[derive(Clone, Copy, Debug)]
pub struct Messages {
    /// What is wrong, if anything.
    pub mutation: Option<Mutation>,
}

/// A wait of the run, or of its redrive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Wait {
    run: u8,
    number: u8,
}

/// The rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    log: [Option<u8>; 4],
    /// For each message, the position where its first sender began.
    began: [Option<u8>; 2],
    registered: Option<u8>,
    /// The last commit of the run: its wait, its cursor and what it has read.
    wait: Wait,
    cursor: u8,
    read: [Option<u8>; 3],
    /// Whether that wait has a row, and whether its dispatcher is done.
    is_open: bool,
    is_dispatched: bool,
    accepted: [bool; 2],
    was_refused: bool,
}

/// A step of an actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Step(Op);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Op {
    Find(u8),
    Record(Sending),
    Append(Sending),
    ReadLink,
    ReadWait(u8),
    Wake(Wait),
    Open,
    Register(Wait),
    Poll(Wait),
    RegisterLate,
    TimeOut,
    Redrive,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Sending {
    id: u8,
    position: u8,
    run: u8,
}

impl Messages {
    fn is(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }
}

impl Store {
    /// Continues from a wait if its message is there. That a gate decides once is checked in `waits`.
    fn poll(&mut self, wait: Wait) {
        if wait != self.wait || !self.is_open {
            return;
        }
        let entry = &mut self.log[usize::from(self.cursor)];
        if wait.number == WAITS - 1 {
            entry.get_or_insert(CLOSED);
        }
        if entry.is_some() {
            self.read[self.read.iter().flatten().count()] = *entry;
            self.commit(1, Wait { number: wait.number + 1, ..wait });
        }
    }

    fn commit(&mut self, consumed: u8, next: Wait) {
        self.cursor += consumed;
        (self.wait, self.is_open, self.is_dispatched) = (next, false, false);
    }
}

impl Scripts for Messages {
    type Store = Store;
    type Step = Step;

    const NAME: &str = "messages";
    const SAFE: &[&str] = &[STORED_ONCE, READ_IN_ORDER, NONE_LOST, RUN_CONTINUES];

    fn actors(&self) -> Vec<Step> {
        use Op::*;
        [Find(0), Find(0), Find(1), Open, RegisterLate, TimeOut, Redrive].map(Step).to_vec()
    }

    fn step(&self, store: &mut Store, Step(op): Step) -> Then<Step> {
        use {Mutation::*, Op::*};
        let (next, now) = (|op| Next(Step(op)), store.wait);
        match op {
            Find(id) => {
                let position =
                    store.log.iter().take_while(|entry| entry.is_some_and(|entry| entry != CLOSED)).count()
                        as u8;
                next(Record(Sending {
                    id,
                    position,
                    run: if self.is(NoSecondReadOfLink) { now.run } else { 0 },
                }))
            }
            Record(sending) if self.is(NoRowForId) => next(Append(sending)),
            Record(sending) => {
                let position = *store.began[usize::from(sending.id)].get_or_insert(sending.position);
                next(Append(Sending { position, ..sending }))
            }
            Append(Sending { id, position, run }) => {
                match *store.log[usize::from(position)].get_or_insert(id) {
                    CLOSED if !self.is(PassesClosed) => {
                        store.was_refused = true;
                        Done
                    }
                    other if other != id => next(Append(Sending { id, position: position + 1, run })),
                    _ => {
                        store.accepted[usize::from(id)] = true;
                        next(if self.is(NoSecondReadOfLink) { ReadWait(run) } else { ReadLink })
                    }
                }
            }
            ReadLink => next(ReadWait(now.run)),
            ReadWait(run) => store.registered.map_or(Done, |number| next(Wake(Wait { run, number }))),
            Wake(wait) => {
                store.poll(wait);
                Done
            }

            Open if store.is_dispatched || now.number == WAITS => Blocked,
            Open => {
                store.is_open = true;
                if self.is(ReadsBeforeRegistering) {
                    store.poll(now);
                }
                next(Register(now))
            }
            Register(wait) => {
                store.registered = store.registered.max(Some(wait.number));
                next(Poll(wait))
            }
            Poll(wait) => {
                store.is_dispatched |= wait == now;
                if !self.is(ReadsBeforeRegistering) {
                    store.poll(wait);
                }
                next(Open)
            }

            RegisterLate => {
                store.registered = store.registered.filter(|_| !self.is(OldestWaitCounts)).or(Some(0));
                Done
            }
            TimeOut => {
                if now.number == 0 && store.is_open {
                    store.commit(u8::from(self.is(TimeoutConsumes)), Wait { number: 1, ..now });
                }
                Done
            }
            Redrive => {
                store.commit(0, Wait { run: 1, ..now });
                Done
            }
        }
    }

    fn properties() -> Vec<Property<Scripted<Self>>> {
        type Of = Property<Scripted<Messages>>;
        vec![
            Of::always(STORED_ONCE, |_, state| {
                [0, 1]
                    .iter()
                    .all(|id| state.store.log.iter().flatten().filter(|entry| *entry == id).count() <= 1)
            }),
            Of::always(READ_IN_ORDER, |_, state| {
                state
                    .store
                    .read
                    .iter()
                    .zip(state.store.log)
                    .all(|(read, entry)| read.is_none() || *read == entry)
            }),
            Of::always(NONE_LOST, |_, state| {
                let Store { read, accepted, .. } = state.store;
                !read.contains(&Some(CLOSED))
                    || (0..).zip(accepted).all(|(id, is_accepted)| !is_accepted || read.contains(&Some(id)))
            }),
            Of::always(RUN_CONTINUES, |model, state| {
                state.store.wait.number == WAITS || !model.is_quiet(state)
            }),
            Of::sometimes(REFUSED, |_, state| state.store.was_refused),
        ]
    }
}
