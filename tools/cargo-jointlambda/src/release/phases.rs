//! The order in which a release changes the accounts. After any prefix of these phases, runs are still served.
//!
//! One plan of each root says which resources change. Each phase applies its share of them with `-target`, and is skipped if that
//! share is empty. The last phase applies the whole root.

use std::{thread, time::Duration};

use jointlambda_settings::agent::Request;

use super::{
    roots::{Plans, Roots},
    say,
    session::Session,
    terraform::Change,
};
use crate::{
    build::modules::module_in,
    platform::Provider,
    terraform::{
        entrance::{Entrance, PUBLIC_URLS},
        guards, identity,
    },
    trouble::Trouble,
};

/// The resources whose deletion loses runs.
const STORES: [&str; 5] = [
    "aws_dynamodb_table",
    "aws_s3_bucket",
    "alicloud_ots_instance",
    "alicloud_ots_table",
    "alicloud_oss_bucket",
];
/// The resources that make a sweeper run. A version's first sweep takes the schedules over, so these are entry points.
const TIMERS: [&str; 2] = ["aws_cloudwatch_event_target.sweep", "alicloud_fcv3_trigger.sweep"];

/// How often the functions are asked whether they reach all clouds. A new key or policy takes some seconds to work everywhere
/// ("Changes that I make are not always immediately visible" in the guide of IAM).
const CHECKS: u32 = 6;
const BETWEEN_CHECKS: Duration = Duration::from_secs(10);

/// Refuses plans that would delete a store.
pub(super) fn refuse_losses(plans: &Plans) -> Result<(), Trouble> {
    let is_loss =
        |change: &&Change| change.deletes() && is_of_store(change) && STORES.contains(&change.kind.as_str());
    let lost: Vec<_> =
        plans.values().flatten().filter(is_loss).map(|change| change.address.clone()).collect();
    if lost.is_empty() {
        return Ok(());
    }

    Err(Trouble::new("this release would delete a store, with all its runs")
        .details(lost)
        .hint("restore the deployed names in the settings; only `destroy --stores` deletes data"))
}

/// Applies what functions need to exist: the stores, the keys for the other cloud, and the URLs for signals.
pub(super) fn apply_foundation(roots: &Roots<'_>, plans: &Plans) -> Result<(), Trouble> {
    for (&provider, changes) in plans {
        let root = module_in(&roots.path(provider));
        let has_changes =
            |module: &String| changes.iter().any(|change| change.module == *module && !change.deletes());
        let mut modules = guards::modules(&root, "store-");
        modules.retain(has_changes);

        // Terraform writes an output at the end of its command, so an output may be missing although its resources exist.
        let identity = guards::modules(&root, identity::MODULE).into_iter();
        modules.extend(identity.filter(|module| has_changes(module) || roots.key_of(provider).is_none()));

        // An existing function for signals is an entry point, and is updated last.
        let urls = roots.output(provider, PUBLIC_URLS);
        let mut workflows = root["output"][PUBLIC_URLS]["value"].as_object().into_iter().flatten();
        let creates_url = changes.iter().any(|change| {
            let is_url = ["aws_lambda_function_url", "alicloud_fcv3_trigger"].contains(&change.kind.as_str());
            is_url && change.action != "update" && change.action != "delete" && is_of_signals(change)
        });
        if creates_url || workflows.any(|(workflow, _)| urls.get(workflow).is_none()) {
            modules.extend(guards::modules(&root, "callbacks-"));
        }

        if !modules.is_empty() {
            say(&format!("Applying the stores and the keys on {}", provider.name()));
            roots
                .apply(provider, &Vec::from_iter(modules.iter().map(|module| format!("module.{module}"))))?;
        }
    }
    Ok(())
}

/// Applies the functions of all versions, and the roles of the entry points. Runs start on the `homes`, so those come last.
pub(super) fn apply_functions(roots: &Roots<'_>, plans: &Plans, homes: &[Provider]) -> Result<(), Trouble> {
    let mut providers = Vec::from_iter(plans.keys().copied());
    providers.sort_by_key(|provider| homes.contains(provider));

    for provider in providers {
        let changes = plans[&provider].iter().filter(|change| belongs_to_functions(change));
        let targets: Vec<_> = changes.map(|change| change.address.clone()).collect();

        if !targets.is_empty() {
            say(&format!("Applying the functions on {}", provider.name()));
            roots.apply(provider, &targets)?;
        }
    }
    Ok(())
}

/// Waits until the functions of each cloud reach all stores and the functions of the other clouds, with their own keys.
pub(super) fn check_functions(session: &Session) -> Result<(), Trouble> {
    say("Checking that the functions reach all clouds");

    for attempt in 1.. {
        let problems: Vec<String> = session.agent.ask(&Request::CheckFunctions)?;
        let Some(first) = problems.first() else { break };

        if attempt == CHECKS {
            return Err(Trouble::new("the new functions do not work, so the entry points were not switched")
                .details(problems)
                .hint("remove the cause, and repeat this command; `cargo run -- doctor --target clouds` repeats the check"));
        }
        say(&format!("  not yet: {first}"));
        thread::sleep(BETWEEN_CHECKS);
    }
    Ok(())
}

/// Applies everything else: the URLs, the triggers and the timers, the user's own resources, and all deletions.
pub(super) fn switch_entry_points(roots: &Roots<'_>, plans: &Plans) -> Result<(), Trouble> {
    for (&provider, _) in plans.iter().filter(|(_, changes)| !changes.is_empty()) {
        say(&format!("Switching the entry points on {}", provider.name()));
        roots.apply(provider, &[])?;
    }
    Ok(())
}

/// Whether a change is to a store, or to one of its guards.
pub(super) fn is_of_store(change: &Change) -> bool {
    change.module.starts_with("store-") || change.is_guard() && change.address.contains("-store-")
}

fn is_of_signals(change: &Change) -> bool {
    Entrance::of_module(&change.module) == Some(Entrance::Signals)
}

fn belongs_to_functions(change: &Change) -> bool {
    let is_timer = TIMERS.iter().any(|timer| change.address.ends_with(timer));
    // A new role needs some seconds before a function can use it.
    let is_role = ["aws_iam_", "alicloud_ram_"].iter().any(|start| change.kind.starts_with(start));

    let is_of_version = change.module.starts_with("functions-") && !is_timer;
    change.action != "delete" && (is_of_version || is_role && Entrance::of_module(&change.module).is_some())
}
