//! Workers in the process of a command that was given the database of a server. Then the command needs no
//! other program. That process may have other code and credentials than the deployed workers, so it runs only the command's own run
//! and its descendants.

use std::{convert::Infallible, error::Error as StdError, time::Duration};

use futures_util::future::BoxFuture;
use jointlambda_runtime::{Client, id::RunId, runtime::OwnRuns, untyped::AnyWorkflow};
use tokio::time::{sleep, timeout};

use super::{
    exit::{Trouble, one_line, say},
    place::deployed::Deployed,
};
use crate::Cli;

/// How long the workers may take to stop before the command says why it waits.
const QUIET_STOP: Duration = Duration::from_secs(1);
/// How often to look for descendants that other workers have started, and may have left.
const SEARCH_EVERY: Duration = Duration::from_secs(30);

/// Starts workers in this process that take the events of some runs from the database at an address, with the content of the
/// settings file. Only programs with the feature `server` have this.
pub type Start = fn(AnyWorkflow, String, Option<String>, OwnRuns) -> Starting;

/// Workers that are starting.
pub type Starting = BoxFuture<'static, Result<Workers, Box<dyn StdError + Send + Sync>>>;

/// Running workers.
pub struct Workers {
    /// Completes when the workers have ended by themselves, and returns the reason.
    pub ended: BoxFuture<'static, String>,
    /// Stops them.
    pub stop: BoxFuture<'static, ()>,
}

/// Runs the command `what`, beside workers if it was given a database. `what` then gets the runs of those workers. It reads `input` only after the
/// workers have started. If a function kills its process, the workers start this same command again to run
/// the event, and pass the event on its standard input.
pub(super) async fn beside<I, T>(
    cli: &Cli,
    place: &Deployed,
    input: impl FnOnce() -> Result<I, Trouble>,
    what: impl AsyncFnOnce(I, Option<OwnRuns>) -> Result<T, Trouble>,
) -> Result<T, Trouble> {
    let (Some(address), Some(start)) = (place.checked_database()?, cli.workers) else {
        return what(input()?, None).await;
    };

    let file = place.optional_file()?.map(|(_, text)| text);
    let runs = OwnRuns::default();
    let started = start(cli.workflow, address.to_owned(), file, runs.clone())
        .await
        .map_err(|error| Trouble::of(&*error))?;
    let Workers { ended, mut stop } = started;
    let input = input();
    let done = tokio::select! {
        done = async { what(input?, Some(runs)).await } => done,
        why = ended => Err(Trouble::new(format!("the workers of this command have ended: {}", one_line(&why)))
            .hint("`resume` continues the run")),
    };
    if timeout(QUIET_STOP, &mut stop).await.is_err() {
        say("note: waiting for the calls that the workers of this command have begun");
        stop.await;
    }
    done
}

/// Gives the command's workers a run, and the descendants that other processes start for it. Does nothing without such workers.
pub(super) async fn keep_own_runs(client: &Client, run: &RunId) -> Infallible {
    loop {
        // The command that waits for the result reports the errors of the database.
        let is_found = client.find_own_runs(run).await.is_ok();
        sleep(if is_found { SEARCH_EVERY } else { SEARCH_EVERY / 10 }).await;
    }
}
