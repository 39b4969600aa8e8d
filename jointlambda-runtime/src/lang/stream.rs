//! Streams, as a function writes them.

use std::{fmt, marker::PhantomData, mem, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, pending, select};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::{
    backoff, codec,
    error::{Fault, chain},
    lang::{
        answers::shape_of,
        current::{CurrentCall, from_function},
        machine::Travel,
        transaction,
    },
    wire::value::ROW_INLINE_MAX,
};

/// How many bytes of chunks one call may write to a stream. Its process keeps them, because it may have to write them again.
const MAX_CALL_BYTES: usize = 32 * 1024 * 1024;

/// A named sequence of chunks of type `T`, which functions write while they run. Each run has its own.
///
/// Declare it in the workflow's module, as `#[stream] pub const TOKENS: Stream<String> = Stream::named("tokens");`.
/// [`Client::follow`](crate::Client::follow) reads it. Chunks are stored as JSON.
///
/// A stream has at most 1,000,000 parts. `emit` discards its chunk in a batch function, and in a direct call outside of a test.
pub struct Stream<T> {
    name: &'static str,
    of: PhantomData<fn() -> T>,
}

impl<T> Stream<T> {
    /// The stream with this name.
    ///
    /// # Panics
    /// If the name is empty, or has over 64 bytes.
    pub const fn named(name: &'static str) -> Self {
        assert!(!name.is_empty() && name.len() <= 64, "the name of a stream has 1 to 64 bytes");
        Stream { name, of: PhantomData }
    }

    /// Its name.
    pub const fn name(&self) -> &'static str {
        self.name
    }
}

impl<T: Travel> Stream<T> {
    /// Runs `produce`, which emits the chunks of this call, and returns its result. If an earlier attempt has left chunks,
    /// followers are told to replace them.
    ///
    /// The first `Ok` of any execution of the call is stored with its chunks, and every other execution returns that value. So
    /// validate the value inside of `produce`. If the store fails, the call is delivered again.
    ///
    /// In a `#[function(transaction)]` each execution runs `produce` from the start, and gets its own value.
    ///
    /// # Errors
    /// Those of `produce`.
    ///
    /// # Panics
    /// If the workflow's module does not declare the stream, or this attempt has written it already. Also if the value has over
    /// 32 MB, or in a task that the function has spawned: give that task a clone of the [`Emitter`].
    pub async fn write<V: Travel, E>(
        &self,
        produce: impl AsyncFnOnce(Emitter<T>) -> Result<V, E>,
    ) -> Result<V, E> {
        self.run(Earlier::Replaced, async |out, _| produce(out).await).await
    }

    /// Like [`write`](Self::write), but keeps the chunks of earlier attempts. `produce` gets the last of them, and continues
    /// from there. So a chunk can serve as a checkpoint of long work.
    ///
    /// If a migration has changed the arguments of the call, the type of its chunks or the type of its value, the old checkpoints
    /// no longer fit. `produce` then runs from the beginning.
    ///
    /// # Errors
    /// Those of `produce`.
    ///
    /// # Panics
    /// In the cases of [`write`](Self::write).
    pub async fn resume<V: Travel, E>(
        &self,
        produce: impl AsyncFnOnce(Emitter<T>, Option<T>) -> Result<V, E>,
    ) -> Result<V, E> {
        self.run(Earlier::Kept, produce).await
    }

    async fn run<V: Travel, E>(
        &self,
        earlier: Earlier,
        produce: impl AsyncFnOnce(Emitter<T>, Option<T>) -> Result<V, E>,
    ) -> Result<V, E> {
        let stored =
            |value: Bytes| Ok(codec::decode(&value, "a value").unwrap_or_else(|fault| panic!("{fault}")));
        let mut session = Session::of(self.name);
        let earlier = if transaction::is_in_function() { Earlier::RolledBack } else { earlier };
        let opening = Opening { stream: self.name, earlier, shapes: [shape_of::<T>(), shape_of::<V>()] };
        let last = match session.open(opening).await {
            Opened::Ended(value) => return stored(value),
            Opened::After(last) => last.map(|last| {
                serde_json::from_str(&last)
                    .unwrap_or_else(|why| panic!("failed to read the last chunk: {why}"))
            }),
        };
        let buffer = session.buffer.clone();
        let produced = pin!(produce(Emitter { buffer: buffer.clone(), of: PhantomData }, last));
        let (own, theirs) = match select(produced, session.pump()).await {
            Either::Left((own, pump)) => {
                buffer.close();
                (Some(own), pump.await)
            }
            Either::Right((theirs, _)) => (None, theirs),
        };
        let Some(own) = own.filter(|_| theirs.is_none()) else {
            return stored(theirs.expect("the pump ends early only with a value"));
        };
        let value = own.as_ref().ok().map(|value| codec::encode(value, "the value of a stream"));
        match session.end(value).await {
            Some(theirs) => stored(theirs),
            None => own,
        }
    }
}

