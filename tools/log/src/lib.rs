//! Writes what a workflow and jointlambda log with `tracing`. A line from a function names its run and its call.

mod json;
mod panics;
mod text;

use std::{
    env,
    fmt::Display,
    io,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use jointlambda_providers::deployed::LOG_FORMAT;
use jointlambda_runtime::untyped::AnyWorkflow;
use jointlambda_settings::{File, LogFormat};
use tracing::Level;
use tracing_subscriber::{
    filter::{LevelFilter, Targets, filter_fn},
    fmt::writer::BoxMakeWriter,
    layer::SubscriberExt as _,
    util::SubscriberInitExt as _,
};

use self::panics::Panics;

static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Writes logs and panics to stderr, one line per event. It does nothing if the program has a subscriber.
///
/// - `RUST_LOG` sets the levels, such as `info` or `payments=debug,jointlambda_runtime=info,warn`. Without
///   it, `AWS_LAMBDA_LOG_LEVEL` does. The default is warnings.
/// - A level without a name applies to jointlambda and to the crates of the workflows. Other crates log
///   only warnings, unless they are named.
/// - Each line is JSON if `settings`, the content of a `jointlambda.toml`, say so. `JOINTLAMBDA_LOG_FORMAT` and
///   `AWS_LAMBDA_LOG_FORMAT` override them.
pub fn log(workflows: &[AnyWorkflow], settings: &str) {
    install(workflows, settings, None, BoxMakeWriter::new(io::stderr), Panics::All);
}

/// Like [`log`], for a command. By default the workflow's crate logs from `info` on, and jointlambda nothing, because
/// the command reports what went wrong.
pub fn log_to<W: io::Write + 'static>(workflow: AnyWorkflow, settings: &str, writer: fn() -> W) {
    let default = format!("{}=info,{JOINTLAMBDA}=off", crate_of(workflow));
    install(&[workflow], settings, Some(default), BoxMakeWriter::new(writer), Panics::OfRuns);
}

/// Writes a line about the process itself, whatever the levels are. It has the format of the log.
pub fn announce(level: Level, text: impl Display) {
    let message = text.to_string();
    if IS_JSON.load(Relaxed) {
        let (timestamp, level) = (json::now(), level.as_str());
        eprintln!(
            "{}",
            serde_json::json!({ "timestamp": timestamp, "level": level, "target": JOINTLAMBDA, "message": message })
        );
    } else {
        eprintln!("{}{}", if level == Level::ERROR { "error: " } else { "" }, text::OneLine(&message));
    }
}

fn crate_of(workflow: AnyWorkflow) -> &'static str {
    workflow.type_name.split("::").next().unwrap_or_default()
}

fn install(
    workflows: &[AnyWorkflow],
    settings: &str,
    default: Option<String>,
    writer: BoxMakeWriter,
    panics: Panics,
) {
    let given = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());

    let (wanted, wrong) = Wanted::read(
        given("RUST_LOG").or_else(|| given("AWS_LAMBDA_LOG_LEVEL")).or(default),
        workflows.iter().copied().map(crate_of).collect(),
    );
    let finest = wanted.finest();
    let filter = filter_fn(move |metadata| wanted.has(metadata.target(), *metadata.level()));
    let filter = filter.with_max_level_hint(finest);
    let lines =
        tracing_subscriber::fmt().with_max_level(LevelFilter::TRACE).with_ansi(false).with_writer(writer);
    let is_json = match given(LOG_FORMAT).or_else(|| given("AWS_LAMBDA_LOG_FORMAT")) {
        Some(format) => format.eq_ignore_ascii_case("json"),
        None => File::read(settings).is_ok_and(|file| file.telemetry.logs == LogFormat::Json),
    };
    let installed = match is_json {
        true => lines.event_format(json::Json).finish().with(filter).try_init(),
        false => lines.event_format(text::Text).finish().with(filter).try_init(),
    };
    if installed.is_err() {
        return;
    }
    IS_JSON.store(is_json, Relaxed);
    panics::log(panics);
    if let Some(wrong) = wrong {
        tracing::warn!(
            "the log filter `{wrong}` cannot be read: write a level, or TARGET=LEVEL with commas between"
        );
    }
}

