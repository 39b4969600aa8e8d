//! `reset` and `purge --series`: what an operator does to a whole series.

use std::{io, process::ExitCode};

use clap::{Args, Command};
use jointlambda_runtime::Client;
use jointlambda_text::typable;

use crate::{
    Cli,
    args::StoredRun,
    exit::{Trouble, say},
    figures,
    help::Details as _,
    input,
    operate::why_not_purged,
    place::{At, Use},
    run::runtime,
    send,
    start_options::StartOptions,
};

#[derive(Debug, Args)]
#[group(skip)]
pub(super) struct ResetArgs {
    /// The key of the series
    #[arg(value_name = "KEY", allow_negative_numbers = true)]
    key: String,
    /// Start its next run with this input: JSON, or a file with JSON (`@FILE`)
    #[arg(long, value_name = "JSON|FILE", allow_hyphen_values = true)]
    input: Option<String>,
    #[command(flatten)]
    options: StartOptions,
    #[command(flatten)]
    at: At,
}

const RESET_DETAILS: &str = "A held series refuses messages, because its last run has not succeeded.";

pub(super) fn command(name: &str) -> Command {
    StartOptions::only_with("input", ResetArgs::augment_args(Command::new("reset")))
        .about("Let a held series continue without the state of its last run")
        .details(RESET_DETAILS)
        .after_help(format!("Example:\n  {name} reset ada --input 500 --store runs"))
}

pub(super) fn reset(args: &ResetArgs, cli: &Cli) -> Result<ExitCode, Trouble> {
    let input = match &args.input {
        Some(argument) => {
            send::input_of_series(cli, Some(input::read(argument, io::stdin().lock())?), input::MISSPELT)?
        }
        None => None,
    };

    let reset = async |client: &Client| {
        let client = args.options.apply(&args.at.for_changes(client));
        Ok(send::series(cli, &client, &args.key, input.clone()).reset().await)
    };
    let reached = runtime()?.block_on(args.at.ask(cli, Use::Change, reset))?;
    reached.map_err(|error| Trouble::of(&error))?.map_err(|error| Trouble::of(&error))?;

    say(format!("the series {} takes messages again", typable(&args.key)));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn purge(series: &StoredRun, cli: &Cli) -> Result<ExitCode, Trouble> {
    let purge = async |client: &Client| Ok(client.series(series.key()).purge().await);
    let reached = runtime()?.block_on(series.at.ask(cli, Use::Change, purge))?;
    runtime()?.block_on(series.at.finish_purge(cli))?;
    let purged = reached.map_err(|error| Trouble::of(&error))?;
    let count = purged.map_err(|error| Trouble::new(why_not_purged(&error)))?;

    let key = typable(series.key());
    if count == 0 {
        return Err(Trouble::new(format!("the series {key} has no runs")));
    }
    say(format!("nothing is left of the series {key}, which had {}", figures::runs(count)));
    Ok(ExitCode::SUCCESS)
}
