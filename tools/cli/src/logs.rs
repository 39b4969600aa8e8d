//! `logs`: shows the log lines of all clouds for a run, ordered by time.

use std::{collections::BTreeSet, process::ExitCode, time::Duration};

use clap::{Args, Command};
use jointlambda_text::{left, widest};
use serde_json::{Map, Value};

use super::{
    Cli, Platforms,
    args::StoredRun,
    exit::{Trouble, one_line, say},
    figures,
    list::now,
    operate,
    place::{Use, deployed::Target},
    print,
    run::runtime,
};
use jointlambda_deploy::{
    CloudSettings, Deployed, Names, SWEEPER,
    logs::{Lines, Wanted},
};
use jointlambda_runtime::{
    backend::Timestamp,
    client::Stint,
    definition::{CloudIndex, Definition},
};

/// How much earlier and later than the run to search: the clocks of logs differ from those of runs, and a
/// function may log something after the end of its run.
const AROUND: Duration = Duration::from_secs(60);
/// Fields of a JSON line that are not repeated after its message.
const SHOWN: [&str; 12] = [
    "timestamp",
    "level",
    "target",
    "message",
    "run",
    "function",
    "node",
    "path",
    "attempt",
    "cloud",
    "trace_id",
    "span_id",
];

/// `logs`.
#[derive(Debug, Args)]
pub(super) struct LogsArgs {
    #[command(flatten)]
    run: StoredRun,
    /// Print the lines as the functions wrote them
    #[arg(long)]
    raw: bool,
    /// How many lines of each cloud to read at most
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    limit: usize,
}

/// The command; `name` is that of the program.
pub(super) fn command(name: &str) -> Command {
    LogsArgs::augment_args(Command::new("logs"))
        .about("Print what the functions on AWS and Alibaba Cloud have logged for a run")
        .after_help(format!("Example:\n  {name} logs monday --target clouds"))
}

/// A log line, with its time and its cloud.
struct Line<'c> {
    at: Timestamp,
    cloud: &'c str,
    text: String,
}

pub(super) fn logs(args: &LogsArgs, cli: &Cli) -> Result<ExitCode, Trouble> {
    let deployed = &args.run.at.deployed;
    if deployed.target.is_none() {
        return Err(Trouble::new("only deployed functions have logs")
            .hint("give `--target`; functions on embedded clouds write to the stderr of `run`"));
    }
    if deployed.database.is_some() {
        return Err(Trouble::new("workers write their logs where they were started")
            .hint("see `journalctl`, or the logs of their containers"));
    }
    let (Deployed { definition, clouds, .. }, _) = deployed.read(cli)?;
    let stints = operate::of_run(&args.run, cli, Use::Look, async |client, run| client.stints(run).await)?;
    let started_at = stints.first().map_or(0, |stint| stint.started_at);
    let ended_at = stints.last().and_then(|stint| stint.ended_at).unwrap_or_else(now);
    let around = AROUND.as_millis() as u64;
    let times = (started_at.saturating_sub(around), ended_at.saturating_add(around));
    let is_emulated = deployed.target == Some(Target::Emulators);
    let asked = LogQuery { definition, clouds: &clouds, stints, times, most: args.limit, is_emulated };
    let lines = runtime()?.block_on(asked.merged(cli.platforms))?;
    if lines.is_empty() {
        say("no line names the run; with `logs = \"json\"` in `[telemetry]` of the settings each one does");
    }
    print(&if args.raw {
        lines.iter().map(|line| format!("{}\n", line.text)).collect()
    } else {
        table(&lines, started_at)
    })?;
    Ok(ExitCode::SUCCESS)
}

/// The log lines to read: those of all clouds that name a run.
struct LogQuery<'c> {
    definition: &'static Definition,
    clouds: &'c [CloudSettings],
    stints: Vec<Stint>,
    times: (Timestamp, Timestamp),
    most: usize,
    /// Whether the logs are in the files of `cargo jointlambda dev`.
    is_emulated: bool,
}

