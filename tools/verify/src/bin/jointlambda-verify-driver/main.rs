//! Does the work of `cargo jointlambda verify`: checks an account, deploys the workflow, tries it, and removes it.

mod checks;
mod cloud;
mod confirm;
mod deployment;
mod latencies;
mod report;
mod resources;
mod tool;

use std::{
    ffi::OsString,
    fs::{self, File},
    io::{self, Write as _},
    path::PathBuf,
    process::ExitCode,
};

use clap::Parser;
use jointlambda_deploy::account::Outcome;
use tokio::signal::unix::{SignalKind, signal};

use self::{cloud::Cloud, deployment::Deployment, report::Report};

/// The exit code if a check failed.
const FAILED: u8 = 1;
/// The exit code if the checks could not be made.
const NOT_POSSIBLE: u8 = 2;
/// The exit code after a signal.
const INTERRUPTED: u8 = 130;

/// `cargo jointlambda verify` starts this binary, and explains its flags.
#[derive(Debug, Parser)]
struct Args {
    #[arg(long = "cloud", value_name = "PROVIDER:REGION", required = true, value_parser = Cloud::parse)]
    clouds: Vec<Cloud>,
    #[arg(long)]
    out: PathBuf,
    #[arg(long)]
    terraform: PathBuf,
    #[arg(long)]
    yes: bool,
    /// The binary of `cargo jointlambda`
    #[arg(long)]
    tool: PathBuf,
    /// The processor of the functions on Lambda, as `[build]` names it
    #[arg(long)]
    architecture: String,
    /// The runtime image of Function Compute, as `[build]` names it
    #[arg(long)]
    runtime: String,
    /// The flags with which the tool finds and compiles the application
    #[arg(last = true, required = true)]
    compile_flags: Vec<OsString>,
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Args::parse()).await {
        Ok(code) => code,
        Err(why) => {
            say(&format!("error: {why}"));
            ExitCode::from(NOT_POSSIBLE)
        }
    }
}

async fn run(mut args: Args) -> Result<ExitCode, String> {
    let lock = fs::create_dir_all(&args.out).and_then(|()| File::create(args.out.join(".lock")));
    let lock = lock.map_err(|error| format!("failed to write into {}: {error}", args.out.display()))?;
    lock.try_lock().map_err(|_| {
        format!("another `verify` uses {}: wait for it, or pass another `--out`", args.out.display())
    })?;

    let report = Report::new(&args.clouds);
    for cloud in &mut args.clouds {
        cloud.check_account(&report).await;
    }
    let mut was_interrupted = false;
    if !report.has_failed() {
        let deployment = Deployment::new(&args, &report)?;
        deployment.remove_earlier().await?;
        let settings = match prepare_and_ask(&args, &deployment).await {
            Ok(settings) => settings,
            Err(why) => return deployment.remove().await.and(Err(why)),
        };

        let interrupted = interrupted().map_err(|error| format!("failed to handle signals: {error}"))?;
        tokio::select! {
            // A command that the same signal has ended is no failed check.
            biased;
            () = interrupted => {
                was_interrupted = true;
                report.add("", "the remaining checks", Outcome::NotChecked("interrupted".to_owned()));
                say("Removing what was created. If Terraform is at work, it finishes first.");
            }
            () = deploy_and_check(&args, &deployment, &settings, &report) => {}
        }

        let removed = deployment.remove().await;
        report.add(
            "",
            "everything is removed",
            removed.map_or_else(Outcome::Failed, |()| Outcome::Passed(String::new())),
        );
    }
    report.write(&args.out)?;
    Ok(match (was_interrupted, report.has_failed()) {
        (true, _) => ExitCode::from(INTERRUPTED),
        (_, true) => ExitCode::from(FAILED),
        _ => ExitCode::SUCCESS,
    })
}

/// Does everything that creates nothing in the accounts. Returns the settings, if the user agrees to the deployment.
async fn prepare_and_ask(args: &Args, deployment: &Deployment<'_>) -> Result<String, String> {
    let settings = deployment.prepare().await.map_err(|why| format!("nothing was created: {why}"))?;

    confirm::ask(&args.clouds, &settings, args.yes)?;
    Ok(settings)
}

async fn deploy_and_check(args: &Args, deployment: &Deployment<'_>, settings: &str, report: &Report) {
    const NAME: &str = "`deploy` creates the deployment";
    if let Err(why) = deployment.create().await {
        return report.add("", NAME, Outcome::Failed(why));
    }
    for cloud in &args.clouds {
        report.add(cloud.name(), NAME, Outcome::Passed(String::new()));
    }

    if let Err(why) = checks::all(&args.clouds, deployment, settings, report).await {
        report.add("", "a client can be created", Outcome::Failed(why));
    }
}

/// Ends at Ctrl-C, SIGTERM or a closed terminal. From this call on, none of them ends the process.
fn interrupted() -> io::Result<impl Future<Output = ()>> {
    let (mut interrupt, mut terminate, mut hang_up) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, signal(SignalKind::hangup())?);
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hang_up.recv() => {}
        }
    })
}

/// Writes to stderr. A closed terminal must not stop the removal, so errors are ignored.
fn say(text: &str) {
    for line in text.split('\n') {
        let _ = writeln!(io::stderr(), "{}", jointlambda_text::visible(line));
    }
}
