//! `run --event`: starts the runs that a cloud would start for an event.

use std::{collections::HashMap, io, process::ExitCode};

use jointlambda_runtime::{
    error::chain,
    events::{self, Event, ReadInput},
    id::Digest,
};
use jointlambda_text::typable;

use crate::{
    Cli,
    args::RunArgs,
    exit::{Trouble, say},
    input, run,
};

/// The input with which each key has started. Without a store, each run has its own clouds, which would not recognise a repetition.
type Started<'e> = HashMap<&'e str, Digest>;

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

    let mut started = Started::new();
    let mut code = ExitCode::SUCCESS;

    for event in &events {
        args.id = Some(event.key.clone());

        let ran = run_once(event, read_input, &mut started, &args, cli);
        let own = ran.unwrap_or_else(|trouble| trouble.report());
        if code == ExitCode::SUCCESS {
            code = own;
        }
    }
    Ok(code)
}

/// Runs an event, unless an earlier one of the file has its key.
fn run_once<'e>(
    event: &'e Event,
    read_input: ReadInput,
    started: &mut Started<'e>,
    args: &RunArgs,
    cli: &Cli,
) -> Result<ExitCode, Trouble> {
    let refused = |why: &str| Trouble::new(format!("{} has no run: {why}", typable(&event.key)));

    // Only a sender's own key can come with another input.
    let earlier = started.get(event.key.as_str());
    if earlier.is_some() && !event.is_key_chosen {
        return Ok(ExitCode::SUCCESS);
    }

    let input = event.read(read_input, cli.workflow.parameters()).map_err(|why| refused(&why))?;
    let digest = input.digest().map_err(|fault| refused(&chain(&fault)))?;

    match earlier {
        Some(earlier) if *earlier == digest => Ok(ExitCode::SUCCESS),
        // A store may have refused the earlier event, so it decides itself.
        Some(_) if !has_store(args) => Err(refused("its key already names a run with another input")),
        _ => {
            started.insert(&event.key, digest);
            run::run(args, || Ok(input), cli)
        }
    }
}

fn has_store(args: &RunArgs) -> bool {
    #[cfg(feature = "deployed")]
    if args.deployed.target.is_some() {
        return true;
    }
    args.store.is_some()
}
