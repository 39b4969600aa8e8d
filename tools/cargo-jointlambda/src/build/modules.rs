//! The files for one provider of clouds: the zip and the Terraform modules of each deployment, and their root.

use std::{collections::BTreeMap, fs, mem, path::Path};

use aliyun_wire::digest::crc64;
use serde_json::{Map, Value};

use super::containers::{self, Container};
use crate::{
    args::BuildArgs,
    deployments::{ENTRY_FILE, Earlier},
    described::{Described, with_hyphens},
    notes,
    output::Files,
    package::{self, sha256},
    platform::{Provider, platform, platform_with},
    program::{Part, Program},
    settings::{FILE, Settings},
    terraform::{
        self, Place, SERVERLESS_DEVS_FILE, Writer, child,
        entrance::Entrance,
        guards, key_policies,
        root::{Entry, Left, Region, add_to_store},
    },
    trouble::Trouble,
};

const ZIP_FILE: &str = "bootstrap.zip";

/// The document of a Terraform module.
pub(super) const MODULE_FILE: &str = "main.tf.json";

/// How many deployments of each workflow one root can have. Each has a sweeper that runs every minute.
const DEPLOYMENTS: usize = 64;

fn zip(program: &Program) -> Result<Vec<u8>, Trouble> {
    let is_dev = program.path.parent().is_some_and(|folder| folder.ends_with("debug"));
    let zip = package::zip(&program.content, if is_dev { package::FAST } else { package::SMALLEST })
        .map_err(|error| Trouble::of(format!("zip {}", program.path.display()), &error))?;
    let platform = platform(program.provider)?;
    if zip.len() as u64 > platform.zip_bytes {
        return Err(Trouble::new(format!(
            "the zip of `{}` has {} bytes; {} takes {}",
            program.bin,
            zip.len(),
            platform.name,
            platform.zip_bytes
        ))
        .hint("set `strip = true`, `lto = true` and `opt-level = \"z\"` in [profile.release]"));
    }
    Ok(zip)
}

