//! Creates runs. The starter acts like a function: it runs the first glue, and commits the continuation in the
//! run row before it invokes anything.

use std::{
    any::Any,
    collections::BTreeSet,
    time::{Duration, UNIX_EPOCH},
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use thiserror::Error;

use super::{
    dispatch, end,
    extensions::{
        batch::placement::place_in_batches, delivery::sweepers::SweeperOf, max_calls::check_calls, outbox,
        rehearsal::rehearse,
    },
    glue,
    outcome::{Committed, Successor},
};
use crate::{
    backend::{Measured, Sent, Sql, TransactionError},
    codec::{self, request::Convert},
    definition::{NodeIndex, StateIndex},
    error::{Fault, StoreError},
    id::{BadKey, DeploymentId, Digest, ObjectsOf, RunId},
    lang::{
        child::ChildSite,
        machine::{Input, Machine},
        tags::{MAX_TAG_BYTES, MAX_TAGS},
        untyped::AnyInput,
    },
    runtime::{Runtime, actor::Actor},
    store::{
        log::Content,
        payload::{Bases, Values, row_bound},
        runs::{Run, unnumbered},
        series::Member,
        step::Step,
        topics::{self, Entry},
    },
    time::Timestamp,
    wire::{
        context::Context,
        envelope::{CloudSet, Continuation, Failure, Stamp, Term, Value},
        excerpt,
        note::Note,
        record::{Parent, Relations, RunRecord, TopicRecord},
        summary::Summary,
    },
};

/// The state of the glue where a run begins.
const START: StateIndex = StateIndex(0);
/// How much the clock of a machine that starts a run may be wrong, in milliseconds.
const MAX_CLOCK_OFF_MS: u64 = 5 * 60 * 1000;

/// The reason why a run was not started.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The key names a run with another input, or with other values in its context.
    #[error(
        "the key `{key}` already names a run with another input: use the same input to resume it, or another key"
    )]
    OtherInput {
        /// The key.
        key: String,
    },
    /// The key names a run of another deployment of the workflow: another version, or other tables.
    #[error(
        "the key `{key}` names a run {}", .theirs.instead_of(*.ours, "use another key")
    )]
    OtherDeployment {
        /// The key.
        key: String,
        /// The deployment of the run.
        theirs: DeploymentId,
        /// The deployment of this client.
        ours: DeploymentId,
    },
    /// The key is empty or too long.
    #[error("{}", BadKey { bytes: *bytes })]
    BadKey {
        /// The length of the key.
        bytes: usize,
    },
    /// There are too many tags, or one is too long or has no name.
    #[error("a run has up to {MAX_TAGS} tags, each a `name=value` of up to {MAX_TAG_BYTES} bytes")]
    BadTags,
    /// The context is too large or malformed, or the workflow does not take one.
    #[error("the context is refused: {why}")]
    BadContext {
        /// The reason, and what to do.
        why: String,
    },
    /// The clock of this machine is wrong by more than 5 minutes. Sooner or later services refuse its
    /// signatures, and the times that it prints would mislead.
    #[error(
        "the clock of this machine says {local}, and the table `{cloud}` says {theirs}: set the clock (for example with `timedatectl set-ntp true`)"
    )]
    Clock {
        /// The cloud whose table gave the time.
        cloud: String,
        /// This machine's time.
        local: String,
        /// The table's time.
        theirs: String,
    },
    /// PostgreSQL has refused a statement of [`start_in`](crate::Client::start_in).
    #[error(transparent)]
    Transaction(TransactionError),
    /// The stores or functions failed. It is safe to start again with the same key and input.
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl From<BadKey> for StartError {
    fn from(BadKey { bytes }: BadKey) -> Self {
        StartError::BadKey { bytes }
    }
}

