//! Fields that the user has declared to be caches, so that storage may drop them.

use std::cell::Cell;

thread_local! {
    /// The size of the caches that this thread has reset since the last [`take_resets`]. `None` if it has reset none.
    static RESET_BYTES: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Declares a skipped field to be a cache, which has its default value again whenever it has been stored.
///
/// Without this declaration, a run fails if it would store a value whose skipped field is set. A value with a cache is not compared
/// with its restored copy, so its type may have neither other skipped fields nor untagged enums.
///
/// ```
/// # use jointlambda_runtime as jointlambda;
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Cart {
///     prices: Vec<u64>,
///     #[serde(skip, default = "jointlambda::cache")]
///     total: Option<u64>,
/// }
/// ```
pub fn cache<T: Default>() -> T {
    RESET_BYTES.set(Some(RESET_BYTES.get().unwrap_or(0).saturating_add(size_of::<T>())));
    T::default()
}

/// The size of the caches that this thread has reset since the last call. `None` if it has reset none.
pub(super) fn take_resets() -> Option<usize> {
    RESET_BYTES.take()
}
