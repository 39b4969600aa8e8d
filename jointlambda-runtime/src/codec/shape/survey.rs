//! Finds the parts of a type that storage may change, while the type's shape is traced. Nothing here affects the shape.

use std::{
    alloc::Layout,
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
};

use super::Shapes;
use crate::codec::cache::take_resets;

/// How serde's error begins if no variant of an untagged enum fits. The name of the enum follows.
const NO_VARIANT: &str = "data did not match any variant of untagged enum ";

thread_local! {
    /// The survey that this thread is making.
    static CURRENT: RefCell<Option<Survey>> = const { RefCell::new(None) };
}

/// What the `Deserialize` impls of a type have revealed. They reveal little about the content of a tagged or untagged enum.
#[derive(Default)]
pub(crate) struct Survey {
    /// The name of the type.
    pub(crate) name: &'static str,
    /// The names of the types of its parts.
    pub(crate) types: BTreeSet<&'static str>,
    /// A struct that is larger than its stored fields and its caches.
    pub(crate) with_skipped_field: Option<&'static str>,
    /// The name of an untagged enum in the type.
    pub(crate) untagged: Option<String>,
    pub(crate) has_cache: bool,
    pub(crate) has_list: bool,
    /// Whether a part reads any value before it looks at it. The shape misses fields of such a part.
    pub(crate) is_open: bool,
    /// How many `HashMap`s and `HashSet`s were read so far.
    hashed: usize,
    /// The order of the fields with each name.
    fields: BTreeMap<String, Order>,
    /// The sizes of the fields that were read of the structs around the current place.
    sizes: Vec<usize>,
}

/// What a value's order depends on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Order {
    Stable,
    /// It is a list or a sorted map, and its elements hold a `HashMap` or a `HashSet`.
    HashedInside,
    Hashed,
}

/// The state of the survey before a part was read.
#[derive(Clone, Copy, Default)]
pub(super) struct Mark {
    hashed: usize,
    sizes: usize,
}

impl Survey {
    /// Surveys the type whose shape a function adds.
    pub(crate) fn of(add: fn(&mut Shapes)) -> Self {
        take_resets();
        CURRENT.set(Some(Survey::default()));

        let mut shapes = Shapes::new();
        add(&mut shapes);

        let survey = CURRENT.take().unwrap_or_default();
        Survey { name: shapes.last.0, has_cache: survey.has_cache || take_resets().is_some(), ..survey }
    }

    /// The order of a field, by its name in Rust. An unknown field may be any part of the type. The empty name means the type itself.
    pub(crate) fn order_of(&self, field: &str) -> Order {
        match self.fields.get(&in_any_case(field)) {
            Some(order) => *order,
            None if field.is_empty() => Order::of(self.name, self.hashed > 0),
            None => Order::of("", self.hashed > 0),
        }
    }
}

impl Order {
    fn of(type_name: &str, holds_hashed: bool) -> Self {
        let name = type_name.trim_start_matches("core::option::Option<");
        let is_ordered =
            ["alloc::vec::", "alloc::collections::", "["].iter().any(|start| name.starts_with(start));

        match (holds_hashed, is_ordered) {
            (false, _) => Order::Stable,
            (true, true) => Order::HashedInside,
            (true, false) => Order::Hashed,
        }
    }
}

pub(super) fn mark() -> Mark {
    with(|survey| Mark { hashed: survey.hashed, sizes: survey.sizes.len() })
}

pub(super) fn note_type(name: &'static str) {
    with(|survey| _ = survey.types.insert(name));
}

pub(super) fn note_open_place() {
    with(|survey| survey.is_open = true);
}

/// Notes a list or a map by the name of its type.
pub(super) fn note_collection(name: &str, is_list: bool) {
    with(|survey| {
        let path = name.split('<').next().unwrap_or_default();
        let is_hashed = path.ends_with("HashMap") || path.ends_with("HashSet");

        survey.hashed += usize::from(is_hashed);
        survey.has_list |= is_list && !path.ends_with("Set");
    });
}

pub(super) fn note_error(message: &dyn Display) {
    with(|survey| {
        if let Some(name) = message.to_string().strip_prefix(NO_VARIANT) {
            survey.untagged = Some(name.to_owned());
        }
    });
}

/// Notes a field or an element that was read since `before`.
pub(super) fn note_part(before: Mark, field: Option<&str>, type_name: &str, size: usize) {
    with(|survey| {
        survey.has_cache |= take_resets().is_some();
        survey.sizes.truncate(before.sizes);
        survey.sizes.push(size);

        if let Some(field) = field {
            let order = Order::of(type_name, survey.hashed > before.hashed);
            let known = survey.fields.entry(in_any_case(field)).or_insert(order);
            *known = order.max(*known);
        }
    });
}

/// Notes a struct that was read since `before`. A derived impl does not mention a skipped field, but the field takes room.
pub(super) fn note_struct(before: Mark, fields: usize, visitor: &str, name: &'static str, layout: Layout) {
    with(|survey| {
        let caches = take_resets();
        survey.has_cache |= caches.is_some();

        let sizes = survey.sizes.get(before.sizes..).unwrap_or_default();
        let known_size = sizes.iter().sum::<usize>() + caches.unwrap_or(0);
        let is_judged = sizes.len() == fields
            && visitor.contains("::__Visitor")
            && !name.starts_with("jointlambda_runtime::");

        if is_judged && known_size.next_multiple_of(layout.align()) < layout.size() {
            survey.with_skipped_field = Some(name);
        }
    });
}

fn with<T: Default>(note: impl FnOnce(&mut Survey) -> T) -> T {
    CURRENT.with_borrow_mut(|survey| survey.as_mut().map(note).unwrap_or_default())
}

/// A name that is the same for each value of `#[serde(rename_all)]`.
fn in_any_case(field: &str) -> String {
    field.replace(['_', '-'], "").to_lowercase()
}
