//! Child runs, as a workflow function writes them.

use std::{
    any::Any,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use jointlambda_lock::Kind;
use serde::{Deserialize, Serialize};

use crate::{
    codec::{self, shape::Shapes},
    definition::{NodeIndex, VarIndex},
    error::{Failed, Fault},
    lang::direct::{self, Address, Starter},
    lang::{
        answers::shape_of,
        lock::Form,
        machine::{Code, Workflow},
        untyped::AnyWorkflow,
        wait::{Awaited, Begin, Span, Until, Wanted},
    },
    wire::envelope::AwaitedChild,
    wire::envelope::Source,
};

/// How many ancestors a child run may have.
pub const MAX_DEPTH: u32 = 16;

/// The variable of a wait that holds its [`Launch`]. A redrive removes it if the child exists.
pub(crate) const LAUNCH: VarIndex = VarIndex(u16::MAX);

/// A workflow that other runs can start: one with `#[workflow(child)]`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be started as a child run",
    label = "not a workflow with the key `child`",
    note = "write `#[workflow(child)]` above its function, and name the type that this generates"
)]
pub trait Child: Workflow {
    /// The name of the workflow. Its definition cannot give that in a recursion, while its hash is being computed.
    #[doc(hidden)]
    const NAME: &'static str;
    /// Whether it has the key `context`.
    #[doc(hidden)]
    const HAS_CONTEXT: bool = false;
    /// Whether it has the key `cleanup`.
    #[doc(hidden)]
    const HAS_CLEANUP: bool = false;
}

/// Runs another workflow, or this one, as a run of its own, and returns its result.
///
/// The child has its own definition and placement, and the deadline of its parent. If it fails or is cancelled, its
/// parent fails, unless [`catch`](crate::plain::catch) is around it. Cancelling or redriving the parent does the same to
/// the child. A child that loses a race, or passes the time of `within`, is cancelled.
///
/// The result may have any size. When a child is redriven, it gets the deadline that its parent has at that time. A child whose
/// own code created its `Err` keeps that `Err` in a redrive, because there is no call to repeat. `doctor` reports a child whose
/// `deadline` is longer than its parent's.
///
/// `max_calls` limits how often one place in the code can start a child. Nested fan-outs multiply: 1,000 children that each start
/// 1,000 grandchildren count as 1,000,000.
///
/// When the time of `within` is over, the child may still succeed just before the cancellation reaches it. The parent normally
/// gets `Err(Failed)` anyway. But if the child has a cleanup, the parent gets the child's result, because `Err(Failed)` would
/// wrongly suggest that the effects are undone. If the parent has caught an aborted child, and later fails for another reason,
/// you can redrive the parent, and the child stays aborted.
///
/// If you cancel a parent whose version has neither workers nor an entry in a lock file, its children stop later, when the
/// sweeper next visits each child.
///
/// In a direct call, the parent awaits the child's Rust function, and the parent's future is not `Send`.
///
/// # Panics
/// In the direct call, if children are nested more than 16 deep. A distributed run fails.
pub fn child<W: Child>(input: W::Input) -> ChildRun<W> {
    ChildRun { name: W::NAME, input: Some(Box::new(input)), key: None, running: None }
}

/// A child run: see [`child`].
#[must_use = "it does nothing unless you `.await` it"]
pub struct ChildRun<W: Workflow> {
    /// Kept here, so that only `child` asks for `Child`, and rustc reports its lack once.
    name: &'static str,
    input: Option<Box<W::Input>>,
    key: Option<String>,
    running: Option<LocalBoxFuture<'static, W::Output>>,
}

/// The start of a detached run: see [`ChildRun::detach`].
#[must_use = "it does nothing unless you `.await` it"]
pub struct Detach<W: Workflow> {
    name: &'static str,
    input: W::Input,
    /// `None` for the successor.
    key: Option<String>,
}

