//! Two processes change a run's place in the run index at the same time. In whichever order their requests
//! arrive, the next sweep must find the run.

use std::sync::{Arc, mpsc};

use aliyun_emulator::fault::Service;
use jointlambda::RunId;
use jointlambda_cloud_tests::{Account as _, AliyunAccount, exchange};
use jointlambda_runtime::{
    backend::{Arrival, Check, Created, IndexPart, Look, NewRow, Table, Timestamp},
    id::RowKey,
};
use tokio::{
    sync::mpsc::{UnboundedReceiver, unbounded_channel},
    task::JoinHandle,
};

use super::Chain;

const HOUR_MS: Timestamp = 3_600_000;
/// The test tries all orders of this many requests. Then the first process finishes, and after it the second.
const ORDERED: u32 = 6;

/// A change that a process makes to a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    /// Moves the run in the index, as a sweep does, to this hour after the start of the test.
    Move(u64),
    /// Ends the run.
    End,
}

use Change::{End, Move};

/// The changes of the two processes. The run begins at the first hour. A sweep that leaves work for later
/// moves the run twice.
const PAIRS: [[&[Change]; 2]; 5] = [
    [&[Move(2)], &[Move(3)]],
    [&[Move(2)], &[Move(1)]],
    [&[Move(2), Move(3)], &[Move(2)]],
    [&[Move(2), Move(1)], &[Move(2)]],
    [&[Move(2), Move(3)], &[End]],
];

/// A process whose requests to TableStore wait until the test releases them.
struct Process {
    table: Arc<dyn Table>,
    /// Releases the requests, in the order in which they come.
    asked: UnboundedReceiver<mpsc::Sender<()>>,
}

impl Process {
    fn of(account: &mut AliyunAccount) -> Self {
        let service = account.emulator.tablestore().to_string();
        let (ask, asked) = unbounded_channel();
        account.rows_at(&exchange::serve(move |request| {
            let (let_through, is_let_through) = mpsc::channel();
            ask.send(let_through).ok()?;
            is_let_through.recv().ok()?;
            request.passed_on(&service)
        }));
        Process { table: account.backend::<Chain>().table, asked }
    }

    /// Starts the changes, and returns at the first request.
    async fn begin(&mut self, key: &RowKey, changes: &'static [Change], start: Timestamp) -> Busy<'_> {
        let (table, key) = (self.table.clone(), key.clone());
        let task = tokio::spawn(async move {
            for change in changes {
                match change {
                    Move(hour) => {
                        let look = Look { next: at(start, *hour), looked_at: start, inc: None };
                        table.postpone(&key, look).await.expect("it is moved");
                    }
                    End => {
                        let end = Arrival::at(0, 1, start + 48 * HOUR_MS);
                        table.arrive(&key, end).await.expect("it ends");
                    }
                }
            }
        });
        let mut busy = Busy { process: self, task, waiting: None };
        busy.wait().await;
        busy
    }
}

/// A process that is making its changes.
struct Busy<'p> {
    process: &'p mut Process,
    task: JoinHandle<()>,
    /// Releases the waiting request. `None` at the end.
    waiting: Option<mpsc::Sender<()>>,
}

impl Busy<'_> {
    /// Waits for the next request, or for the end.
    async fn wait(&mut self) {
        self.waiting = tokio::select! {
            asked = self.process.asked.recv() => asked,
            ended = &mut self.task => {
                ended.expect("it does not panic");
                None
            }
        };
    }

    /// Releases the waiting request. Returns whether there was one.
    async fn step(&mut self) -> bool {
        let Some(waiting) = self.waiting.take() else { return false };
        waiting.send(()).expect("the request waits");
        self.wait().await;
        true
    }
}

fn at(start: Timestamp, hour: u64) -> Check {
    Check { at: start + hour * HOUR_MS, ..Check::default() }
}

/// A run with its next check at this time.
fn run(start: Timestamp, check: Check) -> NewRow {
    NewRow { body: "run".into(), check: Some(check), expires_at: start + 48 * HOUR_MS, ..NewRow::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_that_two_sweeps_move_at_once_stays_in_the_run_index() {
    let mut account = AliyunAccount::start().await;
    let table = account.backend::<Chain>().table;
    let [mut one, mut other] = [Process::of(&mut account), Process::of(&mut account)];
    let (start, mut runs) = (table.now(), Vec::new());
    for changes in PAIRS {
        for order in 0..1_u32 << ORDERED {
            let name = format!("{changes:?}, the order {order:06b} from its end");
            let key = RowKey::run(&RunId::derive("moves", &name));
            assert_eq!(table.create(&key, run(start, at(start, 1))).await, Ok(Created::New));
            let mut both =
                [one.begin(&key, changes[0], start).await, other.begin(&key, changes[1], start).await];
            for request in 0..ORDERED {
                both[usize::from((order >> request) & 1 == 1)].step().await;
            }
            for busy in &mut both {
                while busy.step().await {}
            }
            runs.push((key, name, !changes.concat().contains(&End)));
        }
    }
    let due = table.due(IndexPart::default(), start + 4 * HOUR_MS, usize::MAX).await.expect("it is answered");
    let wrong = runs.iter().filter(|(key, _, is_open)| due.contains(key) != *is_open);
    let wrong: Vec<_> = wrong.map(|(_, name, _)| name).collect();
    assert!(
        wrong.is_empty(),
        "{} of {} runs are lost, or found after their end: {wrong:#?}",
        wrong.len(),
        runs.len()
    );
}

#[tokio::test]
async fn a_move_takes_four_requests_and_leaves_no_entry_behind() {
    let account = AliyunAccount::start().await;
    let table = account.backend::<Chain>().table;
    let (start, key) = (table.now(), RowKey::run(&RunId::derive("moves", "alone")));
    let soon = Check { at: start + 60_000, ..Check::default() };
    assert_eq!(table.create(&key, run(start, soon)).await, Ok(Created::New));
    let requests = || account.emulator.requests().remove(&Service::Tablestore).unwrap_or_default();
    account.emulator.forget_requests();
    let look = Look { next: at(start, 1), looked_at: start, inc: None };
    table.postpone(&key, look).await.expect("it is moved");
    let expected = ["DeleteRow", "GetRow", "PutRow", "UpdateRow"];
    assert_eq!(requests(), expected.map(|name| (name.to_owned(), 1)).into());
    // By the services' clock, the old entry would be several minutes stale, and a sweep would remove it.
    account.emulator.clock().skew(600_000);
    account.emulator.forget_requests();
    let due = account.backend::<Chain>().table.due(IndexPart::default(), start + 2 * HOUR_MS, 10).await;
    assert_eq!((due, requests().get("DeleteRow")), (Ok(vec![key]), None));
}
