//! One key of a limit that is kept in a cell: what `jointlambda-runtime/src/protocol/extensions/limits/step.rs` and
//! `jointlambda-runtime/src/protocol/extensions/limits/permit.rs` do.
//!
//! The key has one permit, and its queue and its inbox have one page each. Each actor is the function of one event, and then takes the invitations of its call.

use stateright::Property;

use crate::scripts::{
    Scripted, Scripts,
    Then::{self, Blocked, Done, Next},
};

/// Duplicates count too.
pub const ONE_AT_ONCE: &str = "at most one execution is inside the function";
/// Without a crash, this needs no sweep.
pub const NONE_FORGOTTEN: &str = "every call ends";
/// The race that the second read of the page is for.
pub const SECOND_READ_FINDS: &str = "a waiter joined while its queue was being marked as empty";
/// An invited duplicate has found its call committed.
pub const DECLINED: &str = "an invitation was declined";
/// The swap of another process has applied a posted request.
pub const ADMITTED_BY_ANOTHER: &str = "an execution found its permit in the cell";

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// A swap does not compare the version.
    NoVersion,
    /// A permit belongs to the call, and not to one execution.
    DuplicateShares,
    /// A function runs on when its lease has ended.
    OutlivesLease,
    /// A waiter joins its page, and does not tell the cell.
    WaiterIsSilent,
    /// A process that marks the queue as empty does not read the page again.
    NoSecondRead,
    /// An invitation for a committed call is dropped, and keeps its reservation.
    NoDecline,
    /// The permit of a crashed execution never lapses.
    NoLapse,
    /// An execution takes its posted request for granted once that is served.
    ServedIsAdmitted,
    /// A process posts its request, and does not wait until that is served.
    PosterLeaves,
    /// A process applies its request beside the posted copy.
    AppliedTwice,
}

/// The model.
#[derive(Clone, Copy, Debug)]
pub struct Permits {
    /// The call of each event. Two events of one call are duplicates.
    pub calls: &'static [u8],
    /// How many requests are posted at most. After that, a process that loses a swap only tries again.
    pub posts: usize,
    /// What is wrong, if anything.
    pub mutation: Option<Mutation>,
}

/// The value of the cell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Cell {
    version: u8,
    permit: Option<Holder>,
    /// How many waiters of the page have had their turn.
    served: u8,
    has_waiters: bool,
    /// How many requests of the inbox are served.
    applied: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Holder {
    /// A reservation for a call.
    Invited(u8),
    /// The execution of an actor.
    Running(u8),
}

/// The table, the platform's queue, and what the properties look at. Sets have a bit for each actor or call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    cell: Cell,
    page: Vec<u8>,
    /// Each posted request, with its actor. It is `None` once it is served, or is an entry older than a lease.
    inbox: Vec<Option<(u8, Request)>>,
    /// The calls that are committed, those with an invitation on its way, and those that a sweep has sent again.
    committed: u8,
    invited: u8,
    resent: u8,
    /// The actors that have begun, those that wait for an event, and those inside the function.
    begun: u8,
    idle: u8,
    inside: u8,
    has_crashed: bool,
    has_found_late: bool,
    has_declined: bool,
    has_found_permit: bool,
}

/// What an actor asks of the cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "they are those of the runtime")]
pub enum Request {
    Enter { is_invited: bool },
    Joined,
    Leave,
}

/// What an actor does after its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "each is the step of that name")]
pub enum After {
    Begin,
    Join { served: u8 },
    Idle,
}

/// A request on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Asking {
    actor: u8,
    request: Request,
    /// What follows it, unless it is an entry.
    after: After,
    /// Its place in the inbox.
    post: Option<u8>,
}

/// A step of the actor with some number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "`step` says what each does")]
pub enum Step {
    Deliver(u8),
    Idle(u8),
    ReadCell(Asking),
    ReadInbox(Asking, Cell),
    ReadPage { asking: Asking, read: Cell, new: Cell, after: After },
    Swap { asking: Asking, new: Cell, invited: Option<u8>, is_emptied: bool, after: After },
    Post(Asking),
    Send { actor: u8, invited: Option<u8>, served: Option<u8>, after: After },
    ReadAgain { actor: u8, served: u8, after: After },
    Join { actor: u8, served: u8 },
    Begin(u8),
    Commit(u8),
    Lapse,
    Sweep,
}

impl Step {
    fn ask(actor: u8, request: Request, after: After) -> Self {
        Step::ReadCell(Asking { actor, request, after, post: None })
    }
}

impl Permits {
    fn call(&self, actor: u8) -> u8 {
        self.calls[usize::from(actor)]
    }

    fn is(&self, wrong: Mutation) -> bool {
        self.mutation == Some(wrong)
    }

    fn has_ended(&self, store: &Store) -> bool {
        self.calls.iter().all(|call| store.committed & 1 << call != 0)
    }

