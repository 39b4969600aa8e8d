//! `lock`: records the definition in the lock file, and says what becomes of open runs.

mod needed;

use std::{collections::HashMap, env, fmt::Write as _, fs, path::Path, process::ExitCode};

use clap::{Args, Command};
use jointlambda_lock::{Error, File, Function, Recorded, Review, Verdict};
use jointlambda_providers::deployed::LOCK_FOLDER;
use jointlambda_runtime::private::Described;

use crate::{
    Cli,
    exit::{Trouble, say},
    first_version,
    help::Details as _,
    print,
};

/// `lock`.
#[derive(Debug, Args)]
pub(super) struct LockArgs {
    /// Write nothing, and fail if the file is empty, damaged or stale, or if open runs could not migrate.
    ///
    /// Use this in CI. It needs no database.
    #[arg(long, conflicts_with_all = ["new", "forget"])]
    check: bool,
    /// Record a new version, even if the edit could go in place.
    ///
    /// If the workflow function is unchanged, first give the workflow's option `version` another value.
    #[arg(long)]
    new: bool,
    /// Remove a definition, unless one of its runs is open or can be redriven in the package's deployments; may be repeated.
    ///
    /// Give at least the first 8 digits of the hash. The command reads all runs in the deployments and stages that the settings
    /// name, and refuses if it cannot read one.
    #[arg(long, value_name = "HASH")]
    forget: Vec<String>,
    /// With `--forget`, do not look for such runs
    #[arg(long, requires = "forget")]
    force: bool,
}

const DETAILS: &str = "\
The command handles the lock files of all workflows in the binary. For each step of each old version, it
prints whether a run at that step can migrate. If a run could not, the command still writes the file, but
fails.";

pub(super) fn command(name: &str) -> Command {
    LockArgs::augment_args(Command::new("lock"))
        .about("Record this version in the lock file, and check that open runs can migrate")
        .details(DETAILS)
        .after_help(format!("Examples:\n  {name} lock\n  {name} lock --check"))
}

/// Handles each workflow that has a lock file.
pub(super) fn lock(args: &LockArgs, all: &[Cli]) -> Result<ExitCode, Trouble> {
    let (clis, locked): (Vec<_>, Vec<_>) =
        all.iter().filter_map(|cli| Some((cli, cli.workflow.described()?))).unzip();
    if locked.is_empty() {
        return Err(Trouble::new("no workflow has a lock file").hint(
            "write `#[workflow(lock = \"NAME.lock\")]`, and create that file, empty, beside Cargo.toml",
        ));
    }
    check_apart(all)?;
    let mut forgotten = vec![Vec::new(); locked.len()];
    for hash in &args.forget {
        // If no file has the hash, the first one says so.
        forgotten[locked.iter().position(|described| can_forget(described, hash)).unwrap_or(0)].push(&**hash);
    }

    if !args.force {
        for ((cli, described), hashes) in clis.iter().zip(&locked).zip(&forgotten) {
            needed::refuse_needed(cli, described, hashes)?;
        }
    }

    // One workflow's error does not keep the others from being recorded.
    let each: Vec<_> =
        locked.iter().zip(&forgotten).map(|(one, forget)| lock_one(args, one, forget)).collect();
    each.into_iter().collect::<Result<(), _>>().map(|()| ExitCode::SUCCESS)
}

/// Refuses two workflows with one file, before anything is written.
fn check_apart(all: &[Cli]) -> Result<(), Trouble> {
    let mut owners = HashMap::new();
    for (name, lock) in all.iter().filter_map(|cli| Some((cli.definition().name, cli.definition().lock?))) {
        let path = fs::canonicalize(lock.path).unwrap_or_else(|_| lock.path.into());
        if let Some(other) = owners.insert(path, name).filter(|other| *other != name) {
            return Err(Trouble::new(format!(
                "`{other}` and `{name}` have the same lock file, {}",
                lock.path
            ))
            .hint("give each workflow its own; nothing was written"));
        }
    }
    Ok(())
}

fn can_forget(described: &Described, hash: &str) -> bool {
    let file =
        jointlambda_encoding::read(described.lock.path).ok().and_then(|text| text.parse::<File>().ok());
    file.is_some_and(|mut file| !matches!(file.forget(hash), Err(Error::Unknown(_))))
}

