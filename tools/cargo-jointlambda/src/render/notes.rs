//! The notes of `build`: about runs that may be in flight, and about the limits of an account. `build` connects to no
//! cloud, so it knows neither.

use std::{collections::BTreeSet, fs, io, path::Path};

use jointlambda_providers::{
    Storage,
    function_compute::{Card, IMAGE_REGIONS, LinkedRole, ROLE_FOR_IMAGES, ROLES_FOR_EVENTS},
};
use jointlambda_settings::EventSource;
use jointlambda_text::typable;
use serde_json::Value;

use crate::{
    build::shown,
    deployments::Earlier,
    described::{Described, Function},
    platform::Provider,
    program::Part,
    settings::{self, HomeTable, Settings},
    terraform::root::Entry,
    trouble::Trouble,
};

/// If the run rows have moved, makes clients look for keys in the tables of earlier deployments too. A key is
/// unique only within one table. `in_use` are the tables of the application's workflows.
pub(crate) fn moved(
    settings: &mut Settings,
    described: &Described,
    in_use: &[HomeTable],
    out: &Path,
) -> Result<Option<String>, Trouble> {
    let Some(home) = settings.home(described) else { return Ok(None) };
    let mut homes = Vec::new();
    // Include providers that have no cloud in this deployment any more.
    for &provider in Provider::ALL {
        let earlier = Earlier::read(&out.join(provider.id()), described.deployment())?;
        // More shards with the name of the old database keep the id of the deployment.
        let entries = earlier.others.into_iter().chain(earlier.own);
        homes.extend(entries.filter_map(|entry| entry.home_of(&described.definition.name, in_use)));
    }
    let moved = settings.move_from(&home, described.object_days(), homes)?;
    Ok((!moved.is_empty()).then(|| {
        let old = moved.iter().map(HomeTable::to_string).collect::<Vec<_>>().join(", ");
        format!(
            "run rows move from the table {old} to {home}, where every key is free: {} names the old table as \
             `moved_from`, so that a key with a run there is not started again",
            settings::FILE
        )
    }))
}

/// A note about the first key in the package's settings that those of the output folder do not have so. Only the latter count.
pub(crate) fn unused_settings(of_package: &Path, used: &str, out: &Path) -> Option<String> {
    fn difference(written: &toml::Table, used: Option<&toml::Table>) -> Option<String> {
        written.iter().find_map(|(key, value)| {
            let used = used.and_then(|used| used.get(key));
            match value.as_table() {
                Some(inner) => {
                    Some(format!("{key}.{}", difference(inner, used.and_then(toml::Value::as_table))?))
                }
                None => (used != Some(value)).then(|| key.clone()),
            }
        })
    }
    let parsed = |text: &str| text.trim_start_matches('\u{feff}').parse::<toml::Table>().ok();
    let key = difference(&parsed(&fs::read_to_string(of_package).ok()?)?, parsed(used).as_ref())?;
    let (of_package, used) = (shown(of_package), shown(&out.join(settings::FILE)));
    Some(format!(
        "`{}` in {of_package} is not used: the settings of this deployment are in {used}",
        typable(&key)
    ))
}

