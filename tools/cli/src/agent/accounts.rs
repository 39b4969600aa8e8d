//! What `deploy` wants to know about the accounts before it changes anything.

use std::collections::BTreeMap;

use jointlambda_deploy::{
    CloudSettings, Deployed,
    account::{Account, Features, Outcome},
};
use jointlambda_runtime::definition::FunctionDef;
use jointlambda_settings::{File, agent::AccountReport};

use crate::{Cli, exit::Trouble};

/// Checks the credentials, the services and the service-linked roles in each region of the workflows.
pub(super) async fn check(all: &[Cli], settings: &str) -> Result<Vec<AccountReport>, Trouble> {
    let mut reports = Vec::new();

    for (cloud, features) in regions(all, settings)? {
        let mut report = AccountReport::default();
        report.place = format!("{} {}", cloud.provider.name(), cloud.region);

        let Some(api) = all[0].accounts.iter().find(|api| api.provider == cloud.provider) else {
            report.problems.push(format!("the CLI is compiled without the feature `{}`", cloud.provider));
            reports.push(report);
            continue;
        };

        let Account { identity, checks } = (api.check)(cloud.clone()).await;
        match identity {
            Ok(identity) => report.identity = Some(identity.arn),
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
        reports.push(report);
    }
    Ok(reports)
}

/// The name of a cloud whose table exists.
pub(super) async fn find_store(all: &[Cli], settings: &str) -> Result<Option<&'static str>, Trouble> {
    for cli in all {
        let client = deployed(cli, settings)?.client(cli.workflow, cli.platforms);
        let probes = client.map_err(|error| Trouble::of(&error))?.answers().await;

        if let Some(probe) = probes.iter().find(|probe| probe.table.is_ok()) {
            return Ok(Some(probe.cloud));
        }
    }
    Ok(None)
}

/// One cloud for each region, with what all workflows need there.
fn regions(all: &[Cli], settings: &str) -> Result<Vec<(CloudSettings, Features)>, Trouble> {
    let deploy = File::read(settings).map_err(|error| Trouble::of(&error))?.deploy;
    let mut regions = BTreeMap::new();

    for cli in all {
        let Deployed { definition, clouds, .. } = deployed(cli, settings)?;
        for cloud in &clouds {
            let key = (cloud.provider, cloud.region.clone());
            let (_, features) = regions.entry(key).or_insert_with(|| (cloud.clone(), Features::default()));

            let has_image = |function: &FunctionDef| {
                let is_here = function.placements().any(|at| clouds[usize::from(at)] == *cloud);
                is_here && (function.image || function.gpu_gb > 0)
            };
            let root = deploy.as_ref().and_then(|deploy| deploy.root(cloud.provider));
            let has_vpc = root.is_some_and(|root| root.variables.contains_key("vpcs"));

            features.has_events |=
                cli.workflow.events().is_some() && clouds[usize::from(definition.home)] == *cloud;
            features.has_images_or_vpc |= has_vpc || definition.functions.iter().any(has_image);
        }
    }
    Ok(regions.into_values().collect())
}

fn deployed(cli: &Cli, settings: &str) -> Result<Deployed, Trouble> {
    Deployed::by_settings(settings, cli.workflow).map_err(|error| Trouble::of(&error))
}