fn lock_one(args: &LockArgs, described: &Described, forget: &[&str]) -> Result<(), Trouble> {
    let path = Path::new(described.lock.path);
    let name = path.strip_prefix(env::current_dir().unwrap_or_default()).unwrap_or(path).display();
    let trouble = |error: &dyn std::fmt::Display| Trouble::new(format!("{name}: {error}"));
    let (file, recorded) = if args.check {
        (described.file().map_err(|error| trouble(&error))?.clone(), Recorded::Known)
    } else {
        let before: File = match jointlambda_encoding::read(path) {
            Ok(text) => text.parse().map_err(|error| trouble(&error))?,
            // The history of `cargo jointlambda dev` begins with the compiled file.
            Err(_) if env::var_os(LOCK_FOLDER).is_some() => {
                described.lock.file.as_ref().map_err(|error| trouble(error))?.clone()
            }
            Err(error) => return Err(trouble(&error).hint("run `lock` where the workflow was compiled")),
        };
        let mut file = before.clone();
        let recorded = described.record(&mut file, args.new).map_err(|error| match error {
            Error::Unknown(_) => {
                trouble(&error).hint("after a rollback to that version, remove the functions that name it")
            }
            _ => trouble(&error),
        })?;
        // A function may name a definition that is forgotten.
        forget
            .iter()
            .try_for_each(|hash| file.forget(hash))
            .and_then(|()| described.record(&mut file, false))
            .map_err(|error| trouble(&error))?;
        if recorded != Recorded::Known {
            let reviews = described.review(&file);
            described.functions.iter().try_for_each(|function| check_copies(function, &reviews))?;
        }

        if file != before {
            first_version::write(path, &file).map_err(|error| trouble(&error))?;
            say(format!("wrote {name}: commit it"));
        }
        (file, recorded)
    };
    let reviews = described.review(&file);
    let mut text = format!("{name}: {}\n", headline(&file, &recorded));
    for version in file.versions.iter().filter(|version| version.hash != file.current) {
        _ = writeln!(text, "\n{} → {}", version.hash, file.current);
        reviews
            .iter()
            .filter(|review| review.from == version.hash)
            .for_each(|review| describe(&mut text, review));
    }
    for review in file.review_rollback().iter().filter(|_| matches!(recorded, Recorded::New(_))) {
        if let Verdict::Refused(refusal) = &review.verdict {
            _ = writeln!(
                text,
                "note: runs at `{}` could not follow a rollback: {}",
                review.site, refusal.why
            );
        }
    }
    print(&text)?;
    reviews.iter().find_map(Review::error).map_or(Ok(()), |error| Err(trouble(&error)))
}

/// Refuses a function that converts a variable, and leaves a stored argument as the old code has computed it from that variable.
fn check_copies(function: &Function, reviews: &[Review]) -> Result<(), Trouble> {
    let variable = function.target.strip_prefix("var = ").filter(|name| function.params.contains(name));
    let Some(variable) = variable else { return Ok(()) };

    let has_copy = |review: &&Review| {
        let mut words = review.text.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        review.keeps_arguments && review.verdict == Verdict::ByFunction && words.any(|word| word == variable)
    };
    let Some(call) = reviews.iter().find(has_copy) else { return Ok(()) };

    Err(Trouble::new(format!(
        "`{}` converts `{variable}`, but an unfinished `{}` would keep the argument that the old code has computed",
        function.name, call.text
    ))
    .hint(format!(
        "add `#[upgrade(from = \"{}\", arg = FUNCTION::PARAMETER)]` to a function that converts the argument, or returns it unchanged; nothing was written",
        function.from
    )))
}

fn headline(file: &File, recorded: &Recorded) -> String {
    let hash = file.current;
    match recorded {
        Recorded::First => format!("recorded the first definition, {hash}"),
        Recorded::Known => format!("the definition {hash} is up to date"),
        Recorded::InPlace(changed) if !changed.is_empty() => format!(
            "recorded an edit in place: the definition stays {hash}\nnote: open runs keep `{}` as the old code has computed it; if the new code must not use that, write an `#[upgrade]` function",
            changed.join("`, `")
        ),
        Recorded::InPlace(_) => {
            format!("recorded an edit in place: the definition stays {hash}, and no run has to migrate")
        }
        Recorded::New(kept) if kept.is_empty() => format!("recorded the new definition {hash}"),
        Recorded::New(kept) => {
            format!("recorded the new definition {hash}, whose runs also keep `{}`", kept.join("`, `"))
        }
        Recorded::Rollback => format!("went back to the definition {hash}"),
    }
}

fn describe(text: &mut String, Review { site, text: source, verdict, notes, .. }: &Review) {
    let verdict = match verdict {
        Verdict::Same => "same".to_owned(),
        Verdict::ByValue => "by value: a type has changed, and `upgrade --dry-run` tries each run".to_owned(),
        Verdict::ByFunction => "by function".to_owned(),
        Verdict::Stays => "stays".to_owned(),
        Verdict::Refused(refusal) => format!("refused: {}\n      help: {}", refusal.why, refusal.help),
    };
    _ = writeln!(text, "  {site} ({source})  {verdict}");
    notes.iter().for_each(|note| _ = writeln!(text, "      {note}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn function(target: &str) -> Function {
        Function { name: "to_cents", from: "", target: target.to_owned(), params: &["price"], shape: 0 }
    }

    fn refusal(target: &str, call: &str) -> Option<String> {
        let review = Review {
            from: File::default().current,
            site: "charge".to_owned(),
            text: call.to_owned(),
            verdict: Verdict::ByFunction,
            keeps_arguments: !call.starts_with("bill"),
            notes: Vec::new(),
        };
        check_copies(&function(target), &[review]).err().map(|trouble| format!("{trouble:?}"))
    }

    #[test]
    fn refuses_a_conversion_that_misses_a_computed_argument() {
        assert!(refusal("var = price", "charge(price * 2)").unwrap().contains("`charge(price * 2)`"));
        assert_eq!(refusal("var = price", "charge(list_price)"), None);
        assert_eq!(refusal("var = price", "bill(price)"), None, "its argument has a function");
        assert_eq!(refusal("var = tax", "charge(tax)"), None, "a new variable has no copies");
    }
}
