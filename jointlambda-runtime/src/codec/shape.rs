//! The shapes of the types that travel: what their `Deserialize` impls ask for.
//!
//! A type is read from made-up values, again and again, until each variant of its enums has been read. Each
//! pass records what the type asks for: names of structs, fields and variants, lengths, and kinds of numbers.
//! Two types that ask for the same read the same bytes, as far as this can tell: a hand-written impl that
//! asks for a string and parses it counts as a string.
//!
//! A pass ends at the first value that an impl refuses. The next pass offers another value there. When no
//! value is left, it leaves out the field or variant around that place, so the rest of the type is still
//! seen. If an impl lets the value decide its form (`untagged`, `tag`, `flatten`), the errors show what it
//! would have accepted.
//!
//! Nothing here depends on the process: no addresses, no hashes of `std`, and no names of types (these only
//! distinguish types from each other). Passes, depth and questions are limited.

mod access;
mod ask;
mod open;
mod refusal;
mod survey;

use std::{
    any::{TypeId, type_name},
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind},
};

use serde::{Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};

use ask::Ask;
use open::Open;
use refusal::{Refusal, notes};
pub(crate) use survey::{Order, Survey};

/// The maximum number of passes over one type.
const MAX_PASSES: usize = 512;
/// How deep made-up values may be nested. From half of this depth on, options and lists are empty.
const MAX_DEPTH: usize = 64;
/// The maximum number of questions of one type.
const MAX_OF_TYPE: u32 = 50_000;
/// The maximum number of questions of all types of a workflow.
const MAX_IN_ALL: u32 = 500_000;

/// A digest of the shapes of many types.
pub struct Shapes {
    digest: Sha256,
    left: u32,
    /// The types that were added, with their numbers, and their parts.
    added: BTreeMap<TypeId, (usize, Parts)>,
    /// The name of the last type that was added, and its parts.
    pub(crate) last: (&'static str, Parts),
    /// The recorded text, for tests.
    #[cfg(test)]
    text: String,
}

/// The parts of a type that do not survive serialisation as they are.
#[derive(Clone, Copy)]
pub(crate) struct Parts {
    /// The name of a part that can be changed while it is shared.
    pub(crate) shared: Option<&'static str>,
    /// Whether a part is a `RangeInclusive`, which forgets that it is exhausted.
    pub(crate) has_closed_range: bool,
}

impl Parts {
    const NONE: Parts = Parts { shared: None, has_closed_range: false };
}

impl Shapes {
    pub(crate) fn new() -> Self {
        Shapes {
            digest: Sha256::new(),
            left: MAX_IN_ALL,
            added: BTreeMap::new(),
            last: ("", Parts::NONE),
            #[cfg(test)]
            text: String::new(),
        }
    }

    /// Adds the shape of `T`.
    pub fn of<T: DeserializeOwned + 'static>(&mut self) {
        let number = self.added.len();
        if let Some((number, parts)) = self.added.get(&TypeId::of::<T>()) {
            self.last = (type_name::<T>(), *parts);
            return self.digest.update((*number as u64).to_be_bytes());
        }
        SEEN.set(Parts::NONE);
        let mut trace = Trace { left: MAX_OF_TYPE.min(self.left), ..Trace::default() };
        let allowed = trace.left;
        for _ in 0..MAX_PASSES {
            let goes_on = trace.pass::<T>(&mut drop);
            let text = std::mem::take(&mut trace.text);
            self.digest.update((text.len() as u64).to_be_bytes());
            self.digest.update(&text);
            #[cfg(test)]
            self.text.push_str(&text);
            if !goes_on {
                break;
            }
        }
        self.last = (type_name::<T>(), SEEN.get());
        self.added.insert(TypeId::of::<T>(), (number, self.last.1));
        self.left -= allowed - trace.left;
        self.digest.update(u64::MAX.to_be_bytes());
    }

    /// A short digest of one type.
    pub(crate) fn id(add: fn(&mut Shapes)) -> u32 {
        let mut shapes = Shapes::new();
        add(&mut shapes);
        let [a, b, c, d, ..] = shapes.finish();
        u32::from_be_bytes([a, b, c, d])
    }

    pub(crate) fn finish(self) -> [u8; 32] {
        self.digest.finalize().into()
    }
}

/// Encodes the made-up values of a type. Together they have each of its fields and variants for which a value was found.
pub(crate) fn samples<T: DeserializeOwned + Serialize>() -> BTreeSet<Vec<u8>> {
    let mut trace = Trace { left: MAX_OF_TYPE, ..Trace::default() };
    let mut all = BTreeSet::new();
    for _ in 0..MAX_PASSES {
        if !trace.pass::<T>(&mut |value| all.extend(super::write::write(&value))) {
            break;
        }
    }
    all
}

