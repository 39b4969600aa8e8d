//! Storage changes no value silently: a run has the result of the direct call, or is refused with the cause.

mod changed_types;
mod lossy;
mod orders;

use jointlambda::{Embedded, EmbeddedError, Options, Workflow};
use jointlambda_local::virtual_time;

/// The result of a run, or the text of its error.
fn run<W: Workflow>(input: W::Input) -> Result<W::Output, String> {
    outcome::<W>(input).map_err(|error| format!("{:#}", anyhow::Error::new(error)))
}

fn outcome<W: Workflow>(input: W::Input) -> Result<W::Output, EmbeddedError> {
    virtual_time(0, async {
        let clouds = Embedded::<W>::new(Embedded::<W>::config(), Options::default()).unwrap();
        clouds.run("key", input).await
    })
}

/// Checks that a run fails or is refused, with an error that has this text.
#[track_caller]
fn fails<W: Workflow<Output: std::fmt::Debug>>(input: W::Input, text: &str) {
    let error = run::<W>(input).expect_err("the value would be wrong");
    assert!(error.contains(text), "{error}");
}

/// Checks that a run is refused before it exists, with an error that has this text.
#[track_caller]
fn is_refused<W: Workflow<Output: std::fmt::Debug>>(input: W::Input, text: &str) {
    let error = outcome::<W>(input).expect_err("the value would be wrong");
    assert!(matches!(error, EmbeddedError::Start(_)), "{error}");

    let error = format!("{:#}", anyhow::Error::new(error));
    assert!(error.contains(text), "{error}");
}
