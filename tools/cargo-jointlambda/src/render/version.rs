//! The files for one provider of clouds: the zip and the Terraform modules of each deployment.

use std::{collections::BTreeMap, fs, path::Path};

use aliyun_wire::digest::crc64;
use serde_json::{Map, Value};

use super::{
    Options,
    containers::{self, Container},
    root::Root,
    versions::Versions,
};
use crate::{
    deployments::{ENTRY_FILE, Earlier},
    described::Described,
    notes,
    output::Files,
    package::{self, sha256},
    platform::{Provider, platform, platform_with},
    program::{Part, Program},
    settings::{FILE, Settings},
    terraform::{
        self, Place, Writer, child,
        entrance::{self, Entrance},
        key_policies,
        root::{Entry, Left, Region, Signals, add_to_store},
    },
    trouble::Trouble,
};

pub(super) const ZIP_FILE: &str = "bootstrap.zip";

/// The document of a Terraform module.
pub(crate) const MODULE_FILE: &str = "main.tf.json";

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
    options: &Options,
) -> Result<Vec<String>, Trouble> {
    let (top, writer, zip) = (program.provider.id(), terraform::writer(program.provider)?, zip(program)?);
    let before = module_in(&out.join(top));
    let left = Left::of(&before, writer.root.name, !options.prune_stores);
    let child = writer.child.filter(|_| is_child(out, options));
    let mut notes = image.map(|image| image.notes(top, parts)).unwrap_or_default();

    let kept = modules_of_deployments(&out.join(top), options)?;
    let of_events = key_policies::of_events(writer, parts, &kept).map(|policy| policy.to_string());
    let image_tag = image.map_or("", |image| &image.tag);
    let shared = Shared { program, zip: &zip, image_tag, events_policy: of_events.as_deref() };

    let mut built = Vec::new();
    for part in parts {
        let deployment = part.described.short_deployment();
        notes.extend(notes::of_account(part.described, part.settings));
        notes.extend(notes::public_url_elsewhere(part.described).filter(|_| options.managed.is_none()));
        notes.extend(notes::replaced(&out.join(format!("{top}/{deployment}/{ZIP_FILE}")), deployment, &zip)?);

        files.remove_rest_of(containers::folder(top, deployment));
        if let Some(image) = image {
            image.add_to(files, top, part);
        }

        let earlier = Earlier::read(&out.join(top), part.described.deployment())?.beside(&built);
        built.push(add_deployment((files, out), shared, *part, (&earlier, &left), options)?);
    }

    notes.extend(key_policies::add(files, (out, top), writer, child, parts, options));
    files.add(format!("{top}/store/{MODULE_FILE}"), terraform::text(&(writer.store)()));

    let versions = Versions::sort_out(files, out, top, built, options)?;
    notes.extend(versions.notes(&out.join(top), parts, options)?);

    let root = Root { provider: program.provider, writer, folder: &out.join(top), before, options };
    let document = root.document(files, parts, &versions, left, &mut notes);
    files.add(format!("{top}/{MODULE_FILE}"), terraform::text(&document));
    Ok(notes)
}

/// Whether the build writes child modules. A folder that has one keeps them, because their caller could not use a root.
pub(crate) fn is_child(out: &Path, options: &Options) -> bool {
    let has_child = |&provider: &Provider| {
        terraform::writer(provider)
            .is_ok_and(|writer| child::is_child(&module_in(&out.join(provider.id())), writer.root))
    };
    options.module || Provider::ALL.iter().any(has_child)
}

/// The document that an earlier build left in a folder, or `null`.
pub(crate) fn module_in(folder: &Path) -> Value {
    serde_json::from_str(&fs::read_to_string(folder.join(MODULE_FILE)).unwrap_or_default())
        .unwrap_or_default()
}

/// The modules with the functions of the deployments that earlier builds left in a provider's folder, and that stay.
fn modules_of_deployments(folder: &Path, options: &Options) -> Result<Vec<Value>, Trouble> {
    let mut modules = Vec::new();

    for entry in Earlier::read(folder, "")?.others.iter().filter(|entry| !options.prunes(entry)) {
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
    options: &Options,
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

    // URLs that a version has handed out work until the version is removed. Serverless Devs deploys no entrances.
    let with_own_url = described;
    let without_own_url = described.clone().without_own_url();
    let described =
        if earlier.own.as_ref().is_some_and(Entry::has_own_url) { described } else { &without_own_url };

    let stores = stores(writer, (earlier, left), described, settings, options)?;
    let mut entry = Entry {
        deployment: Some(described.deployment().to_owned()),
        definition: described.hash(),
        home: settings.home(described),
        homes: settings.named_home(described).into_iter().collect(),
        scheduled: described.scheduled().into_iter().collect(),
        regions: Default::default(),
        signals: None,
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
            runtime: platform_with(program.provider, options.runtime)?.runtime,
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
        if described.lasting_callbacks.is_some() {
            terraform::tell_public_url(&mut module);
            functions[entrance::PUBLIC_URL] = entrance::public_url(&described.definition.name, "\"\"");
        }
        let child = writer.child.filter(|_| is_child(out, options));
        if let Some(child) = child {
            (child.functions)(&mut module, &mut functions);
        }
        files.add(format!("{top}/{folder}/{MODULE_FILE}"), terraform::text(&module));

        for entrance in Entrance::ALL {
            let Some(function) = entrance.on(described, cloud) else { continue };
            settings.check_entrance(entrance, described)?;
            let name = entrance.name(described, region);

            // The function for signals may outlast the folder of this deployment.
            let mut zip_path = format!("../{deployment}/{ZIP_FILE}");
            if entrance == Entrance::Signals {
                zip_path = ZIP_FILE.to_owned();
                files.add(format!("{top}/{name}/{ZIP_FILE}"), zip);
                entry.signals =
                    Some(Signals { workflow: described.definition.name.clone(), module: name.clone() });
            }

            let resources =
                entrance.resources(writer)(described, settings, &Place { zip: &zip_path, ..place }, function);
            let mut own = entrance.with_variables(writer, resources, &module);
            if let Some(policy) = events_policy {
                (writer.events.attach)(&mut own, policy);
            }
            if let Some(child) = child {
                (child.functions)(&mut own, &mut functions);
            }
            files.add(format!("{top}/{name}/{MODULE_FILE}"), terraform::text(&own));
        }

        if let Some((name, document)) = writer.beside {
            files.add(format!("{top}/{folder}/{name}"), document(with_own_url, settings, &place));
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
    options: &Options,
) -> Result<BTreeMap<&'a str, Store>, Trouble> {
    let mut stores = BTreeMap::new();
    for (cloud, region) in described.clouds() {
        let call = writer.root.call_store(region, (writer.store_arguments)(described, settings, cloud));
        let short = described.short_deployment();
        let module = match earlier.store_module(
            short,
            (cloud, region),
            &call,
            options.prunes_all() && options.force,
        )? {
            own if earlier.own_module(region).as_ref() == Some(&own) => own,
            module => left.store_module(module, &call, || format!("store-{region}-{short}")),
        };
        // Runs in flight rely on the retention that the earlier program promised, so the longer one counts.
        let mut longest =
            earlier.own_store(region).filter(|_| !options.prune_stores).cloned().unwrap_or_default();
        add_to_store(&mut longest, &call);
        stores.insert(region, Store { module, call: longest });
    }
    Ok(stores)
}