    /// Reads the row of the call, and then asks for a permit.
    fn receive(&self, store: &mut Store, actor: u8, is_invited: bool) -> Step {
        store.idle &= !(1 << actor);
        if store.committed & 1 << self.call(actor) == 0 {
            Step::ask(actor, Request::Enter { is_invited }, After::Idle)
        } else if is_invited && !self.is(Mutation::NoDecline) {
            store.has_declined = true;
            Step::ask(actor, Request::Leave, After::Idle)
        } else {
            Self::then(store, actor, After::Idle)
        }
    }

    /// Applies a request to the cell as it was read. Returns whether it has got the permit.
    fn apply(&self, cell: &mut Cell, actor: u8, request: Request) -> bool {
        let (own, reserved) = (Some(Holder::Running(actor)), Some(Holder::Invited(self.call(actor))));
        match request {
            Request::Enter { is_invited } => {
                let is_shared = self.is(Mutation::DuplicateShares)
                    && matches!(cell.permit, Some(Holder::Running(other)) if self.call(other) == self.call(actor));
                if cell.permit == reserved
                    || is_shared
                    || cell.permit.is_none() && (is_invited || !cell.has_waiters)
                {
                    cell.permit = own;
                    return true;
                }
            }
            Request::Joined => cell.has_waiters = true,
            Request::Leave => cell.permit = cell.permit.filter(|_| ![own, reserved].contains(&cell.permit)),
        }
        false
    }

    /// Applies the posted requests, leaves first, and then this one unless it is posted. Returns what follows it.
    fn apply_all(&self, store: &Store, cell: &mut Cell, asking: Asking) -> After {
        let mut posted = Vec::from_iter(store.inbox[usize::from(cell.applied)..].iter().flatten().copied());
        posted.sort_by_key(|(_, request)| *request != Request::Leave);
        for (actor, request) in posted {
            self.apply(cell, actor, request);
        }
        cell.applied = store.inbox.len() as u8;

        let is_admitted = match asking.post {
            Some(_) if !self.is(Mutation::AppliedTwice) => self.finds_permit(cell, asking),
            _ => self.apply(cell, asking.actor, asking.request),
        };
        Self::after(cell, asking, is_admitted)
    }

    fn finds_permit(&self, cell: &Cell, asking: Asking) -> bool {
        cell.permit == Some(Holder::Running(asking.actor)) || self.is(Mutation::ServedIsAdmitted)
    }

    fn after(cell: &Cell, asking: Asking, is_admitted: bool) -> After {
        match asking.request {
            Request::Enter { .. } if is_admitted => After::Begin,
            Request::Enter { .. } => After::Join { served: cell.served },
            Request::Joined | Request::Leave => asking.after,
        }
    }

    /// What follows a request that needs no swap: it is served, or it only finds that calls wait.
    fn after_without_swap(&self, store: &mut Store, asking: Asking) -> Option<After> {
        let cell = store.cell;
        if let Some(post) = asking.post {
            let is_admitted = self.finds_permit(&cell, asking);
            let after = (post < cell.applied).then(|| Self::after(&cell, asking, is_admitted));
            store.has_found_permit |= after == Some(After::Begin);
            return after;
        }

        let mut changed = cell;
        self.apply(&mut changed, asking.actor, asking.request);
        let is_newcomer = matches!(asking.request, Request::Enter { is_invited: false } | Request::Joined);
        // The model has no wake, so here a newcomer invites in its place when the permit has lapsed.
        let stays_behind = cell.has_waiters && cell.permit.is_some();
        (is_newcomer && stays_behind && changed == cell).then(|| Self::after(&cell, asking, false))
    }

    fn then(store: &mut Store, actor: u8, after: After) -> Step {
        match after {
            After::Begin => Step::Begin(actor),
            After::Join { served } => Step::Join { actor, served },
            After::Idle => {
                store.idle |= 1 << actor;
                Step::Idle(actor)
            }
        }
    }

    /// Once nothing else can happen after a crash, the permit lapses, and each open call is sent again.
    fn sweep(&self, store: &mut Store) -> Then<Step> {
        let is_quiet =
            store.idle.count_ones() as usize == self.calls.len() && store.invited | store.resent == 0;
        let is_stuck = self.is(Mutation::NoLapse) && store.cell.permit.is_some();
        if !(is_quiet && store.has_crashed) || self.has_ended(store) || is_stuck {
            return Blocked;
        }
        store.cell = Cell { version: store.cell.version + 1, permit: None, ..store.cell };
        for posted in &mut store.inbox {
            posted.take_if(|(_, request)| matches!(request, Request::Enter { .. }));
        }
        store.resent = self.calls.iter().fold(0, |all, call| all | 1 << call) & !store.committed;
        // Each crash needs one sweep.
        store.has_crashed = false;
        Next(Step::Sweep)
    }
}

impl Scripts for Permits {
    type Store = Store;
    type Step = Step;

    const NAME: &str = "a key of a limit";
    const SAFE: &[&str] = &[ONE_AT_ONCE, NONE_FORGOTTEN];

