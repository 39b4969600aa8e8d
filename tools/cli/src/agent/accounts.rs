//! What `deploy` wants to know about the accounts before it changes anything.

use std::{collections::BTreeMap, time::Duration};

use jointlambda_deploy::{
    Backends, CloudSettings, Deployed,
    account::{self, Account, Features, Outcome},
};
use jointlambda_runtime::{
    backend::Backend,
    backoff,
    definition::FunctionDef,
    error::chain,
    id::{RowKey, RunId},
};
use jointlambda_settings::{
    File,
    agent::{AccountReport, Identity},
};

use crate::{Cli, exit::Trouble};

/// How long a database has to respond.
const PATIENCE: Duration = Duration::from_secs(15);

/// The clouds in one region of a provider.
struct Region {
    /// The first of them, which stands for all.
    cloud: CloudSettings,
    names: Vec<String>,
    /// What all workflows need there.
    features: Features,
}

/// Checks the credentials, the services and the service-linked roles in each region of the workflows, and whether each database
/// responds. The clouds and stores with the names in `without` get no request.
pub(super) async fn check(
    all: &[Cli],
    settings: &str,
    without: &[String],
) -> Result<Vec<AccountReport>, Trouble> {
    let mut reports = Vec::new();
    for region in regions(all, settings, without)? {
        reports.push(check_region(&all[0], region).await);
    }

    let mut checked = without.to_vec();
    for cli in all {
        let deployed = deployed(cli, settings)?;
        for store in stores(&deployed).iter().filter(|store| store.database().is_some()) {
            if !checked.contains(&store.name) {
                checked.push(store.name.clone());
                reports.push(check_database(cli, &deployed, store).await);
            }
        }
    }
    Ok(reports)
}

/// The name of a cloud whose table exists. Each table is asked by itself, because a quorum hides one that is not initialised.
pub(super) async fn find_store(all: &[Cli], settings: &str) -> Result<Option<String>, Trouble> {
    let key = RowKey::run(&RunId::derive("", ""));

    for cli in all {
        let deployed = deployed(cli, settings)?;

        // A database exists before the first release.
        for store in stores(&deployed).into_iter().filter(|store| store.database().is_none()) {
            let backend = backend(cli, &deployed, &store).map_err(Trouble::new)?;
            if backoff::store(|| backend.table.get(&key)).await.is_ok() {
                return Ok(Some(store.name));
            }
        }
    }
    Ok(None)
}

async fn check_region(cli: &Cli, Region { cloud, names, features }: Region) -> AccountReport {
    let provider = cloud.provider;
    let mut report = AccountReport::default();
    report.place = format!("{} {}", provider.name(), cloud.region);
    report.clouds = names;

    let Some(api) = cli.accounts.iter().find(|api| api.provider == provider) else {
        report.problems.push(format!("the CLI is compiled without the feature `{provider}`"));
        return report;
    };

    let Account { identity, checks } = (api.check)(cloud.clone()).await;
    match identity {
        Ok(account::Identity { account, arn }) => report.identity = Some(Identity { provider, account, arn }),
        Err(why) => report.problems.push(why),
    }
    for (_, outcome) in checks {
        if let Outcome::Failed(why) = outcome {
            report.problems.push(why);
        }
    }

    if report.identity.is_some() {
        report.problems.extend((api.missing_roles)(cloud, features).await);
    }
    report
}

/// A database has no account, so its report has no identity. It need not have our tables yet.
async fn check_database(cli: &Cli, deployed: &Deployed, store: &CloudSettings) -> AccountReport {
    let responds = async {
        let table = backend(cli, deployed, store)?.table;
        let response = tokio::time::timeout(PATIENCE, table.ask_time()).await;
        response.map_err(|_| "it does not respond".to_owned())?.map_err(|error| chain(&error))
    };

    let mut report = AccountReport::default();
    report.place = format!("the database {}", store.name);
    report.clouds = vec![store.name.clone()];
    if let Err(why) = responds.await {
        report
            .problems
            .push(format!("{why}: check its `database` in the settings, and that this machine reaches it"));
    }
    report
}

/// The regions of the clouds that are no databases, and are not named in `without`.
fn regions(all: &[Cli], settings: &str, without: &[String]) -> Result<Vec<Region>, Trouble> {
    let deploy = File::read(settings).map_err(|error| Trouble::of(&error))?.deploy;
    let mut regions = BTreeMap::new();

    for cli in all {
        let deployed = deployed(cli, settings)?;
        let Deployed { definition, clouds, .. } = &deployed;

        let is_checked = |cloud: &CloudSettings| cloud.database().is_none() && !without.contains(&cloud.name);
        for cloud in stores(&deployed).into_iter().filter(is_checked) {
            let new = || Region { cloud: cloud.clone(), names: Vec::new(), features: Features::default() };
            let Region { names, features, .. } =
                regions.entry((cloud.provider, cloud.region.clone())).or_insert_with(new);
            if !names.contains(&cloud.name) {
                names.push(cloud.name.clone());
            }

            let has_image = |function: &FunctionDef| {
                let is_here = function.placements().any(|at| clouds[usize::from(at)] == cloud);
                is_here && (function.image || function.gpu_gb > 0)
            };
            let root = deploy.as_ref().and_then(|deploy| deploy.root(cloud.provider));
            let has_vpc = root.is_some_and(|root| root.variables.contains_key("vpcs"));

            features.has_events |=
                cli.workflow.events().is_some() && clouds[usize::from(definition.home)] == cloud;
            features.has_images_or_vpc |= has_vpc || definition.functions.iter().any(has_image);
        }
    }
    Ok(regions.into_values().collect())
}

/// The clouds of a workflow and the stores of its quorum, each once, except one that is gone for good.
fn stores(deployed: &Deployed) -> Vec<CloudSettings> {
    let of_quorum = deployed.clouds[0].quorum.iter().flat_map(|quorum| quorum.stores());

    let mut all = Vec::new();
    for store in deployed.clouds.iter().cloned().chain(of_quorum) {
        if !store.is_lost() && !all.contains(&store) {
            all.push(store);
        }
    }
    all
}

fn backend(cli: &Cli, deployed: &Deployed, store: &CloudSettings) -> Result<Backend, String> {
    let mut backends = Backends::new(cli.platforms, deployed.definition, &deployed.clouds);
    backends.own(store).map_err(|error| chain(&error))
}

fn deployed(cli: &Cli, settings: &str) -> Result<Deployed, Trouble> {
    Deployed::by_settings(settings, cli.workflow).map_err(|error| Trouble::of(&error))
}