/// Notes about schedules that are gone from the source, but not from the deployments that are `kept`.
pub(crate) fn schedules_left(kept: &[Entry], parts: &[Part<'_>]) -> Vec<String> {
    let current: Vec<_> = parts.iter().filter_map(|part| part.described.scheduled()).collect();
    let left: BTreeSet<_> =
        kept.iter().flat_map(|entry| &entry.scheduled).filter(|name| !current.contains(name)).collect();
    let note = |name| {
        format!(
            "`{name}` has no schedule any more, but earlier deployments keep theirs: to stop its runs, write \
             `schedule(off)` until those are pruned"
        )
    };
    left.into_iter().map(note).collect()
}

/// A note about tables that clients still read for their keys, but that no deployment keeps.
pub(crate) fn left(all: &[&Settings]) -> Option<String> {
    let tables: Vec<_> = all.last()?.left_tables(all).into_iter().map(HomeTable::to_string).collect();
    (!tables.is_empty()).then(|| {
        format!(
            "`moved_from` in {} names the table {}, which no deployment has any more: remove it before Terraform \
             destroys the table",
            settings::FILE,
            tables.join(", ")
        )
    })
}

/// Notes about the Terraform roots of providers that have no cloud any more. `build` does not write these roots, so
/// `--prune` removes nothing there.
pub(crate) fn unused_roots(all: &[&Settings], out: &Path, root_file: &str) -> Vec<String> {
    let mut notes = Vec::new();
    for &provider in Provider::ALL {
        let (row, folder) = (provider.row(), out.join(provider.id()));
        let is_used = all.iter().flat_map(|settings| settings.providers()).any(|(_, used)| used == provider);
        if !is_used && row.storage != Storage::Database && folder.join(root_file).exists() {
            notes.push(format!(
                "no cloud is on {} any more, and `--prune` removes nothing there: when its runs have ended, run \
                 Terraform's `apply` and then `destroy` with `-var keep_data=false` in {}, and remove that folder",
                row.name,
                folder.display()
            ));
        }
    }
    notes
}

/// A note about the stores of the root `before` that a pruned root does not need. `used` are the modules that it needs,
/// and `after` is the new root. Terraform keeps `keep_data` in its state, and a removed module gets no new value.
pub(crate) fn unused_stores(before: &Value, after: &Value, used: &[&str]) -> Option<String> {
    let modules = before["module"].as_object()?.keys().map(String::as_str);
    let unused: Vec<_> = modules.filter(|name| name.starts_with("store-") && !used.contains(name)).collect();
    let are_kept = after["module"].get(*unused.first()?).is_some();
    let advice = if are_kept {
        "to remove the data, apply with `-var keep_data=false`, then build with `--prune-stores`, and apply as usual"
    } else {
        "Terraform destroys a TableStore instance in any case, and other data only if the last `apply` had \
         `-var keep_data=false`; otherwise empty the bucket, and turn off the deletion protection of a DynamoDB table, by hand"
    };
    Some(format!("no deployment uses {}: {advice}", unused.join(", ")))
}

/// A note about the deployments that stay.
pub(crate) fn kept(entries: &[Entry]) -> Option<String> {
    let kept: Vec<_> = entries.iter().map(Entry::short).collect();
    (!kept.is_empty()).then(|| {
        format!(
            "earlier deployments stay, so that runs in flight end: {}; `--prune` removes their functions",
            kept.join(", ")
        )
    })
}

/// A note about an earlier deployment whose module has a function that runs `gpu_image`.
pub(crate) fn gpu_image_of(entry: &Entry, module: &Value) -> Option<String> {
    let has_one = module["resource"].to_string().contains("${var.gpu_image}");
    has_one.then(|| {
        format!(
            "`gpu_images` must name the image of {}: `gpu_image` is for the newest deployment",
            entry.short()
        )
    })
}

/// A note that this deployment gets another program, while runs may be in flight.
pub(crate) fn replaced(path: &Path, deployment: &str, zip: &[u8]) -> Result<Option<String>, Trouble> {
    let there = match fs::read(path) {
        Ok(there) => there,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Trouble::of(format!("read {}", path.display()), &error)),
    };
    Ok((there != zip).then(|| {
        format!(
            "deployment {deployment} is replaced in place: its open runs continue on the new binary, whose \
             workflow and tables are the same"
        )
    }))
}

/// A note that the store keeps its longer retention: runs in flight rely on it.
pub(crate) fn longer(described: &Described, region: &str, store: &Value) -> Option<String> {
    let (days, own) = (store["object_days"].as_u64()?, described.object_days());
    (days > own).then(|| {
        format!(
            "what is stored in {region} stays {days} days, as an earlier build has it, and not {own}: runs in \
             flight need it; `--prune-stores` lowers it"
        )
    })
}

