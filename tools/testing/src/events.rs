//! Reads the events of clouds, as a deployed workflow does.

use jointlambda_runtime::{events::decode, machine::Workflow, untyped::AnyWorkflow};

/// The input that `W` gets for an event, given as the JSON that a cloud delivers.
///
/// # Panics
/// In the cases of [`events`], and unless the JSON starts exactly one run.
#[track_caller]
pub fn event<W: Workflow>(json: &str) -> W::Input {
    let mut all = events::<W>(json);
    assert!(all.len() == 1, "the JSON starts {} runs: read it with `events`", all.len());
    all.remove(0)
}

/// The inputs that `W` gets for a delivery with any number of events, such as a batch from a queue.
///
/// # Panics
/// If `W` does not have `events`, or an event does not fit its parameters.
#[track_caller]
pub fn events<W: Workflow>(json: &str) -> Vec<W::Input> {
    let workflow = AnyWorkflow::of::<W>();
    let read_input =
        workflow.events().expect("events do not start this workflow: write `#[workflow(events)]`");

    let mut inputs = Vec::new();
    for event in decode(json.as_bytes(), "test").into_iter().flat_map(|message| message.events) {
        let starts = event.read(read_input, workflow.parameters()).unwrap_or_else(|why| panic!("{why}"));
        inputs.extend(
            starts.into_iter().map(|start| start.input.downcast().expect("it was read as the input of `W`")),
        );
    }
    inputs
}