/// Names the next run of the same [series](crate::Client::series), as in `child::<Chat>(turns).detach(Successor).await`. So
/// an endless workflow hands its state to a new run before its deadline, and keeps its key.
///
/// Return from the workflow after this call. The successor reads the messages that are still unread. A run that is in no series
/// fails.
///
/// The successor inherits the oldest 32 tags, and can add tags of its own. Once the successor has begun, the old run finds its
/// topics closed. If you cancel a run during this handover, either the successor never starts, or the successor is cancelled.
/// Repeating a `repair` after the repaired run has started its successor changes nothing.
///
/// With `series = "restart"`, a message may start the next run before you redrive a failed run. The redriven run then fails at
/// `detach(Successor)`, because its successor already exists.
#[derive(Clone, Copy, Debug)]
pub struct Successor;

/// The key of a detached run: a text, or [`Successor`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not the key of a run",
    note = "write a text, or `Successor`"
)]
pub trait DetachedKey {
    /// `None` for the successor.
    #[doc(hidden)]
    fn into_key(self) -> Option<String>;
}

#[diagnostic::do_not_recommend]
impl<K: Into<String>> DetachedKey for K {
    fn into_key(self) -> Option<String> {
        Some(self.into())
    }
}

impl DetachedKey for Successor {
    fn into_key(self) -> Option<String> {
        None
    }
}

impl<W: Workflow> ChildRun<W> {
    /// Gives the child this key in the place of a generated one, so that clients and other runs can reach it. If the key
    /// names another run of `W`, the child fails without starting.
    ///
    /// Outside of the test kit, the direct call ignores the key.
    pub fn key(self, key: impl Into<String>) -> Self {
        ChildRun { key: Some(key.into()), ..self }
    }

    /// Starts the run with this run key, as a client would, and does not wait for its end. It has its own deadline, and outlives
    /// the run that starts it. If the key names a run with another input, the starting run fails.
    ///
    /// A run also fails if it passes its own key. The key is free again once the detached run has expired.
    ///
    /// Outside of the test kit, the direct call runs it on a thread of its own, and ignores the key.
    pub fn detach(mut self, key: impl DetachedKey) -> Detach<W> {
        Detach { name: self.name, input: self.take(), key: key.into_key() }
    }

    fn take(&mut self) -> W::Input {
        *self.input.take().expect("a child is started once")
    }

    fn wanted(mut self, is_caught: bool) -> Option<Wanted> {
        let child = AwaitedChild { is_caught, has_chosen_key: self.key.is_some(), ..AwaitedChild::default() };
        Some(Wanted::Child(Source::Child(child), launch::<W>(None, &self.take()), self.key))
    }
}

impl<W: Workflow> Future for ChildRun<W> {
    type Output = W::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<W::Output> {
        let running = self.running.take().unwrap_or_else(|| {
            let (depth, key) = (direct::depth_of_child(self.name), self.key.take());
            let address = claim(self.name, W::code(), key, Starter::Parent(direct::address()))
                .unwrap_or_else(|why| panic!("{why}"));
            direct::run(depth, address, called::<W>(self.name, self.take()))
        });
        self.running.insert(running).as_mut().poll(context)
    }
}

impl<W: Workflow> IntoFuture for Detach<W> {
    type Output = ();
    type IntoFuture = futures_util::future::BoxFuture<'static, ()>;

    fn into_future(self) -> Self::IntoFuture {
        let Detach { name, input, key } = self;
        Box::pin(async move {
            // If the key names a run, that one counts.
            let Ok(address) = claim(name, W::code(), key.clone(), Starter::Detach) else { return };
            let run: Detached = Box::new(move || {
                direct::run(0, address, Box::pin(async move { drop(called::<W>(name, input).await) }))
            });
            spawn(format!("{name} {}", key.unwrap_or_default()), run);
        })
    }
}