/// The most memory of a function in a new account of AWS, in MB. "Lambda quotas" names no number; users report this
/// one (github.com/aws-samples/serverless-rag-demo/issues/124).
const NEW_ACCOUNT_MB: u32 = 3_008;
/// Words that the name of a TableStore instance must not contain. Source: `CreateInstanceRequest` of
/// alibabacloud-tablestore20201209. It is unverified whether the service enforces this.
const RESERVED_WORDS: [&str; 5] = ["admin", "ali", "ay", "ots", "taobao"];

/// The regions of AWS without function URLs. Sources: "Creating and managing Lambda function URLs", and
/// github.com/zappa/Zappa/issues/1425 of February 2026.
const WITHOUT_URLS: [&str; 10] = [
    "ap-south-2",
    "ap-southeast-4",
    "ap-southeast-5",
    "ap-southeast-6",
    "ap-southeast-7",
    "ca-west-1",
    "eu-central-2",
    "eu-south-2",
    "il-central-1",
    "me-central-1",
];
/// Those without the API for recursive loops. Source: github.com/aws/aws-lambda-roadmap/issues/18 of September 2025.
const WITHOUT_RECURSION_CONFIG: [&str; 4] =
    ["ap-southeast-6", "mx-central-1", "us-gov-east-1", "us-gov-west-1"];

/// Notes about what a region of AWS lacked when the sources were written. `apply` would fail half way.
fn of_aws_region(described: &Described, cloud: &str, region: &str) -> impl Iterator<Item = String> {
    let has_url = described.http_on(cloud).or(described.callbacks_on(cloud)).is_some();
    let urls = (has_url && WITHOUT_URLS.contains(&region)).then(|| {
        format!(
            "Lambda may have no function URLs in {region}, and `apply` then fails with `AccessDeniedException`: `http` and \
             `callbacks = public` need a `home` in another region"
        )
    });
    let recursion = WITHOUT_RECURSION_CONFIG.contains(&region).then(|| {
        format!(
            "Lambda may have no recursion config in {region}: if `apply` fails at it, nothing sweeps until you apply with \
             `-var 'without_recursion_config=[\"{region}\"]'`"
        )
    });
    urls.into_iter().chain(recursion)
}

/// Notes about the buckets on S3 whose uploads start runs. Only a bucket's owner can make the bucket send its events.
fn of_uploads(settings: &Settings) -> impl Iterator<Item = String> {
    settings.events.values().filter_map(|section| {
        let EventSource::Bucket { name, .. } = &section.source else { return None };
        Some(format!(
            "uploads to the bucket `{name}` start no run until that bucket sends its events to EventBridge: set \
             `eventbridge = true` in its `aws_s3_bucket_notification`, or turn that on in its properties"
        ))
    })
}

fn needs_role(what: &str, LinkedRole { name, command }: LinkedRole) -> String {
    format!(
        "{what} on Function Compute needs the service-linked role {name}: if your account lacks it, run `{command}`"
    )
}

/// A note for Terraform by hand: one root cannot read the outputs of another.
pub(crate) fn public_url_elsewhere(described: &Described) -> Option<String> {
    let is_elsewhere = described.clouds().all(|(cloud, _)| described.signals_on(cloud).is_none());
    (described.lasting_callbacks.is_some() && is_elsewhere).then(|| {
        format!(
            "if a function on {} calls `Ticket::url`, give its root the other root's output `public_urls`, as the variable of \
             that name",
            described.provider.name()
        )
    })
}