/// The prefix of the names of this project's crates.
const JOINTLAMBDA: &str = "jointlambda";

/// The levels to log at. At their finest levels, HTTP clients and similar crates log whole events and rows,
/// with users' values in them. So a level without a name must not apply to them.
#[derive(Debug, PartialEq)]
struct Wanted {
    /// The crates of the workflows.
    own: Vec<&'static str>,
    /// The levels for those crates and for this project's crates.
    ours: Targets,
    /// The levels for all other crates.
    others: Targets,
}

impl Wanted {
    /// Reads levels from a text. Also returns the text if it cannot be read.
    fn read(text: Option<String>, own: Vec<&'static str>) -> (Self, Option<String>) {
        let read = match text.as_deref() {
            None => Ok(Targets::new()),
            // Only Lambda has this level.
            Some("FATAL") => Ok(Targets::new().with_default(LevelFilter::ERROR)),
            Some(text) => text.parse::<Targets>(),
        };
        let wrong = text.filter(|_| read.is_err());
        let named = read.unwrap_or_default();
        let level = named.default_level().unwrap_or(LevelFilter::WARN);
        let ours = named.clone().with_default(level);
        (Wanted { own, ours, others: named.with_default(level.min(LevelFilter::WARN)) }, wrong)
    }

    /// Whether events with this target and level are logged.
    fn has(&self, target: &str, level: Level) -> bool {
        let of = target.split("::").next().unwrap_or_default();
        let is_ours = self.own.contains(&of) || of.starts_with(JOINTLAMBDA);
        let targets = if is_ours { &self.ours } else { &self.others };
        targets.would_enable(target, &level)
    }

    /// The finest level that any crate is logged at.
    fn finest(&self) -> LevelFilter {
        let levels = self.ours.iter().map(|(_, level)| level).chain(self.ours.default_level());
        levels.max().unwrap_or(LevelFilter::OFF)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(text: &str) -> Wanted {
        Wanted::read(Some(text.to_owned()), vec!["lambda"]).0
    }

    #[test]
    fn a_level_without_a_name_is_for_our_crates_and_the_workflows() {
        let all = wanted("TRACE");
        for ours in ["jointlambda::sweep", "jointlambda_aws::serve", "lambda", "lambda::payments"] {
            assert!(all.has(ours, Level::TRACE), "{ours}");
        }
        // The rule needs no list of crates.
        for other in ["lambda_runtime::layers", "aws_sigv4::http_request", "hyper", "reqsign", "payments"] {
            assert!(!all.has(other, Level::INFO) && all.has(other, Level::WARN), "{other}");
            assert!(!wanted("FATAL").has(other, Level::WARN), "{other}");
        }
        assert_eq!((all.finest(), wanted("FATAL").finest()), (LevelFilter::TRACE, LevelFilter::ERROR));
    }

    #[test]
    fn a_crate_that_is_named_has_a_level_of_its_own() {
        let some = wanted("jointlambda_runtime=debug,payments=debug,info");
        for named in ["jointlambda_runtime::sender", "payments"] {
            assert!(some.has(named, Level::DEBUG), "{named}");
        }
        assert!(some.has("lambda", Level::INFO) && !some.has("lambda", Level::DEBUG));
        assert!(!some.has("hyper", Level::INFO));
        assert_eq!(some.finest(), LevelFilter::DEBUG);
        // Our own warnings stay, such as the one about an unsigned event.
        let hyper = wanted("hyper=trace");
        assert!(hyper.has("hyper::proto", Level::TRACE) && hyper.has("jointlambda_runtime", Level::WARN));
        assert!(!hyper.has("jointlambda_runtime", Level::INFO));
    }

    #[test]
    fn what_cannot_be_read_is_told_and_counts_for_nothing() {
        let (read, wrong) = Wanted::read(Some("x=loud".to_owned()), vec!["lambda"]);
        assert_eq!(wrong.as_deref(), Some("x=loud"));
        assert_eq!((read, None), Wanted::read(None, vec!["lambda"]));
    }
}
