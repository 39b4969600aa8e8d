//! Stores what a step has changed in its large values, and reads such values.
//!
//! Unless the settings have `deltas = false`, a large variable is serialised as a list of pieces (`wire/delta.rs`). A piece is a
//! part of an object of the run, or a few bytes in place. Before the commit, the execution compares each such value with the
//! values that it has read (`diff.rs`), and puts the new bytes into one object (`compose.rs`). An argument becomes a delta only
//! if most of its bytes are known.
//!
//! - Reading takes one round trip, because no piece refers to another list. A list that is too large for its envelope is an
//!   object itself, and takes a second one.
//! - A value has at most 16 objects and 64 pieces. At that bound, the new object takes in the smallest ones. It also takes in an
//!   object of which the value uses less than a quarter, and one that is on another cloud than the next call.
//! - Nothing counts references. Objects belong to an incarnation, and are deleted with it. A redrive or a move reads the whole
//!   value.
//!
//! Chunks that are cut by content would need no earlier value, but they cost more. The table shows a step that adds 2 KB to a
//! list of 1 MB, and lends the list to the next call. It assumes $5 for a million puts and $0.40 for a million gets, as on S3 and
//! OSS.
//!
//! | Method | Written | Hashed | Dollars for a million steps |
//! |---|---|---|---|
//! | whole values | 2 MB in 2 puts | 4 MB | 11 |
//! | chunks of 16 KB | 32 KB in 2 puts | 3 MB | 36 |
//! | deltas | 6 KB in 1 put | 1 MB | at most 11, and 5 in a process that has the objects |

use std::collections::HashSet;

use bytes::Bytes;
use futures_util::{
    StreamExt as _, TryStreamExt as _,
    future::{BoxFuture, try_join_all},
    stream,
};

use super::{
    Values,
    compose::{Base, Composed, compose},
    diff, row_bound,
};
use crate::{
    backoff::CONCURRENCY,
    codec,
    definition::CloudIndex,
    error::{Fault, StoreError},
    id::Incarnation,
    runtime::{actor::Actor, memory::Loan},
    wire::{
        continuation::{PartMut, REQUEST},
        delta::{Delta, Piece, Slice},
        envelope::{CloudSet, Continuation, Stored, StoredIn, Value},
    },
};

/// How many new bytes of a variable need no object. Every later step carries them.
const VARIABLE_INLINE: usize = 256;
/// The same for arguments, which travel once.
const ARGUMENTS_INLINE: usize = 2048;

/// The large values that a step has read. What it stores may share their bytes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bases(Vec<Base>);

impl Bases {
    /// Keeps all that are stored, and the last of the others.
    pub(crate) fn add(&mut self, bases: impl IntoIterator<Item = Base>) {
        for base in bases.into_iter().filter(|base| base.bytes.len() > ARGUMENTS_INLINE) {
            self.0.retain(|earlier| earlier.is_stored() || base.is_stored());
            self.0.push(base);
        }
    }

    pub(crate) fn append(&mut self, other: Bases) {
        self.add(other.0);
    }

    /// The parts of a value that some of them have too.
    fn matches(&self, bytes: &[u8], which: fn(&Base) -> bool) -> Vec<diff::Match> {
        let sources = self.0.iter().map(|base| if which(base) { &base.bytes[..] } else { &[] });
        diff::matches(bytes, &sources.collect::<Vec<_>>())
    }
}

/// Whether the process keeps the objects that it reads. Only executions do: a client must see that an object is gone.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Caching {
    On,
    Off,
}

impl<'r> Values<'r> {
    /// Reads a value for an execution.
    pub(crate) async fn read(self, of: &Incarnation, value: &Value) -> Result<Base, Fault> {
        let caching = if self.runtime.options.stores_deltas { Caching::On } else { Caching::Off };
        self.read_with(of, value, caching).await.map_err(Fault::of_needed_value)
    }

    pub(super) async fn read_with(
        self,
        of: &Incarnation,
        value: &Value,
        caching: Caching,
    ) -> Result<Base, Fault> {
        match value {
            Value::Inline(bytes) | Value::Lasting(bytes, _) => {
                Ok(Base { bytes: bytes.clone(), pieces: Vec::new() })
            }
            Value::Stored(stored) => self.read_stored(of, *stored, caching).await,
            Value::Delta(delta) => self.assemble(of, delta.pieces().to_vec(), caching).await,
        }
    }

