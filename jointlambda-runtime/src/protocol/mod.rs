//! The protocol: run a function, commit its outcome once, and invoke what follows.
//!
//! There is no orchestrator. Each function moves its run on by itself, with two tools: a table that has conditional writes, and
//! a platform that delivers an event at least once. The platform delivers an event again if its function fails or crashes.
//!
//! # The words
//! - A **step** is one call of a user's function in one run, or one fan-in. Its name follows from the run, its place in the
//!   workflow, the branch indexes and the loop counters, so everybody derives the same name without asking.
//! - An **event** asks a deployed function, such as a Lambda, to run a step. Each event has an id, which stays the same when the
//!   platform delivers the event again. One delivery, as it runs, is an **execution**. So a step may have several events, and each
//!   event several executions.
//! - The **glue** is the workflow's own code between two calls. It turns the *result* of a function (`Outcome`) into a
//!   **continuation**: the next call, a fan-out, or the end of a branch or run. The committed continuation is the step's
//!   **outcome** ([`outcome::Committed`]).
//! - A **row** of a table has a body and numbered **slots**, and each of them can be written only once. The **home row** of a
//!   step holds its outcome, and a **stamp** with the id of the event that has committed it. A fan-in has a **join row**, and a run
//!   has a **run row**, which is in the table of the workflow's *home cloud* (`home_rows`).
//! - A value that is too large for a row or an event is stored as an **object**, for example in S3. A field `objects` lists the
//!   clouds that have some, so that the end of the run can delete them.
//! - The **term** of a run is its start and its **deadline**. After the deadline, events are dropped, and later the rows expire.
//! - A **sweep** is a periodic check for runs that have stalled. Each cloud has a function for that, the **sweeper**.
//! - An **actor** is whoever works on a run: an execution, a client or a sweep. A **frame** describes one fan-out around a step.
//! - An `Err` of the user's is a value like any other. A **fault**, such as a panic or an unreachable table, ends an execution.
//!   A **failure** is the outcome of a step whose code has had a fault in every delivery.
//!
//! # The life of a call
//! | | What happens | Why it is safe |
//! |---|---|---|
//! | 1. [`start`] | A client creates the run row with the first continuation, and dispatches that. | The row is named after the client's key and is created once, so a repeated start finds the first run. |
//! | 2. [`call`], [`execute`] | An execution runs the user's function, and then the [`glue`]. | Nothing is decided yet, so this may happen any number of times. |
//! | 3. [`commit`] | The execution creates the home row with a conditional write. | One write wins. The losers get the winner's row, and drop their own results. |
//! | 4. [`dispatch`] | The execution invokes the next calls, and only then responds to its platform. | The calls come from the committed row, so a repeated dispatch sends the same calls, and each of them is committed once. |
//! | 5. [`failover`] | If a cloud does not accept an invocation, the function's next cloud gets it. | The home row is in the same table wherever the function runs, so two clouds cannot both win. |
//! | 6. [`fan_in`] | Each branch fills its slot in a join row. The last one continues the run. | The table counts the slots in the same atomic write, so the last arrival knows that it is the last. |
//! | 7. [`end`] | The last step fills the end slot of the run row, and deletes the run's objects. | A slot is filled once, so the first end counts. |
//!
//! The last call of a branch or run is a **tail call**. It needs no home row of its own, because the slot that it fills in 6 or 7
//! is its commit.
//!
//! # When something goes wrong
//! - **A crash before the commit.** The platform delivers the event again, and the function runs again. So a function runs at
//!   least once, and exactly one of its outcomes counts.
//! - **A crash between the commit and the dispatch.** The platform delivers the event again. The new execution finds the home
//!   row, sees its own event in the stamp, and dispatches the row's continuation.
//! - **A duplicate delivery of the same event** looks just like that crash, so it dispatches, too. The next step then has two
//!   events.
//! - **A second event for a step** finds another event in the stamp, and stops. So duplicates do not multiply along a run:
//!   see [`commit::adopt`].
//! - **The platform gives up on an event.** The step fails if its own code is at fault, and otherwise stays open: see
//!   [`dead_letter`].
//! - **An event is lost.** Every open run has a timer. When the timer is due, a sweep follows the run's committed rows with
//!   [`outcome`] and [`cursor`], and sends each open call in a new event. The sweep is only a safety net: see `sweep/mod.rs`.
//!
//! # Optional features
//! Retries, limits, races, waits, batches and the other features are in [`extensions`]. The files here call that module at fixed
//! moments, such as `before_commit`, and carry its state in fields that are named `features`.
//!
//! A plain call, which uses no option, needs the following hooks:
//!
//! - `create_run_row` makes the conditional write that creates the run, and `after_creation` says whether the client then
//!   dispatches.
//! - `before_attempts` gathers what the function can ask about its call, `before_attempt` plans each attempt, and `after_attempt`
//!   returns the result. They do so also without `retry`.
//! - `after_commit` runs the next calls in the same process, because fusion is on by default. With `after_fan_in` and
//!   `after_adoption`, other executions follow those commits.
//! - On PostgreSQL, `other_write` replaces the write of the commit by one that also sends the next events.
//! - `due_fan_in` collects the ends of the branches, and `on_missing_value` passes on the failure of one. `needs_no_commit` saves
//!   the commit of a fan-in, as [`fan_in`] explains.
//! - `before_end` decides that the end of the run cancels its timer.
//!
//! You can skip the other hooks on a first reading. For a plain call they only open connections, make checks, or handle an
//! unusual case, such as a late event, a throttle, a very wide fan-out, or values that do not fit into memory.

pub(crate) mod call;
pub(crate) mod commit;
pub(crate) mod cursor;
pub(crate) mod dead_letter;
pub(crate) mod dispatch;
pub(crate) mod end;
mod execute;
pub(crate) mod extensions;
pub(crate) mod failover;
pub(crate) mod fan_in;
pub(crate) mod glue;
pub(crate) mod outcome;
pub(crate) mod start;
