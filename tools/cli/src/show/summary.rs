//! Summarises a result by its `Display`, for a terminal on which its JSON would be too long.
//!
//! As for [`Show`](super::Show), `main!` selects a trait by method resolution: one for a `Result` whose value has a
//! `Display`, one for other values with a `Display`, and one for all other types.

use std::fmt::Display;

use jointlambda_runtime::private::Probe;

/// Gives the summary of an outcome, if the outcome has one.
pub type Summarise<T> = fn(&T) -> Option<String>;

/// Summarises the value of a `Result`.
pub trait SummariseResult<T> {
    /// The function that gives the summary.
    fn summarise(&self) -> Summarise<T>;
}

impl<T: Display, E> SummariseResult<Result<T, E>> for &&Probe<Result<T, E>> {
    fn summarise(&self) -> Summarise<Result<T, E>> {
        |outcome| outcome.as_ref().ok().map(T::to_string)
    }
}

/// Summarises any other value with a `Display`.
pub trait SummariseValue<T> {
    /// The function that gives the summary.
    fn summarise(&self) -> Summarise<T>;
}

impl<T: Display> SummariseValue<T> for &Probe<T> {
    fn summarise(&self) -> Summarise<T> {
        |outcome| Some(outcome.to_string())
    }
}

/// Gives no summary for any other type.
pub trait SummariseNothing<T> {
    /// The function that gives no summary.
    fn summarise(&self) -> Summarise<T>;
}

impl<T> SummariseNothing<T> for Probe<T> {
    fn summarise(&self) -> Summarise<T> {
        |_| None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    macro_rules! summary {
        ($value:expr, $ty:ty) => {
            (&&&Probe::<$ty>::new()).summarise()(&$value)
        };
    }

    #[test]
    fn only_a_value_with_a_display_has_a_summary() {
        assert_eq!(summary!(5, u32).as_deref(), Some("5"));
        assert_eq!(summary!(Ok(5), Result<u32, Vec<u8>>).as_deref(), Some("5"));

        assert_eq!(summary!(Err(5), Result<u32, u32>), None);
        assert_eq!(summary!(vec![5], Vec<u32>), None);
        assert_eq!(summary!(Ok(vec![5]), Result<Vec<u32>, u32>), None);
    }
}
