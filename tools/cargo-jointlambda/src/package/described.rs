//! The description that a program made with `jointlambda::serve!` gives of its deployment, and whether the
//! platform accepts it. All names of deployed things come from here: the runtime makes them, this tool never
//! does. They depend on the tables of the workflow's clouds. So the tool first asks a program which clouds
//! there are, and then asks again with the places of these clouds.

pub(crate) use jointlambda_providers::deployed::DESCRIBE;
use jointlambda_providers::{
    Range, Storage,
    bounds::CELL_DAYS,
    deployed::{CALLBACKS, CHILDREN, EVENTS, HTTP, ON_LAMBDA, QUORUM, SWEEPER, WORKFLOW, objects_kept},
};
use std::{
    collections::BTreeMap,
    ops,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

pub(crate) use jointlambda_settings::description::{Function, OwnFunction};
use jointlambda_settings::{
    deploy::file_name,
    description::{Cloud, Description, Fused},
};

use crate::{
    package::{
        platform::{Provider, platform},
        settings::{FILE, Settings},
    },
    trouble::Trouble,
};

/// The flag that makes a server's program print the SQL for its tables.
const SCHEMA: &str = "--schema";
/// How many digits of a deployment's id are in names.
const SHORT_DIGITS: usize = 8;
const DAY: Duration = Duration::from_secs(24 * 3600);

/// A program's description, adapted to the settings: they can make one cloud stand for another.
#[derive(Clone, Debug)]
pub(crate) struct Described {
    description: Description,
    /// For each cloud that another one stands for in this deployment: the other one.
    same: BTreeMap<String, String>,
    /// The provider of each cloud in this deployment. A cloud of any provider may be a server here.
    providers: BTreeMap<String, Provider>,
}

/// A function that others call: the HTTP API, the function for events, or the function for signals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Entrance {
    Http,
    Events,
    Signals,
}

impl Entrance {
    pub(crate) const ALL: [Entrance; 3] = [Entrance::Http, Entrance::Events, Entrance::Signals];

    /// The key in `#[workflow(…)]` that asks for it. Its module is named after that.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Entrance::Http => "http",
            Entrance::Events => "events",
            Entrance::Signals => "callbacks",
        }
    }

    /// Its function, if the workflow has it on this cloud.
    pub(crate) fn on<'d>(self, described: &'d Described, cloud: &str) -> Option<&'d OwnFunction> {
        match self {
            Entrance::Http => described.http_on(cloud),
            Entrance::Events => described.events_on(cloud),
            Entrance::Signals => described.signals_on(cloud),
        }
    }
}

impl ops::Deref for Described {
    type Target = Description;

    fn deref(&self) -> &Description {
        &self.description
    }
}

impl ops::DerefMut for Described {
    fn deref_mut(&mut self) -> &mut Description {
        &mut self.description
    }
}

impl From<Description> for Described {
    fn from(description: Description) -> Self {
        Described { description, same: BTreeMap::new(), providers: BTreeMap::new() }
    }
}

