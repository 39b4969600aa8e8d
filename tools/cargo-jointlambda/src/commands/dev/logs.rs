//! Prints the logs of all functions in one stream. Each function appends its output to a file that is named `CLOUD FUNCTION`.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs::{self, File},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
};

use serde_json::{Map, Value};

use crate::package::described::short;

/// The most that is read of one file at once. A longer line is split.
const MOST_BYTES: u64 = 1024 * 1024;
/// The fields of a line that are in its columns, or that only a tracing system needs.
const LEFT_OUT: [&str; 11] = [
    "timestamp",
    "level",
    "target",
    "message",
    "run",
    "function",
    "node",
    "path",
    "cloud",
    "trace_id",
    "span_id",
];

pub(super) struct Logs {
    folder: PathBuf,
    /// How many bytes of each file are printed.
    printed: BTreeMap<PathBuf, u64>,
}

impl Logs {
    /// Skips what an earlier `dev` has printed.
    pub(super) fn new(folder: PathBuf) -> Self {
        Logs { printed: sizes(&folder).collect(), folder }
    }

    pub(super) fn print_new_lines(&mut self) {
        let mut lines = Vec::new();

        for (path, size) in sizes(&self.folder) {
            let printed = self.printed.entry(path.clone()).or_default();
            if size > *printed {
                let new = whole_lines(&path, *printed).unwrap_or_default();
                *printed += new.len() as u64;

                // A line without a time, as from `println!`, stays after the line before it.
                let (name, mut time) =
                    (path.file_name().unwrap_or_default().to_string_lossy(), String::new());
                for line in String::from_utf8_lossy(&new).lines() {
                    let fields = serde_json::from_str(line)
                        .ok()
                        .filter(|fields: &Map<_, _>| fields.contains_key("level"));
                    let fields =
                        fields.unwrap_or_else(|| Map::from_iter([("message".to_owned(), line.into())]));
                    time = fields.get("timestamp").and_then(Value::as_str).map_or(time, str::to_owned);
                    lines.push((time.clone(), shown(&name, &fields)));
                }
            }
        }

        lines.sort_by(|(one, _), (other, _)| one.cmp(other));
        for (_, line) in lines {
            _ = writeln!(io::stdout(), "{}", jointlambda_text::visible(&line.replace('\n', "\\n")));
        }
    }
}

fn sizes(folder: &Path) -> impl Iterator<Item = (PathBuf, u64)> + use<> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    files.filter_map(|file| Some((file.path(), file.metadata().ok()?.len())))
}

fn whole_lines(path: &Path, from: u64) -> io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(from))?;
    file.take(MOST_BYTES).read_to_end(&mut bytes)?;

    let unfinished = if bytes.len() as u64 == MOST_BYTES { bytes.len() } else { 0 };
    bytes.truncate(bytes.iter().rposition(|&byte| byte == b'\n').map_or(unfinished, |last| last + 1));
    Ok(bytes)
}

/// The time in UTC, the cloud, the function, the run, and then the message.
fn shown(file_name: &str, fields: &Map<String, Value>) -> String {
    let text = |name: &str| fields.get(name).and_then(Value::as_str);
    let (cloud, deployed) = file_name.split_once(' ').unwrap_or_default();

    // One process may run several calls in a row.
    let function = text("function").unwrap_or(deployed);
    let time = text("timestamp").and_then(|time| time.get(11..19)).unwrap_or_default();
    let run = text("run").filter(|run| run.is_ascii()).map_or("-", short);
    let level =
        text("level").filter(|level| *level != "INFO").map(|level| format!("{level} ")).unwrap_or_default();

    let mut line =
        format!("{time:8} {cloud:6} {function:16} {run:8} {level}{}", text("message").unwrap_or_default());
    for (name, value) in fields
        .iter()
        .filter(|(name, value)| !LEFT_OUT.contains(&name.as_str()) && (*name != "attempt" || **value != 1))
    {
        _ = write!(line, " {name}={}", value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    }
    line
}
