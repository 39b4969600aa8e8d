//! Keeps a build from stranding open runs.

use std::{
    fs,
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

use jointlambda_providers::deployed::{ON_LAMBDA, OPEN_RUNS};
use jointlambda_settings::description::{Lock, OpenRuns};

use super::shown;
use crate::{program::Programs, trouble::Trouble};

/// Refuses a lock file that fails its check, and fills an empty one. Returns notes for the user.
pub(super) fn locks(programs: &Programs, is_dry_run: bool) -> Result<Vec<String>, Trouble> {
    let mut notes = Vec::new();
    for Lock { path, first } in
        programs.workflows.iter().filter_map(|workflow| workflow.described.first()?.lock.as_ref())
    {
        let name = shown(Path::new(path));
        let text = first.as_ref().map_err(|error| {
            Trouble::new(format!("{name}: {error}"))
                .hint("`cargo run -- lock` shows what becomes of all open runs")
        })?;
        // A binary that was compiled earlier does not know what the file holds by now.
        if fs::read_to_string(path).is_ok_and(|now| now.trim_start_matches('\u{feff}').trim().is_empty()) {
            if !is_dry_run {
                fs::write(path, text).map_err(|error| Trouble::of(format!("write {name}"), &error))?;
            }
            notes.push(format!(
                "{} the first definition in {name}: commit that file",
                if is_dry_run { "would record" } else { "recorded" }
            ));
        }
    }
    Ok(notes)
}

/// Refuses to prune deployments that open runs need. Returns a note if it cannot tell.
pub(super) fn may_prune(programs: &Programs) -> Result<Option<String>, Trouble> {
    let all = match open_runs(programs) {
        Ok(all) => all,
        Err(why) => {
            return Ok(Some(format!("pruned without a check for open runs, which would never end: {why}")));
        }
    };
    let runs = |count: usize| if count == 1 { "1 open run".to_owned() } else { format!("{count} open runs") };
    for OpenRuns { workflow, earlier, moved } in all {
        if earlier > 0 {
            return Err(Trouble::new(format!("earlier deployments of `{workflow}` have {}", runs(earlier)))
                .hint(
                    "deploy without `--prune`, and run `upgrade` or let them end; `--force` prunes anyway",
                ));
        }
        if moved > 0 {
            return Err(Trouble::new(format!(
                "{} of `{workflow}` may have sent tickets with the public URL of an earlier deployment",
                runs(moved)
            ))
            .hint("let them end; or pass `--force`, if signals come through a URL of your own"));
        }
    }
    Ok(None)
}

fn open_runs(programs: &Programs) -> Result<Vec<OpenRuns>, String> {
    let program = programs
        .programs
        .iter()
        .find_map(|program| program.native.as_ref())
        .ok_or("no binary is compiled")?;
    let ask = || {
        let mut asked = Command::new(program)
            .arg(OPEN_RUNS)
            .env_remove(ON_LAMBDA)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        asked.stdin.take().expect("it is piped").write_all(programs.workflows[0].settings.text.as_bytes())?;
        asked.wait_with_output()
    };
    let output = ask().map_err(|error| error.to_string())?;
    serde_json::from_slice(&output.stdout).map_err(|_| {
        String::from_utf8_lossy(&output.stderr)
            .lines()
            .last()
            .unwrap_or("the binary cannot count them")
            .trim_start_matches("error: ")
            .to_owned()
    })
}
