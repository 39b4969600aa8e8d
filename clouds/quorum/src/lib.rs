//! One table and one object store over three stores, of which any one may be lost. No leader, lease or clock decides an
//! outcome. `[quorum]` in `jointlambda.toml` turns it on.
//!
//! A row lives in *epochs*. Each has a fixed pair of stores: its *head* and its *tail*. A write goes to the head, which
//! picks the value, and counts when the tail has it. If a store of the pair fails, the caller *seals* the row at the
//! other one, and proposes what it finds there as the *base* of a later epoch. `docs/internals/quorum.md` says why
//! that is safe.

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