/// Notes about a function with an image or a GPU on Function Compute.
fn of_container(function: &Function, settings: &Settings, cloud: &str, region: &str) -> Vec<String> {
    let name = &function.function;
    let gpu_type = settings.gpu_type(cloud);
    let mut notes = Vec::new();

    let card = Card::named(gpu_type).filter(|_| function.gpu_gb > 0);
    let needed =
        card.map(|card| (gpu_type, card.regions)).or(function.image.then_some(("images", IMAGE_REGIONS)));
    if let Some((what, regions)) = needed.filter(|(_, regions)| !regions.contains(&region)) {
        notes.push(format!(
            "`apply` may fail at `{name}`: the manual of Function Compute lists {what} only in {}, and not in {region}",
            regions.join(", ")
        ));
    }

    notes.extend(needed.map(|_| needs_role("an image", ROLE_FOR_IMAGES)));
    notes.extend(card.map(|Card { quota, .. }| {
        format!(
            "an account's quota for {gpu_type} on demand is {quota} in each region: further calls of `{name}` wait for a card, \
             unless Alibaba Cloud raises that quota"
        )
    }));

    let asked = (function.memory_mb, function.cpu_milli);
    if let Some((memory_mb, cpu_milli)) =
        settings.size_with_gpu(cloud, function).filter(|size| *size != asked)
    {
        notes.push(format!(
            "`{name}` gets {memory_mb} MB and {} vCPUs, and is billed for them: the card {gpu_type} comes with no less",
            cpu_milli / 1_000
        ));
    }
    notes
}

/// Notes about what an account may refuse, or may bill beyond what the workflow asks for.
pub(crate) fn of_account(described: &Described, settings: &Settings) -> Vec<String> {
    let mut notes = Vec::new();
    if described.clouds().count() > 1 {
        let note = format!(
            "the functions on {} are in several regions: with `secret_arn`, give each its own in `secret_arns`, or none starts \
             while that secret's region is down",
            described.provider.name()
        );
        notes.push(note);
    }

    for (cloud, region) in described.clouds() {
        if described.provider == Provider::AWS {
            notes.extend(of_aws_region(described, cloud, region));
            notes.extend(of_uploads(settings).filter(|_| described.events_on(cloud).is_some()));
        }
        if described.provider == Provider::ALIYUN && described.events_on(cloud).is_some() {
            notes.extend(ROLES_FOR_EVENTS.map(|role| needs_role("`events`", role)));
        }
        for own @ Function { function, memory_mb, gpu_gb, .. } in described.functions_on(cloud) {
            if described.provider == Provider::ALIYUN {
                notes.extend(of_container(own, settings, cloud, region));
            }
            if described.provider == Provider::AWS && *memory_mb > NEW_ACCOUNT_MB {
                notes.push(format!(
                    "`{function}` has {memory_mb} MB: a new AWS account allows {NEW_ACCOUNT_MB}, and `apply` fails until \
                     AWS raises that"
                ));
            }
            let card_gb = settings.gpu_gb(cloud);
            if (1..card_gb).contains(gpu_gb) {
                notes.push(format!(
                    "`{function}` needs {gpu_gb} GB of a GPU, and is billed for a whole card of {card_gb}"
                ));
            }
        }
        // Source: `WithOssClient` in the provider's `connectivity/client.go`, which has no option for a custom domain.
        let own = settings.cloud(cloud);
        let is_mainland = own.region.starts_with("cn-") && own.region != "cn-hongkong";
        if described.provider == Provider::ALIYUN && is_mainland && own.endpoints.objects.is_some() {
            notes.push(format!(
                "Terraform cannot upload through `object_endpoint`: if OSS answers `PublicEndpointForbidden`, apply from \
                 inside the region, with `endpoints {{ oss = \"oss-{}-internal.aliyuncs.com\" }}` for the provider in an \
                 override file",
                own.region
            ));
        }
        if let Some((instance, _)) = settings.cloud(cloud).table.split_once('/')
            && let Some(word) =
                RESERVED_WORDS.iter().find(|word| instance.to_ascii_lowercase().contains(*word))
        {
            notes.push(format!(
                "the instance `{instance}` has `{word}` in its name, which TableStore may refuse"
            ));
        }
    }
    notes
}