pub(crate) fn check_tags(tags: &[String]) -> Result<(), StartError> {
    let is_valid = |tag: &String| tag.len() <= MAX_TAG_BYTES && !tag.starts_with('=');
    if tags.len() <= MAX_TAGS && tags.iter().all(is_valid) { Ok(()) } else { Err(StartError::BadTags) }
}

/// The context that a client gives the runs of a workflow.
pub(crate) fn context_of(runtime: &Runtime, entries: &[(String, String)]) -> Result<Context, StartError> {
    if !entries.is_empty() && !runtime.code.links.has_context {
        let why = format!("`{}` takes none: write `#[workflow(context)]`", runtime.definition.name);
        return Err(StartError::BadContext { why });
    }
    Context::of(entries).map_err(|why| StartError::BadContext { why })
}

/// What tells whether two starts of a key are the same request.
#[derive(Clone)]
pub(crate) struct Request {
    encoded: Bytes,
    pub(crate) digest: Digest,
    json: Option<Digest>,
    convert: Convert,
}

impl Request {
    /// Takes an input apart.
    pub(crate) fn of(input: AnyInput) -> Result<(Self, Box<dyn Any + Send>), Fault> {
        let (json, convert) = (input.request, input.convert);
        let digest = input.digest()?;

        let (encoded, value) = input.into_parts()?;
        Ok((Request { digest, encoded, json, convert }, value))
    }

    /// Whether the same request has started a run.
    pub(crate) fn has_started(&self, run: &Run) -> Result<bool, Fault> {
        if run.record.deployment == DeploymentId::UNNUMBERED {
            return Ok(run.record.input == unnumbered::input_digest(&self.encoded)?);
        }
        // The excerpt is often the whole input. A part of one cannot be read.
        Ok(run.record.input == self.digest
            || run.note.is_of(self.json)
            || self.convert.gives(&excerpt::of(&run.body), &self.encoded))
    }
}

/// What a client adds to a start.
#[derive(Default)]
pub(crate) struct Extras<'a> {
    pub(crate) context: Context,
    pub(crate) tags: &'a [String],
    pub(crate) transaction: Option<&'a dyn Sql>,
    /// A message that is there before the run's first step, with its topic.
    pub(crate) message: Option<(&'a str, &'a Entry, Content)>,
    /// Whether the code that follows at once is [rehearsed](rehearse) before the run is stored.
    pub(crate) rehearses: bool,
}

/// Starts the run that `key` names, unless it exists. Returns the existing run.
pub(crate) fn start<'a>(
    runtime: &'a Runtime,
    key: &'a str,
    input: Box<dyn Any + Send>,
    request: &'a Request,
    Extras { context, tags, transaction, message, rehearses }: Extras<'a>,
) -> BoxFuture<'a, Result<Option<Run>, StartError>> {
    Box::pin(async move {
        let (run, rows) = (RunId::derive(runtime.definition.name, key), runtime.home_rows());
        // The start time counts for the whole life of the run. So it comes from the table, not from this machine.
        if !rows.knows_time() {
            rows.learn_time().await?;
            runtime.ask_all_times().await;
        }
        let term = Term { context, ..runtime.term_from(rows.start_time(&run)) };
        if runtime.fence_old_tables(&run, term.started_at).await?
            && runtime.find_in_old_tables(&run).await?.is_some()
        {
            let why = "a database of `moved_from` has just started this key".to_owned();
            return Err(Fault::from(StoreError::Unavailable(why)).into());
        }

        let actor = Actor::client_or_sweep(run, term);
        actor.tags.add(tags.iter().cloned());
        let first = first_continuation(runtime, &actor, input)?;
        if rehearses {
            rehearse(runtime, &actor, first.clone());
        }

        // Large values are stored before the row is created. So first check whether the row exists.
        if codec::pack(&first).len() > row_bound(runtime.prices(runtime.definition.home))
            && let Some(existing) = rows.unexpired_run(&actor.run).await?
        {
            return Ok(Some(existing));
        }
        runtime.log_clocks_apart();
        check_clock(runtime).await?;
        if let Some((topic, entry, content)) = message {
            let log = topics::messages(runtime, &actor, topic);
            Box::pin(log.append(entry, content, runtime.definition.max_turns)).await?;
        }
        let new = RunSpec {
            encoded: Some(&request.encoded),
            note: Note { request: request.json, ..Note::default() },
            transaction,
            ..RunSpec::new(runtime, &actor.term, key, request.digest)
        };
        Ok(create_or_fail(runtime, &actor, new, first).await?)
    })
}