impl<'c> LogQuery<'c> {
    /// Reads the lines of all clouds, the oldest first.
    async fn merged(&self, platforms: Platforms) -> Result<Vec<Line<'c>>, Trouble> {
        let mut lines = Vec::new();
        for stint in &self.stints {
            lines.extend(self.read(stint, platforms).await?);
        }
        lines.sort_by_key(|line| line.at);
        Ok(lines)
    }

    /// Reads the lines of one stint. Names clouds that do not answer, and leaves them out.
    async fn read(&self, stint: &Stint, platforms: Platforms) -> Result<Vec<Line<'c>>, Trouble> {
        let names = Names::of_deployment(self.definition, self.clouds)
            .of_other(self.definition.name, stint.deployment);
        let run = stint.run.to_string();
        let (mut all, mut failed) = (Vec::new(), Vec::new());
        let mut has_read_any = false;

        for (index, settings) in self.clouds.iter().enumerate() {
            // Two clouds that are the same also share their logs.
            let is_first = self.clouds[..index].iter().all(|earlier| earlier != settings);
            let platform = platforms.iter().find(|platform| platform.provider == settings.provider);
            let Some(platform) = platform.filter(|_| is_first) else { continue };
            if self.is_emulated {
                let lines = crate::emulators::log_lines(&settings.name, &run).into_iter().take(self.most);
                all.extend(lines.map(|(at, text)| Line { at, cloud: &settings.name, text }));
                continue;
            }

            let wanted = Wanted {
                functions: self.functions(stint, settings).into_iter().map(str::to_owned).collect(),
                text: run.clone(),
                times: self.times,
                most: self.most,
            };
            match (platform.logs)(settings.clone(), names.clone(), wanted).await {
                Ok(Lines { lines, is_cut }) => {
                    has_read_any = true;
                    if is_cut {
                        say(format!(
                            "warning: {} has more lines: ask again, or with a larger `--limit`",
                            settings.name
                        ));
                    }
                    let cloud = settings.name.as_str();
                    all.extend(lines.into_iter().map(|(at, text)| Line { at, cloud, text }));
                }
                Err(why) => {
                    say(format!("warning: the logs of {} are left out: {}", settings.name, one_line(&why)));
                    failed.push(why);
                }
            }
        }

        if !has_read_any && !failed.is_empty() {
            return Err(Trouble::new(format!("no logs can be read: {}", failed.join("; "))));
        }
        Ok(all)
    }

    /// The functions that may have logged on a cloud. Those of another version may have been on any cloud.
    fn functions(&self, stint: &Stint, settings: &CloudSettings) -> BTreeSet<&'static str> {
        let is_here = |cloud: CloudIndex| self.clouds.get(usize::from(cloud)) == Some(settings);
        let own = self.definition.functions.iter().filter(|function| function.placements().any(is_here));

        let names =
            stint.other_functions.clone().unwrap_or_else(|| own.map(|function| function.name).collect());
        names.into_iter().chain([SWEEPER]).collect()
    }
}