impl<T> fmt::Debug for Stream<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Stream({:?})", self.name)
    }
}

/// Emits the chunks of one call: see [`Stream::write`]. A clone can go to another task or thread.
pub struct Emitter<T> {
    buffer: Arc<Buffer>,
    of: PhantomData<fn(T)>,
}

impl<T: Travel> Emitter<T> {
    /// Appends a chunk, and never waits. It is written when the function next awaits something, together with others that
    /// follow within 100 ms. After `write` has returned, this does nothing.
    ///
    /// # Panics
    /// If the chunk has a NaN or an infinity, which JSON lacks, or over 48 KB as JSON, or all chunks of the call have over 32 MB.
    pub fn emit(&self, chunk: T) {
        self.buffer.push(codec::json::exact(&chunk));
    }
}

impl<T> Clone for Emitter<T> {
    fn clone(&self) -> Self {
        Emitter { buffer: self.buffer.clone(), of: PhantomData }
    }
}

impl<T> fmt::Debug for Emitter<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Emitter({:?})", self.buffer.stream)
    }
}

/// What becomes of the chunks of a call's earlier attempts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Earlier {
    Replaced,
    Kept,
    /// They are replaced, and no value of theirs counts: the call's transaction is its only commit.
    RolledBack,
}

/// How a call wants to write.
#[derive(Clone, Copy)]
pub(crate) struct Opening {
    pub(crate) stream: &'static str,
    pub(crate) earlier: Earlier,
    /// The types of its chunks and of its value.
    pub(crate) shapes: [u32; 2],
}

/// What an execution finds when it begins to write.
pub(crate) enum Opened {
    /// Another execution has ended with this value.
    Ended(Bytes),
    /// It continues after this chunk, or from the start.
    After(Option<String>),
}

/// The rows of a stream, as one execution writes them. Each method returns the value of another execution, if that has ended.
pub(crate) trait Writer: Send {
    fn begin(&mut self) -> BoxFuture<'_, Result<Opened, Fault>>;

    fn append(&mut self, chunks: Vec<String>) -> BoxFuture<'_, Result<Option<Bytes>, Fault>>;

    fn end(&mut self, chunks: Vec<String>, value: Bytes) -> BoxFuture<'_, Result<Option<Bytes>, Fault>>;

    /// How long chunks gather between two writes.
    fn pause(&self) -> Duration;
}

/// The chunks that are not written yet.
struct Buffer {
    stream: &'static str,
    state: Mutex<Buffered>,
    filled: Notify,
    closed: Notify,
}

#[derive(Default)]
struct Buffered {
    chunks: Vec<String>,
    /// The size of all chunks so far.
    bytes: usize,
    is_closed: bool,
}

impl Buffer {
    fn state(&self) -> MutexGuard<'_, Buffered> {
        self.state.lock()
    }

    fn push(&self, chunk: Result<String, String>) {
        let stream = self.stream;
        let chunk =
            chunk.unwrap_or_else(|why| panic!("a chunk of `{stream}` cannot be written as JSON: {why}"));
        assert!(
            chunk.len() <= ROW_INLINE_MAX,
            "a chunk of `{stream}` has {} bytes, over the limit of {ROW_INLINE_MAX}: emit it in parts",
            chunk.len()
        );
        let mut state = self.state();
        if state.is_closed {
            return;
        }
        state.bytes += chunk.len();
        assert!(
            state.bytes <= MAX_CALL_BYTES,
            "a call has emitted over {MAX_CALL_BYTES} bytes to `{stream}`: divide its work among several calls"
        );
        state.chunks.push(chunk);
        self.filled.notify_one();
    }

    fn take(&self) -> Vec<String> {
        mem::take(&mut self.state().chunks)
    }

    fn close(&self) {
        self.state().is_closed = true;
        self.closed.notify_one();
    }
}