/// When a run begins whose row a guest creates.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Begin {
    Now,
    /// When its sweeper is told. It may be created only to be cancelled.
    Later,
}

/// What the row of a new run says besides its first continuation.
#[derive(Clone)]
pub(crate) struct RunSpec<'a> {
    pub(crate) key: &'a str,
    pub(crate) input: Digest,
    /// The input itself, for its excerpt.
    pub(crate) encoded: Option<&'a Bytes>,
    pub(crate) note: Note,
    pub(crate) kept_until: Timestamp,
    pub(crate) parent: Option<&'a Parent>,
    /// How many moves and redrives lead to it. Only a workflow with a lock file records that.
    pub(crate) links: u8,
    /// The topics of the run that it continues.
    pub(crate) topics_before: &'a [TopicRecord],
    /// The caller's transaction, if the row is created in one.
    pub(crate) transaction: Option<&'a dyn Sql>,
    /// Whether it gets the cleanup of its workflow.
    pub(crate) has_cleanup: bool,
    pub(crate) as_guest: Begin,
}

impl<'a> RunSpec<'a> {
    /// The first run of a key.
    pub(crate) fn new(runtime: &Runtime, term: &Term, key: &'a str, input: Digest) -> Self {
        RunSpec {
            key,
            input,
            encoded: None,
            note: Note::default(),
            kept_until: runtime.earliest_expiry(term, term.started_at),
            parent: None,
            links: 0,
            topics_before: &[],
            transaction: None,
            has_cleanup: true,
            as_guest: Begin::Later,
        }
    }

    /// The run that continues another.
    pub(crate) async fn after(
        runtime: &Runtime,
        run @ Run { record: old, .. }: &'a Run,
    ) -> Result<Self, Fault> {
        let first_started_at = Some(runtime.home_rows().first_start(run).await?);
        let links = old.relations.lock.as_ref().map_or(0, |locked| locked.links.saturating_add(1));
        Ok(RunSpec {
            key: &old.key,
            input: old.input,
            encoded: None,
            note: Note {
                first_started_at,
                cleanup: run.note.cleanup.clone(),
                aborted: run.note.aborted.clone(),
                ..Note::default()
            },
            transaction: None,
            kept_until: old.kept_until,
            parent: old.relations.parent.as_deref(),
            links,
            topics_before: &old.relations.topics,
            has_cleanup: true,
            as_guest: Begin::Later,
        })
    }
}

/// Creates the row of a run that another one has wanted `since` a time. Returns the run if it existed.
pub(crate) async fn create_as_guest(
    (guest, site): (&Runtime, &ChildSite),
    actor: &Actor,
    (key, input): (&str, &Bytes),
    parent: Option<&Parent>,
    note: Note,
    since: Timestamp,
    as_guest: Begin,
) -> Result<Option<Run>, Fault> {
    let rows = guest.home_rows();
    // It has been started, has ended, and is gone.
    if rows.was_removed_after(&actor.run, since).await? {
        return Ok(None);
    }

    let is_started_by_workflow = parent.is_none() && rows.gets_ticket(&actor.term, actor.term.started_at);
    let note = Note { is_started_by_workflow, ..note };
    let first = match (site.decode)(input) {
        #[cfg(feature = "testing")]
        Ok(input) => match crate::lang::rig::mocked_child(site.name, input) {
            std::ops::ControlFlow::Break(end) => end,
            std::ops::ControlFlow::Continue(input) => first_continuation(guest, actor, input)?,
        },
        #[cfg(not(feature = "testing"))]
        Ok(input) => first_continuation(guest, actor, input)?,
        Err(fault) => Continuation::Failed(Failure::at_the_start(&fault)),
    };
    let digest = Digest::of(&codec::canonical(input));
    let new = RunSpec {
        encoded: Some(input),
        note,
        parent,
        as_guest,
        ..RunSpec::new(guest, &actor.term, key, digest)
    };
    create_or_fail(guest, actor, new, first).await
}

