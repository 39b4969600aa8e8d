//! Services whose requests are operations: each can fail as scheduled.

use std::sync::Arc;

use jointlambda_runtime::{
    backend::{
        Arrival, ArrivalMode, Arrived, Backend, Created, Invocation, Invoked, NewRow, Sent, StoreError,
    },
    id::RowKey,
    testing,
};

use super::{Action, Faults, Operation};
use crate::layer::{self, Event, Layer, Result, Target};

/// Numbers the requests to a backend, and makes them fail as scheduled.
pub(super) struct Faulty(pub(super) Arc<Faults>);

impl Layer for Faulty {
    async fn around<T: Send>(
        &self,
        operation: Operation,
        request: impl Future<Output = Result<T>> + Send,
    ) -> Result<T> {
        if matches!(operation, Operation::Purge | Operation::AskTime) {
            return request.await;
        }
        let refuse = |action| match action {
            Action::Throttle => Some(Err(StoreError::Throttled)),
            Action::Refuse => Some(Err(StoreError::Unavailable("as scheduled".to_owned()))),
            Action::LoseRequest | Action::LoseAnswer => {
                Some(Err(StoreError::Unknown("as scheduled".to_owned())))
            }
            _ => None,
        };
        self.0.operate(operation, request, refuse).await
    }

    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        if matches!(event.target, Target::Function(_) | Target::Behind(..)) {
            self.0.watch.sent(&event.envelope, beneath.table.now());
        }
        let send = event.clone().send(beneath);
        let refuse = |action| match action {
            Action::Throttle => Some(Invoked::Throttled),
            Action::Refuse => Some(Invoked::Unavailable("as scheduled".to_owned())),
            Action::LoseRequest | Action::LoseAnswer => Some(Invoked::Unknown("as scheduled".to_owned())),
            Action::Drop => Some(Invoked::Accepted),
            Action::Delay(delay) => {
                event.send_later(beneath, delay);
                Some(Invoked::Accepted)
            }
            Action::Duplicate(delay) => {
                event.send_later(beneath, delay);
                None
            }
            _ => None,
        };
        self.0.operate(Operation::Invoke, send, refuse).await
    }

    async fn create(
        &self,
        beneath: &Backend,
        key: &RowKey,
        row: NewRow,
        events: &[Invocation],
    ) -> Result<(Created, Sent)> {
        let (created, sent) = layer::create(beneath, key, row.clone(), events).await?;
        let (watch, now) = (&self.0.watch, beneath.table.now());
        watch.created(key, &row, now, &created);
        if sent == Sent::Yes {
            events.iter().for_each(|event| watch.sent(&event.envelope, now));
        }
        Ok((created, sent))
    }

    async fn arrive(&self, beneath: &Backend, key: &RowKey, arrival: Arrival) -> Result<Arrived> {
        let arrived = beneath.table.arrive(key, arrival.clone()).await?;
        let (watch, now) = (&self.0.watch, beneath.table.now());
        if arrival.mode == ArrivalMode::IfOpen && key.is_batch() {
            watch.gathered(key, &arrival, now, &arrived);
        }
        if arrived.fresh {
            watch.filled(key, &arrival, now);
            let is_timeout = key.as_run().is_none()
                && !arrival.ok
                && arrival.of == Arrival::NEVER_FULL
                && testing::is_arrival(&arrival.value);
            if is_timeout || arrival.first.is_some() && arrival.rule().is_due(arrived.counters()) {
                watch.decided(key, arrival.slot);
            }
        }
        Ok(arrived)
    }
}