/// One use of a stream by one attempt, without its types.
struct Session {
    buffer: Arc<Buffer>,
    call: Option<CurrentCall>,
    /// `None` in the direct call, in a batch function, and in a transaction that cannot commit.
    writer: Option<Box<dyn Writer>>,
    has_value: bool,
}

impl Session {
    fn of(stream: &'static str) -> Self {
        let call = CurrentCall::asked_by("Stream::write");
        assert!(
            call.as_ref().is_none_or(|call| call.streams().insert(stream)),
            "this attempt has written `{stream}` already, and would get the same value again: emit all chunks in one `write`"
        );
        let buffer = Buffer { stream, state: Mutex::default(), filled: Notify::new(), closed: Notify::new() };
        Session { buffer: Arc::new(buffer), call, writer: None, has_value: false }
    }

    fn open(&mut self, opening: Opening) -> BoxFuture<'_, Opened> {
        Box::pin(async move {
            self.writer = self.call.as_ref().and_then(|call| call.writer(opening));
            if opening.earlier == Earlier::RolledBack
                && let Some(call) = &self.call
                && call.is_decided().await
            {
                // A late copy must not replace the text of the execution that has committed.
                self.writer = None;
            }

            let Some(writer) = &mut self.writer else { return Opened::After(None) };
            let opened = from_function(writer.begin()).await;
            self.has_value = matches!(opened, Ok(Opened::Ended(_)));
            self.or_stop(opened).await
        })
    }

    /// Writes chunks until the buffer is closed. Ends earlier with the value of another execution.
    fn pump(&mut self) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(async move {
            let buffer = self.buffer.clone();
            let mut closed = pin!(buffer.closed.notified());
            let Some(writer) = &mut self.writer else {
                closed.await;
                return None;
            };
            let ended = loop {
                if let Either::Left(_) = select(closed.as_mut(), pin!(buffer.filled.notified())).await {
                    break Ok(None);
                }
                let pause = backoff::pause(writer.pause());
                match from_function(writer.append(buffer.take())).await {
                    Ok(None) => {}
                    ended => break ended,
                }
                if let Either::Left(_) = select(closed.as_mut(), pin!(pause)).await {
                    break Ok(None);
                }
            };
            self.has_value = matches!(ended, Ok(Some(_)));
            self.or_stop(ended).await
        })
    }

    /// Writes the last chunks, with the value if there is one. Returns the value of an execution that was faster.
    fn end(&mut self, value: Option<Result<Bytes, Fault>>) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(async move {
            let (stream, chunks) = (self.buffer.stream, self.buffer.take());
            let value = value.transpose().unwrap_or_else(|fault| panic!("{fault}"));
            assert!(
                value.as_ref().is_none_or(|value| value.len() <= MAX_CALL_BYTES),
                "the value of `{stream}` has over {MAX_CALL_BYTES} bytes: store the data elsewhere, and return its URL"
            );
            self.has_value = value.is_some();
            let ended = match (&mut self.writer, value) {
                (Some(writer), Some(value)) => from_function(writer.end(chunks, value)).await,
                (Some(writer), None) => from_function(writer.append(chunks)).await,
                (None, _) => {
                    #[cfg(feature = "testing")]
                    if let Some((rig, run)) = super::rig::rig().zip(super::direct::address())
                        && self.has_value
                    {
                        rig.streamed(&run, stream, chunks);
                    }
                    Ok(None)
                }
            };
            self.or_stop(ended).await
        })
    }

    /// A failure of the store is no outcome of the function, so it stops the attempt from outside.
    async fn or_stop<T>(&mut self, done: Result<T, Fault>) -> T {
        let fault = match done {
            Ok(done) => return done,
            Err(fault @ Fault::Bound(_)) => panic!("{fault}"),
            Err(fault) => fault,
        };
        let why = format!("failed to write the stream `{}`: {}", self.buffer.stream, chain(&fault));
        self.call.iter().for_each(|call| call.fail_to_start(why.clone()));
        pending().await
    }
}

impl Drop for Session {
    /// Without a value, the function may try again.
    fn drop(&mut self) {
        self.buffer.close();
        if let Some(call) = self.call.as_ref().filter(|_| !self.has_value) {
            call.streams().remove(self.buffer.stream);
        }
    }
}

/// A [`Stream`] without its type.
#[doc(hidden)]
pub struct AnyStream {
    pub(crate) name: &'static str,
}

/// Erases the type of a stream.
#[doc(hidden)]
pub const fn any_stream<T: Travel>(stream: &Stream<T>) -> AnyStream {
    AnyStream { name: stream.name }
}
