//! A program's description of its deployment. `cargo jointlambda` asks for it with `--describe`, and gets it
//! as JSON.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use jointlambda_providers::Provider;

use crate::{Declared, FunctionsByWorkflow, HomeTable, Sections, located};

/// The things to deploy for a workflow on the clouds of one provider.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Description {
    /// The relevant parts of the workflow's definition.
    pub definition: Definition,
    /// The id of the deployment, in 16 digits: it follows from the definition and the tables of its clouds.
    /// `None` until the program knows the tables.
    pub deployment: Option<String>,
    /// The provider that the program is for.
    pub provider: Provider,
    /// All functions of the workflow.
    pub functions: Vec<Function>,
    /// The function that sweeps runs whose events were lost; one on each cloud.
    pub sweeper: OwnFunction,
    /// The function for signals, under a name with the version. Only the file for Serverless Devs has
    /// such a function. `None` if the workflow has no public URL for signals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub callbacks: Option<OwnFunction>,
    /// The function for signals, on the home cloud. All deployments give it the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasting_callbacks: Option<OwnFunction>,
    /// The function that serves the HTTP API, on the home cloud. All deployments give it the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<OwnFunction>,
    /// The function that starts runs from events, on the home cloud. All deployments give it the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<OwnFunction>,
    /// Whether the workflow has parameters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_input: bool,
    /// Whether the workflow has a schedule.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_schedule: bool,
    /// Whether the workflow has precise waits or limits. They need delayed events on the home cloud.
    #[serde(default)]
    pub has_precise_waits: bool,
    /// How long a run's rows stay after its end, in seconds.
    pub retention_s: u64,
    /// The providers that the program has backends for.
    pub backends: Vec<Provider>,
    /// The version of jointlambda that the program is built with.
    pub runtime_version: String,
    /// Whether the program is a release build that contains the runtime's hooks for tests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_test_hooks: bool,
    /// The application, if the program has several workflows. The variable `JOINTLAMBDA_WORKFLOW` selects the one
    /// to describe, and the default is the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<App>,
    /// The functions of each workflow of the program, for the sections `[functions.NAME]` of the settings.
    #[serde(default)]
    pub called: FunctionsByWorkflow,
    /// The names of the workflow's descendants.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub descendants: Vec<String>,
    /// Patterns for the names of the sweepers that it invokes, of all versions: its parents', its descendants', those
    /// of the workflows that share a limit with it, and its own if it has topics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_sweepers: Vec<String>,
    /// A pattern for the names of its functions in all versions.
    #[serde(default)]
    pub all_versions: String,
    /// Set if the workflow's lock file needs attention.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<Lock>,
    /// The hash of the workflow as its source declares it, which is the hash in its lock file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_hash: Option<String>,
    /// The hashes of the versions in its lock file. `None` if the workflow has no lock file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub locked: Option<Vec<String>>,
    /// What the loss of each cloud does to its runs. It is empty for a deployment on one cloud.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<Loss>,
}

/// What the loss of a whole cloud does to the runs of a workflow.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Loss {
    /// The name of the cloud in the workflow.
    pub cloud: String,
    /// A sentence that says whether runs continue, and otherwise what they wait for.
    pub effect: String,
    /// The settings and attributes that would let runs continue. `None` if they do already.
    pub remedy: Option<String>,
}

/// What is to be done about a lock file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Lock {
    /// Its path.
    pub path: String,
    /// The text for a file that is empty, or the error of `lock --check`.
    pub first: Result<String, String>,
}

/// Where the runs of a deployed version are.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Pruned {
    /// The name of its folder.
    pub name: String,
    /// Its id. `None` for workers of several workflows.
    pub deployment: Option<String>,
    /// Its workflow. `None` if that was not recorded, because there was no application.
    pub workflow: Option<String>,
    /// The table with its run rows.
    pub home: HomeTable,
    /// Whether it is on a cloud. Pruning removes functions, but it stops no worker.
    #[serde(default)]
    pub has_functions: bool,
    /// Its workflows that have a schedule.
    #[serde(default)]
    pub scheduled: Vec<String>,
    /// Whether it has a URL for signals of its own, which goes with it.
    #[serde(default)]
    pub has_own_url: bool,
}

