//! `run --event`: starts the runs that a cloud would start for an event.

use std::{collections::HashMap, io, process::ExitCode};

use jointlambda_runtime::events::{self, Event};
use jointlambda_text::typable;
use serde_json::Value;

use crate::{
    Cli,
    args::RunArgs,
    exit::{Trouble, say},
    input, run,
};

/// Runs each event of the file in turn. The exit code is that of the first one that has not succeeded.
pub(super) fn run(mut args: RunArgs, file: &str, cli: &Cli) -> Result<ExitCode, Trouble> {
    let Some(read_input) = cli.workflow.events() else {
        return Err(Trouble::new("events do not start this workflow").hint("write `#[workflow(events)]`"));
    };

    // A plain invocation gets a fresh request id, as on a cloud.
    let messages = events::decode(&input::read(file, io::stdin().lock())?, &run::fresh_key());
    let events = Vec::from_iter(messages.into_iter().flat_map(|message| message.events));
    if events.is_empty() {
        say("note: this event starts no run");
    }

    // Without a store, each run has its own clouds, which would not recognise a repetition.
    let mut started: HashMap<&str, &Event> = HashMap::new();
    let mut code = ExitCode::SUCCESS;

    for event in &events {
        args.id = Some(event.key.clone());
        let refused = |why| Trouble::new(format!("{} has no run: {why}", typable(&event.key)));

        let ran = match started.get(event.key.as_str()) {
            Some(first) if is_repetition(event, first) => continue,
            Some(_) => Err(refused("its key already names a run with another input".to_owned())),
            None => {
                let input = || {
                    let input = event.read(read_input, cli.workflow.parameters()).map_err(refused)?;
                    started.insert(&event.key, event);
                    Ok(input)
                };
                run::run(&args, input, cli)
            }
        };

        let own = ran.unwrap_or_else(|trouble| trouble.report());
        if code == ExitCode::SUCCESS {
            code = own;
        }
    }
    Ok(code)
}

/// Whether an event with the key of another is the same event. Only a sender's own key can come with another input.
fn is_repetition(event: &Event, first: &Event) -> bool {
    let input_of = |event: &Event| serde_json::from_str::<Value>(&event.input).ok();
    !event.is_key_chosen || input_of(event) == input_of(first)
}