/// Refuses a key that a workflow cannot choose for a run of the workflow with this code.
pub(crate) fn check_key_of_child(child: &Code, key: &str) -> Result<(), String> {
    crate::id::check_key(key).map_err(|error| error.to_string())?;

    match child.links.reserves_key(key) {
        true => Err(format!(
            "the key `{}` belongs to a run of a series: use another key, or `Successor`",
            key.escape_debug()
        )),
        false => Ok(()),
    }
}

/// The address of a run that begins in a test.
#[cfg(feature = "testing")]
fn claim(
    name: &'static str,
    code: &Code,
    key: Option<String>,
    starter: Starter,
) -> Result<Option<Address>, String> {
    let Some(rig) = super::rig::rig() else { return Ok(None) };
    let key = key.unwrap_or_else(|| format!("child-{:032x}", crate::random::rng().u128(..)));
    check_key_of_child(code, &key)?;

    let address = (name, key);
    if rig.begin(&address, starter) { Ok(Some(address)) } else { Err(key_is_taken(name, &address.1)) }
}

#[cfg(not(feature = "testing"))]
fn claim(_: &'static str, _: &Code, _: Option<String>, _: Starter) -> Result<Option<Address>, String> {
    Ok(None)
}

/// The direct call of a child, or of its mock.
#[cfg(feature = "testing")]
pub(super) fn called<W: Workflow>(name: &str, input: W::Input) -> LocalBoxFuture<'static, W::Output> {
    let Some(mock) = super::rig::rig().and_then(|rig| rig.child(name)) else {
        return super::cleanup::direct::with_cleanup::<W>(input);
    };
    Box::pin(async move {
        let output = mock(Box::new(input)).and_then(|output| codec::decode(&output, "the result of a mock"));
        output.unwrap_or_else(|fault| panic!("{fault}"))
    })
}

#[cfg(not(feature = "testing"))]
fn called<W: Workflow>(_: &str, input: W::Input) -> LocalBoxFuture<'static, W::Output> {
    W::plain(input)
}

/// Makes the direct call of a detached run, on the thread that will poll it.
type Detached = Box<dyn FnOnce() -> LocalBoxFuture<'static, ()> + Send>;

