//! Shows what a workflow function returned: a value as JSON, an `Err` value as an error.
//!
//! `main!` knows the type of the outcome, and selects a trait by method resolution: one for errors with a
//! text, one for other errors, one for other values.

pub mod summary;

use std::{any::Any, fmt};

use serde::Serialize;

pub use jointlambda_runtime::Layout;
use jointlambda_runtime::{ErrorChain, error::Error, private::Probe, untyped::AnyOutput};

/// The outcome of a workflow function, as text.
#[derive(Debug)]
pub enum Shown {
    /// A value, as JSON.
    Value(String),
    /// An `Err` value: as text, and as JSON.
    Error {
        /// The error and its causes.
        text: String,
        /// The error value.
        json: String,
    },
}

/// Shows an outcome. The error comes from the type's `Serialize`.
pub type Show<T> = fn(&T, Layout) -> Result<Shown, serde_json::Error>;

/// Shows a `Result` whose error has a text.
pub trait ShowText<T> {
    /// The function that shows it.
    fn show(&self) -> Show<T>;
}

impl<T: Serialize, E: Serialize + fmt::Display + 'static> ShowText<Result<T, E>> for &&Probe<Result<T, E>> {
    fn show(&self) -> Show<Result<T, E>> {
        |outcome, layout| match outcome {
            Ok(value) => layout.json(value).map(Shown::Value),
            Err(error) => {
                let text = match (error as &dyn Any).downcast_ref::<Error>() {
                    Some(error) => format!("{error:?}"),
                    None if (error as &dyn Any).is::<ErrorChain>() => format!("{error:#}"),
                    None => error.to_string(),
                };
                Ok(Shown::Error { text, json: layout.json(error)? })
            }
        }
    }
}

/// Shows any other `Result`.
pub trait ShowError<T> {
    /// The function that shows it.
    fn show(&self) -> Show<T>;
}

impl<T: Serialize, E: Serialize> ShowError<Result<T, E>> for &Probe<Result<T, E>> {
    fn show(&self) -> Show<Result<T, E>> {
        |outcome, layout| match outcome {
            Ok(value) => layout.json(value).map(Shown::Value),
            Err(error) => Ok(Shown::Error { text: Layout::Compact.json(error)?, json: layout.json(error)? }),
        }
    }
}

/// Shows any other type.
pub trait ShowValue<T> {
    /// The function that shows it.
    fn show(&self) -> Show<T>;
}

impl<T: Serialize> ShowValue<T> for Probe<T> {
    fn show(&self) -> Show<T> {
        |outcome, layout| layout.json(outcome).map(Shown::Value)
    }
}

/// Shows an outcome as it is stored. `None` if it is damaged.
pub(crate) fn untyped(output: &AnyOutput) -> Option<Shown> {
    let whole = output.to_json()?;
    let inside = |start| whole.strip_prefix(start)?.strip_suffix('}');

    Some(match inside(r#"{"Err":"#) {
        Some(error) => Shown::Error { text: error.to_owned(), json: error.to_owned() },
        None => Shown::Value(inside(r#"{"Ok":"#).unwrap_or(&whole).to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    macro_rules! shown {
        ($value:expr, $ty:ty) => {
            (&&&Probe::<$ty>::new()).show()(&$value, Layout::Compact).unwrap()
        };
    }

    #[test]
    fn a_value_is_shown_as_json() {
        assert!(matches!(shown!(5, u32), Shown::Value(json) if json == "5"));
        assert!(matches!(shown!(Ok(5), Result<u32, Error>), Shown::Value(json) if json == "5"));
        assert!(matches!(shown!(Ok(5), Result<u32, Vec<u8>>), Shown::Value(json) if json == "5"));
        assert!(matches!(shown!(u128::MAX, u128), Shown::Value(json) if json == u128::MAX.to_string()));
    }

    #[test]
    fn an_error_is_shown_with_its_causes_or_as_json() {
        let error = Error::new("inner").context("outer");
        let Shown::Error { text, json } = shown!(Err(error), Result<u32, Error>) else { panic!("a value") };
        assert_eq!(text, "outer: inner");
        assert_eq!(json, r#"{"message":"outer","causes":["inner"]}"#);
        assert!(
            matches!(shown!(Err(vec![1]), Result<u32, Vec<u8>>), Shown::Error { text, .. } if text == "[1]")
        );
        let text_error = shown!(Err("no".to_owned()), Result<u32, String>);
        assert!(matches!(text_error, Shown::Error { text, json } if text == "no" && json == "\"no\""));
    }

    #[test]
    fn a_key_that_json_cannot_have_is_text() {
        let map = std::collections::BTreeMap::from([((1, 2), 3)]);
        let shown = shown!(map, std::collections::BTreeMap<(u8, u8), u8>);
        assert!(matches!(shown, Shown::Value(json) if json == r#"{"[1,2]":3}"#));
    }
}
