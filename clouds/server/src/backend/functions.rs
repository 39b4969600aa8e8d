//! Invokes functions of a server: an invocation is a row in the table of events, and some worker takes it.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;

use crate::{
    connect::{
        coalescer::{Bounds, Coalescer},
        error,
        pool::{Blob, Pool, values},
    },
    process::{
        basis,
        database::Database,
        group::{NewEvent, Write, Written},
        inbox::Inbox,
    },
    sql::backlog::{self, Queued},
    upkeep::{metrics, presence, stage::Stage},
};
use jointlambda_deploy::{Names, SWEEPER};
use jointlambda_providers::Provider;
use jointlambda_runtime::{
    backend::{self, Invoked, Measured, StoreError},
    id::{DeploymentId, RunId},
};

const LIMIT: usize = Provider::SERVER.limits().async_payload_bytes;
/// Commits of several connections share one disk write.
const BOUNDS: Bounds = Bounds { items: 64, lanes: 2 };
/// A wait gets its event this long before its end. Several sweeps come in that time, so one of them sends it. And a
/// wait that is answered early leaves no event in the queue for days.
const WAKES_WITHIN: Duration = Duration::from_secs(3 * 60);

/// The deferral of an event of a wide fan-out: at least this, and this much more for each branch before it. So
/// wide runs share the workers, and each still gets a call every second while small runs fill the queue.
const LEAST_DEFERRAL: Duration = Duration::from_secs(10 * 60);
const DEFERRAL_PER_BRANCH: Duration = Duration::from_secs(1);

/// Half of the time after which an event is given up.
const LONGEST_DEFERRAL: Duration = Duration::from_secs(Provider::SERVER.limits().event_age_s as u64 / 2);

/// Returns the numbers of the events whose functions are registered.
const SEND: &str = "\
with asked as (select f, e, ms, later, n from unnest($1::text[], $2::bytea[], $3::int8[], $4::int8[]) with ordinality a(f, e, ms, later, n)
               where exists (select from jl.functions where name = f)),
sent as (insert into jl.events (function, envelope, visible_at, due_at)
         select f, e, clock_timestamp() + (ms + later) * interval '1 ms', clock_timestamp() + ms * interval '1 ms'
         from asked order by n)
select n from asked";

struct Event {
    function: String,
    envelope: Bytes,
    delay: Duration,
    /// How long after it is due it comes before newer events. Until then, workers take it only if they have room.
    deferral: Duration,
}

/// Sends events to the functions of a database.
pub(crate) struct Functions {
    names: Names,
    lanes: Coalescer<(), Event, Invoked>,
    inbox: Arc<Inbox>,
    database: Arc<Database>,
    stage: Arc<Stage>,
    queued: Queued,
}

impl Functions {
    pub(crate) fn new(database: Arc<Database>, stage: Arc<Stage>, names: Names) -> Self {
        let pool = database.pool.clone();
        let lanes = Coalescer::new(BOUNDS, move |(), events| send(pool.clone(), events));
        Functions { inbox: database.inbox(&names), names, lanes, database, stage, queued: Queued::default() }
    }

    async fn send(&self, function: &str, envelope: Bytes, delay: Duration, deferral: Duration) -> Invoked {
        let bytes = envelope.len();
        if bytes > LIMIT {
            return Invoked::Rejected(format!("an envelope of {bytes} bytes is over the limit of {LIMIT}"));
        }
        let function = self.names.of(function);
        let answer = self.enqueue(Event { function: function.clone(), envelope, delay, deferral }).await;
        if answer == Invoked::Accepted && delay.is_zero() {
            self.inbox.announce(&function);
        }
        answer
    }

    /// Gives an event to the workers of this process, with the next group. `None` if it has to go through the queue.
    async fn hand_off(&self, inbox: &Inbox, function: &str, envelope: &Bytes) -> Option<Invoked> {
        basis::confirm(&self.database.pool).await.ok()?;
        let reservation = inbox.offer()?.reserve(function)?;

        let key = reservation.id.to_string();
        let event = NewEvent {
            function: function.to_owned(),
            envelope: envelope.clone(),
            reservation: Some(reservation),
        };
        match self.database.groups.write(&key, Write::HandOff(event)).await {
            Ok(Written::Created) => Some(Invoked::Accepted),
            Ok(_) => None,
            Err(error) => Some(error::invoked(error)),
        }
    }