/// Identifies a place where a type asks, a type, or a field. It is the same in every pass.
type Key = u64;

const ROOT: Key = 0xcbf2_9ce4_8422_2325;

/// The key of a part of the thing that `of` identifies.
fn part(of: Key, name: &str) -> Key {
    let step = |hash: Key, byte: u8| (hash ^ Key::from(byte)).wrapping_mul(0x0100_0000_01b3);
    name.bytes().chain([0xff]).fold(of, step)
}

thread_local! {
    /// The parts of the current type that were seen so far.
    static SEEN: Cell<Parts> = const { Cell::new(Parts::NONE) };
    /// The name of each `T` of an `Answer<T>` or `Answers<T>` that was seen. Their shapes leave it out.
    static ANSWERS: RefCell<BTreeSet<&'static str>> = const { RefCell::new(BTreeSet::new()) };
}

/// The [id](Shapes::id) of a type, and the names of the types of the signals that it can wait for.
pub(crate) fn with_answers(add: fn(&mut Shapes)) -> (u32, BTreeSet<&'static str>) {
    ANSWERS.take();
    (Shapes::id(add), ANSWERS.take())
}

/// Distinguishes types within a process.
fn type_key<T: ?Sized>() -> Key {
    let name = type_name::<T>();
    survey::note_type(name);
    let is_lock =
        || name.starts_with("std::sync::") && (name.contains("::Mutex<") || name.contains("::RwLock<"));
    if name.starts_with("core::sync::atomic::Atomic") || is_lock() {
        SEEN.set(Parts { shared: Some(name), ..SEEN.get() });
    }
    if name.starts_with("core::ops::range::RangeInclusive<") {
        SEEN.set(Parts { has_closed_range: true, ..SEEN.get() });
    }
    if let Some((_, inner)) = name
        .strip_prefix("jointlambda_runtime::lang::wait::Answer")
        .and_then(|rest| rest.strip_suffix('>')?.split_once('<'))
    {
        ANSWERS.with_borrow_mut(|all| all.insert(inner));
    }
    part(ROOT, name)
}

/// What is known about an enum.
#[derive(Debug, Default)]
struct Enum {
    /// The variants that were read completely.
    whole: BTreeSet<usize>,
    /// The variants that were used to make a value.
    made: BTreeSet<usize>,
}

/// What is known about a type, and about the current pass over it.
#[derive(Default)]
struct Trace {
    left: u32,
    text: String,
    enums: BTreeMap<Key, Enum>,
    /// For each place with a choice of values: the next value to try, and the number of values.
    choices: BTreeMap<Key, (usize, usize)>,
    opens: BTreeMap<Key, Open>,
    /// The fields and variants for which no value was found.
    without: BTreeSet<Key>,
    /// The open place whose further offers are being tried. All others keep an accepted one.
    exploring: Option<Key>,

    // For the current pass:
    depth: usize,
    /// The number of open places around the current one.
    opened: usize,
    /// The fields and variants that are being read, outermost first.
    slots: Vec<Key>,
    /// The types with parts that are being read. For an enum, with the variant.
    stack: Vec<(Key, usize)>,
    /// How many of these are inside themselves.
    repeats: usize,
    /// How much was left for another pass so far.
    unseen: usize,
    /// The place that was asked last.
    last: Option<Key>,
    /// The open places in the order in which they were asked, and those that got a map.
    asked: Vec<Key>,
    maps: Vec<Key>,
    /// The innermost field or variant that was refused.
    refused: Option<Key>,
    /// Whether a struct was refused after some of its fields were left out.
    incomplete: bool,
}

impl Trace {
    /// Reads `T` once, and passes the value on if there is one. Returns whether to read it again.
    fn pass<T: DeserializeOwned>(&mut self, made: &mut dyn FnMut(T)) -> bool {
        (self.depth, self.opened, self.repeats, self.unseen) = (0, 0, 0, 0);
        (self.last, self.refused, self.incomplete) = (None, None, false);
        self.slots.clear();
        self.stack.clear();
        self.asked.clear();
        self.maps.clear();
        notes();
        let ty = type_key::<T>();
        let read = catch_unwind(AssertUnwindSafe(|| {
            T::deserialize(Ask { trace: self, at: ty, ty, is_key: false }).map(made)
        }));
        let notes = notes();
        for note in &notes {
            self.text.push_str(note.text());
        }
        let learned = self.learn(&notes, !matches!(read, Ok(Ok(()))));
        match read {
            Ok(Ok(())) => {
                self.text.push_str("ok\n");
                self.settle() || self.unseen > 0
            }
            Ok(Err(Refusal)) | Err(_) => {
                // A panic counts as a refusal, because a panic may depend on the build.
                self.text.push_str("refused\n");
                self.left > 0 && (learned || self.try_another())
            }
        }
    }