/// The table: each line with its time since the start of the run.
fn table(lines: &[Line<'_>], started_at: Timestamp) -> String {
    let said: Vec<_> = lines.iter().map(|line| LogLine::of(&line.text)).collect();
    let clouds = widest(lines.iter().map(|line| line.cloud));
    let places = widest(said.iter().map(|said| &said.place)).min(40);
    let mut text = String::new();
    for (line, said) in lines.iter().zip(&said) {
        let after = figures::duration(Duration::from_millis(line.at.saturating_sub(started_at)));
        let place = left(&said.place, places);
        let written = format!("{}  {}  {place}  {}", left(&after, 10), left(line.cloud, clouds), said.text);
        text.push_str(written.trim_end());
        text.push('\n');
    }
    text
}

/// The parts of a line.
struct LogLine {
    /// The call that the line belongs to, if it names one.
    place: String,
    text: String,
}

impl LogLine {
    fn of(line: &str) -> Self {
        let Ok(fields) = serde_json::from_str::<Map<String, Value>>(line) else {
            return LogLine { place: String::new(), text: one_line(line) };
        };
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let of = |name: &str| fields.get(name).map(text).unwrap_or_default();
        let path = of("path");
        let path = if path == "[]" { "" } else { &path };
        let others = fields.iter().filter(|(name, _)| !SHOWN.contains(&name.as_str()));
        let others: String = others.map(|(name, value)| format!(" {name}={}", text(value))).collect();
        let said = format!("{} {}{others}", of("level"), of("message"));
        LogLine { place: format!("{}{path}", of("node")), text: one_line(&said) }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;

    use super::*;
    use jointlambda_deploy::Platform;
    use jointlambda_providers::Provider;
    use jointlambda_runtime::id::{DeploymentId, RunId};
    use jointlambda_testkit::sample::ALL;

    type Reading = Pin<Box<dyn Future<Output = Result<Lines, String>> + Send>>;

    /// A log service. The run was redriven on a version with other functions. Each line is the name of the function that wrote it.
    fn service(cloud: CloudSettings, names: Names, wanted: Wanted) -> Reading {
        let is_first = wanted.text == RunId::derive("", "first").to_string();
        let (function, times): (_, &[Timestamp]) = match (cloud.name.as_str(), is_first) {
            ("AWS", true) => (SWEEPER, &[10, 30]),
            ("ALI", true) => (SWEEPER, &[20, 60]),
            ("AWS", _) => ("added", &[50]),
            _ => ("added", &[40]),
        };
        assert!(wanted.functions.iter().any(|name| name == function), "{wanted:?}");

        let lines = times.iter().map(|at| (*at, names.of(function).replace(names.family(), ""))).collect();
        Box::pin(std::future::ready(Ok(Lines { lines, is_cut: false })))
    }

    #[test]
    fn the_lines_of_two_clouds_and_two_versions_are_merged_by_time() {
        let platform = |provider| Platform {
            provider,
            backend: |_, _| panic!("logs need no backend"),
            logs: service,
            locate: None,
            prepare: None,
            ask: None,
            count_events: None,
            buckets: None,
        };
        let platforms: Platforms = vec![platform(Provider::AWS), platform(Provider::ALIYUN)].leak();
        let clouds = [
            CloudSettings::new("AWS", Provider::AWS, "ap-northeast-1"),
            CloudSettings::new("ALI", Provider::ALIYUN, "ap-northeast-1"),
        ];
        let stint = |key, version: u64, other_functions| Stint {
            run: RunId::derive("", key),
            deployment: DeploymentId(version << 32),
            other_functions,
            started_at: 0,
            ended_at: None,
        };
        let stints = vec![stint("first", 1, None), stint("redriven", 2, Some(vec!["added"]))];
        let asked = LogQuery {
            is_emulated: false,
            definition: &ALL,
            clouds: &clouds,
            stints,
            times: (0, 100),
            most: 10,
        };
        let lines = runtime().unwrap().block_on(asked.merged(platforms)).unwrap();
        let found: Vec<_> = lines.iter().map(|line| (line.at, line.cloud, line.text.as_str())).collect();
        let first = &*format!("00000001-{SWEEPER}");
        let expected = [
            (10, "AWS", first),
            (20, "ALI", first),
            (30, "AWS", first),
            (40, "ALI", "00000002-added"),
            (50, "AWS", "00000002-added"),
            (60, "ALI", first),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn lines_say_when_where_and_what() {
        let json =
            r#"{"level":"WARN","message":"paid twice?","run":"ab","node":"pay#2","path":[3],"order":7}"#;
        let lines = [
            Line { at: 1_020, cloud: "AWS", text: json.to_owned() },
            Line { at: 3_500, cloud: "ALIYUN", text: "plain \u{1b}[31m text".to_owned() },
        ];
        let expected = "20 ms       AWS     pay#2[3]  WARN paid twice? order=7\n\
                        2.50 s      ALIYUN            plain  [31m text\n";
        assert_eq!(table(&lines, 1_000), expected);
    }
}
