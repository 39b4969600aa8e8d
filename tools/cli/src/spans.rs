//! `trace --otlp` and `trace --format`: export a run as spans, for other tools.

#[cfg(feature = "telemetry")]
mod otlp;

use std::process::ExitCode;

use clap::{Args, ValueEnum};

use super::{
    Cli,
    args::StoredRun,
    exit::{Trouble, say},
    operate,
    place::Use,
    print,
};
use jointlambda_runtime::definition::Definition;
use jointlambda_trace::{Errors, Ids, Options, Span, chrome, spans};

/// What `trace` does with spans.
#[derive(Debug, Args)]
#[group(skip)]
pub(super) struct SpanArgs {
    /// Send the run as a trace to an OpenTelemetry collector, such as `http://127.0.0.1:4318`.
    ///
    /// This needs the feature `telemetry`. An `http://` URL must name this machine, unless you set `JOINTLAMBDA_ALLOW_HTTP=true`.
    #[arg(long, value_name = "URL", conflicts_with_all = ["json", "html", "format"])]
    otlp: Option<String>,
    /// Print the run as a trace: `otlp` for a collector, `chrome` for the viewer at ui.perfetto.dev.
    ///
    /// `otlp` needs the feature `telemetry`.
    #[arg(long, value_enum, value_name = "FORMAT", conflicts_with_all = ["json", "html"])]
    format: Option<Format>,
    /// Give the trace an id that older receivers of AWS X-Ray accept.
    ///
    /// The first 8 hexadecimal digits of the trace id are then the run's start time, in seconds.
    #[arg(long)]
    xray: bool,
    /// Include the key of the run in the trace
    #[arg(long)]
    with_key: bool,
    /// Leave the texts of errors out: a value may be in them
    #[arg(long)]
    without_errors: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// OTLP/JSON, a request a line
    Otlp,
    /// Trace events of Chrome
    Chrome,
}

impl SpanArgs {
    /// Exports the run if a flag asks for it.
    pub(super) fn trace(&self, run: &StoredRun, cli: &Cli) -> Result<Option<ExitCode>, Trouble> {
        if self.otlp.is_none() && self.format.is_none() {
            return Ok(None);
        }
        if !cfg!(feature = "telemetry") {
            self.refuse_otlp()?;
        }

        let traced = operate::of_run(run, cli, Use::Look, async |client, run| client.traced_tree(run).await)?;
        let definition = cli.definition();
        let options = self.options();
        let each: Vec<_> = traced.iter().map(|(of, run)| (*of, spans(of, run, &options))).collect();
        if traced.iter().any(|(_, run)| !run.is_whole) {
            say("warning: the trace is incomplete: the run has too many calls, or a cloud does not respond");
        }

        if self.format == Some(Format::Chrome) {
            let all = each
                .iter()
                .flat_map(|(of, spans)| spans.iter().map(|span| on_clouds_of(definition, of, span)));
            print(&(chrome(definition, &Vec::from_iter(all)) + "\n"))?;
        } else {
            #[cfg(feature = "telemetry")]
            otlp::export(self.otlp.as_deref(), &each)?;
        }
        Ok(Some(ExitCode::SUCCESS))
    }

    fn refuse_otlp(&self) -> Result<(), Trouble> {
        let flag = match self.format {
            Some(Format::Chrome) => return Ok(()),
            Some(Format::Otlp) => "--format otlp",
            None => "--otlp",
        };
        Err(Trouble::new(format!("`trace {flag}` needs the feature `telemetry` of jointlambda"))
            .hint("run `cargo add jointlambda --features telemetry`, or use `--format chrome`"))
    }

    fn options(&self) -> Options {
        let options = Options::default();
        let options = if self.xray { options.ids(Ids::XRay) } else { options };
        let options = if self.with_key { options.with_key() } else { options };
        if self.without_errors { options.errors(Errors::Kind) } else { options }
    }
}

/// A span of a descendant, with the index that its cloud has in the `root` workflow.
fn on_clouds_of(root: &Definition, own: &Definition, span: &Span) -> Span {
    let (mut span, name) = (span.clone(), span.cloud.map(|cloud| own.clouds[usize::from(cloud)].name));
    span.cloud = root.clouds.iter().position(|cloud| Some(cloud.name) == name).map(Into::into);
    span
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn only_otlp_asks_for_the_feature() {
        let refusal = |flag: &str| {
            let command = SpanArgs::augment_args(
                clap::Command::new("trace")
                    .args([clap::Arg::new("json").long("json"), clap::Arg::new("html").long("html")]),
            );
            let args = SpanArgs::from_arg_matches(&command.get_matches_from(["trace", flag])).unwrap();
            args.refuse_otlp().err().map(|trouble| format!("{trouble:?}"))
        };

        for flag in ["--otlp=http://127.0.0.1:4318", "--format=otlp"] {
            assert!(refusal(flag).unwrap().contains("--features telemetry"), "{flag}");
        }
        assert_eq!(refusal("--format=chrome"), None);
    }
}