    fn actors(&self) -> Vec<Step> {
        let lapse = self.is(Mutation::OutlivesLease).then_some(Step::Lapse);
        (0..self.calls.len() as u8).map(Step::Deliver).chain([Step::Sweep]).chain(lapse).collect()
    }

    fn step(&self, store: &mut Store, step: Step) -> Then<Step> {
        use Step::*;
        Next(match step {
            Deliver(actor) => {
                store.has_crashed |= store.begun & 1 << actor != 0;
                (store.begun, store.inside) = (store.begun | 1 << actor, store.inside & !(1 << actor));
                self.receive(store, actor, false)
            }
            Idle(actor) => {
                let (call, is_invited) = (1 << self.call(actor), store.invited & 1 << self.call(actor) != 0);
                let events = if is_invited { &mut store.invited } else { &mut store.resent };
                if *events & call == 0 {
                    return Blocked;
                }
                *events &= !call;
                self.receive(store, actor, is_invited)
            }
            ReadCell(asking) => match self.after_without_swap(store, asking) {
                Some(after) => Self::then(store, asking.actor, after),
                None => ReadInbox(asking, store.cell),
            },
            ReadInbox(asking, read) => {
                let mut new = read;
                let after = self.apply_all(store, &mut new, asking);
                ReadPage { asking, read, new, after }
            }
            ReadPage { asking, read, mut new, after } => {
                let (mut invited, mut is_emptied) = (None, false);
                if new.has_waiters && new.permit.is_none() {
                    invited = store.page.get(usize::from(new.served)).copied();
                    (new.permit, new.served) =
                        (invited.map(Holder::Invited), new.served + u8::from(invited.is_some()));
                    is_emptied = usize::from(new.served) == store.page.len();
                    new.has_waiters = !is_emptied;
                }
                match new == read {
                    true => Self::then(store, asking.actor, after),
                    false => Swap { asking, new, invited, is_emptied, after },
                }
            }
            Swap { asking, new, .. }
                if new.version != store.cell.version && !self.is(Mutation::NoVersion) =>
            {
                if asking.post.is_some() { ReadCell(asking) } else { Post(asking) }
            }
            Post(asking) if store.inbox.len() == self.posts => ReadCell(asking),
            Post(asking) => {
                let post = Some(store.inbox.len() as u8);
                store.inbox.push(Some((asking.actor, asking.request)));
                match asking.request {
                    Request::Leave if self.is(Mutation::PosterLeaves) => {
                        Self::then(store, asking.actor, asking.after)
                    }
                    _ => ReadCell(Asking { post, ..asking }),
                }
            }
            Swap { asking: Asking { actor, .. }, new, invited, is_emptied, after } => {
                store.cell = Cell { version: store.cell.version + 1, ..new };
                // Only a process that will lose its swap still reads these.
                store.inbox[..usize::from(new.applied)].fill(None);

                let served = (is_emptied && !self.is(Mutation::NoSecondRead)).then_some(new.served);
                if invited.is_some() || served.is_some() {
                    Send { actor, invited, served, after }
                } else {
                    Self::then(store, actor, after)
                }
            }
            Send { actor, invited, served, after } => {
                store.invited |= invited.map_or(0, |call| 1 << call);
                served.map_or_else(
                    || Self::then(store, actor, after),
                    |served| ReadAgain { actor, served, after },
                )
            }
            ReadAgain { actor, served, after } if usize::from(served) < store.page.len() => {
                store.has_found_late = true;
                Step::ask(actor, Request::Joined, after)
            }
            ReadAgain { actor, after, .. } => Self::then(store, actor, after),
            Join { actor, served } => {
                if !store.page[usize::from(served)..].contains(&self.call(actor)) {
                    store.page.push(self.call(actor));
                }
                match self.is(Mutation::WaiterIsSilent) {
                    true => Self::then(store, actor, After::Idle),
                    false => Step::ask(actor, Request::Joined, After::Idle),
                }
            }
            Begin(actor) => {
                store.inside |= 1 << actor;
                Commit(actor)
            }
            Commit(actor) => {
                (store.inside, store.committed) =
                    (store.inside & !(1 << actor), store.committed | 1 << self.call(actor));
                Step::ask(actor, Request::Leave, After::Idle)
            }
            Lapse => {
                store.cell = Cell { version: store.cell.version + 1, permit: None, ..store.cell };
                return Done;
            }
            Sweep => return self.sweep(store),
        })
    }

    fn properties() -> Vec<Property<Scripted<Self>>> {
        type Of = Property<Scripted<Permits>>;
        vec![
            Of::always(ONE_AT_ONCE, |_, state| state.store.inside.count_ones() <= 1),
            Of::always(NONE_FORGOTTEN, |model, state| {
                model.scripts.has_ended(&state.store) || !model.is_quiet(state)
            }),
            Of::sometimes(SECOND_READ_FINDS, |_, state| state.store.has_found_late),
            Of::sometimes(DECLINED, |_, state| state.store.has_declined),
            Of::sometimes(ADMITTED_BY_ANOTHER, |_, state| state.store.has_found_permit),
        ]
    }
}
