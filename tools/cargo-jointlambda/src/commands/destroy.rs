//! `cargo jointlambda destroy`: removes what `deploy` has created. The stores and their state stay, unless the user asks.

use std::collections::BTreeMap;

use serde_json::json;

use super::{
    args::DestroyArgs,
    deploy::{confirm, open, with_state_bucket},
    summary::show_changes,
};
use crate::{
    deployment::Deployment,
    package::{project, settings_file::SettingsFile},
    release::{accounts::Accounts, removal, target::Plans},
    terminal::{print, say, shown},
    trouble::{Trouble, quoted},
};

/// Runs the command.
pub(crate) fn run(args: &DestroyArgs) -> Result<(), Trouble> {
    let project = project::find(&args.deployment.compile)?;
    let settings = with_state_bucket(SettingsFile::read_alone(&project, &args.deployment.settings)?)?;
    let mut accounts = open(project, settings, &args.deployment, &args.apply, false)?;
    accounts.check(&BTreeMap::new())?;

    let Some(mut record) = accounts.open_record(|record| check_same(&record.deployment, &accounts))? else {
        let bucket = &accounts.deploy().bucket;
        return Err(Trouble::new(format!(
            "there is nothing to destroy: the bucket `{bucket}` has no state of `deploy`"
        ))
        .hint("check the stage, and the account of your credentials"));
    };
    if !args.force {
        removal::refuse_lost_work(&accounts, &record)?;
    }
    if record.is_destroyed {
        accounts.leave_out_own_files(&record)?;
    }

    let mut plans = removal::plan(&accounts, &record)?;
    plans.values_mut().for_each(|changes| changes.retain(|change| args.stores || !change.is_of_store()));

    say(&format!("\nThis destroys {}.", accounts.owner()));
    show_changes(&plans, &record.deployment, &Deployment::default());
    if args.stores {
        say(&format!("The state bucket `{}` is deleted last.", accounts.deploy().bucket));
    }

    if !args.apply.dry_run {
        confirm(
            &args.apply,
            if args.stores { "Destroy these resources, with all runs?" } else { "Destroy these resources?" },
        )?;

        removal::destroy_functions(&accounts, &mut record, &plans)?;
        if args.stores {
            removal::destroy_stores(&accounts, record)?;
        }
    }
    report(args, &plans)
}

/// A release may rename a workflow, or move it to other stores. But only the package of the deployed workflow may destroy it.
fn check_same(deployment: &Deployment, accounts: &Accounts) -> Result<(), Trouble> {
    let (bucket, file) = (&accounts.deploy().bucket, shown(&accounts.settings.path));
    let refusal = |difference: String| {
        Err(Trouble::new(format!("the state bucket `{bucket}` has the deployment of {difference}"))
            .hint(format!("destroy that deployment from the checkout that has released it; or correct `[deploy]` in {file}")))
    };

    if let Some(owner) =
        deployment.owner.as_ref().filter(|owner| owner.name.is_some() && owner.name != accounts.owner().name)
    {
        return refusal(format!("{owner}, and this is {}", accounts.owner()));
    }

    // A quorum adds a suffix to the names.
    let deployed = Vec::from_iter(
        deployment.roots.values().flat_map(|root| root.stores.values()).map(|store| store.bucket()),
    );
    let mut named = accounts.settings.content.clouds.values().filter_map(|cloud| cloud.bucket.as_ref());
    let is_deployed =
        |own: &String| deployed.iter().any(|bucket| bucket == own || bucket.starts_with(&format!("{own}-q")));

    if deployed.is_empty() || named.any(is_deployed) {
        return Ok(());
    }
    refusal(format!("the buckets {}, which {file} does not name", quoted(deployed)))
}

fn report(args: &DestroyArgs, plans: &Plans) -> Result<(), Trouble> {
    if args.apply.json {
        let report = json!({ "dry_run": args.apply.dry_run, "keeps_stores": !args.stores, "changes": plans });
        return print(&format!("{report:#}\n"));
    }

    print(match (args.apply.dry_run, args.stores) {
        (true, _) => "Nothing was changed.\n",
        (_, true) => "Destroyed, with the stores and the state.\n",
        _ => {
            "Destroyed. The stores and their state stay: `deploy` uses them again, and `destroy --stores` deletes them.\n"
        }
    })
}
