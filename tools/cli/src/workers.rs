//! Workers in the process of a command that was given the database of a server. Then the command needs no
//! other program.

use std::{error::Error as StdError, time::Duration};

use futures_util::future::BoxFuture;
use jointlambda_runtime::untyped::AnyWorkflow;
use jointlambda_settings::Policies;
use tokio::time::timeout;

use super::{
    exit::{Trouble, one_line, say},
    place::deployed::Deployed,
};
use crate::{Cli, settings_file};

/// How long the workers may take to stop before the command says why it waits.
const QUIET_STOP: Duration = Duration::from_secs(1);

/// Starts workers in this process that take all events of a workflow from the database at an address. Only
/// programs with the feature `server` have this.
pub type Start = fn(AnyWorkflow, String, Policies) -> Starting;

/// Workers that are starting.
pub type Starting = BoxFuture<'static, Result<Workers, Box<dyn StdError + Send + Sync>>>;

/// Running workers.
pub struct Workers {
    /// Completes when the workers have ended by themselves, and returns the reason.
    pub ended: BoxFuture<'static, String>,
    /// Stops them.
    pub stop: BoxFuture<'static, ()>,
}

/// Runs the command `what`, beside workers if it was given a database. It reads `input` only after the
/// workers have started. If a function kills its process, the workers start this same command again to run
/// the event, and pass the event on its standard input.
pub(super) async fn beside<I, T>(
    cli: &Cli,
    place: &Deployed,
    input: impl FnOnce() -> Result<I, Trouble>,
    what: impl AsyncFnOnce(I) -> Result<T, Trouble>,
) -> Result<T, Trouble> {
    let (Some(address), Some(start)) = (place.checked_database()?, cli.workers) else {
        return what(input()?).await;
    };
    let started = start(cli.workflow, address.to_owned(), settings_file::policies(cli.workflow))
        .await
        .map_err(|error| Trouble::of(&*error))?;
    let Workers { ended, mut stop } = started;
    let input = input();
    let done = tokio::select! {
        done = async { what(input?).await } => done,
        why = ended => Err(Trouble::new(format!("the workers of this command have ended: {}", one_line(&why)))
            .hint("`resume` continues the run")),
    };
    if timeout(QUIET_STOP, &mut stop).await.is_err() {
        say("note: waiting for the calls that the workers of this command have begun");
        stop.await;
    }
    done
}
