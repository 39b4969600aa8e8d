//! One step of a key that is kept in a cell: it reads the cell, decides, swaps, and only then sends. After a lost swap it
//! [posts](super::inboxes) its request, and repeats until any swap has served that.

use std::{collections::VecDeque, time::Duration};

use futures_util::future::{BoxFuture, join_all};

use super::{
    cells::Cells,
    inboxes::{Post, Posted},
    key_state::{Execution, KeyState},
    pages::{Pages, Slot, Waiter},
    request::{Action, Request},
    rules,
};
use crate::{
    backend::{Admission, Invoked},
    backoff::Backoff,
    error::{Fault, StoreError},
    protocol::extensions::delivery::{delayed, sweepers::SweeperOf},
    random,
    runtime::Runtime,
    store::cell::Cell,
    time::Timestamp,
    wire::envelope::{LimitKey, LimitTask, Task},
};

/// How long a key trusts its copy of the rules.
const RULES_KEPT_MS: u64 = 10_000;
/// How often a step reads the cell at most.
const TRIES: u32 = 200;
/// The pause after a lost swap. It does not grow, because the next swap of any process serves the request.
const POLL: Backoff =
    Backoff { first: Duration::from_millis(75), longest: Duration::from_millis(75), jitter_percent: 67 };
/// How many waiters and reads of pages one step takes. A long step would lose every swap.
const MOST_EXAMINED: usize = 64;

/// What a request has got, and a state in which it is served.
pub(super) struct Served {
    pub(super) admission: Admission,
    pub(super) state: KeyState,
}

/// One request on its way.
struct KeyStep<'a> {
    cells: &'a Cells<'a>,
    runtime: &'a Runtime,
    key: &'a LimitKey,
    request: Request,
    post: Option<Post>,
}

/// What a step has decided about the waiters.
#[derive(Default)]
struct Turn {
    invited: Vec<Waiter>,
    /// The priorities that have no more waiters.
    emptied: Vec<u8>,
    /// When the next waiter can be invited, if time alone decides that.
    due: Option<Timestamp>,
}

impl Cells<'_> {
    pub(super) fn step<'a>(
        &'a self,
        key: &'a LimitKey,
        action: Action,
    ) -> BoxFuture<'a, Result<Served, Fault>> {
        Box::pin(async move {
            let rows = self.runtime.home_rows();
            rows.learn_time().await?;

            let request = Request { action, at: rows.now() };
            KeyStep { cells: self, runtime: self.runtime, key, request, post: None }.run().await
        })
    }
}

