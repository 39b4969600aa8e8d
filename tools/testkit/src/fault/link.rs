//! The network between one process and one cloud, and the loss of a cloud's processes. Each process has its own links,
//! so two of them can disagree about which cloud is down.

use std::{
    future::pending,
    panic::resume_unwind,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use jointlambda_runtime::{
    backend::{
        Arrival, Arrived, Backend, Created, Delivery, Functions, Handler, IndexPart, Invoked, Look, NewRow,
        Objects, Page, Row, StoreError, Table, Timestamp,
    },
    error::{Fault, GivenUp},
    id::{DeploymentId, Incarnation, ObjectKey, ObjectsOf, RowKey, RunId},
};
use tokio::{sync::Notify, time::sleep};

use super::{CRASHED, Operation};

type Result<T, E = StoreError> = std::result::Result<T, E>;

/// What happens to one request.
#[derive(Clone, Debug)]
pub enum Link {
    /// It arrives.
    Up,
    /// It arrives after this time.
    Slow(Duration),
    /// It is refused.
    Down,
    /// It is throttled.
    Throttled,
    /// It gets no response.
    Silent,
    /// It fails at once, and arrives after this time.
    Late(Duration),
    /// It reaches another backend.
    To(Backend),
}

impl Link {
    /// Wraps a backend. `link` decides about each request.
    pub fn before(inner: Backend, link: impl Fn(Operation) -> Link + Send + Sync + 'static) -> Backend {
        let linked = Arc::new(Linked { inner: inner.clone(), link: Box::new(link) });
        Backend { functions: linked.clone(), table: linked.clone(), objects: linked, ..inner }
    }
}

/// The processes of a cloud, which can all be killed.
#[derive(Debug, Default)]
pub struct Processes {
    is_lost: AtomicBool,
    killed: Notify,
}

impl Processes {
    /// Wraps the handler of the cloud.
    pub fn handler(self: &Arc<Self>, inner: Arc<dyn Handler>) -> Arc<dyn Handler> {
        Arc::new(Mortal { processes: self.clone(), inner })
    }

    /// Ends all executions. The platform delivers their events again.
    pub fn kill(&self) {
        self.killed.notify_waiters();
    }

    /// While the cloud is lost, nothing runs there, and its events are dropped.
    pub fn set_lost(&self, is_lost: bool) {
        self.is_lost.store(is_lost, Relaxed);
        self.kill();
    }

    /// Whether it is lost now.
    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Relaxed)
    }
}

struct Mortal {
    processes: Arc<Processes>,
    inner: Arc<dyn Handler>,
}

#[async_trait]
impl Handler for Mortal {
    async fn handle(&self, function: &str, envelope: Bytes, delivery: Delivery) -> Result<(), Fault> {
        if self.processes.is_lost() {
            return Ok(());
        }
        tokio::select! {
            biased;
            () = self.processes.killed.notified() => resume_unwind(Box::new(CRASHED)),
            done = self.inner.handle(function, envelope, delivery) => done,
        }
    }

    async fn abandon(&self, function: &str, envelope: Bytes, given_up: GivenUp) -> Result<(), Fault> {
        if self.processes.is_lost() { Ok(()) } else { self.inner.abandon(function, envelope, given_up).await }
    }
}

struct Linked {
    inner: Backend,
    link: Box<dyn Fn(Operation) -> Link + Send + Sync>,
}

impl Linked {
    /// The backend that a request reaches. A late one is lost.
    async fn reach(&self, link: Link) -> Result<Backend> {
        match link {
            Link::Up => {}
            Link::Slow(time) => sleep(time).await,
            Link::Down => return Err(StoreError::Unavailable("the link is down".to_owned())),
            Link::Throttled => return Err(StoreError::Throttled),
            Link::Silent => pending().await,
            Link::Late(_) => return Err(StoreError::Unknown("the link broke".to_owned())),
            Link::To(other) => return Ok(other),
        }
        Ok(self.inner.clone())
    }

    async fn to(&self, operation: Operation) -> Result<Backend> {
        self.reach((self.link)(operation)).await
    }

    /// A write of a row, which takes effect even if it is late.
    async fn write<T, F>(
        &self,
        operation: Operation,
        key: &RowKey,
        write: impl Fn(Arc<dyn Table>, RowKey) -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let link = (self.link)(operation);
        if let Link::Late(time) = link {
            let late = write(self.inner.table.clone(), key.clone());
            tokio::spawn(async move {
                sleep(time).await;
                _ = late.await;
            });
        }
        let table = self.reach(link).await?.table;
        write(table, key.clone()).await
    }
}

#[async_trait]
impl Functions for Linked {
    async fn invoke(&self, function: &str, envelope: Bytes) -> Invoked {
        match self.to(Operation::Invoke).await {
            Ok(cloud) => cloud.functions.invoke(function, envelope).await,
            Err(error) => Invoked::Unavailable(error.to_string()),
        }
    }

    async fn wake_after(&self, envelope: Bytes, delay: Duration) -> Invoked {
        match self.to(Operation::Invoke).await {
            Ok(cloud) => cloud.functions.wake_after(envelope, delay).await,
            Err(error) => Invoked::Unavailable(error.to_string()),
        }
    }
}

#[async_trait]
impl Table for Linked {
    async fn create(&self, key: &RowKey, row: NewRow) -> Result<Created> {
        let create = |table: Arc<dyn Table>, key: RowKey| {
            let row = row.clone();
            async move { table.create(&key, row).await }
        };
        self.write(Operation::Create, key, create).await
    }

    async fn arrive(&self, key: &RowKey, arrival: Arrival) -> Result<Arrived> {
        let arrive = |table: Arc<dyn Table>, key: RowKey| {
            let arrival = arrival.clone();
            async move { table.arrive(&key, arrival).await }
        };
        self.write(Operation::Arrive, key, arrive).await
    }

    async fn get(&self, key: &RowKey) -> Result<Option<Row>> {
        self.to(Operation::Get).await?.table.get(key).await
    }

    async fn get_many(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>> {
        self.to(Operation::Get).await?.table.get_many(keys).await
    }

    async fn due(&self, part: IndexPart, now: Timestamp, limit: usize) -> Result<Vec<RowKey>> {
        self.to(Operation::Due).await?.table.due(part, now, limit).await
    }

    async fn deployments(&self) -> Result<Vec<DeploymentId>> {
        self.to(Operation::Due).await?.table.deployments().await
    }

    async fn postpone(&self, key: &RowKey, look: Look) -> Result<()> {
        self.to(Operation::Postpone).await?.table.postpone(key, look).await
    }

    async fn runs(&self, after: Option<&RowKey>, limit: usize) -> Result<Page> {
        self.to(Operation::Due).await?.table.runs(after, limit).await
    }

    async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<()> {
        self.to(Operation::DeleteRun).await?.table.purge(run, inc).await
    }

    async fn changed(&self, _key: &RowKey) {
        // The backend's own wait would end at once for a change that no read gets through to.
        sleep(Duration::from_secs(1)).await;
    }

    fn now(&self) -> Timestamp {
        self.inner.table.now()
    }
}

#[async_trait]
impl Objects for Linked {
    async fn put(&self, key: &ObjectKey, bytes: Bytes) -> Result<()> {
        self.to(Operation::Put).await?.objects.put(key, bytes).await
    }

    async fn get(&self, key: &ObjectKey, length: usize) -> Result<Option<Bytes>> {
        self.to(Operation::GetObject).await?.objects.get(key, length).await
    }

    async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<()> {
        self.to(Operation::DeleteRun).await?.objects.delete_run(of, which).await
    }
}