/// An application.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct App {
    /// Its name, in lower case.
    pub name: String,
    /// The names of its workflows.
    pub workflows: Vec<String>,
    /// The clouds of all of them.
    pub clouds: Vec<Cloud>,
    /// The homes of those that have a function with the key `home`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub resident_homes: BTreeSet<String>,
}

/// The parts of a workflow's definition that matter to a deployment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Definition {
    /// The workflow's name.
    pub name: String,
    /// Its hash.
    pub hash: u64,
    /// The index of the home cloud, whose table has the run rows.
    pub home: usize,
    /// Its clouds.
    pub clouds: Vec<Cloud>,
}

/// A cloud of a workflow.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cloud {
    /// Its name in the workflow.
    pub name: String,
    /// Its provider.
    pub provider: Provider,
    /// Its region.
    pub region: String,
}

/// A function to deploy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Function {
    /// Its name in the workflow.
    pub function: String,
    /// Its name on its clouds; empty until the program knows where the clouds are.
    pub name: String,
    /// Its memory, in MB.
    pub memory_mb: u32,
    /// How long one delivery may take, in seconds.
    pub timeout_s: u64,
    /// Its memory on a GPU, in GB: 0 if it has none.
    pub gpu_gb: u32,
    /// Whether it is deployed as a container image.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub image: bool,
    /// Whether it has the key `home`, and so may keep and open residents, and read uploads.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub home: bool,
    /// Its vCPUs, in thousandths.
    pub cpu_milli: u32,
    /// Every cloud it can run on, the preferred one first.
    pub clouds: Vec<String>,
    /// Its needs when its processes go on with the calls that follow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fused: Option<Fused>,
    /// The other functions that its processes may run.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub also_runs: BTreeSet<String>,
}

/// The needs of a function whose processes also run other functions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fused {
    /// Memory, in MB.
    pub memory_mb: u32,
    /// How long one delivery may take, in seconds.
    pub timeout_s: u64,
}

/// A function of jointlambda itself, deployed beside those of the workflow.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OwnFunction {
    /// Its name on its clouds.
    pub name: String,
    /// Its memory, in MB.
    pub memory_mb: u32,
    /// How long one delivery may take, in seconds.
    pub timeout_s: u64,
}

impl Description {
    /// The clouds as the workflow declares them.
    pub fn declared(&self) -> Vec<Declared<'_>> {
        declared(&self.definition.clouds)
    }

    /// The clouds of all workflows of the program.
    pub fn all_declared(&self) -> Vec<Declared<'_>> {
        declared(self.app.as_ref().map_or(&self.definition.clouds, |app| &app.clouds))
    }

    /// Puts the clouds where the sections of a stage have them.
    pub fn relocate(&mut self, sections: &Sections) {
        let of_app = self.app.iter_mut().map(|app| &mut app.clouds);

        for clouds in of_app.chain([&mut self.definition.clouds]) {
            let real = located(sections, &declared(clouds)).into_iter().map(|cloud| Cloud {
                name: cloud.name.to_owned(),
                provider: cloud.provider,
                region: cloud.region.to_owned(),
            });
            *clouds = real.collect();
        }
    }

    /// The clouds on which any workflow of the program may keep residents.
    pub fn resident_homes(&self) -> BTreeSet<&str> {
        let home = self.definition.clouds.get(self.definition.home).map(|cloud| cloud.name.as_str());
        let own = home.filter(|_| self.functions.iter().any(|function| function.home));

        self.app.iter().flat_map(|app| &app.resident_homes).map(String::as_str).chain(own).collect()
    }
}

fn declared(clouds: &[Cloud]) -> Vec<Declared<'_>> {
    clouds
        .iter()
        .map(|Cloud { name, provider, region }| Declared { name, provider: *provider, region })
        .collect()
}
