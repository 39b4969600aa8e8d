//! Tags, by which people find runs.

use std::{
    collections::BTreeSet,
    fmt::Display,
    sync::{Arc, Mutex, PoisonError},
};

use super::{current::CurrentCall, glue_context::GlueContext};

/// How many tags a run keeps.
pub const MAX_TAGS: usize = 32;
/// The longest `name=value`, in bytes.
pub const MAX_TAG_BYTES: usize = 256;

/// Tags the run with `name=value`, so that lists can find it. Call it in the workflow function, or in a `#[function]`.
///
/// The tag is stored before the next commit, and stays. A run keeps 32 tags of up to 256 bytes; others are logged and
/// dropped. In a direct call and in a batch function this does nothing.
pub fn tag(name: &str, value: impl Display) {
    let of_run =
        GlueContext::with(|context| context.tags.clone()).or_else(|| CurrentCall::of_this_task()?.tags());
    if let Some(tags) = of_run {
        tags.add([format!("{name}={value}")]);
    }
}

/// Tags that are not stored yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct NewTags(Arc<Mutex<BTreeSet<String>>>);

impl NewTags {
    pub(crate) fn add(&self, tags: impl IntoIterator<Item = String>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend(tags);
    }

    pub(crate) fn take(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
