//! The folder of a version on one provider, with its zip and its modules, and the modules of the entry points that run its binary.

use aliyun_wire::digest::crc64;
use jointlambda_settings::{FILE, agent::Queue};
use serde_json::{Value, json};

use super::{
    Options, Rendered,
    containers::Container,
    notes,
    terraform::{self, OfChild, Place, Writer, entrance, key_policies, residents::Holder, secrets},
    zip,
};
use crate::{
    deployment::{
        Arguments, Deployment, EntryPoint, Form, Functions, Inputs, Logs, MODULE_FILE, Module, Policy, Store,
        uploads::Uploads,
    },
    digits::sha256,
    package::{
        described::Entrance,
        platform::{Provider, platform, platform_with},
        program::{Part, Program},
        settings::residents::home_function,
    },
    trouble::Trouble,
};

const ZIP_FILE: &str = "bootstrap.zip";

/// What the versions of all workflows of a program have in common.
pub(super) struct Binary<'a> {
    program: &'a Program,
    image: Option<&'a Container>,
    /// The deployment before this build.
    earlier: &'a Deployment,
    options: &'a Options,
    writer: &'static Writer,
    child: Option<OfChild>,
    zip: Vec<u8>,
    zip_sha256: [u8; 32],
    zip_crc64: u64,
    uploads: Uploads,
    /// The statements that keep their roles from causing events.
    denials: Vec<Value>,
    inputs: Inputs,
}