/// Adds all files for the provider of a program. Returns notes for the user.
pub(super) fn add(
    files: &mut Files,
    out: &Path,
    (program, image): (&Program, Option<&Container>),
    parts: &[Part<'_>],
    args: &BuildArgs,
) -> Result<Vec<String>, Trouble> {
    let (top, writer, zip) = (program.provider.id(), terraform::writer(program.provider)?, zip(program)?);
    let before = module_in(&out.join(top));
    let left = Left::of(&before, writer.root.name, !args.prune_stores);
    let is_child = is_child(out, args);
    let (mut notes, mut built) = (image.map(|image| image.notes(top, parts)).unwrap_or_default(), Vec::new());
    let tag = image.map_or("", |image| &image.tag);
    let kept = if args.prunes() { Vec::new() } else { modules_of_deployments(&out.join(top))? };
    let of_events = key_policies::of_events(writer, parts, &kept).map(|policy| policy.to_string());
    let shared = Shared { program, zip: &zip, image_tag: tag, events_policy: of_events.as_deref() };
    for part in parts {
        let deployment = part.described.short_deployment();
        notes.extend(notes::of_account(part.described, part.settings));
        notes.extend(notes::replaced(&out.join(format!("{top}/{deployment}/{ZIP_FILE}")), deployment, &zip)?);
        let earlier = Earlier::read(&out.join(top), part.described.deployment())?.beside(&built);
        files.remove_rest_of(containers::folder(top, deployment));
        if let Some(image) = image {
            image.add_to(files, top, part);
        }
        built.push(add_deployment((files, out), shared, *part, (&earlier, &left), args)?);
    }
    notes.extend(key_policies::add(
        files,
        (out, top),
        writer,
        writer.child.filter(|_| is_child),
        parts,
        args.prunes(),
    ));
    files.add(format!("{top}/store/{MODULE_FILE}"), terraform::text(&(writer.store)()));

    let mut entries = Earlier::read(&out.join(top), "")?.others;
    entries.retain(|entry| built.iter().all(|own| own.id() != entry.id()));
    let pruned = if args.prunes() { mem::take(&mut entries) } else { Vec::new() };
    pruned.iter().for_each(|entry| remove(files, top, entry));
    notes.extend(notes::kept(&entries));
    notes.extend(
        entries
            .iter()
            .filter_map(|entry| notes::gpu_image_of(entry, &module_in(&out.join(top).join(entry.short())))),
    );
    notes.extend(notes::schedules_left(&entries, parts));
    if entries.len() >= DEPLOYMENTS * parts.len() {
        return Err(Trouble::new(format!("{} deployments are there already", entries.len())).hint(
            "when no runs of the earlier ones are open any more, build the deployed source with `--prune`",
        ));
    }
    entries.extend(built.iter().cloned());
    let mut document = writer.root.root(&with_hyphens(parts[0].described.owner()), &entries, left);
    let mut used = Vec::new();
    for (entry, part) in built.iter().zip(parts) {
        for entrance in Entrance::ALL {
            entrance.call(writer, &mut document, part.described, entry);
        }
        for (region, calls) in &entry.regions {
            let module = calls.store_module(region);
            // Another workflow may need the longer time.
            if parts.iter().all(|other| other.described.object_days() <= part.described.object_days()) {
                notes.extend(notes::longer(part.described, region, &document["module"][&module]));
            }
            used.push(module);
        }
    }
    let used: Vec<_> = used.iter().map(String::as_str).collect();
    notes.extend(notes::unused_stores(&before, &document, &used).filter(|_| args.prunes()));
    terraform::overrides::apply(&mut document, &built);

    guards::pin_store_names(&mut document);
    if !is_child {
        guards::mark_modules(&mut document, &before, |module| {
            let is_of = |entry: &Entry| module.starts_with(&format!("functions-{}-", entry.short()));
            pruned.iter().any(is_of) || (args.prune_stores && module.starts_with("store-"))
        });
    }
    if !writer.has_deletion_protection {
        guards::protect_stores(&mut document);
    }
    // Only a build for several providers has written this policy.
    let was_unchecked = out.join(top).join(key_policies::OF_FUNCTIONS).exists();
    guards::require_keys(&mut document, &before, &other_providers(program.provider, parts), was_unchecked);

    if is_child {
        child::convert(&mut document, writer.root);
        writer.child.inspect(|child| (child.top)(&mut document));

        notes.push(child::advice(&document, writer.root, &out.join(top)));
        if !before.is_null() && !child::is_child(&before, writer.root) {
            notes.push(format!("{top}/{MODULE_FILE} was a root: if you have applied it, move its state into the caller's first"));
        }
    }
    files.add(format!("{top}/{MODULE_FILE}"), terraform::text(&document));
    Ok(notes)
}

/// The providers beside `own` that have a cloud of some workflow, or a store of its quorum.
fn other_providers(own: Provider, parts: &[Part<'_>]) -> Vec<Provider> {
    let is_used = |provider: Provider| {
        parts.iter().any(|Part { settings, .. }| {
            settings.providers().any(|(_, used)| used == provider)
                || settings.stores().iter().any(|store| store.provider == provider)
        })
    };
    Provider::ALL.iter().copied().filter(|&provider| provider != own && is_used(provider)).collect()
}

/// Whether the build writes child modules. A folder that has one keeps them, because their caller could not use a root.
pub(super) fn is_child(out: &Path, args: &BuildArgs) -> bool {
    let has_child = |&provider: &Provider| {
        terraform::writer(provider)
            .is_ok_and(|writer| child::is_child(&module_in(&out.join(provider.id())), writer.root))
    };
    args.module || Provider::ALL.iter().any(has_child)
}

/// The document that an earlier build left in a folder, or `null`.
pub(super) fn module_in(folder: &Path) -> Value {
    serde_json::from_str(&fs::read_to_string(folder.join(MODULE_FILE)).unwrap_or_default())
        .unwrap_or_default()
}

/// The modules with the functions of all deployments that earlier builds left in a provider's folder.
fn modules_of_deployments(folder: &Path) -> Result<Vec<Value>, Trouble> {
    let mut modules = Vec::new();

    for entry in Earlier::read(folder, "")?.others {
        let own = folder.join(entry.short());
        modules.push(module_in(&own));
        modules.extend(entry.regions.keys().map(|region| module_in(&own.join(region))));
    }
    Ok(modules)
}

/// What the deployments of all workflows of a program have in common.
#[derive(Clone, Copy)]
struct Shared<'a> {
    program: &'a Program,
    zip: &'a [u8],
    image_tag: &'a str,
    /// What their roles need because of events.
    events_policy: Option<&'a str>,
}

/// Adds the folder of one deployment. Returns its entry in the root.
fn add_deployment(
    (files, out): (&mut Files, &Path),
    Shared { program, zip, image_tag, events_policy }: Shared<'_>,
    Part { described, settings }: Part<'_>,
    (earlier, left): (&Earlier, &Left),
    args: &BuildArgs,
) -> Result<Entry, Trouble> {
    let (zip_sha256, zip_crc64) = (sha256(zip), crc64(zip));
    let top = program.provider.id();
    let deployment = described.short_deployment();
    let writer = terraform::writer(program.provider)?;
    let root = writer.root;
    if let Some(other) = earlier.others.iter().find(|other| other.short() == deployment) {
        return Err(Trouble::new(format!("two deployments have {} in their names", other.short()))
            .hint("set another `version` in `#[workflow]`: the digits change with it"));
    }
    let stores = stores(writer, (earlier, left), described, settings, args)?;
    let mut entry = Entry {
        deployment: Some(described.deployment().to_owned()),
        definition: described.hash(),
        home: settings.home(described),
        homes: settings.named_home(described).into_iter().collect(),
        scheduled: described.scheduled().into_iter().collect(),
        regions: Default::default(),
    };
    for (cloud, region) in described.clouds() {
        terraform::check_environment(described, settings, cloud)?;
        settings.check_gpu(described, cloud)?;
        settings.check_file_systems(described, cloud)?;
        // A single region needs no folder of its own.
        let is_alone = stores.len() == 1;
        let folder = if is_alone { deployment.to_owned() } else { format!("{deployment}/{region}") };
        let place = Place {
            cloud,
            region,
            zip: if is_alone { ZIP_FILE } else { "../bootstrap.zip" },
            zip_sha256: &zip_sha256,
            zip_crc64,
            image_tag,
            runtime: platform_with(program.provider, args.compile.runtime)?.runtime,
            architecture: program.facts.as_ref().map_or("x86_64", |facts| facts.architecture),
        };
        let store = &stores[region];
        let modules: Vec<_> = stores.values().map(|store| store.module.as_str()).collect();
        let mut module = (writer.functions)(described, settings, &place);
        terraform::keep_attachments(&mut module, &module_in(&out.join(top).join(&folder)));
        if let Some(policy) = events_policy {
            (writer.events.attach)(&mut module, policy);
        }
        let mut functions = (writer.function_arguments)(&store.module, &modules);
        if let Some(child) = writer.child.filter(|_| is_child(out, args)) {
            (child.functions)(&mut module, &mut functions);
        }
        files.add(format!("{top}/{folder}/{MODULE_FILE}"), terraform::text(&module));

        for entrance in Entrance::ALL {
            let Some(function) = entrance.on(described, cloud) else { continue };
            settings.check_entrance(entrance, described)?;

            let place = Place { zip: &format!("../{deployment}/{ZIP_FILE}"), ..place };
            let resources = entrance.resources(writer)(described, settings, &place, function);
            let path = format!("{top}/{}/{MODULE_FILE}", entrance.name(described, region));
            files.add(path, terraform::text(&entrance.with_variables(writer, resources, &module)));
        }

        if let Some((name, document)) = writer.beside {
            files.add(format!("{top}/{folder}/{name}"), document(described, settings, &place));
        }
        entry.regions.insert(
            region.to_owned(),
            Region {
                cloud: cloud.to_owned(),
                store: store.call.clone(),
                store_module: Some(store.module.clone()),
                functions: root.call_functions(&format!("./{folder}"), region, functions),
                has_callbacks: described.callbacks_on(cloud).is_some(),
            },
        );
    }
    files.add(format!("{top}/{deployment}/{ZIP_FILE}"), zip);
    // With this copy, commands still reach its runs after the home table has changed.
    files.add(format!("{top}/{deployment}/{FILE}"), settings.text.clone());
    files.add(
        format!("{top}/{deployment}/{ENTRY_FILE}"),
        terraform::text(&serde_json::to_value(&entry).expect("strings and maps serialise")),
    );
    Ok(entry)
}

/// A store of a deployment: the name of its module, and the call of that module.
struct Store {
    module: String,
    call: Map<String, Value>,
}

/// The stores of a deployment by region.
fn stores<'a>(
    writer: &Writer,
    (earlier, left): (&Earlier, &Left),
    described: &'a Described,
    settings: &Settings,
    args: &BuildArgs,
) -> Result<BTreeMap<&'a str, Store>, Trouble> {
    let mut stores = BTreeMap::new();
    for (cloud, region) in described.clouds() {
        let call = writer.root.call_store(region, (writer.store_arguments)(described, settings, cloud));
        let short = described.short_deployment();
        let module = match earlier.store_module(short, (cloud, region), &call, args.prunes() && args.force)? {
            own if earlier.own_module(region).as_ref() == Some(&own) => own,
            module => left.store_module(module, &call, || format!("store-{region}-{short}")),
        };
        // Runs in flight rely on the retention that the earlier program promised, so the longer one counts.
        let mut longest =
            earlier.own_store(region).filter(|_| !args.prune_stores).cloned().unwrap_or_default();
        add_to_store(&mut longest, &call);
        stores.insert(region, Store { module, call: longest });
    }
    Ok(stores)
}

/// Marks the files of a deployment for removal.
fn remove(files: &mut Files, top: &str, entry: &Entry) {
    let deployment = entry.short();
    files.remove_rest_of(containers::folder(top, deployment));
    for name in [ENTRY_FILE, FILE, ZIP_FILE, MODULE_FILE, SERVERLESS_DEVS_FILE] {
        files.remove(format!("{top}/{deployment}/{name}"));
    }
    for region in entry.regions.keys() {
        for name in [MODULE_FILE, SERVERLESS_DEVS_FILE] {
            files.remove(format!("{top}/{deployment}/{region}/{name}"));
        }
    }
}