    /// Records one question. Refuses it if there were too many.
    fn take_down(&mut self, what: std::fmt::Arguments<'_>) -> Result<(), Refusal> {
        use std::fmt::Write as _;
        if self.left == 0 {
            return Err(Refusal);
        }
        self.left -= 1;
        let _ = writeln!(self.text, "{what}");
        Ok(())
    }

    /// The number of the value to offer, out of `count` values.
    fn choice(&mut self, at: Key, count: usize) -> usize {
        self.last = Some(at);
        self.choices.entry(at).or_insert((0, count)).0
    }

    /// Tries something else after a refusal from which nothing was learned: offers another value, or leaves
    /// out a field or variant. Returns whether anything is left to try.
    fn try_another(&mut self) -> bool {
        let last = self.last.filter(|_| !self.incomplete);
        if let Some((at, count)) = last.and_then(|last| self.choices.get_mut(&last)) {
            *at = (*at + 1) % *count;
            if *at != 0 {
                return true;
            }
        } else if last.is_some() && self.advance() {
            return true;
        }
        if self.exploring.is_some() {
            self.explore();
            return true;
        }
        let mut returned = false;
        for at in &self.asked {
            let open = self.opens.get_mut(at).expect("it was asked");
            if let Some(good) = open.good.filter(|good| *good != open.at) {
                (open.at, returned) = (good, true);
            }
        }
        // A panic does not say where it happened.
        let slots = self.slots.iter().rev().copied();
        let refused = self.refused.or(slots.into_iter().find(|slot| !self.without.contains(slot)));
        returned || refused.is_some_and(|refused| self.without.insert(refused))
    }

    /// Reads the content of a field or variant. Records it as refused, unless something inside it was.
    fn within<T>(
        &mut self,
        slot: Key,
        read: impl FnOnce(&mut Self) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        self.slots.push(slot);
        let done = read(self);
        self.slots.pop();
        if done.is_err() && self.refused.is_none() && !self.without.contains(&slot) {
            self.refused = Some(slot);
        }
        done
    }

    /// Begins to read something with parts: a struct, a list, or a variant of an enum.
    fn enter(&mut self, key: Key, variant: usize) -> Result<(), Refusal> {
        self.descend()?;
        self.repeats += usize::from(self.is_around(key));
        self.stack.push((key, variant));
        Ok(())
    }

    fn descend(&mut self) -> Result<(), Refusal> {
        if self.depth >= MAX_DEPTH {
            return Err(Refusal);
        }
        self.depth += 1;
        Ok(())
    }

    /// Whether options and lists must now be empty.
    fn is_to_end(&self) -> bool {
        self.repeats > 0 || self.depth > MAX_DEPTH / 2
    }

    fn leave(&mut self) {
        self.depth -= 1;
        if let Some((key, _)) = self.stack.pop() {
            self.repeats -= usize::from(self.is_around(key));
        }
    }

    /// Whether this is being read around the current place, so that reading it again is recursion.
    fn is_around(&self, key: Key) -> bool {
        self.stack.iter().any(|(around, _)| *around == key)
    }

    /// The variant to read: one that was not read completely, or the nearest end of a recursion.
    fn pick(&mut self, key: Key, slot: impl Fn(usize) -> Key, count: usize) -> usize {
        let is_inside = self.is_around(key);
        let known = self.enums.entry(key).or_default();
        let usable = |index: &usize| !self.without.contains(&slot(*index));
        let mut all = (0..count).filter(usable);
        let picked = if is_inside {
            let open = |index: &usize| !self.stack.contains(&(key, *index));
            known.made.iter().copied().find(usable).or_else(|| all.find(open))
        } else {
            all.find(|index| !known.whole.contains(index)).or_else(|| known.made.iter().copied().find(usable))
        };
        picked.unwrap_or(0)
    }

    /// Records that a variant was read. `before` is how much was unseen before it.
    fn made(&mut self, key: Key, slot: impl Fn(usize) -> Key, count: usize, variant: usize, before: usize) {
        let is_inside = self.is_around(key);
        let known = self.enums.entry(key).or_default();
        known.made.insert(variant);
        if !is_inside {
            if self.unseen == before {
                known.whole.insert(variant);
            }
            let rest =
                (0..count).any(|index| !known.whole.contains(&index) && !self.without.contains(&slot(index)));
            self.unseen += usize::from(rest);
        }
    }
}

#[cfg(test)]
mod tests;
