//! One table and one object store over three stores, of which any one may be lost. No leader, lease or clock decides an
//! outcome. `[quorum]` in `jointlambda.toml` turns it on.
//!
//! A row lives in *epochs*. Each has a fixed pair of stores: its *head* and its *tail*. A write goes to the head, which
//! picks the value, and counts when the tail has it. If a store of the pair fails, the caller *seals* the row at the
//! other one, and proposes what it finds there as the *base* of a later epoch.
//!
//! The runtime does not know of the quorum. The documentation of `Table` lists what the runtime must not depend on.
//!
//! # Epochs
//! A new row begins in epoch 0, and never moves back.
//!
//! | Epoch | Head | Tail | Stored key |
//! |---|---|---|---|
//! | 0, 3, … | first | second | `KEY`, `KEY/q3`, … |
//! | 1, 4, … | second | spare | `KEY/q1`, … |
//! | 2, 5, … | first | spare | `KEY/q2`, … |
//!
//! - **A write** counts if neither copy was sealed before. The tail's counters are the response. A caller that finds another
//!   value at the head copies that value to the tail.
//! - **A read** asks both stores, and returns the tail's copy if neither is sealed. If the row has a body, the read first copies
//!   the conditional arrivals that only the head has.
//! - **A seal** closes one copy. A copy without a body gets the seal as its body, so the store itself refuses later arrivals. A
//!   copy with a body gets a slot, which writers look for in the row that comes back. On TableStore that takes a read.
//! - **A move** goes to the next epoch without the failed store, and seals each epoch on the way at one store. The last state
//!   that the caller has found, with its request done, becomes the base: the body of both new copies.
//!
//! Later arrivals fill slots beside the base. A request that needs the store's own body or slot limit moves the row again. Before
//! a row moves past epoch 2, the caller waits for a random time, or the two sides of a partition would take the row from each
//! other.
//!
//! # Why it is safe
//! This is Paxos with one fixed write quorum for each ballot, in which either store of the pair is a read quorum.
//!
//! 1. An epoch has one base, and one value for each slot, because only the head accepts them.
//! 2. Whatever a caller was told was in both copies before either seal. So every sealed copy has it.
//! 3. A base is proposed only after every earlier epoch is sealed, and contains the last epoch that had begun.
//! 4. After a seal, no write to that epoch counts and no read ends there, because both need both copies.
//!
//! A write that has reached only the head is either carried on or lost. Its caller has had no response, so both are right.
//!
//! Rule 2 needs stores that do not forget, so each store has an identity row. A process reads that row before its first request,
//! after a failure, and once a minute. On PostgreSQL it also does so after a second without a response.
//!
//! # The other parts
//! - **The run index.** `due` asks all stores, needs two, and checks each entry against its row. It completes writes that only
//!   the head has, and removes the entries of earlier epochs once a later base counts.
//! - **A key that is used again.** Stores remove expired rows at different times. So copies live 30 minutes longer than their
//!   row, and a run ignores and replaces those that had expired at its start. A caller that moves a run row renews the seals that
//!   would expire before the row.
//! - **A repeated start** may be accepted by a store that has missed the run. That copy would outlive the run, and begin it
//!   again. So the caller erases the copy, or else the next sweep does.
//! - **A purge** moves the run row to an epoch where it is empty, and then erases the earlier copies. A concurrent move could
//!   bring a deleted row back.
//! - **Objects** need two stores for a `put`, and two for the response that an object is missing.
//! - **Batch rows** decide nothing, and stay in the first store that responds.
//! - **Size limits** are the lowest of the three stores. An arrival with more slots is split.
//! - **The time** is the earliest that a store has told.
//!
//! # Tests
//! - `tests/model/src/quorum.rs` tries every interleaving of two or three callers over four epochs. Histories must be
//!   linearizable, a lone caller must finish with any store down, and an open run must be in two indexes. Each rule has a mutant.
//! - `clouds/quorum/tests` checks the contracts with each store down or silent, random histories against one table, the requests
//!   of each operation, the identities and the stored form.
//! - `tests/faults/quorum.rs` runs each construct under each outage, and with `JOINTLAMBDA_SCHEDULES` begins the outage at each
//!   request. Runs of over 300 requests are sampled.
//! - `tests/postgres/tests/postgres/quorum.rs` kills, freezes and cuts off each of three servers under load, and replaces one
//!   that comes back empty.
//! - `tests/clouds/tests/clouds/two_clouds/quorum.rs` stops either emulator with its functions, beside a PostgreSQL spare.

mod epoch;
mod format;
mod identity;
mod index;
pub mod metrics;
mod objects;
mod queue;
mod state;
mod store;
mod table;
mod walk;

use std::{fmt, sync::Arc};

use jointlambda_providers::Storage;
use jointlambda_runtime::backend::{Backend, Functions, StoreError};

pub use self::identity::{Examined, INDEXED_UNDER, Init, InitError};
use self::{objects::Replicated, queue::Queue, store::Store};

/// The positions of the stores.
const FIRST: usize = 0;
const SECOND: usize = 1;
const SPARE: usize = 2;
const ALL: [usize; 3] = [FIRST, SECOND, SPARE];

type Result<T, E = StoreError> = std::result::Result<T, E>;

/// Three stores that act as one [`Table`](jointlambda_runtime::backend::Table).
pub struct Quorum {
    stores: [Arc<Store>; 3],
    place: Arc<str>,
}

impl Quorum {
    /// A quorum of the first store, the second, and the spare. They must hold no other rows. `place` identifies it, as
    /// [`Backend::place`] does. The store at the position `lost` is never asked. It does not connect yet.
    pub fn new(place: &str, stores: [Backend; 3], lost: Option<usize>) -> Arc<Self> {
        let stores = ALL.map(|at| Store::new(stores[at].clone(), identity::key(place, at), lost == Some(at)));
        Arc::new(Quorum { stores, place: place.into() })
    }

    /// Gives the clouds of a workflow this table and these objects. A cloud and its store have the same name.
    pub fn behind(self: &Arc<Self>, clouds: &[Backend]) -> Vec<Backend> {
        let mut all: Vec<Backend> = Vec::with_capacity(clouds.len());
        for cloud in clouds {
            // The runtime tells by this pointer that two clouds are one.
            let same = clouds.iter().position(|other| Arc::ptr_eq(&other.functions, &cloud.functions));
            all.push(same.and_then(|same| all.get(same).cloned()).unwrap_or_else(|| self.behind_one(cloud)));
        }
        all
    }

    fn behind_one(self: &Arc<Self>, cloud: &Backend) -> Backend {
        let own = self.stores.iter().position(|store| store.backend.name == cloud.name);
        let functions: Arc<dyn Functions> = match own {
            Some(store) if cloud.provider.row().storage == Storage::Database => {
                Arc::new(Queue { quorum: self.clone(), store, inner: cloud.functions.clone() })
            }
            _ => cloud.functions.clone(),
        };
        let objects = Arc::new(Replicated { quorum: self.clone(), near: own.unwrap_or(FIRST) });
        Backend { functions, table: self.clone(), objects, place: self.place.clone(), ..cloud.clone() }
    }
}

impl fmt::Debug for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Quorum").field(&self.place).finish()
    }
}
