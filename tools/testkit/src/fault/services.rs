//! Services whose requests are operations: each can fail as scheduled.

use std::{future::Future, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{FutureExt as _, future::BoxFuture};

use super::{Action, Faults, Operation};
use jointlambda_runtime::{
    backend::{
        Arrival, ArrivalMode, Arrived, Backend, Created, Functions, IndexPart, Invocation, Invoked, Look,
        NewRow, Objects, Page, Row, Sent, StoreError, Table, Timestamp,
    },
    id::{Incarnation, ObjectKey, ObjectsOf, RowKey, RunId},
    testing,
};

/// A backend whose requests are numbered, and fail as scheduled.
pub(super) struct Faulty {
    pub(super) faults: Arc<Faults>,
    pub(super) inner: Backend,
}

impl Faulty {
    async fn store<T>(
        &self,
        operation: Operation,
        effect: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        let refuse = |action| match action {
            Action::Throttle => Some(Err(StoreError::Throttled)),
            Action::Refuse => Some(Err(StoreError::Unavailable("as scheduled".to_owned()))),
            Action::LoseRequest | Action::LoseAnswer => {
                Some(Err(StoreError::Unknown("as scheduled".to_owned())))
            }
            _ => None,
        };
        self.faults.operate(operation, effect, refuse).await
    }
}

impl Faulty {
    /// Has an event sent, by what `send` gives, as scheduled.
    async fn event(&self, send: impl Fn() -> BoxFuture<'static, Invoked> + Send + Sync) -> Invoked {
        let refuse = |action| {
            let later = |delay: Duration| {
                let sent = send();
                tokio::spawn(async move {
                    tokio::time::sleep(delay).await;
                    sent.await;
                });
            };
            match action {
                Action::Throttle => Some(Invoked::Throttled),
                Action::Refuse => Some(Invoked::Unavailable("as scheduled".to_owned())),
                Action::LoseRequest | Action::LoseAnswer => Some(Invoked::Unknown("as scheduled".to_owned())),
                Action::Drop => Some(Invoked::Accepted),
                Action::Delay(delay) => {
                    later(delay);
                    Some(Invoked::Accepted)
                }
                Action::Duplicate(delay) => {
                    later(delay);
                    None
                }
                _ => None,
            }
        };
        self.faults.operate(Operation::Invoke, send(), refuse).await
    }
}

#[async_trait]
impl Functions for Faulty {
    async fn invoke(&self, function: &str, envelope: Bytes) -> Invoked {
        self.faults.watch.sent(&envelope, self.inner.table.now());
        let (functions, function) = (self.inner.functions.clone(), function.to_owned());
        let send = move || {
            let (functions, function, envelope) = (functions.clone(), function.clone(), envelope.clone());
            async move { functions.invoke(&function, envelope).await }.boxed()
        };
        self.event(send).await
    }

    async fn wake_after(&self, envelope: Bytes, delay: Duration) -> Invoked {
        let functions = self.inner.functions.clone();
        let send = move || {
            let (functions, envelope) = (functions.clone(), envelope.clone());
            async move { functions.wake_after(envelope, delay).await }.boxed()
        };
        self.event(send).await
    }

    async fn warm(&self) {
        self.inner.functions.warm().await;
    }
}

#[async_trait]
impl Table for Faulty {
    async fn create(&self, key: &RowKey, row: NewRow) -> Result<Created, StoreError> {
        let effect = async {
            let created = self.inner.table.create(key, row.clone()).await;
            if let Ok(created) = &created {
                self.faults.watch.created(key, &row, self.inner.table.now(), created);
            }
            created
        };
        self.store(Operation::Create, effect).await
    }

    async fn create_and_invoke(
        &self,
        key: &RowKey,
        row: NewRow,
        invocations: &[Invocation],
    ) -> Result<(Created, Sent), StoreError> {
        let effect = async {
            let made = self.inner.table.create_and_invoke(key, row.clone(), invocations).await;
            if let Ok((created, sent)) = &made {
                let (watch, now) = (&self.faults.watch, self.inner.table.now());
                watch.created(key, &row, now, created);
                let sent = if *sent == Sent::Yes { invocations } else { &[] };
                sent.iter().for_each(|invocation| watch.sent(&invocation.envelope, now));
            }
            made
        };
        self.store(Operation::Create, effect).await
    }

    fn invokes(&self) -> bool {
        self.inner.table.invokes()
    }

    async fn get(&self, key: &RowKey) -> Result<Option<Row>, StoreError> {
        self.store(Operation::Get, self.inner.table.get(key)).await
    }

    async fn get_many(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        self.store(Operation::Get, self.inner.table.get_many(keys)).await
    }

    async fn arrive(&self, key: &RowKey, arrival: Arrival) -> Result<Arrived, StoreError> {
        let effect = async {
            let arrived = self.inner.table.arrive(key, arrival.clone()).await;
            let (watch, now) = (&self.faults.watch, self.inner.table.now());
            let is_member = arrival.mode == ArrivalMode::IfOpen && key.is_batch();
            if let (true, Ok(arrived)) = (is_member, &arrived) {
                watch.gathered(key, &arrival, now, arrived);
            }
            if let Ok(arrived @ Arrived { fresh: true, .. }) = &arrived {
                watch.filled(key, &arrival, now);
                let is_timeout = key.as_run().is_none()
                    && !arrival.ok
                    && arrival.of == Arrival::NEVER_FULL
                    && testing::is_arrival(&arrival.value);
                if is_timeout || arrival.first.is_some() && arrival.rule().is_due(arrived.counters()) {
                    watch.decided(key, arrival.slot);
                }
            }
            arrived
        };
        self.store(Operation::Arrive, effect).await
    }

    async fn due(&self, part: IndexPart, now: Timestamp, limit: usize) -> Result<Vec<RowKey>, StoreError> {
        self.store(Operation::Due, self.inner.table.due(part, now, limit)).await
    }

    async fn postpone(&self, key: &RowKey, look: Look) -> Result<(), StoreError> {
        self.store(Operation::Postpone, self.inner.table.postpone(key, look)).await
    }

    async fn runs(&self, after: Option<&RowKey>, limit: usize) -> Result<Page, StoreError> {
        self.store(Operation::Due, self.inner.table.runs(after, limit)).await
    }

    async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<(), StoreError> {
        self.inner.table.purge(run, inc).await
    }

    async fn changed(&self, key: &RowKey) {
        self.inner.table.changed(key).await;
    }

    fn now(&self) -> Timestamp {
        self.inner.table.now()
    }

    fn known_time(&self) -> Option<Timestamp> {
        self.inner.table.known_time()
    }
}

#[async_trait]
impl Objects for Faulty {
    async fn put(&self, key: &ObjectKey, bytes: Bytes) -> Result<(), StoreError> {
        self.store(Operation::Put, self.inner.objects.put(key, bytes)).await
    }

    async fn put_until(
        &self,
        key: &ObjectKey,
        bytes: Bytes,
        expires_at: Timestamp,
    ) -> Result<(), StoreError> {
        self.store(Operation::Put, self.inner.objects.put_until(key, bytes, expires_at)).await
    }

    async fn get(&self, key: &ObjectKey, length: usize) -> Result<Option<Bytes>, StoreError> {
        self.store(Operation::GetObject, self.inner.objects.get(key, length)).await
    }

    async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<(), StoreError> {
        self.store(Operation::DeleteRun, self.inner.objects.delete_run(of, which)).await
    }
}