impl KeyStep<'_> {
    async fn run(mut self) -> Result<Served, Fault> {
        for _ in 0..TRIES {
            let (cell, read) = self.cells.read(self.key).await?;
            if let Some(admission) = self.admission_without_swap(&read) {
                return Ok(Served { admission, state: read });
            }

            match self.try_swap(cell, &read).await? {
                Some((Some(admission), state)) => return Ok(Served { admission, state }),
                // Its inbox has more pages than one swap applies.
                Some((None, _)) => continue,
                None => {}
            }

            // The first swap of a cell names its pages.
            if self.post.is_none() && read.epoch != 0 {
                self.post = Some(Post::new(self.pages(&read), &read, self.request).await?);
            }
            POLL.pause(1).await;
        }
        Err(StoreError::Throttled.into())
    }

    fn admission_without_swap(&self, state: &KeyState) -> Option<Admission> {
        match self.post {
            Some(post) => post.admission_in(state, self.request),
            None => {
                let stays = self.request.stays_behind_waiters(state, self.runtime.deployment, self.now());
                stays.then_some(Admission::Queued)
            }
        }
    }

    /// Returns what the request has got, if it is served, and the new state. `None` if another process has won the swap.
    async fn try_swap(
        &self,
        cell: Cell<'_>,
        read: &KeyState,
    ) -> Result<Option<(Option<Admission>, KeyState)>, Fault> {
        let mut state = read.clone();
        let admission = self.apply_requests(&mut state).await?;

        let own = self.runtime.deployment;
        let (turn, wake_at) = match self.request.action {
            // A client may be unable to invite.
            Action::Changed { .. } => (Turn::default(), None),
            // The next waiter may be out of reach too, so this step must not lead to another.
            Action::Unreachable(_) => (Turn::default(), state.next_wake(Some(self.now()), own, self.now())),
            _ => {
                let turn = self.invite(&mut state).await?;
                let wake_at = state.next_wake(turn.due, own, self.now());
                (turn, wake_at)
            }
        };
        if state != *read && !cell.swap(&state).await? {
            return Ok(None);
        }

        self.send(&turn.invited, wake_at).await;
        for priority in turn.emptied {
            let queue = &state.queues[&priority];
            if !self.pages(&state).waiters(priority, queue).await?.unserved.is_empty() {
                self.cells.step(self.key, Action::Joined { priority, tail: queue.head }).await?;
            }
        }
        Ok(Some((admission, state)))
    }

    /// Applies the posted requests, and this one unless it is posted. Returns what this one has got, if it is served.
    async fn apply_requests(&self, state: &mut KeyState) -> Result<Option<Admission>, Fault> {
        if state.epoch == 0 {
            state.epoch = random::rng().u64(1..);
        }
        if let Some(post) = self.post {
            post.close_earlier_pages(state);
        }

        let posted = Posted::read(self.pages(state), state).await?;
        let own = self.post.is_none().then_some(self.request);
        let requests = Vec::from_iter(posted.requests().chain(own));

        let has_changed = requests.iter().any(|request| matches!(request.action, Action::Changed { .. }));
        if has_changed || self.now().abs_diff(state.rules_read_at) >= RULES_KEPT_MS {
            state.rules_read_at = self.now();
            (state.set, state.is_paused) = rules::of_key(self.runtime, self.key).await?;
        }

        let admissions = Request::apply_all(&requests, state, self.now());
        posted.mark_served(state, &admissions);
        Ok(match self.post {
            Some(post) => post.admission_in(state, self.request),
            None => admissions.last().copied(),
        })
    }

    /// Reserves permits for waiters, in their order, while there is room.
    async fn invite(&self, state: &mut KeyState) -> Result<Turn, Fault> {
        let now = self.now();
        for deployment in state.slow_deployments(now) {
            if self.runtime.home_rows().has_workers(deployment).await? == Some(false) {
                state.drop_reservations_of(deployment);
            }
        }

        let mut turn = Turn::default();
        let mut examined = 0;
        while let Some((&priority, queue)) = state.queues.iter().rfind(|(_, queue)| queue.has_waiters)
            && state.has_free_permit(now)
        {
            if examined >= MOST_EXAMINED {
                return Ok(Turn { due: Some(now), ..turn });
            }
            let front = self.pages(state).waiters(priority, queue).await?;
            examined += 1 + front.unserved.len();

            let mut waiters = VecDeque::from(front.unserved);
            while let Some((_, first)) = waiters.front() {
                let count = state.room_for(waiters.iter().map(|(_, waiter)| waiter.cost), now);
                if count == 0 {
                    return Ok(Turn { due: state.affords_at(first.cost, now), ..turn });
                }
                let served = waiters.drain(..count).collect();
                turn.invited.extend(self.serve(state, priority, served, now).await?);
            }

            let queue = state.queues.entry(priority).or_default();
            queue.turn_to(front.end);
            if front.is_all {
                queue.has_waiters = false;
                turn.emptied.push(priority);
            }
        }
        Ok(turn)
    }

    /// Gives waiters their turn. Returns those that need an invitation.
    async fn serve(
        &self,
        state: &mut KeyState,
        priority: u8,
        waiters: Vec<(Slot, Waiter)>,
        now: Timestamp,
    ) -> Result<Vec<Waiter>, Fault> {
        let rows = self.runtime.home_rows();
        let actors = Vec::from_iter(waiters.iter().map(|(_, waiter)| waiter.actor()));
        let are_open = rows.are_open(&actors).await?;

        let mut invited = Vec::new();
        for ((slot, waiter), is_open) in waiters.into_iter().zip(are_open) {
            state.queues.entry(priority).or_default().serve(slot);
            if !is_open {
                continue;
            }

            // A version without workers would leave its permit idle. Its event waits in the queue, and asks again.
            let has_workers = rows.has_workers(waiter.deployment).await?;
            let served_by = has_workers.and(Some(waiter.deployment));
            if has_workers == Some(false) || state.reserve(&waiter.call, waiter.cost, served_by, now) {
                invited.push(waiter);
            }
        }
        Ok(invited)
    }

    /// Sends invitations, and the next wake. If one is lost, its reservation lapses, and a sweep sends the waiters again.
    async fn send(&self, invited: &[Waiter], wake_at: Option<Timestamp>) {
        let KeyStep { cells, runtime, key, .. } = *self;

        let invitations = invited.iter().map(|waiter| async move {
            let sweeper = SweeperOf { runtime, workflow: &waiter.workflow, deployment: waiter.deployment };
            let task = Task::Limit(key.clone(), LimitTask::Invite(waiter.call.clone()));
            // Its version may be gone, or not ours to invoke. Then each of its waiters would leave a permit idle for a lease.
            if let Invoked::Denied(_) = sweeper.try_send(&waiter.actor(), Vec::new(), task).await {
                _ = cells.step(key, Action::Unreachable(Execution::reservation_of(&waiter.call))).await;
            }
        });
        let wake = async {
            let Some(at) = wake_at else { return };
            delayed::send_at(
                runtime,
                &cells.actor_of(key),
                Task::Limit(key.clone(), LimitTask::Wake(at)),
                at,
            )
            .await;
        };

        futures_util::join!(join_all(invitations.collect::<Vec<_>>()), wake);
    }

    fn pages(&self, state: &KeyState) -> Pages<'_> {
        Pages::of(self.runtime, self.key, state)
    }

    fn now(&self) -> Timestamp {
        self.runtime.home_rows().now()
    }
}