    async fn enqueue(&self, event: Event) -> Invoked {
        if let Err(error) = basis::confirm(&self.database.pool).await {
            return error::invoked(error);
        }
        self.lanes.ask((), event).await.unwrap_or_else(error::invoked)
    }
}

#[async_trait]
impl backend::Functions for Functions {
    async fn invoke(&self, function: &str, envelope: Bytes) -> Invoked {
        self.send(function, envelope, Duration::ZERO, Duration::ZERO).await
    }

    async fn invoke_behind(&self, function: &str, envelope: Bytes, rank: u64) -> Invoked {
        // A sweeper relays fan-outs of children, and takes no event before its time (`sql/queue.rs`).
        if function == SWEEPER {
            return self.invoke(function, envelope).await;
        }
        let deferral = LEAST_DEFERRAL + DEFERRAL_PER_BRANCH * u32::try_from(rank).unwrap_or(u32::MAX);
        self.send(function, envelope, Duration::ZERO, deferral.min(LONGEST_DEFERRAL)).await
    }

    async fn wake_after(&self, envelope: Bytes, delay: Duration) -> Invoked {
        self.send(SWEEPER, envelope, delay, Duration::ZERO).await
    }

    async fn wake_other(&self, workflow: &str, deployment: DeploymentId, envelope: Bytes) -> Invoked {
        let names = self.names.of_other(workflow, deployment);
        let function = names.of(SWEEPER);
        let inbox = self.database.inbox(&names);
        if let Some(answer) = self.hand_off(&inbox, &function, &envelope).await {
            return answer;
        }

        let event = Event { function, envelope, delay: Duration::ZERO, deferral: Duration::ZERO };
        let answer = self.enqueue(event).await;
        inbox.announce_any();
        answer
    }

    fn wakes_waits_within(&self) -> Option<Duration> {
        Some(WAKES_WITHIN)
    }

    fn has_backlog(&self) -> bool {
        true
    }

    async fn is_queued(&self, function: &str, run: &RunId) -> Result<bool, StoreError> {
        self.queued.has(&self.database.pool, self.names.of(function), run).await
    }

    async fn is_served(&self, deployment: DeploymentId) -> Result<bool, StoreError> {
        presence::has_workers(&self.stage, deployment).await
    }

    async fn discard(&self, deployment: DeploymentId, run: &RunId) -> Result<bool, StoreError> {
        backlog::discard(&self.database.pool, self.names.start_of(deployment), run).await
    }

    fn record(&self, workflow: &'static str, measured: Measured) {
        metrics::record(workflow, measured);
    }

    async fn warm(&self) {
        // Ignore an error: the next invocation reports it.
        let _ = self.database.pool.warm().await;
    }
}

async fn send(pool: Arc<Pool>, events: Vec<Event>) -> Vec<Invoked> {
    let count = events.len();
    let bytes = events.iter().map(|event| event.envelope.len()).sum();
    let functions: Vec<_> = events.iter().map(|event| event.function.clone()).collect();
    let delays: Vec<_> = events.iter().map(|event| event.delay.as_millis() as i64).collect();
    let deferrals: Vec<_> = events.iter().map(|event| event.deferral.as_millis() as i64).collect();
    let envelopes: Vec<_> = events.into_iter().map(|event| Blob(event.envelope)).collect();
    let sent = pool.ask_with(SEND, values![functions.clone(), envelopes, delays, deferrals], bytes).await;
    match sent {
        Ok(rows) => {
            let mut answers: Vec<_> = functions.iter().map(|function| unknown(function)).collect();
            for row in rows {
                if let Some(answer) = answers.get_mut((row.get::<_, i64>("n") - 1).max(0) as usize) {
                    *answer = Invoked::Accepted;
                }
            }
            answers
        }
        Err(trouble) => vec![error::invoked(StoreError::from(trouble)); count],
    }
}

fn unknown(function: &str) -> Invoked {
    Invoked::Denied(format!(
        "no worker has registered the function `{function}`: start a worker of this version of the workflow"
    ))
}