/// Runs the first glue. If that is broken, the run is still created, and fails.
pub(crate) fn first_continuation(
    runtime: &Runtime,
    actor: &Actor,
    input: Box<dyn Any + Send>,
) -> Result<Continuation, Fault> {
    let machine = Machine::new(runtime.definition, runtime.code, START, Input::One(input));
    let first = glue::run(runtime, actor, "the start", &[], machine);
    match first.and_then(|first| check_calls(runtime.definition, &[], &first).map(|()| first)) {
        Err(fault) if fault.is_of_the_code() => Ok(Continuation::Failed(Failure::at_the_start(&fault))),
        first => first,
    }
}

/// Like [`create`]. If the first continuation cannot be stored, the run fails.
pub(crate) async fn create_or_fail(
    runtime: &Runtime,
    actor: &Actor,
    new: RunSpec<'_>,
    first: Continuation,
) -> Result<Option<Run>, Fault> {
    match create(runtime, actor, new.clone(), first).await {
        Err(fault) if fault.is_of_the_code() => {
            create(runtime, actor, new, Continuation::Failed(Failure::at_the_start(&fault))).await
        }
        created => created,
    }
}

/// Creates the row of a run, and then dispatches its first continuation. Returns the existing run, if there is
/// one. A guest leaves to the sweeper what cannot go with the row.
pub(crate) fn create<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    RunSpec {
        key,
        input,
        encoded,
        note,
        kept_until,
        parent,
        links,
        topics_before,
        transaction,
        has_cleanup,
        as_guest,
    }: RunSpec<'a>,
    mut first: Continuation,
) -> BoxFuture<'a, Result<Option<Run>, Fault>> {
    Box::pin(async move {
        let (home, values, mut objects) = (runtime.definition.home, Values::of(runtime), CloudSet::NONE);
        place_in_batches(runtime, actor, &[], &mut first);
        values.fit(actor, (&[], Bases::default()), &mut first, &mut objects).await?;
        let (inline, stored) = values.body(actor, home, &first).await?;
        if stored.is_some() {
            objects |= CloudSet::of(home);
        }
        let topics = runtime.code.links.topics.iter().map(|topic| {
            let before = topics_before.iter().find(|old| runtime.is_one_topic(&old.name, topic.name));
            let shapes = runtime.lock_file().into_iter().flat_map(|file| {
                file.versions.iter().filter_map(|version| Some(file.topic_in(version, topic.name)?.1))
            });
            TopicRecord {
                name: before.map_or(topic.name, |old| &old.name).to_owned(),
                shapes: shapes.chain([(topic.message)().id()]).collect(),
                capacity: runtime.definition.max_turns,
            }
        });
        // A message that comes during a move to a definition without its topic still counts as unread.
        let dropped = topics_before.iter().filter(|old| {
            runtime.code.links.topics.iter().all(|own| !runtime.is_one_topic(own.name, &old.name))
        });
        let topics = topics.chain(dropped.map(|old| TopicRecord { shapes: BTreeSet::new(), ..old.clone() }));
        let record = RunRecord {
            deployment: runtime.deployment,
            key: key.to_owned(),
            input,
            term: actor.term.clone(),
            kept_until,
            objects,
            summary: stored.is_some().then(|| Summary::of(&first)),
            first: stored.unwrap_or(Value::Inline(inline)),
            relations: Relations {
                parent: parent.cloned().map(Box::new),
                topics: topics.collect(),
                lock: runtime.locked(links),
            },
        };

        let begins = !runtime.is_guest || as_guest == Begin::Now;
        let mut events = Vec::new();
        if begins {
            events = outbox::events_with_row(runtime, home, None, (actor, &[], objects), &first);

            let needs_sweeper =
                transaction.is_some() || runtime.is_guest && runtime.home_rows().sends_events();
            if events.is_empty() && needs_sweeper {
                events.push(outbox::beginning(runtime, actor));
            }
        }

        let may_hold = runtime.code.links.holds_series && Member::of(key).is_some();
        let cleanup = runtime.cleanup_of_new_run(note.cleanup.as_deref()).filter(|_| has_cleanup);
        let note = Note { cleanup, may_hold, ..note };
        let rows = runtime.home_rows();
        rows.index_successor(actor, note.first_started_at).await?;
        rows.store_tags(actor).await?;
        let created = rows
            .create_run(
                &actor.run,
                (&record, &encoded.cloned().unwrap_or_default(), note),
                &events,
                transaction,
            )
            .await?;
        if created.0.is_none() {
            runtime.record(
                transaction.map_or(Measured::RunStarted, |_| Measured::RunUncommitted(runtime.deployment)),
            );
        }
        match created {
            (Some(existing), _) => {
                // Another start was first, so this start's objects are not needed. But if both starts have the
                // same time, their objects have the same names: the run may use them, or may have ended.
                if existing.actor.of != actor.of {
                    values.delete(&actor.of, ObjectsOf::Run, objects).await?;
                } else if !objects.is_empty() && existing.state.end().is_some() {
                    end::tidy_if_over(runtime, actor, objects).await?;
                }
                Ok(Some(existing))
            }
            (None, Sent::No) if !runtime.is_guest && !runtime.is_passive => {
                dispatch_first(runtime, actor, first, objects).await.map(|()| None)
            }
            (None, Sent::No) if runtime.is_guest && begins => {
                SweeperOf::own(runtime).attend(actor).await;
                Ok(None)
            }
            (None, _) => Ok(None),
        }
    })
}

