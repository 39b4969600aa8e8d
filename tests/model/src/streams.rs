//! The executions of one call that write a stream: what `jointlambda-runtime/src/store/streams.rs` does.
//!
//! Each emits two chunks, ends, and commits its value. A chunk is the number of its execution.

use stateright::Property;

use crate::scripts::{
    Scripted, Scripts,
    Then::{self, Done, Next},
};

/// A follower never has a chunk twice, or chunks of two executions that began anew.
pub const NEVER_MIXED: &str = "text is never doubled or mixed";
/// Once the call has committed, followers have the text of its value.
pub const TEXT_OF_VALUE: &str = "the text is that of the committed value";
/// An execution was the first to end, although another one had begun later.
pub const OLDER_WINS: &str = "an older execution ended first";

const CHUNKS: usize = 2;

type Text = [Option<u8>; CHUNKS];

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// No row records where the first execution began.
    NoRowForCall,
    /// An execution goes on appending after another one has begun.
    NeverHidden,
    /// An execution passes the end of another.
    IgnoresOtherEnd,
    /// The end of a hidden execution replaces nothing.
    EndReplacesNothing,
    /// The value is committed before the end is stored.
    CommitsBeforeEnd,
    /// The checkpoint is read before the execution begins.
    CheckpointBeforeBegin,
}

/// The model.
#[derive(Clone, Copy, Debug)]
pub struct Streams {
    /// How many run at once.
    pub executions: usize,
    /// Whether they continue from the last chunk.
    pub resumes: bool,
    /// What is wrong, if anything.
    pub mutation: Option<Mutation>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Row {
    Begin,
    /// The place of the chunk in its text, and its execution.
    Chunk(u8, u8),
    End {
        text: Text,
        replaces: bool,
    },
}

/// The rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    log: Vec<Row>,
    first_end: Option<u8>,
    committed: Option<Text>,
    executions: u8,
}

/// An execution, with what it does next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Step {
    op: Op,
    id: u8,
    position: u8,
    is_hidden: bool,
    text: Text,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Op {
    #[default]
    FindEnd,
    Record,
    Begin,
    Write,
    Commit,
}

impl Streams {
    fn is(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    /// What a follower has.
    fn shown(&self, log: &[Row]) -> Vec<(u8, u8)> {
        let mut shown = Vec::new();
        for row in log {
            match *row {
                Row::Begin => shown.retain(|_| self.resumes),
                Row::Chunk(place, execution) => shown.push((place, execution)),
                Row::End { text, replaces: true } => shown = (0..).zip(text.into_iter().flatten()).collect(),
                Row::End { replaces: false, .. } => {}
            }
        }
        shown
    }

    /// Tries to append a row, and otherwise reads the one that is there.
    fn put(&self, store: &mut Store, mut own: Step, row: Row) -> Step {
        use Mutation::*;
        let there = store.log.get(usize::from(own.position)).copied();
        own.position += 1;
        match there {
            None => {
                store.log.push(row);
                match row {
                    Row::Begin => own.op = Op::Write,
                    Row::Chunk(place, execution) => own.text[usize::from(place)] = Some(execution),
                    Row::End { .. } => own.op = Op::Commit,
                }
            }
            Some(Row::End { text, .. }) if !self.is(IgnoresOtherEnd) => {
                (own.op, own.text) = (Op::Commit, text)
            }
            Some(Row::Begin) if own.op == Op::Write => own.is_hidden = !self.is(NeverHidden),
            Some(Row::Chunk(place, execution))
                if own.op == Op::Begin && self.resumes && !self.is(CheckpointBeforeBegin) =>
            {
                own.text[usize::from(place)] = Some(execution);
            }
            Some(_) => {}
        }
        own
    }
}

impl Scripts for Streams {
    type Store = Store;
    type Step = Step;
    const NAME: &str = "streams";
    const SAFE: &[&str] = &[NEVER_MIXED, TEXT_OF_VALUE];

    fn actors(&self) -> Vec<Step> {
        vec![Step::default(); self.executions]
    }

    fn step(&self, store: &mut Store, mut own: Step) -> Then<Step> {
        use Mutation::*;
        match own.op {
            Op::FindEnd => {
                store.executions += 1;
                for (place, execution) in
                    self.shown(&store.log).into_iter().filter(|_| self.is(CheckpointBeforeBegin))
                {
                    own.text[usize::from(place)] = Some(execution);
                }
                Next(Step { op: Op::Record, id: store.executions, position: store.log.len() as u8, ..own })
            }
            Op::Record if self.is(NoRowForCall) => Next(Step { op: Op::Begin, ..own }),
            Op::Record => {
                Next(Step { op: Op::Begin, position: *store.first_end.get_or_insert(own.position), ..own })
            }
            Op::Begin => Next(self.put(store, own, Row::Begin)),
            Op::Write => {
                if let Some(place) = own.text.iter().position(Option::is_none).filter(|_| !own.is_hidden) {
                    return Next(self.put(store, own, Row::Chunk(place as u8, own.id)));
                }
                own.text = own.text.map(|chunk| chunk.or(Some(own.id)));
                if self.is(CommitsBeforeEnd) {
                    store.committed.get_or_insert(own.text);
                }
                let replaces = own.is_hidden && !self.is(EndReplacesNothing);
                Next(self.put(store, own, Row::End { text: own.text, replaces }))
            }
            Op::Commit => {
                store.committed.get_or_insert(own.text);
                Done
            }
        }
    }

    fn properties() -> Vec<Property<Scripted<Self>>> {
        type Of = Property<Scripted<Streams>>;
        vec![
            Of::always(NEVER_MIXED, |model, state| {
                let shown = model.scripts.shown(&state.store.log);
                (0..).zip(&shown).all(|(place, chunk)| {
                    chunk.0 == place && (model.scripts.resumes || chunk.1 == shown[0].1)
                })
            }),
            Of::always(TEXT_OF_VALUE, |model, state| {
                let shown =
                    model.scripts.shown(&state.store.log).into_iter().map(|(_, execution)| Some(execution));
                state.store.committed.is_none_or(|value| shown.eq(value))
            }),
            Of::sometimes(OLDER_WINS, |_, state| {
                state.store.log.iter().any(|row| matches!(row, Row::End { replaces: true, .. }))
            }),
        ]
    }
}