    fn read_stored(
        self,
        of: &'r Incarnation,
        stored: Stored,
        caching: Caching,
    ) -> BoxFuture<'r, Result<Base, Fault>> {
        Box::pin(async move {
            let loan = Loan::take(stored.len.into())?;
            let bytes = loan.attach(self.object(of, stored, caching).await?);
            let pieces = match stored.place {
                StoredIn::Delta => {
                    let delta: Delta = codec::unpack(&bytes, "a delta")?;
                    return self.assemble(of, delta.pieces().to_vec(), caching).await;
                }
                StoredIn::Object => vec![Piece::Shared(Slice::whole(stored))],
                StoredIn::Row | StoredIn::Output | StoredIn::Result => Vec::new(),
            };
            Ok(Base { bytes, pieces })
        })
    }

    /// Reads all objects of a value at once.
    fn assemble(
        self,
        of: &'r Incarnation,
        pieces: Vec<Piece>,
        caching: Caching,
    ) -> BoxFuture<'r, Result<Base, Fault>> {
        Box::pin(async move {
            let loan = Loan::take(pieces.iter().map(|piece| piece.len() as u64).sum())?;
            if caching == Caching::On
                && let Some(bytes) = self.runtime.object_cache.take_value(*of, &pieces)
            {
                return Ok(Base { bytes: loan.attach(bytes), pieces });
            }

            let mut objects = Vec::new();
            for piece in &pieces {
                if let Piece::Shared(Slice { object, .. }) = piece
                    && !objects.contains(object)
                {
                    objects.push(*object);
                }
            }
            let contents =
                try_join_all(objects.iter().map(|object| self.object(of, *object, caching))).await?;
            let parts = pieces.iter().map(|piece| match piece {
                Piece::Inline(bytes) => Some(&bytes[..]),
                Piece::Shared(slice) => {
                    contents[objects.iter().position(|object| *object == slice.object)?].get(slice.range())
                }
            });
            let too_short = || StoreError::Corrupt("a stored value is shorter than its reference".to_owned());
            let bytes = parts.collect::<Option<Vec<_>>>().ok_or_else(too_short)?.concat().into();
            Ok(Base { bytes: loan.attach(bytes), pieces })
        })
    }

    async fn object(self, of: &Incarnation, stored: Stored, caching: Caching) -> Result<Bytes, Fault> {
        let cache = (caching == Caching::On).then_some(&self.runtime.object_cache);
        if let Some(bytes) = cache.and_then(|cache| cache.get(*of, stored.digest)) {
            return Ok(bytes);
        }
        let bytes = self.fetch_stored(of, &stored).await?;
        if let Some(cache) = cache {
            cache.insert(*of, stored.digest, bytes.clone());
        }
        Ok(bytes)
    }

    /// Replaces the large variables and arguments of a continuation by deltas. Adds the clouds used to `objects`.
    pub(super) async fn store_deltas(
        self,
        actor: &Actor,
        mut bases: Bases,
        continuation: &mut Continuation,
        objects: &mut CloudSet,
    ) -> Result<(), Fault> {
        let (mut new, mut seen) = (Vec::new(), HashSet::new());
        for Candidate { value, cloud, is_variable, is_in_branch } in self.candidates(continuation) {
            let Value::Inline(bytes) = value else { continue };
            let reference = |Base { bytes, pieces }: &Base| {
                let value = Delta::value(pieces.clone());
                if !is_in_branch && matches!(value, Value::Delta(_)) {
                    self.runtime.object_cache.keep_value(actor.of, pieces, bytes.clone());
                }
                value
            };
            if let Some(unchanged) = bases.0.iter().find(|base| base.is_stored() && base.bytes == *bytes) {
                *value = reference(unchanged);
                continue;
            }
            let matches = bases.matches(bytes, Base::is_stored);
            let is_most =
                |all: &[diff::Match]| 2 * all.iter().map(|one| one.range.len()).sum::<usize>() > bytes.len();
            // New arguments travel faster in their event, unless they resemble the last ones: then they may be passed on
            // again. Each branch stores its new values itself.
            let lasts = || is_variable || is_most(&bases.matches(bytes, |base| !base.is_stored()));
            if !is_most(&matches) && (is_in_branch || !lasts()) {
                continue;
            }
            let longest = matches.iter().max_by_key(|found| found.range.len());
            let cloud =
                cloud.or_else(|| bases.0[longest?.source].cloud()).unwrap_or(self.runtime.definition.home);
            let cloud = self.runtime.canonical_cloud(cloud);
            let inline = if is_variable { VARIABLE_INLINE } else { ARGUMENTS_INLINE };
            let Composed { value: composed, object } = compose(bytes, (&bases.0, &matches), cloud, inline)?;
            *objects |= CloudSet::of(cloud);
            new.extend(object.filter(|(object, _)| seen.insert((cloud, object.digest))));
            *value = reference(&composed);
            bases.add((is_variable && !is_in_branch).then_some(composed));
        }
        let puts = new.into_iter().map(|(object, bytes)| async move {
            self.put(actor, object, bytes.clone()).await?;
            self.runtime.object_cache.insert(actor.of, object.digest, bytes);
            Ok::<_, Fault>(())
        });
        let puts: Vec<_> = puts.collect();
        stream::iter(puts).buffer_unordered(CONCURRENCY).try_collect().await
    }

    /// The values that are worth a delta. Variables come before the arguments that may repeat them.
    fn candidates<'c>(self, continuation: &'c mut Continuation) -> Vec<Candidate<'c>> {
        let mut all = Vec::new();
        continuation.visit_mut(&mut |depth, part| {
            let (vars, args, cloud) = match part {
                PartMut::Call(call) => {
                    let Ok((_, function)) = self.runtime.callee(call.node) else { return };
                    (&mut call.vars, Some(&mut call.args), Some(self.runtime.definition.store_of(function)))
                }
                PartMut::FanOut { vars, first_calls } => {
                    (vars, None, (!first_calls.is_empty()).then(|| self.majority(&first_calls)))
                }
                PartMut::End(_) => return,
            };
            let bound = row_bound(self.runtime.prices(cloud.unwrap_or(self.runtime.definition.home)));
            let vars = vars.iter_mut().filter(|(index, _)| *index < REQUEST).map(|(_, value)| (value, true));
            for (value, is_variable) in vars.chain(args.map(|args| (args, false))) {
                // A row may hold the value twice: as an argument, and as a variable.
                if matches!(value, Value::Inline(_)) && 2 * value.wire_len() > bound {
                    all.push(Candidate { value, cloud, is_variable, is_in_branch: depth > 0 });
                }
            }
        });
        all
    }
}

struct Candidate<'c> {
    value: &'c mut Value,
    /// The cloud of the next call. During a wait, the value stays where it is.
    cloud: Option<CloudIndex>,
    is_variable: bool,
    /// Whether it belongs to one of the branches that the continuation starts.
    is_in_branch: bool,
}