/// Dispatches the first continuation of a run. If the code that follows at once is broken, the run fails: its
/// row already exists.
pub(crate) async fn dispatch_first(
    runtime: &Runtime,
    actor: &Actor,
    continuation: Continuation,
    objects: CloudSet,
) -> Result<(), Fault> {
    let root = Step::new(actor, Vec::new(), NodeIndex(0), Vec::new(), objects);
    let stamp = Stamp { at_ms: 0, ..runtime.stamp(actor) };
    let done = dispatch::dispatch(
        runtime,
        root.clone(),
        Committed::Next(Successor { continuation, objects, stamp }),
    )
    .await;
    dispatch::fail_if_broken(runtime, &root, done, Failure::at_the_start).await
}

/// Refuses to start a run on a machine whose clock is far from that of the home table.
async fn check_clock(runtime: &Runtime) -> Result<(), StartError> {
    let rows = runtime.home_rows();
    if rows.ahead_ms().unsigned_abs() > MAX_CLOCK_OFF_MS {
        // The table's clock may have been corrected since this process heard it.
        rows.ask_time().await?;
    }

    let (ahead_ms, theirs) = (rows.ahead_ms(), rows.now());
    if ahead_ms.unsigned_abs() <= MAX_CLOCK_OFF_MS {
        return Ok(());
    }
    let time = |ms| httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(ms));
    let cloud = runtime.cloud(runtime.definition.home)?.name.to_string();
    Err(StartError::Clock {
        cloud,
        local: time(theirs.saturating_add_signed(-ahead_ms)),
        theirs: time(theirs),
    })
}