impl Described {
    /// Asks `program` for the description of a workflow, by default its first, and passes the settings once they are known. The program answers
    /// from its own tables, without the network.
    pub(crate) fn by(
        program: &Path,
        bin: &str,
        provider: Provider,
        (workflow, settings): (Option<&str>, Option<&Settings>),
    ) -> Result<Self, Trouble> {
        let mut command = Command::new(program);
        command.arg(DESCRIBE).args(settings.map(Settings::all)).args(settings.and_then(Settings::placement));
        command
            .stdin(Stdio::null())
            .env_remove(ON_LAMBDA)
            .env_remove(WORKFLOW)
            .env_remove(QUORUM)
            .env_remove(CHILDREN)
            .envs(settings.and_then(Settings::children).map(|children| (CHILDREN, children)))
            .envs(settings.and_then(Settings::quorum).map(|quorum| (QUORUM, quorum)))
            .envs(workflow.map(|name| (WORKFLOW, name)));
        let serve = format!("is src/bin/{bin}.rs `jointlambda::serve!(…, {provider});` and nothing else?");
        let output = command.output().map_err(|error| {
            Trouble::of(format!("run `{}`", program.display()), &error).hint("was it built for this machine?")
        })?;
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            let last = said
                .lines()
                .rfind(|line| !line.trim().is_empty() && !line.starts_with("note: "))
                .unwrap_or("it says nothing");
            let last = last.trim_start_matches("error: ");
            let failed = Trouble::new(format!("`{bin} {DESCRIBE}` failed ({}): {last}", output.status));
            // The program has described itself before, so the settings must be wrong.
            let Some(settings) = settings else { return Err(failed.hint(serve)) };
            let failed = failed.hint(format!("correct {FILE}: deployed functions are told what it says"));
            return Err(failed.about_settings(file_name(settings.stage()).as_ref()));
        }
        let unexpected = |error: String| {
            Trouble::new(format!("`{bin} {DESCRIBE}` does not print what is expected: {error}")).hint(
                format!(
                    "{serve} this tool is version {}, and works with the same version of jointlambda",
                    env!("CARGO_PKG_VERSION")
                ),
            )
        };
        let described: Description =
            serde_json::from_slice(&output.stdout).map_err(|error| unexpected(error.to_string()))?;
        let is_named = described.deployment.as_ref().is_some_and(|id| id.len() >= SHORT_DIGITS);
        if settings.is_some() && !is_named {
            return Err(unexpected("it does not say which version it is of".to_owned()));
        }
        Ok(described.into())
    }

    /// Adapts the description to the settings. If one cloud stands for another, everything on the other is
    /// placed on it. A function whose processes go on with other calls also needs the resources of those
    /// calls.
    pub(crate) fn placed(mut self, settings: &Settings) -> Self {
        self.description.relocate(&settings.all_sections);
        self.same = settings.same();
        self.providers = settings.providers().map(|(name, provider)| (name.to_owned(), provider)).collect();
        self.retention_s = settings.retention_s(self.retention_s);
        for function in &mut self.description.functions {
            let mut clouds: Vec<String> = Vec::new();
            for cloud in &function.clouds {
                let real = self.same.get(cloud).unwrap_or(cloud);
                if !clouds.contains(real) {
                    clouds.push(real.clone());
                }
            }
            function.clouds = clouds;
            if let Some(Fused { memory_mb, timeout_s }) = function.fused.filter(|_| settings.fuses) {
                (function.memory_mb, function.timeout_s) = (memory_mb, timeout_s);
            }
        }
        self
    }

    /// The same description as another provider's program would give it.
    pub(crate) fn for_provider(mut self, provider: Provider) -> Self {
        self.provider = provider;
        self
    }

    /// Whether the provider has no cloud in this deployment. Its program may be for another stage or another workflow.
    pub(crate) fn is_elsewhere(&self) -> bool {
        self.clouds().next().is_none()
    }

    /// The provider of a cloud in this deployment.
    fn provider_of(&self, def: &Cloud) -> Provider {
        self.providers.get(&def.name).copied().unwrap_or(def.provider)
    }

    /// Checks everything else that the tool relies on.
    pub(crate) fn check(&self, bin: &str, provider: Provider) -> Result<(), Trouble> {
        if self.provider != provider {
            return Err(Trouble::new(format!("`{bin}` is a binary for {}", self.provider))
                .hint(format!("write `jointlambda::serve!(…, {provider});` in src/bin/{bin}.rs")));
        }
        let mut regions = BTreeMap::new();
        for (name, region) in self.clouds() {
            if let Some(other) = regions.insert(region, name) {
                return Err(Trouble::new(format!(
                    "the clouds `{other}` and `{name}` are one, {provider} {region}: their tables would be too"
                ))
                .hint("declare it once in the workflow, and place functions of both on it"));
            }
        }
        let known = |cloud: &String| self.definition.clouds.iter().any(|known| known.name == *cloud);
        for function in &self.functions {
            if let Some(cloud) = function.clouds.iter().find(|cloud| !known(cloud)) {
                return Err(Trouble::new(format!(
                    "`{bin}` places `{}` on a cloud `{cloud}` that the workflow does not have",
                    function.function
                ))
                .hint("is the binary built from the current source?"));
            }
            // A function that runs only on other clouds is described too. This platform's limits do not apply
            // to it.
            if self.is_here(function) {
                self.check_limits(
                    &function.function,
                    &function.name,
                    function.memory_mb,
                    function.timeout_s,
                )?;
                self.check_gpu(function)?;
            }
        }
        let mut own = vec![(SWEEPER, &self.sweeper)];
        own.extend(self.callbacks.iter().map(|callbacks| (CALLBACKS, callbacks)));
        own.extend(self.lasting_callbacks.iter().map(|callbacks| (CALLBACKS, callbacks)));
        own.extend(self.http.iter().map(|http| (HTTP, http)));
        own.extend(self.events.iter().map(|events| (EVENTS, events)));
        let mut functions: BTreeMap<&str, &str> =
            own.iter().map(|(function, deployed)| (deployed.name.as_str(), *function)).collect();
        for Function { function, name, .. } in &self.functions {
            if let Some(other) = functions.insert(name, function) {
                return Err(Trouble::new(format!(
                    "`{function}` and `{other}` would both be deployed as `{name}`"
                ))
                .hint(format!(
                    "give the function `{function}` another name: platforms restrict the length and the characters of names, and \
                     the two names are equal after conversion"
                )));
            }
        }
        for (function, OwnFunction { name, memory_mb, timeout_s }) in own {
            self.check_limits(function, name, *memory_mb, *timeout_s)?;
        }
        Ok(())
    }

    /// Checks that the program has a backend for every cloud of the workflow.
    pub(crate) fn check_backends(&self, bin: &str) -> Result<(), Trouble> {
        // Every function may have to invoke a function on any cloud of the workflow.
        let unreached = |def: &&Cloud| {
            !self.same.contains_key(&def.name) && !self.backends.contains(&self.provider_of(def))
        };
        if let Some(def) = self.definition.clouds.iter().find(unreached) {
            let (name, other) = (&def.name, self.provider_of(def));
            return Err(Trouble::new(format!(
                "`{bin}` is built without the backend for {other}, where the cloud `{name}` is"
            ))
            .hint(format!(
                "a function may have to invoke the next function on that cloud, so pass `--features` with the package's feature that \
                 turns on `jointlambda/{other}`; or set `same_as` in [clouds.{name}]"
            )));
        }
        Ok(())
    }

    /// Refuses a binary with the runtime's hooks for tests, through which a function could be mocked or paused.
    pub(crate) fn check_hooks(&self, bin: &str) -> Result<(), Trouble> {
        if !self.has_test_hooks {
            return Ok(());
        }
        Err(Trouble::new(format!("`{bin}` contains jointlambda's hooks for tests")).hint(
            "compile it without jointlambda's features `testing` and `test-hooks`: the first belongs in [dev-dependencies], \
             and the second in the package's feature `cli`, which this command turns off unless you pass it; a workspace \
             also needs `resolver = \"3\"`, or cargo applies the features of [dev-dependencies] to every build",
        ))
    }

    fn check_limits(
        &self,
        function: &str,
        name: &str,
        memory_mb: u32,
        timeout_s: u64,
    ) -> Result<(), Trouble> {
        let platform = platform(self.provider)?;
        let refuse = |what: String, hint: &str| Err(Trouble::new(what).hint(hint));
        let naming = &self.provider.row().function_name;
        if !naming.takes(name) {
            return refuse(
                format!(
                    "`{function}` would be deployed as `{name}`; {} takes {}",
                    platform.name, naming.words
                ),
                "name the workflow and its functions with ASCII letters, digits and `_`",
            );
        }
        let limits = self.provider.limits();
        let Range { min: least, max: most, step } = limits.memory_mb;
        if !(least..=most).contains(&memory_mb) || !memory_mb.is_multiple_of(step) {
            return refuse(
                format!(
                    "`{function}` has {memory_mb} MB of memory; {} has {least} to {most} in steps of {step}",
                    platform.name
                ),
                "change `memory` in its `#[function]`",
            );
        }
        if !(1..=u64::from(limits.timeout_s)).contains(&timeout_s) {
            return refuse(
                format!(
                    "a delivery to `{function}` may take {timeout_s} s; jointlambda allows 1 to {} on {}",
                    limits.timeout_s, platform.name
                ),
                "change `timeout` in its `#[function]`, or `wait` in its `batch`",
            );
        }
        Ok(())
    }

    /// Checks the GPU: a function may have moved from a cloud with GPUs to one without.
    fn check_gpu(&self, function: &Function) -> Result<(), Trouble> {
        let platform = platform(self.provider)?;
        if function.gpu_gb == 0 || self.provider.limits().gpu {
            return Ok(());
        }
        let (name, gpu_gb) = (&function.function, function.gpu_gb);
        Err(Trouble::new(format!("`{name}` has {gpu_gb} GB of a GPU; {} has none", platform.name))
            .hint("remove `gpu` from its `#[function]`, or `same_as` from the settings of its cloud"))
    }

    /// The provider's clouds in the workflow, with their regions. Leaves out clouds that another one stands
    /// for.
    pub(crate) fn clouds(&self) -> impl Iterator<Item = (&str, &str)> {
        let of_provider = self
            .definition
            .clouds
            .iter()
            .filter(|def| self.provider_of(def) == self.provider && !self.same.contains_key(&def.name));
        of_provider.map(|def| (def.name.as_str(), def.region.as_str()))
    }

    /// Whether a function can run on any cloud of the provider.
    pub(crate) fn is_here(&self, function: &Function) -> bool {
        self.clouds().any(|(cloud, _)| function.clouds.iter().any(|on| on == cloud))
    }

    /// The functions that can run on a cloud.
    pub(crate) fn functions_on(&self, cloud: &str) -> impl Iterator<Item = &Function> {
        self.functions.iter().filter(move |function| function.clouds.iter().any(|on| on == cloud))
    }

    /// Whether the cloud has the run rows.
    fn is_home(&self, cloud: &str) -> bool {
        let home = self.definition.clouds.get(self.definition.home).map(|def| &def.name);
        home.is_some_and(|home| self.same.get(home).unwrap_or(home) == cloud)
    }

    /// The function that accepts the signals of all versions, if it is on this cloud.
    pub(crate) fn signals_on(&self, cloud: &str) -> Option<&OwnFunction> {
        self.lasting_callbacks.as_ref().filter(|_| self.is_home(cloud))
    }

    /// The same description without a URL for signals of the version's own, which only Serverless Devs deploys.
    pub(crate) fn without_own_url(mut self) -> Self {
        if self.lasting_callbacks.is_some() {
            self.callbacks = None;
        }
        self
    }

    /// The function that accepts the signals of this version alone, if it is on this cloud.
    pub(crate) fn callbacks_on(&self, cloud: &str) -> Option<&OwnFunction> {
        self.callbacks.as_ref().filter(|_| self.is_home(cloud))
    }

    /// The function that serves the HTTP API, if it is on this cloud.
    pub(crate) fn http_on(&self, cloud: &str) -> Option<&OwnFunction> {
        self.http.as_ref().filter(|_| self.is_home(cloud))
    }

    /// The function that starts runs from events, if it is on this cloud. Workers have none.
    pub(crate) fn events_on(&self, cloud: &str) -> Option<&OwnFunction> {
        self.events
            .as_ref()
            .filter(|_| self.is_home(cloud) && self.provider.row().storage != Storage::Database)
    }

    /// Whether the sweeper on this cloud gets delayed events.
    pub(crate) fn delays_events_on(&self, cloud: &str) -> bool {
        self.has_precise_waits && self.is_home(cloud)
    }

    /// The clouds that run a function when its first cloud cannot accept an invocation.
    pub(crate) fn failover(&self, function: &str) -> Vec<&str> {
        let placed = self.functions.iter().find(|placed| placed.function == function);
        placed.into_iter().flat_map(|placed| placed.clouds.iter().skip(1).map(String::as_str)).collect()
    }

    /// The workflow's name, as names on clouds begin with it.
    pub(crate) fn workflow(&self) -> String {
        with_hyphens(&self.definition.name)
    }

    /// The name of the application, or of the only workflow. What the workflows share is named after it.
    pub(crate) fn owner(&self) -> &str {
        self.app.as_ref().map_or(&self.definition.name, |app| &app.name)
    }

    /// The name of the workflow, if it has a schedule.
    pub(crate) fn scheduled(&self) -> Option<String> {
        self.has_schedule.then(|| self.definition.name.clone())
    }

    /// The definition's hash in full.
    pub(crate) fn hash(&self) -> String {
        format!("{:016x}", self.definition.hash)
    }

    /// The deployment's id in full.
    pub(crate) fn deployment(&self) -> &str {
        self.deployment.as_deref().unwrap_or_default()
    }

    /// The deployment's id, shortened as in the names of functions.
    pub(crate) fn short_deployment(&self) -> &str {
        short(self.deployment())
    }

    /// After how many days the bucket may remove an object.
    pub(crate) fn object_days(&self) -> u64 {
        let retention = Duration::from_secs(self.retention_s);
        // `Settings::retention_s` keeps rows until a day after the deadline, or for longer.
        let days = objects_kept(retention.saturating_sub(DAY), retention).as_secs().div_ceil(DAY.as_secs());
        if self.has_schedule { days.max(CELL_DAYS.into()) } else { days }
    }
}

