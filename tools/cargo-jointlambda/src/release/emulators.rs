//! The emulators of `dev` as the target of a release. The generated documents are evaluated here, because Terraform would take
//! minutes for each release.

pub(crate) mod clouds;
pub(crate) mod folder;
pub(crate) mod launch;
pub(crate) mod settings;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    env,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use jointlambda_dev::documents::{self, Plan};
use jointlambda_settings::dev::{SETTINGS_VARIABLE, Session};
use serde_json::Value;

use self::clouds::Clouds;
use super::{
    agent::Agent,
    cli::DeployedCli,
    record::Record,
    target::{Action, Change, Inputs, Target},
};
use crate::{
    deployment::{Arguments, Form, Manifest, Module},
    package::platform::Provider,
    render::{self, files::Files},
    trouble::Trouble,
};

/// What a state bucket would remember from one release to the next.
pub(crate) struct Memory {
    /// The output folder.
    folder: PathBuf,
    saved: RefCell<(Record, Files)>,
    outputs: RefCell<BTreeMap<Provider, Arguments>>,
}

/// The emulators, for the time of one release.
pub(crate) struct Emulators<'e> {
    clouds: &'e Clouds,
    memory: &'e Memory,
    must_stop: &'e AtomicBool,
    agent: Agent,
    cli: DeployedCli,
    is_broken: Cell<bool>,
}

impl Memory {
    /// Continues with what an earlier `dev` has left in an output folder, which may be empty.
    pub(crate) fn read(folder: PathBuf, signing_secret: String) -> Result<Self, Trouble> {
        let mut deployment = Manifest::read(&folder)?.deployment;
        deployment.form = Form::Managed;

        let saved = (Record::new(signing_secret, deployment), Files::read(&folder, |_| true)?);
        Ok(Memory { folder, saved: RefCell::new(saved), outputs: RefCell::default() })
    }

    pub(crate) fn record(&self) -> Record {
        self.saved.borrow().0.clone()
    }

    /// The names of the clouds that have missed a release.
    pub(crate) fn behind(&self) -> Vec<String> {
        self.saved.borrow().0.deployment.behind.keys().cloned().collect()
    }

    /// Removes from the output folder what a release has written and not saved.
    pub(crate) fn discard_unsaved(&self) -> Result<(), Trouble> {
        let (record, files) = &*self.saved.borrow();
        render::write(files.clone(), &record.deployment, &self.folder)
    }
}

impl<'e> Emulators<'e> {
    /// Starts the package's `cli` as the agent. The release counts as interrupted as soon as it `must_stop`.
    pub(crate) fn open(
        clouds: &'e Clouds,
        memory: &'e Memory,
        (cli, session): (PathBuf, Session),
        must_stop: &'e AtomicBool,
    ) -> Result<Self, Trouble> {
        Ok(Emulators {
            clouds,
            memory,
            must_stop,
            agent: Agent::start(&cli, session.environment[SETTINGS_VARIABLE].as_ref(), Some(&session))?,
            cli: DeployedCli::on_emulators(cli, session),
            is_broken: Cell::new(false),
        })
    }

    /// Whether an emulator has failed half way through a change, so that nobody knows what it has.
    pub(crate) fn is_broken(&self) -> bool {
        self.is_broken.get()
    }

    /// Evaluates a root, and remembers the outputs that are known from what is deployed.
    fn evaluate(&self, root: &Inputs) -> Result<Plan, Trouble> {
        let plan =
            self.clouds.evaluate(root.provider, &self.folder().join(root.provider.id()), &root.variables)?;
        self.memory.outputs.borrow_mut().insert(root.provider, plan.outputs.clone());
        Ok(plan)
    }
}

impl Target for Emulators<'_> {
    fn folder(&self) -> &Path {
        &self.memory.folder
    }

    fn agent(&self) -> &Agent {
        &self.agent
    }

    fn cli(&self) -> DeployedCli {
        self.cli.clone()
    }

    fn prepare(&self, root: &Inputs) -> Result<(), Trouble> {
        self.evaluate(root).map(drop)
    }

    fn plan(&self, root: &Inputs) -> Result<Vec<Change>, Trouble> {
        let (deployed, wanted) = (self.clouds.resources(root.provider), self.evaluate(root)?.resources);

        let changes = documents::changes(&deployed, &wanted, &[] as &[&str]).into_iter();
        let change = |documents::Change { action, resource, .. }| {
            Some(Change::new(&resource.address, &resource.kind, Action::named(action)?))
        };
        Ok(changes.filter_map(change).collect())
    }

    fn apply(&self, root: &Inputs, targets: &[String], _: &BTreeSet<Module>) -> Result<(), Trouble> {
        if self.must_stop.load(Ordering::SeqCst) {
            return Err(Trouble::interrupted());
        }

        let deployed = self.clouds.resources(root.provider);
        let changes = documents::changes(&deployed, &self.evaluate(root)?.resources, targets);

        let applied = self.clouds.apply(root.provider, &documents::after(&deployed, &changes));
        applied.inspect_err(|_| self.is_broken.set(true))?;
        self.evaluate(root).map(drop)
    }

    fn output(&self, provider: Provider, name: &str) -> Value {
        self.memory
            .outputs
            .borrow()
            .get(&provider)
            .and_then(|outputs| outputs.get(name))
            .cloned()
            .unwrap_or_default()
    }

    fn environment(&self, provider: Provider) -> BTreeMap<String, String> {
        let mut environment = self.clouds.endpoints_for(provider);
        environment.insert("RUST_LOG".to_owned(), env::var("RUST_LOG").unwrap_or_else(|_| "info".to_owned()));
        environment
    }

    fn has_silent_cloud(&self) -> bool {
        !self.clouds.down(false).is_empty()
    }

    fn save(&self, record: &mut Record) -> Result<(), Trouble> {
        self.memory.saved.replace((record.clone(), Files::read(self.folder(), |_| true)?));
        Ok(())
    }

    fn pause(&self, _: Duration) {}
}
