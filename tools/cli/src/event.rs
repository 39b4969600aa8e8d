//! `run --event`: starts the runs that a cloud would start for an event.

use std::{collections::HashSet, io, process::ExitCode};

use jointlambda_runtime::events;
use jointlambda_text::typable;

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
    let mut events = Vec::from_iter(messages.into_iter().flat_map(|message| message.events));
    if events.is_empty() {
        say("note: this event starts no run");
    }

    // Without a store, each run has its own clouds, which would not recognise a repetition.
    let mut seen = HashSet::new();
    events.retain(|event| seen.insert((event.key.clone(), event.input.clone())));

    let mut code = ExitCode::SUCCESS;
    for event in events {
        args.id = Some(event.key.clone());
        let refused = |why| Trouble::new(format!("{} has no run: {why}", typable(&event.key)));
        let input = || event.read(read_input, cli.workflow.parameters()).map_err(refused);

        let own = run::run(&args, input, cli).unwrap_or_else(|trouble| trouble.report());
        if code == ExitCode::SUCCESS {
            code = own;
        }
    }
    Ok(code)
}
