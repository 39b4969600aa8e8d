//! Group commit: the writes that come while a statement runs go as the next one, in one transaction.
//!
//! A group covers the ordinary case of each write. What it does not write, the caller sends alone, with the
//! statement that knows all cases. Nobody is answered, and no event is handed off, before the commit is confirmed.
//!
//! A group takes new rows with their events, arrivals at rows of up to 8 slots, the outcomes and timers of waits, the ends of
//! runs, and the removal of finished events. It leaves out a row that exists, a second write of one key, and a write of over
//! 64 KB. After an error, or 100 ms at a lock, all its writes go alone.

mod statement;

use std::{
    collections::{BTreeMap, HashMap},
    mem,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until, timeout},
};
use tokio_postgres::Row;

use self::statement::Statement;
use super::{basis, inbox::Reservation};
use crate::connect::{
    coalescer::{Bounds, Coalescer},
    pool::Pool,
};
use jointlambda_runtime::backend::{Arrival, NewRow, StoreError};

/// With a second lane, one group is written while the other waits for the disk, or for a lock.
const BOUNDS: Bounds = Bounds { items: 128, lanes: 2 };
/// A larger write would hold up the others.
const LARGEST: usize = 64 * 1024;
/// The commit of a call that took this long waits for others, if so many events run.
const LONG_CALL: Duration = Duration::from_millis(20);
const MANY_EVENTS: usize = 32;
/// How long the first of those waits.
const GATHER_FOR: Duration = Duration::from_millis(3);
/// How long finished events wait for a group.
const NEXT_GROUP: Duration = Duration::from_millis(20);

/// A change of one row, or an event alone.
pub(crate) enum Write {
    /// Creates a missing row, and sends events with it.
    Create {
        row: NewRow,
        /// Its part of the run index, as it is stored.
        part: Option<String>,
        events: Vec<NewEvent>,
    },
    /// Stores an event without a row. It has a reservation.
    HandOff(NewEvent),
    /// Fills different free slots. There is at least one.
    Arrive(Vec<Arrival>),
    /// Fills slot 0 of a run row that has no filled slot.
    End(Arrival),
    Timer(Timer),
}

/// A change to a row that is in the run index.
#[derive(Clone, Default)]
pub(crate) struct Timer {
    /// Its part of the index, as it is stored. `None` keeps it.
    pub(crate) part: Option<String>,
    /// `None` takes the row out of the index.
    pub(crate) at: Option<i64>,
    /// `None` keeps it.
    pub(crate) looked_at: Option<i64>,
    /// How many filled slots the row must have.
    pub(crate) filled: i64,
}

/// An event for a registered function.
pub(crate) struct NewEvent {
    pub(crate) function: String,
    pub(crate) envelope: Bytes,
    /// Set if it is handed off.
    pub(crate) reservation: Option<Reservation>,
}

pub(crate) enum Written {
    Created,
    /// The row after its slots were filled.
    Filled(Row),
    /// The timer is set, if the row has met its conditions.
    Timed,
    /// Send it alone.
    No,
}

type Answer = Result<Written, StoreError>;
/// The ids of finished events, and who waits for their removal.
type Finished = Mutex<Vec<(Vec<i64>, oneshot::Sender<()>)>>;

/// The groups of one database.
pub(crate) struct Groups {
    writes: Coalescer<(), (String, Write), Answer>,
    finished: Arc<Finished>,
    /// When the commits that now wait for each other go.
    departure: Mutex<Instant>,
}

impl Groups {
    pub(crate) fn new(pool: Arc<Pool>) -> Self {
        let finished = Arc::<Finished>::default();
        let shared = finished.clone();
        let writes = Coalescer::new(BOUNDS, move |(), writes| commit(pool.clone(), writes, shared.clone()));
        Groups { writes, finished, departure: Instant::now().into() }
    }

    pub(crate) async fn write(&self, key: &str, write: Write) -> Answer {
        if write.bytes() > LARGEST {
            return Ok(Written::No);
        }

        // A short wait is little beside a long call, and makes fewer and fuller groups. Fast chains beside them do not wait.
        if basis::quiet_for() > LONG_CALL && basis::deliveries() >= MANY_EVENTS {
            sleep_until(self.next_departure()).await;
        }
        self.writes.ask((), (key.to_owned(), write)).await?
    }

    fn next_departure(&self) -> Instant {
        let mut departure = self.departure.lock();
        if *departure <= Instant::now() {
            *departure = Instant::now() + GATHER_FOR;
        }
        *departure
    }

    /// Removes finished events with the next group. Returns whether one has done that soon.
    pub(crate) async fn finish(&self, events: Vec<i64>) -> bool {
        let (confirm, confirmed) = oneshot::channel();
        self.finished.lock().push((events, confirm));
        let is_done = matches!(timeout(NEXT_GROUP, confirmed).await, Ok(Ok(())));
        self.finished.lock().retain(|(_, confirm)| !confirm.is_closed());
        is_done
    }
}

impl Write {
    fn bytes(&self) -> usize {
        match self {
            Write::Create { row, events, .. } => {
                events.iter().fold(row.body.len(), |all, one| all + one.envelope.len())
            }
            Write::HandOff(event) => event.envelope.len(),
            Write::Arrive(all) => all.iter().map(|one| one.value.len()).sum(),
            Write::End(one) => one.value.len(),
            Write::Timer(_) => 0,
        }
    }

    /// Passes its reserved events to the workers.
    fn hand_off(self, answer: &Answer) {
        let events = match self {
            Write::Create { events, .. } => events,
            Write::HandOff(event) => vec![event],
            Write::Arrive(_) | Write::End(_) | Write::Timer(_) => return,
        };

        for NewEvent { function, envelope, reservation } in events {
            match (reservation, answer) {
                (Some(reservation), Ok(Written::Created)) => reservation.committed(function, envelope),
                (Some(reservation), Err(StoreError::Unknown(_))) => reservation.unconfirmed(),
                _ => {}
            }
        }
    }
}

async fn commit(pool: Arc<Pool>, writes: Vec<(String, Write)>, finished: Arc<Finished>) -> Vec<Answer> {
    let (finished, confirms): (Vec<_>, Vec<_>) = mem::take(&mut *finished.lock()).into_iter().unzip();
    // Sorted, so that groups lock rows in one order. Only the first write of a key is taken: with two, the events of
    // both would be sent.
    let mut sorted = BTreeMap::new();
    for (key, write) in &writes {
        sorted.entry(key.as_str()).or_insert(write);
    }
    let (text, values) = Statement::of(&sorted, finished.concat()).into_parts();
    let bytes = writes.iter().map(|(_, write)| write.bytes()).sum();
    let mut written = match pool.ask_with(text, values, bytes).await {
        Ok(rows) => {
            confirms.into_iter().for_each(|confirm| _ = confirm.send(()));
            Ok(statement::written(&sorted, rows))
        }
        // The server has rolled back, perhaps for one locked or refused row. Alone, each gets its own answer.
        Err(error) if error.keeps_connection() => Ok(HashMap::new()),
        Err(error) => Err(StoreError::from(error)),
    };
    let answers = writes.into_iter().map(|(key, write)| {
        let answer = match &mut written {
            Ok(written) => Ok(written.remove(&key).unwrap_or(Written::No)),
            Err(error) => Err(error.clone()),
        };
        write.hand_off(&answer);
        answer
    });
    answers.collect()
}
