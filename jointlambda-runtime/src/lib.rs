//! The protocol of jointlambda: how functions commit outcomes and start what follows. To read it, begin with
//! `protocol/mod.rs`.
//!
//! This crate touches no network and no disk: clouds are behind the traits of [`backend`]. Users depend on
//! the crate `jointlambda`, which re-exports what they need, and which alone has a stable API.
//!
//! A large `async fn` that other modules call is written as a function that returns a `BoxFuture`. rustc compiles
//! an unboxed future again in every codegen unit, and in every user's crate, that awaits it.

// The layers, from the bottom. A module imports only from its own group and the groups before it.
pub mod backoff;
pub mod definition;
pub mod error;
pub mod id;
#[doc(hidden)]
pub mod random;
mod time;

mod codec;

mod wire;

pub mod backend;

mod lang;

pub mod runtime;

mod store;

// The protocol opens waits, and a wait that ends continues with the protocol.
mod edit;
mod protocol;
mod waits;

mod recovery;

mod carryover;

mod schedule;

pub mod client;
mod sweep;

mod handler;

#[cfg(feature = "testing")]
pub mod testing;

#[doc(hidden)]
pub use carryover::saved::Saved;
pub use client::{
    Activity, Asking, BadBookmark, Bookmark, ChildReport, CleanupReport, CleanupState, Client, Condition,
    DeadlineError, EditKind, EditRecord, ErrorGroup, Filter, FollowError, Follower, ForkSource, LimitError,
    LimitReport, MAX_LISTED, MAX_REDRIVES, MAX_REPORTED, MAX_UPGRADED, OpenFanOut, OtherDeployment, Overview,
    ParentRun, Part, Period, PurgeError, RedriveError, Repair, RepairError, RepairMode, RepairRecord,
    ResetError, RunError, RunList, RunRepair, RunReport, RunSummary, RunUpgrade, ScheduleChange,
    ScheduleError, ScheduleReport, SendError, Series, Shown, SignalError, StartError, Status, UpgradeError,
    UpgradeMode, Upgraded, VersionLoad, Which,
};
pub use codec::cache::cache;
#[doc(hidden)]
pub use codec::{from_json, json::Layout};
pub use definition::{
    fusion_plan::Fusion,
    limit::{Limit, LimitNumbers, Rate},
    placement,
};
pub use error::{Cause, Error, ErrorChain, Failed, Fault, GivenUp, Result};
pub use jointlambda_providers::Cloud;
#[doc(hidden)]
pub use lang::examples::EditExamples;
#[doc(hidden)]
pub use lang::private;
pub use lang::{
    app,
    app::App,
    around, child, cleanup,
    context::context,
    current, events,
    events::Object,
    external, home,
    home::{Home, HomeError, Resident},
    http, machine,
    machine::{Travel, Workflow},
    plain, prerequisite,
    reply::Reply,
    schedule::{Overlap, Tick},
    send::{NotSent, Sending},
    state, stream, tags, topic, transaction, untyped, wait,
    wait::{Answer, Answers, TimedOut},
};
#[doc(hidden)]
pub use protocol::extensions::at_most_once::has_found_a_begun_call;
pub use recovery::{
    report::{
        FailedAttempt, InstanceReport, InstanceState, Kept, OpenSignals, Stall, StepValues, UnseenCloud,
        ValuesOf, WaitsFor,
    },
    traced::{End, Exporter, Traced, TracedParent},
};
pub use runtime::{Options, Runtime, clocks::ClocksApart, pace};
#[doc(hidden)]
pub use store::layout;
pub use store::runs::{CLEANUP_PREFIX, unnumbered};
pub use sweep::{Swept, sweep_all};
pub use wire::{
    context::TRACE_HEADERS,
    envelope, keys,
    ticket::{NoTicket, Ticket},
    token, trace_id,
};

/// Whether this runtime has the hooks for tests. A release build with them must not be deployed.
pub const HAS_TEST_HOOKS: bool = cfg!(feature = "testing");
