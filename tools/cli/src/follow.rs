//! `follow`: prints what the functions of a run emit to a stream.

use std::{
    collections::HashMap,
    io::{self, IsTerminal as _},
    process::ExitCode,
};

use clap::{Args, Command};
use jointlambda_runtime::{Bookmark, Client, FollowError, Part, RunError, Status};
use serde_json::value::RawValue;

use crate::{
    Cli,
    exit::{ERR_VALUE, FAILED, Trouble, say},
    help::Details as _,
    json,
    place::{At, Place, Use},
    print,
    run::runtime,
};

/// `follow`.
#[derive(Debug, Args)]
pub(super) struct FollowArgs {
    /// The key of a run, or of a series for its newest run
    #[arg(value_name = "KEY", allow_negative_numbers = true)]
    key: String,
    /// The name of the stream
    #[arg(value_name = "STREAM")]
    stream: String,
    /// Begin at the part with this index
    #[arg(long, value_name = "INDEX", default_value_t = 0)]
    from: u32,
    /// Continue after the part with this bookmark. `--json` prints it, and the key of its run.
    ///
    /// If the bookmark's run belongs to a series and is gone, give the run key of the series' newest run as KEY, and add
    /// `--series`.
    #[arg(long, value_name = "BOOKMARK", conflicts_with = "from")]
    after: Option<Bookmark>,
    /// Continue with the next runs of the series, for ever
    #[arg(long)]
    series: bool,
    /// Exit like `run`: with 1 if the workflow has returned an `Err`, and with 2 if the run has ended without a result or is open
    #[arg(long, conflicts_with = "series")]
    exit_status: bool,
    #[command(flatten)]
    at: At,
    /// Print one JSON object for each part, as soon as it is there
    #[arg(long)]
    json: bool,
}

const DETAILS: &str = "\
A stream has the values that the run's functions emit while they run. In a terminal, a text is printed as it
grows, and escape characters are shown as `\\u001b`, so a chunk cannot control your terminal. To a pipe or a
file, each text is printed only when it is complete.

The command warns if the run has failed, was cancelled, has returned an `Err`, or is no longer stored.";

/// The command, and its help.
pub(super) fn command(name: &str) -> Command {
    FollowArgs::augment_args(Command::new("follow"))
        .about("Print a stream of a run, until the run ends")
        .details(DETAILS)
        .after_help(format!("Example:\n  {name} follow KEY STREAM --store runs"))
}

pub(super) fn follow(args: &FollowArgs, cli: &Cli) -> Result<ExitCode, Trouble> {
    let mut printer = Printer { is_live: io::stdout().is_terminal(), ..Printer::default() };
    let failed = |error: RunError| Trouble::of(&error);
    runtime()?.block_on(async {
        let mut place = args.at.open(cli, args.at.owners(cli)[0], Use::Look).await?.of(cli);
        let key_of = async |client: &Client| client.key_of(&args.key).await;
        let mut key = crate::silence::read(cli, place.client(), key_of).await.map_err(failed)?;
        if args.after.is_some() && key.starts_with(&format!("{}@", args.key)) {
            let error = Trouble::new("a bookmark belongs to one run, and this key names a series");
            let gone = format!("if that run is gone, use `{}`", key.escape_debug());
            return Err(error.hint(format!("use the `key` of the same part, and add `--series` to continue with later runs; {gone}")));
        }

        let mut last = args.after;
        loop {
            let follower = place.client().follow_named::<Box<RawValue>>(&key, &args.stream, args.from).await;
            let mut follower = follower.map_err(|error| Trouble::of(&error))?;
            if let Some(last) = last {
                follower = follower.after(last);
            }
            if args.series {
                follower = follower.across_runs();
            }
            // While this process has the store open, no function runs.
            let is_idle = matches!(place, Place::Embedded(_));
            loop {
                match if is_idle { follower.try_next().await } else { follower.next().await } {
                    Ok(Some(part)) => {
                        if last.is_some_and(|last| goes_back(&key, last.index(), &part)) {
                            say("the stream begins again: its run was purged, or the database has lost some of its parts");
                        }

                        let text =
                            if args.json { json::document(cli.definition().name, &part)? } else { printer.text(&part) };
                        print(&text)?;
                        key = part.key;
                        last = Some(part.bookmark);
                    }
                    Ok(None) if follower.has_ended() => return Ok(args.exit_code(warn_of_end(follower.status()))),
                    Ok(None) => {
                        say("no process has the store open, so nothing follows: `resume` continues an open run");
                        return Ok(args.exit_code(FAILED));
                    }
                    // The process that had the store open has ended.
                    Err(FollowError::Fault(_)) if args.at.store.is_some() && !is_idle => break,
                    Err(error) => return Err(Trouble::of(&error)),
                }
            }
            place = args.at.open(cli, args.at.owners(cli)[0], Use::Look).await?.of(cli);
        }
    })
}