/// A name as it appears on clouds. The programs make names in the same way.
pub(crate) fn with_hyphens(name: &str) -> String {
    let name = name.replace('_', "-");
    let trimmed = name.trim_matches('-');
    if trimmed.is_empty() { "w".to_owned() } else { trimmed.to_owned() }
}

/// A deployment's id, shortened as in names.
pub(crate) fn short(deployment: &str) -> &str {
    &deployment[..SHORT_DIGITS.min(deployment.len())]
}

/// The SQL for the tables and roles of a server, as the program prints it.
pub(crate) fn schema(program: &Path, bin: &str) -> Result<String, Trouble> {
    let output = Command::new(program).arg(SCHEMA).stdin(Stdio::null()).output();
    let output = output.map_err(|error| Trouble::of(format!("run `{}`", program.display()), &error))?;
    match String::from_utf8(output.stdout) {
        Ok(text) if output.status.success() && !text.is_empty() => Ok(text),
        _ => Err(Trouble::new(format!("`{bin} {SCHEMA}` prints no SQL ({})", output.status))
            .hint(format!("is src/bin/{bin}.rs `jointlambda::serve!(…, server);` and nothing else?"))),
    }
}

/// A program and its description.
#[derive(Debug)]
pub(crate) struct DescribedProgram {
    pub(crate) bin: String,
    pub(crate) described: Described,
}