fn spawn(name: String, run: Detached) {
    #[cfg(feature = "testing")]
    if let Some(rig) = super::rig::rig() {
        return rig.detach(run());
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("the system has room for a runtime");
    let thread = std::thread::Builder::new().name(name.escape_debug().to_string());
    thread.spawn(move || runtime.block_on(run())).expect("the system has a thread");
}

pub(crate) fn key_is_taken(name: &str, key: &str) -> String {
    format!(
        "the key `{}` names another run of `{name}`: give each child a key of its own",
        key.escape_debug()
    )
}

pub(crate) fn too_deep(name: &str) -> String {
    format!(
        "the child run `{name}` would be nested more than {MAX_DEPTH} deep: use a loop, or `.detach(key)`"
    )
}

/// What a child is started with.
#[derive(Serialize, Deserialize)]
pub(crate) struct Launch {
    /// The key of a detached run, unless it is the successor. That of a child derives from its wait, or is a variable of it.
    pub(crate) key: Option<String>,
    pub(crate) input: Bytes,
}

/// The value in the slot of a wait for a child.
#[derive(Serialize, Deserialize)]
pub(crate) enum ChildOutcome {
    #[serde(rename = "r")]
    Returned(Bytes),
    #[serde(rename = "f")]
    Failed(Failed),
    /// With the key of the detached run.
    #[serde(rename = "s")]
    Started(String),
}

fn launch<W: Workflow>(key: Option<String>, input: &W::Input) -> Result<Bytes, Fault> {
    // The definition registers the check of the input.
    W::definition();
    let input = codec::lossless::encode(input, "the input of a child run")?;
    Ok(codec::pack(&Launch { key, input }))
}

/// A child inside `catch`.
#[doc(hidden)]
pub struct Caught<W: Workflow>(ChildRun<W>, Option<Until>);

/// Takes the place of `catch` in the glue.
#[doc(hidden)]
pub fn caught<W: Workflow>(child: ChildRun<W>) -> Caught<W> {
    Caught(child, None)
}

impl<W: Workflow> Caught<W> {
    /// Sets the time limit.
    pub fn within(self, time: impl Span) -> Self {
        Caught(self.0, Some(Until::After(time.span())))
    }
}

impl<W: Workflow> Awaited for Caught<W> {
    type Output = Result<W::Output, Failed>;

    fn form() -> Form {
        ChildRun::<W>::form().fallible()
    }

    fn begin(self) -> Begin {
        Begin { until: self.1, asked: self.0.wanted(true), precise: false }
    }

    fn end(answers: Vec<Bytes>) -> Result<Self::Output, Fault> {
        match codec::unpack(answers.first().ok_or_else(no_result)?, "the end of a child run")? {
            ChildOutcome::Returned(result) => {
                codec::lossless::decode(&result, "the result of a child run").map(Ok)
            }
            ChildOutcome::Failed(failed) => Ok(Err(failed)),
            ChildOutcome::Started(_) => Err(no_result()),
        }
    }
}

impl<W: Workflow> Awaited for ChildRun<W> {
    type Output = W::Output;

    fn form() -> Form {
        Form::of(Kind::Child, Some(shape_of::<W::Output>()))
    }

    fn begin(self) -> Begin {
        Begin { until: None, asked: self.wanted(false), precise: false }
    }

    fn end(answers: Vec<Bytes>) -> Result<W::Output, Fault> {
        Caught::<W>::end(answers)?.map_err(|_| no_result())
    }
}

impl<W: Workflow> Awaited for Detach<W> {
    type Output = ();

    fn form() -> Form {
        Form::of(Kind::Detach, None)
    }

    fn begin(self) -> Begin {
        Begin {
            until: None,
            asked: Some(Wanted::Child(Source::Detached, launch::<W>(self.key, &self.input), None)),
            precise: false,
        }
    }

    fn end(_: Vec<Bytes>) -> Result<(), Fault> {
        Ok(())
    }
}

fn no_result() -> Fault {
    Fault::Poison("a wait for a child run has ended without its result".to_owned())
}

/// A place where a workflow starts a child.
#[doc(hidden)]
pub struct ChildSite {
    pub(crate) node: NodeIndex,
    pub(crate) name: &'static str,
    workflow: fn() -> AnyWorkflow,
    pub(crate) shapes: [fn(&mut Shapes); 2],
    pub(crate) decode: crate::lang::function::Decode,
    /// Decodes a result that an operator gives, and encodes it again.
    pub(crate) recode_result: fn(&[u8]) -> Result<Bytes, String>,
    /// Whether the child has the key `context`.
    pub has_context: bool,
    /// Whether it has the key `cleanup`.
    pub has_cleanup: bool,
}

impl ChildSite {
    /// The child as its source declares it, without the settings.
    pub(crate) fn as_written(&self) -> AnyWorkflow {
        (self.workflow)()
    }

    /// A start of the same child at another node.
    pub(crate) fn at(&self, node: NodeIndex) -> Self {
        ChildSite { node, ..*self }
    }
}

/// The site at `node`.
#[doc(hidden)]
pub const fn child_site<W: Child>(node: u16) -> ChildSite {
    ChildSite {
        node: NodeIndex(node),
        name: W::NAME,
        workflow: AnyWorkflow::of::<W>,
        has_context: W::HAS_CONTEXT,
        has_cleanup: W::HAS_CLEANUP,
        shapes: [Shapes::of::<W::Input>, Shapes::of::<W::Output>],
        recode_result: codec::convert::recode::<W::Output>,
        decode: |bytes| {
            Ok(Box::new(codec::lossless::decode::<W::Input>(bytes, "the input of a child run")?)
                as Box<dyn Any + Send>)
        },
    }
}