impl<'a> Binary<'a> {
    pub(super) fn new(
        program: &'a Program,
        image: Option<&'a Container>,
        parts: &[Part<'_>],
        earlier: &'a Deployment,
        options: &'a Options,
    ) -> Result<Self, Trouble> {
        let (writer, zip) = (terraform::writer(program.provider)?, zip_of(program)?);

        // Open runs and queued events may name the uploads of earlier sections.
        let before = if options.is_alone { Uploads::new() } else { earlier.uploads_on(program.provider) };
        let uploads = writer.events.uploads(parts, before)?;

        Ok(Binary {
            program,
            image,
            earlier,
            options,
            writer,
            child: writer.child.filter(|_| earlier.form == Form::Child),
            zip_sha256: sha256(&zip),
            zip_crc64: crc64(&zip),
            zip,
            uploads,
            denials: writer.events.denials(parts),
            inputs: options.inputs.get(&program.provider).cloned().unwrap_or_default(),
        })
    }

    /// Adds the files of one workflow, and gives the deployment its stores and its entry points. Returns its functions.
    pub(super) fn add_modules(
        &self,
        part: Part<'_>,
        deployment: &mut Deployment,
        rendered: &mut Rendered,
    ) -> Result<Vec<Functions>, Trouble> {
        let Part { described, settings } = part;
        let (provider, short) = (self.program.provider, described.short_deployment());

        let mut stores = Vec::new();
        for (cloud, region) in described.clouds() {
            terraform::check_environment(described, settings, cloud)?;
            settings.check_gpu(described, cloud)?;
            settings.check_file_systems(described, cloud)?;
            settings.check_secrets(described, cloud)?;

            let arguments = terraform::object((self.writer.store_arguments)(described, settings, cloud));
            let store = Store { region: region.to_owned(), arguments };
            stores.push(deployment.add_store(
                provider,
                described.deployment(),
                cloud,
                store,
                self.options.replacing,
            )?);
        }

        // The stores are listed in the order of their regions.
        let mut all_stores: Vec<_> = described.clouds().map(|(_, region)| region).zip(&stores).collect();
        all_stores.sort();
        let all_stores: Vec<_> = all_stores.iter().map(|(_, store)| store.to_string()).collect();

        let mut functions = Vec::new();
        for ((cloud, region), store) in described.clouds().zip(stores) {
            let place = Place {
                cloud,
                region,
                // A single region needs no folder of its own.
                zip: if all_stores.len() == 1 { ZIP_FILE } else { "../bootstrap.zip" },
                zip_sha256: &self.zip_sha256,
                zip_crc64: self.zip_crc64,
                image_tag: self.image.map_or("", |image| &image.tag),
                runtime: platform_with(provider, self.options.runtime)?.runtime,
                architecture: self.program.facts.as_ref().map_or("x86_64", |facts| facts.architecture),
            };
            functions.push(self.add_region(part, &place, store, &all_stores, deployment, rendered)?);
        }

        // A function on another region may hand out the URL for signals too.
        let signals = functions.iter().find_map(|own| own.signals.clone());
        functions.iter_mut().for_each(|own| own.signals.clone_from(&signals));

        rendered.files.add(format!("{provider}/{short}/{ZIP_FILE}"), self.zip.clone());
        // With this copy, commands still reach its runs after the home table has changed.
        rendered.files.add(format!("{provider}/{short}/{FILE}"), settings.text.clone());
        self.image.inspect(|image| image.add_to(&mut rendered.files, provider.id(), &part));

        rendered.notes.extend(notes::of_account(described, settings));
        rendered
            .notes
            .extend(notes::public_url_elsewhere(described).filter(|_| deployment.form != Form::Managed));
        Ok(functions)
    }

    /// Records in the provider's root what all workflows need there.
    pub(super) fn update_root(
        &self,
        parts: &[Part<'_>],
        deployment: &mut Deployment,
        notes: &mut Vec<String>,
    ) {
        let provider = self.program.provider;
        notes.extend(self.image.into_iter().flat_map(|image| image.notes(provider.id(), parts)));
        deployment.roots.entry(provider).or_default().uploads.clone_from(&self.uploads);
        notes.extend(key_policies::update(deployment, self.writer, parts, self.options));

        let is_used = |other: Provider| {
            parts.iter().any(|Part { settings, .. }| {
                settings.providers().any(|(_, used)| used == other)
                    || settings.stores().iter().any(|store| store.provider == other)
            })
        };
        let root = deployment.roots.entry(provider).or_default();
        root.others =
            Provider::ALL.iter().copied().filter(|&other| other != provider && is_used(other)).collect();
        root.inputs = self.inputs.clone();
    }

    fn add_region(
        &self,
        part: Part<'_>,
        place: &Place<'_>,
        store: Module,
        all_stores: &[String],
        deployment: &mut Deployment,
        rendered: &mut Rendered,
    ) -> Result<Functions, Trouble> {
        let (provider, short) = (self.program.provider, part.described.short_deployment());
        let folder =
            if all_stores.len() == 1 { short.to_owned() } else { format!("{short}/{}", place.region) };
        if let Some((name, document)) = self.writer.beside {
            rendered
                .files
                .add(format!("{provider}/{folder}/{name}"), document(part.described, part.settings, place));
        }

        let described = &part.described.clone().without_own_url();
        let attachments = self.attachments(part, place.region)?;
        let mut module = (self.writer.functions)(described, part.settings, place);
        for (kind, own) in &attachments {
            module["resource"][kind]["own"] = own.clone();
        }

        let all_stores = Vec::from_iter(all_stores.iter().map(String::as_str));
        let mut arguments = (self.writer.function_arguments)(&store.to_string(), &all_stores);
        if described.lasting_callbacks.is_some() {
            terraform::tell_public_url(&mut module);
            arguments[entrance::PUBLIC_URL] = entrance::public_url(&described.definition.name, "\"\"");
        }
        let function_secrets = part.settings.secrets_on(described, place.cloud);
        if !function_secrets.is_empty() {
            secrets::declare(&mut module, &mut arguments);
        }
        self.attach_policies(&mut module, part, place.region, Holder::Version(place.region));
        self.adapt(&mut module, &mut arguments);
        rendered.files.add(format!("{provider}/{folder}/{MODULE_FILE}"), terraform::text(&module));

        let residents = self.add_residents(part, place, deployment)?;
        let has_one_provider = part.settings.is_only_on(provider);

        let mut functions = Functions {
            provider,
            region: place.region.to_owned(),
            store,
            opens_residents: residents.is_some() && home_function(described).is_some(),
            residents,
            call: self.writer.root.call_functions(&format!("./{folder}"), place.region, arguments),
            inputs: Inputs { function_secrets, has_one_provider, ..self.inputs.clone() },
            zip: hex::encode(self.zip_sha256),
            signals: None,
            of_events: self.of_events(place.region),
            queues: usize::from(provider == Provider::AWS && described.delays_events_on(place.cloud)),
            logs: Logs::new(&module["resource"][Logs::KIND], &module["variable"]),
            has_gpu_image: provider.row().gpu_needs_image
                && described.functions_on(place.cloud).any(|function| function.gpu_gb > 0 && !function.image),
            has_own_url: false,
            attachments,
        };

        for kind in Entrance::ALL.into_iter().filter(|kind| kind.on(described, place.cloud).is_some()) {
            let name = Module::EntryPoint(kind, format!("{}-{}", described.workflow(), place.region));
            let part = Part { described, settings: part.settings };
            let entry_point =
                self.add_entry_point(&name, part, place, &module["variable"], &functions, rendered)?;

            functions.signals = functions.signals.or((kind == Entrance::Signals).then(|| name.clone()));
            deployment.roots.entry(provider).or_default().entry_points.insert(name, entry_point);
        }
        Ok(functions)
    }

    /// Adds the module of an entry point, which takes the `variables` and the arguments of the version's `functions`.
    fn add_entry_point(
        &self,
        name: &Module,
        Part { described, settings }: Part<'_>,
        place: &Place<'_>,
        variables: &Value,
        functions: &Functions,
        rendered: &mut Rendered,
    ) -> Result<EntryPoint, Trouble> {
        let (provider, kind) = (self.program.provider, name.entrance().expect("it is an entry point"));
        let function = kind.on(described, place.cloud).expect("the workflow has it here");
        settings.check_entrance(kind, described)?;

        // The function for signals may outlast the folder of this version.
        let mut zip = format!("../{}/{ZIP_FILE}", described.short_deployment());
        if kind == Entrance::Signals {
            zip = ZIP_FILE.to_owned();
            rendered.files.add(format!("{provider}/{name}/{ZIP_FILE}"), self.zip.clone());
        }

        let resources =
            kind.resources(self.writer)(described, settings, &Place { zip: &zip, ..*place }, function);
        let mut module = kind.with_variables(self.writer, resources, variables);
        self.attach_policies(&mut module, Part { described, settings }, place.region, Holder::EntryPoint);
        self.adapt(&mut module, &mut Arguments::new().into());
        rendered.files.add(format!("{provider}/{name}/{MODULE_FILE}"), terraform::text(&module));

        // It takes requests from outside, and runs no `#[function]`.
        let mut inputs =
            Inputs { has_one_provider: functions.inputs.has_one_provider, ..self.inputs.clone() };
        inputs.secrets.retain(|name| settings.is_read_by_runtime(name));

        let has_events = kind == Entrance::Events;
        let sources = settings.events.iter().map(|(name, section)| (name.clone(), section.source.clone()));
        Ok(EntryPoint {
            workflow: described.definition.name.clone(),
            region: place.region.to_owned(),
            version: described.deployment().to_owned(),
            call: kind.call(self.writer, name, &functions.call),
            inputs,
            required_variables: settings.required_variables(provider),
            has_own_secret: true,
            queue: has_events.then(|| Queue {
                provider,
                region: place.region.to_owned(),
                name: function.name.clone(),
            }),
            sources: sources.filter(|_| has_events).collect(),
        })
    }

    /// Gives the deployment the bucket for the workflow's residents, if this place is their home.
    fn add_residents(
        &self,
        Part { described, settings }: Part<'_>,
        place: &Place<'_>,
        deployment: &mut Deployment,
    ) -> Result<Option<Module>, Trouble> {
        let Some((_, bucket)) = settings.residents(described).filter(|(home, _)| home.name == place.cloud)
        else {
            return Ok(None);
        };

        let arguments =
            terraform::object(json!({ "bucket": bucket, "object_days": described.object_days() }));
        let store = Store { region: place.region.to_owned(), arguments };
        deployment.add_residents(self.program.provider, place.cloud, store, self.options.replacing).map(Some)
    }

    /// What the roles in a region may do because of events.
    fn of_events(&self, region: &str) -> Policy {
        let mut policy = Policy { denials: self.denials.clone(), ..Policy::default() };
        policy.allow(self.writer.events.reading(&self.uploads, |readers| readers.include(region)));
        policy
    }

    /// Gives the role of a module in a region its policies for events and for residents.
    fn attach_policies(&self, module: &mut Value, part: Part<'_>, region: &str, holder: Holder<'_>) {
        let all =
            [("events", self.of_events(region)), ("residents", self.writer.residents.of_role(part, holder))];

        for (label, policy) in all.iter().filter(|(_, policy)| !policy.is_empty()) {
            (self.writer.attach)(module, label, &key_policies::document(policy, self.writer).to_string());
        }
    }

    /// Adapts a module to a caller that is no root.
    fn adapt(&self, module: &mut Value, arguments: &mut Value) {
        self.child.inspect(|child| (child.functions)(module, arguments));
    }

    /// What the module of this version must keep from its earlier build.
    fn attachments(&self, Part { described, .. }: Part<'_>, region: &str) -> Result<Arguments, Trouble> {
        let version = self.earlier.versions.get(described.deployment()).filter(|version| version.is_live());
        let Some(earlier) = version.and_then(|version| version.functions_in(self.program.provider, region))
        else {
            return Ok(Arguments::new());
        };

        if earlier.has_own_url {
            return Err(Trouble::new(format!(
                "the version {} has a URL for signals of its own, which its runs may have handed out, and which this build would remove",
                described.short_deployment()
            ))
            .hint("set another `version` in `#[workflow]`; the deployed version then stays with its URL until it is pruned"));
        }
        Ok(earlier.attachments.clone())
    }
}

fn zip_of(program: &Program) -> Result<Vec<u8>, Trouble> {
    let is_dev = program.path.parent().is_some_and(|folder| folder.ends_with("debug"));
    let zip = zip::zip(&program.content, &program.included, if is_dev { zip::FAST } else { zip::SMALLEST })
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
        .hint(program.how_to_shrink()));
    }
    Ok(zip)
}