/// Checks that two programs are built from the same version of a workflow. Otherwise functions on one cloud
/// could not invoke those on the other.
pub(crate) fn check_same(one: &DescribedProgram, other: &DescribedProgram) -> Result<(), Trouble> {
    let (a, b) = (&one.described, &other.described);
    let names = (&a.definition.name, &b.definition.name);
    if names.0 != names.1 || a.app != b.app {
        return Err(Trouble::new(format!(
            "the binaries are of different workflows: `{}` of `{}`, `{}` of `{}`",
            one.bin,
            a.owner(),
            other.bin,
            b.owner()
        ))
        .hint("name the same workflow in each `serve!`"));
    }
    // Until the programs know where the clouds are, there are no deployments to compare.
    let deployments = a.deployment.iter().zip(&b.deployment);
    let is_placed_alike = |function: &Function| {
        let mut others = b.functions.iter().filter(|other| other.function == function.function);
        others.all(|other| other.clouds == function.clouds)
    };
    if a.definition == b.definition
        && a.functions.iter().all(is_placed_alike)
        && deployments.clone().all(|(a, b)| a == b)
    {
        return Ok(());
    }
    Err(Trouble::new(format!(
        "the binaries are of different versions of `{}`: `{}` of {}, `{}` of {}",
        names.0,
        one.bin,
        a.hash(),
        other.bin,
        b.hash()
    ))
    .hint("compile both from the same sources, with the same features: `build` does so without `--compiled`"))
}

