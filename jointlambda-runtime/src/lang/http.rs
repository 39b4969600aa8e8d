//! The input and the result of a `#[workflow(http)]` as JSON. Other workflows do not compile this.

pub use serde_json::Value as Json;

use super::{
    machine::Travel,
    private::Probe,
    untyped::{AnyInput, AnyOutput},
};
use crate::codec::{
    self,
    from_json::{self, Misfit, Parameters, Unknown},
};

/// The schemas of an OpenAPI document that others refer to, by name.
pub type Schemas = serde_json::Map<String, Json>;

/// Gives the JSON schema of a type.
pub type Schema = fn(&mut Schemas) -> Json;

/// The types of a workflow.
pub struct Http {
    /// Its parameters.
    pub params: &'static [Schema],
    /// Its topics.
    pub topics: &'static [Schema],
    /// Their replies.
    pub replies: &'static [Schema],
    /// The chunks of its streams.
    pub streams: &'static [Schema],
    /// The names of the streams that other workflows of its module write.
    pub foreign_streams: &'static [&'static str],
    /// Reads its input.
    pub input: fn(&str, Parameters) -> Result<AnyInput, Misfit>,
    output: fn(&AnyOutput) -> Option<String>,
    is_result: bool,
}

impl Http {
    /// For a workflow with this input and output.
    pub const fn of<I: Travel, O: Travel>(
        is_result: bool,
        [params, topics, replies, streams]: [&'static [Schema]; 4],
    ) -> Self {
        Http {
            params,
            topics,
            replies,
            streams,
            foreign_streams: &[],
            input: |json, parameters| {
                Ok(AnyInput::of::<I>(from_json::input(json, parameters, Unknown::RefusedAlone)?.value))
            },
            output: |output| codec::json::Layout::Compact.json(&output.decode::<O>().ok()?).ok(),
            is_result,
        }
    }

    /// Sets [`foreign_streams`](Self::foreign_streams).
    #[must_use]
    pub const fn with_foreign_streams(self, names: &'static [&'static str]) -> Self {
        Http { foreign_streams: names, ..self }
    }

    /// What a run has returned, without an `Ok` or an `Err` around it.
    pub fn output(&self, output: &AnyOutput) -> Option<String> {
        // Another version may have another type.
        let json = (self.output)(output).or_else(|| codec::json::to_json(&output.0, usize::MAX).ok())?;
        let inside =
            [r#"{"Ok":"#, r#"{"Err":"#].iter().find_map(|start| json.strip_prefix(start)?.strip_suffix('}'));
        Some(inside.filter(|_| self.is_result).unwrap_or(&json).to_owned())
    }
}

impl<T, E> Probe<Result<T, E>> {
    /// Whether this is a `Result`.
    pub const IS_RESULT: bool = true;
}

/// The same for other types.
pub trait IsResult {
    /// Always false.
    const IS_RESULT: bool = false;
}

impl<T> IsResult for Probe<T> {}