impl FollowArgs {
    fn exit_code(&self, of_run: u8) -> ExitCode {
        ExitCode::from(if self.exit_status { of_run } else { 0 })
    }
}

/// Whether a part does not come after the one with this key and index. The key of a run of a series ends in its number.
fn goes_back<T>(key: &str, index: u32, part: &Part<T>) -> bool {
    if part.key == key {
        return part.index <= index;
    }

    let split = |key: &str| {
        let (generation, number) = key.rsplit_once('.')?;
        Some((generation.to_owned(), number.parse::<u32>().ok()?))
    };
    split(&part.key).zip(split(key)).is_some_and(|(new, old)| new.0 == old.0 && new.1 < old.1)
}

/// Warns unless the run has returned a value. Returns the exit code for its end.
fn warn_of_end(status: Option<&Status>) -> u8 {
    let (what, code) = match status {
        Some(Status::Returned) => return 0,
        Some(Status::Err) => ("has returned an `Err`", ERR_VALUE),
        Some(Status::Cancelled) => ("was cancelled", FAILED),
        Some(_) => ("has failed", FAILED),
        None => ("is no longer stored", FAILED),
    };
    say(format!("warning: the run {what}, so the text may be incomplete"));
    code
}

/// Turns parts into text. What is printed cannot be replaced, so a file or a pipe gets only complete texts.
#[derive(Default)]
struct Printer {
    is_live: bool,
    /// By call.
    texts: HashMap<String, String>,
    /// The call whose text a terminal shows as it grows.
    shown: Option<String>,
}

impl Printer {
    fn text(&mut self, part: &Part<Box<RawValue>>) -> String {
        let text = self.texts.entry(part.call.clone()).or_default();
        let new = text_of(&part.chunks);
        // `print` lets colours pass, but a chunk is usually the output of a model.
        let new = if self.is_live { new.replace('\u{1b}', "\\u001b") } else { new };

        let was_replaced = part.replaces && !std::mem::take(text).is_empty();
        text.push_str(&new);
        let mut printed = match &self.shown {
            Some(call) if *call == part.call && was_replaced => format!(" […replaced by:]\n{new}"),
            Some(call) if *call == part.call => new,
            None if self.is_live => {
                self.shown = Some(part.call.clone());
                text.clone()
            }
            Some(_) if part.done => {
                // The other call may never end. Its text is printed again if it does.
                self.shown = None;
                format!(" […]\n{text}")
            }
            None if part.done => text.clone(),
            _ => String::new(),
        };
        if part.done {
            printed.extend(self.texts.remove(&part.call).filter(|text| !text.ends_with('\n')).map(|_| '\n'));
            self.shown = None;
        }
        printed
    }
}

/// Texts as they are, and any other chunk as a line of JSON.
pub(super) fn text_of(chunks: &[Box<RawValue>]) -> String {
    chunks
        .iter()
        .map(|chunk| serde_json::from_str(chunk.get()).unwrap_or_else(|_| format!("{chunk}\n")))
        .collect()
}
