//! The contract of contexts, cleanups and interruptions. Its functions run in the test's process.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use jointlambda::{
    AbortReason, Client, StartError, Status,
    runs::{CleanupState, RedriveError},
};
use jointlambda_runtime::backend::Table;
use jointlambda_test_support::{eventually, in_time};
use serde::{Deserialize, Serialize};

pub use self::workflow::{Long, Trip, Untrip, long, trip, untrip};
use crate::on_table::{with_sweeper, with_table};

/// How a trip ends.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum End {
    /// With a value.
    Value,
    /// With an `Err`.
    Err,
    /// It waits for a day.
    Waits,
}

/// What has happened to one tenant.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Account {
    /// The items that are booked.
    pub booked: Vec<u32>,
    /// Those that were undone, in order. They can no longer be booked.
    pub undone: Vec<u32>,
    /// Whether an item came after its undo.
    pub was_overtaken: bool,
    /// Why its cleanups ran, by the id of the call that says so.
    pub reasons: BTreeMap<String, AbortReason>,
    /// How many executions of its long function have begun, and how many of those were dropped.
    pub long: (u32, u32),
}

/// The accounts, by tenant.
pub fn bank() -> MutexGuard<'static, BTreeMap<String, Account>> {
    static BANK: Mutex<BTreeMap<String, Account>> = Mutex::new(BTreeMap::new());
    BANK.lock().unwrap()
}

/// Changes the account of the tenant in the context.
pub fn with_account(change: impl FnOnce(&mut Account)) {
    let tenant = jointlambda::context("tenant").expect("each call has the context");
    change(bank().entry(tenant).or_default());
}

impl Account {
    /// Books an item once, unless it was undone.
    pub fn book(&mut self, item: u32) {
        self.was_overtaken |= self.undone.contains(&item);
        if !self.undone.contains(&item) && !self.booked.contains(&item) {
            self.booked.push(item);
        }
    }
}

/// An execution of the long function.
struct Running(String);

impl Drop for Running {
    fn drop(&mut self) {
        bank().entry(self.0.clone()).or_default().long.1 += 1;
    }
}

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::{AbortReason, Aborted, add_compensation, prelude::*};

    use super::{End, Running, with_account};

    const HOME: Cloud = Cloud::server("home");

    /// Books two items.
    #[workflow(context, cleanup = Untrip)]
    pub async fn trip(end: End) -> Result<Option<String>, String> {
        for item in 1..3_u32 {
            add_compensation::<Untrip>(item).await;
            book(item).await;
        }
        match end {
            End::Value => {}
            End::Err => return Err("no car".to_owned()),
            End::Waits => sleep("1 day").await,
        }
        Ok(jointlambda::context("tenant"))
    }

    /// Undoes items, the last one first.
    #[workflow(child, context)]
    pub async fn untrip(aborted: Aborted<u32>) {
        for item in aborted.compensations.into_iter().rev() {
            undo(item).await;
        }
        report(aborted.reason).await;
    }

    /// Never ends.
    #[workflow(context)]
    pub async fn long() {
        hang().await;
    }

    #[function(timeout = "2s")]
    async fn book(item: u32) {
        with_account(|account| account.book(item));
    }

    #[function]
    async fn undo(item: u32) {
        with_account(|account| {
            account.booked.retain(|booked| *booked != item);
            account.undone.extend(Some(item).filter(|item| !account.undone.contains(item)));
        });
    }

    #[function]
    async fn report(reason: AbortReason) {
        let id = jointlambda::call().id().to_owned();
        with_account(|account| _ = account.reasons.insert(id, reason));
    }

    #[function(timeout = "14m", interrupt = "100ms")]
    async fn hang() {
        let _running = Running(jointlambda::context("tenant").unwrap());
        with_account(|account| account.long.0 += 1);
        std::future::pending::<()>().await;
    }
}

fn account(tenant: &str) -> Account {
    bank().get(tenant).cloned().unwrap_or_default()
}

/// Checks what becomes of a trip after each end. `sweep` is called while a cleanup is awaited.
async fn undoes(client: &Client<Trip>, sweep: impl AsyncFn()) {
    let own = fastrand::Rng::new().u64(..);
    let tenant = |key: &str| format!("{key} {own}");
    let ends = [("value", End::Value), ("err", End::Err), ("cancelled", End::Waits), ("skipped", End::Waits)];
    for (key, end) in ends {
        client.with_context("tenant", tenant(key)).start(key, end).await.unwrap();
    }
    let of_another = client.with_context("tenant", "other").start("value", End::Value).await;
    assert!(matches!(of_another, Err(StartError::OtherInput { .. })), "{of_another:?}");
    for key in ["cancelled", "skipped"] {
        eventually("both items are booked", async || account(&tenant(key)).booked == [1, 2]).await;
    }
    assert_eq!(client.cancel_without_cleanup(&client.run_id("skipped")).await.unwrap(), Status::Cancelled);
    assert_eq!(client.cancel(&client.run_id("cancelled")).await.unwrap(), Status::Cancelled);
    assert_eq!(in_time(client.result(&client.run_id("value"))).await.unwrap(), Ok(Some(tenant("value"))));

    let cleanup = async |key| client.report(&client.run_id(key)).await.unwrap().cleanup;
    for (key, reason) in
        [("err", AbortReason::Err("no car".to_owned())), ("cancelled", AbortReason::Cancelled)]
    {
        eventually("the cleanup returns", async || {
            sweep().await;
            tokio::time::sleep(Duration::from_millis(100)).await;
            cleanup(key).await.is_some_and(|cleanup| cleanup.status == Some(Status::Returned))
        })
        .await;
        let Account { booked, undone, reasons, .. } = account(&tenant(key));
        assert_eq!(
            (booked, undone, Vec::from_iter(reasons.into_values())),
            (vec![], vec![2, 1], vec![reason])
        );
        assert!(matches!(client.redrive(&client.run_id(key)).await, Err(RedriveError::HasCompensations)));
        assert!(client.cancel_without_cleanup(&client.run_id(key)).await.is_err(), "it is too late");
    }
    assert_eq!(cleanup("value").await, None);
    assert_eq!(cleanup("skipped").await.unwrap().state, CleanupState::Skipped);
    for key in ["value", "skipped"] {
        assert_eq!(account(&tenant(key)), Account { booked: vec![1, 2], ..Account::default() });
    }
}

/// Checks that a cancellation drops a function, long before its timeout.
async fn interrupts(client: &Client<Long>) {
    let tenant = fastrand::Rng::new().u64(..).to_string();
    let run = client.with_context("tenant", &tenant).start("long", ()).await.unwrap();
    eventually("the function runs", async || account(&tenant).long.0 > 0).await;
    assert_eq!(client.cancel(&run).await.unwrap(), Status::Cancelled);
    eventually(
        "it is dropped",
        async || matches!(account(&tenant).long, (begun, dropped) if begun == dropped),
    )
    .await;
}

/// Checks both with embedded functions, whose rows are in a table.
pub async fn holds_in(table: impl Fn(Arc<dyn Table>) -> Arc<dyn Table>) {
    let (_clouds, client, sweeper) = with_sweeper(&table);
    undoes(&client, async || _ = sweeper.sweep(10).await).await;
    let (_clouds, client) = with_table(table);
    interrupts(&client).await;
}
