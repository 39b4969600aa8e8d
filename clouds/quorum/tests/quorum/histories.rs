//! Random concurrent requests for one row, over links that fail. One table must be able to give all responses.

use std::{
    cell::Cell,
    collections::{BTreeMap, HashSet},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::join_all;
use jointlambda_local::virtual_time;
use jointlambda_runtime::backend::{Arrival, ArrivalMode, Created, Row, Table};
use jointlambda_testkit::fault::Link;
use tokio::time::{sleep, timeout};

use crate::{Stores, key};

/// The body under `None`, and the slots.
type Content = BTreeMap<Option<u32>, Bytes>;

#[derive(Clone, Copy, Debug)]
enum Request {
    Read,
    Create,
    Arrive(u32, ArrivalMode),
}

#[derive(Debug, PartialEq)]
enum Response {
    Row(Content),
    New,
    Closed,
    Filled { fresh: bool, slots: usize },
}

#[derive(Debug)]
struct Call {
    request: Request,
    /// It is also the value that the call writes.
    began: u32,
    ended: Option<(u32, Response)>,
}

impl Call {
    fn on_one_table(&self, mut row: Content) -> (Content, Response) {
        let is_closed = row.contains_key(&None);
        let response = match self.request {
            Request::Create if !is_closed => {
                row.insert(None, self.began.to_string().into());
                Response::New
            }
            Request::Read | Request::Create => Response::Row(row.clone()),
            Request::Arrive(slot, ArrivalMode::IfOpen) if is_closed && !row.contains_key(&Some(slot)) => {
                Response::Closed
            }
            Request::Arrive(slot, _) => {
                let fresh = !row.contains_key(&Some(slot));
                row.entry(Some(slot)).or_insert(self.began.to_string().into());
                Response::Filled { fresh, slots: row.keys().flatten().count() }
            }
        };
        (row, response)
    }
}

/// A call may take effect before the repetition that gets its response, or without any response.
fn is_linearizable(calls: &[Call], row: Content, done: u32, seen: &mut HashSet<(Content, u32)>) -> bool {
    let left = || calls.iter().enumerate().filter(|(at, _)| done & 1 << at == 0);
    let Some(first_end) = left().filter_map(|(_, call)| Some(call.ended.as_ref()?.0)).min() else {
        return true;
    };
    seen.insert((row.clone(), done))
        && left().filter(|(_, call)| call.began < first_end).any(|(at, call)| {
            let (after, response) = call.on_one_table(row.clone());
            call.ended.as_ref().is_some_and(|(_, got)| *got == response)
                && is_linearizable(calls, after.clone(), done | 1 << at, seen)
                || is_linearizable(calls, after, done, seen)
        })
}

fn content(row: Row) -> Response {
    let slots = row.slots.into_iter().map(|(slot, value)| (Some(slot), value));
    Response::Row(slots.chain(row.body.map(|body| (None, body))).collect())
}

fn up_to(ms: u64) -> Duration {
    Duration::from_millis(fastrand::u64(..ms))
}

async fn history() -> Vec<Call> {
    let (stores, key, clock) = (Stores::initialised().await, key(0), Cell::new(0));
    let tick = || clock.replace(clock.get() + 1);
    let call = async |table: &dyn Table, request, crashes_after| {
        let began = tick();
        let response = timeout(crashes_after, async {
            Some(match request {
                Request::Read => content(table.get(&key).await.ok()?.unwrap_or_default()),
                Request::Create => match table.create(&key, stores.row(&began.to_string())).await.ok()? {
                    Created::New => Response::New,
                    Created::Exists(row) => content(row),
                },
                Request::Arrive(slot, mode) => {
                    let arrival =
                        stores.arrival(slot, [9, Arrival::NEVER_FULL][slot as usize % 2], &began.to_string());
                    match table.arrive(&key, Arrival { mode, ..arrival }).await.ok()? {
                        arrived if arrived.closed => Response::Closed,
                        arrived => Response::Filled { fresh: arrived.fresh, slots: arrived.filled as usize },
                    }
                }
            })
        });
        Call { request, began, ended: response.await.ok().flatten().map(|response| (tick(), response)) }
    };
    let callers = (0..7).map(async |_| {
        let down = fastrand::usize(..8);
        let quorum = stores.process(move |store, _| match fastrand::u8(..20) {
            _ if store == down => Link::Down,
            0 => Link::Late(up_to(500)),
            1..4 => Link::Slow(up_to(400)),
            _ => Link::Up,
        });
        let arrive = |mode| Request::Arrive(fastrand::u32(..3), mode);
        let requests =
            [Request::Read, Request::Create, arrive(ArrivalMode::Always), arrive(ArrivalMode::IfOpen)];
        sleep(up_to(400)).await;
        call(
            &*quorum,
            requests[fastrand::usize(..4)],
            up_to(if fastrand::u8(..4) == 0 { 300 } else { 60_000 }),
        )
        .await
    });
    let mut calls = join_all(callers).await;
    for down in [fastrand::usize(..3), fastrand::usize(..3)] {
        calls.push(call(&*stores.without(down), Request::Read, Duration::MAX).await);
        assert!(calls.last().unwrap().ended.is_some(), "a lone read fails: {calls:#?}");
    }
    calls
}

#[test]
fn random_histories_are_those_of_one_table() {
    for seed in 0..std::env::var("JOINTLAMBDA_SCHEDULES").map_or(2_000, |count| count.parse().unwrap()) {
        let calls = virtual_time(seed, history());
        assert!(is_linearizable(&calls, Content::new(), 0, &mut HashSet::new()), "seed {seed}: {calls:#?}");
    }
}

#[test]
fn a_stale_read_is_not_linearizable() {
    let created = Call { request: Request::Create, began: 0, ended: Some((1, Response::New)) };
    let read = Call { request: Request::Read, began: 2, ended: Some((3, Response::Row(Content::new()))) };
    assert!(!is_linearizable(&[created, read], Content::new(), 0, &mut HashSet::new()));
}