#[cfg(test)]
pub(crate) mod sample {
    use super::*;

    /// A workflow on two regions of AWS and on Alibaba Cloud.
    pub(crate) fn described(provider: Provider) -> Described {
        let function = |name: &str, clouds: &[&str]| {
            serde_json::json!({
                "function": name, "name": format!("two-seas-0123abcd-{name}"), "memory_mb": 512, "timeout_s": 60,
                "gpu_gb": 0, "cpu_milli": 500, "clouds": clouds,
            })
        };
        let all = [
            (Provider::AWS, vec![function("cut", &["AWS", "ALI"]), function("join", &["US", "AWS"])]),
            (Provider::ALIYUN, vec![function("cut", &["AWS", "ALI"])]),
        ];
        let functions = all.into_iter().find(|(of, _)| *of == provider).map(|(_, functions)| functions);
        let described = serde_json::from_value::<Description>(serde_json::json!({
            "definition": {
                "name": "two_seas", "hash": 0xfedc_4567_0123_89ab_u64, "home": 0,
                "clouds": [
                    {"name": "AWS", "provider": "aws", "region": "ap-northeast-1"},
                    {"name": "US", "provider": "aws", "region": "us-east-1"},
                    {"name": "ALI", "provider": "aliyun", "region": "cn-hongkong"},
                ],
            },
            "deployment": "0123abcd01234567", "provider": provider, "functions": functions,
            "sweeper": {"name": "two-seas-0123abcd-sweeper", "memory_mb": 256, "timeout_s": 300},
            "retention_s": 691_200, "backends": ["aws", "aliyun"], "runtime_version": "0.1.0",
        }));
        described.unwrap().into()
    }
}

#[cfg(test)]
mod tests;
