//! Rules for where functions run, and for what they need from a provider.
//!
//! The figures are in `jointlambda_providers`. Every cloud of a function is checked against them, failover
//! clouds included.

use proc_macro2::{Ident, TokenTree};

use jointlambda_providers::{Cpu, Provider, Row, bounds::ATTEMPTS as MAX_ATTEMPTS, span};

use crate::{
    attr::{Choices, CloudName, FunctionArgs},
    diagnostics::Diagnostics,
    parse::example_of,
    resolve::{DEFAULT_MEMORY_MB, DEFAULT_TIMEOUT_MS, backoff_ms, needs},
    source::{Declares, FnItem, Source},
    suggest,
    validate::{Scope, cloud_names, known_cloud},
    value::WithSpan,
};

pub(super) fn validate(source: &Source, scope: Scope, diagnostics: &mut Diagnostics) {
    for (item, args) in source.functions() {
        if scope == Scope::Whole && has_its_clouds(item, source, diagnostics) {
            on_its_clouds(item, args, source, diagnostics);
        }
        distinct_failover(args, diagnostics);
        known_timeout(args, diagnostics);
        some_timeout(args, diagnostics);
        some_cpu(args, diagnostics);
        retry(args, diagnostics);
        at_most_once(args, diagnostics);
        pure(args, diagnostics);
        limit(args, diagnostics);
        python(args, source, diagnostics);
    }
}

fn on_its_clouds(item: &FnItem, args: &FunctionArgs, source: &Source, diagnostics: &mut Diagnostics) {
    placed(item, args, source, diagnostics);
    known_choices(args, source, diagnostics);
    some_choice(args, source, diagnostics);
    known_failover(args, source, diagnostics);
    no_failover_to_itself(args, source, diagnostics);

    for site in sites(args, source) {
        memory(args, &site, diagnostics);
        timeout(args, &site, diagnostics);
        cpu(args, &site, diagnostics);
        gpu(args, &site, source, diagnostics);
    }
}

/// Whether the workflow has the clouds that an imported function names by itself.
fn has_its_clouds(item: &FnItem, source: &Source, diagnostics: &mut Diagnostics) -> bool {
    let known = cloud_names(source);
    let mut named = item.import.iter().flat_map(|import| &import.clouds);
    let Some((_, cloud)) = named.find(|(_, name)| !known.contains(&name)) else { return true };

    diagnostics.error(
        cloud,
        format!(
            "`{}` names the cloud `{cloud}`, which this module does not have\n\
             help: import that cloud without renaming it, or place the function with `#[function(on = …, failover = […])]` above its `use`",
            item.sig.ident
        ),
    );
    false
}

/// Refuses a constant `timeout` where it chooses the cloud.
fn known_timeout(args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    if let (Choices::Any(_), Some(timeout)) = (&args.choices, args.constant("timeout")) {
        diagnostics.error(
            timeout,
            "`on = any` chooses clouds by the timeout, before constants are known\n\
             note: a macro cannot read the value of a constant\n\
             help: write `timeout = \"…\"`, or name the clouds in `on`",
        );
    }
}

/// One cloud that a function can run on.
pub(super) struct Site<'a> {
    cloud: &'a Ident,
    pub(super) provider: &'static Row,
    /// The cloud's name in `failover`, when it is there.
    failover: Option<&'a Ident>,
}

impl Site<'_> {
    /// The service and the cloud in prose.
    pub(super) fn place(&self) -> String {
        let role = if self.failover.is_some() { "failover " } else { "" };
        format!("{} ({role}`{}`)", self.provider.function_service, self.cloud)
    }
}

/// The function's clouds, one for each provider, so that no limit is reported twice.
pub(super) fn sites<'a>(args: &'a FunctionArgs, source: &'a Source) -> Vec<Site<'a>> {
    let homes = if args.home.is_some() { homes(source) } else { Vec::new() };
    let named = on(args, source).into_iter().chain(homes).map(|name| (name, None));
    let named = named.chain(args.choices.named().iter().skip(1).map(|name| (name, None)));
    let named = named.chain(args.failover.iter().map(|name| (name, Some(name))));
    let mut providers: Vec<Provider> = Vec::new();
    let mut sites = Vec::new();
    for (name, failover) in named {
        let declared = source.clouds().find(|cloud| cloud.ident == *name);
        let Some((provider, _)) = declared.and_then(|cloud| cloud.value.as_ref()) else { continue };
        if !providers.contains(provider) {
            providers.push(*provider);
            sites.push(Site { cloud: name, provider: provider.row(), failover });
        }
    }
    sites
}

/// The cloud that the function is on: the one that it names, or the only one.
fn on<'a>(args: &'a FunctionArgs, source: &'a Source) -> Option<&'a Ident> {
    match &args.on {
        CloudName::Named(name) => Some(name),
        CloudName::Absent => only_cloud(source),
        CloudName::Wrong => None,
    }
}

/// The homes of the module's workflows.
fn homes(source: &Source) -> Vec<&Ident> {
    let first = source.clouds().next().map(|cloud| &cloud.ident);
    source.workflows().filter_map(|(_, args)| args.home.ident().or(first)).collect()
}

fn only_cloud(source: &Source) -> Option<&Ident> {
    match cloud_names(source).as_slice() {
        [only] => Some(only),
        _ => None,
    }
}

fn placed(item: &FnItem, args: &FunctionArgs, source: &Source, diagnostics: &mut Diagnostics) {
    match &args.on {
        CloudName::Named(name) => {
            known_cloud(name, source, diagnostics);
        }
        // `on = any` has been read as a choice, and `home` places a function too.
        CloudName::Absent if matches!(args.choices, Choices::Any(_)) || args.home.is_some() => {}
        CloudName::Absent if only_cloud(source).is_none() => {
            let options = suggest::one_of(cloud_names(source));
            let place = if item.import.is_some() { " above a `use` of it," } else { "" };
            diagnostics.error(
                &item.marker,
                format!(
                    "`{}` is not placed: with more than one cloud, `on` says which\n\
                     help: write `#[function(on = …)]`{place} with {options}",
                    item.sig.ident
                ),
            );
        }
        CloudName::Absent | CloudName::Wrong => {}
    }
}

fn known_choices(args: &FunctionArgs, source: &Source, diagnostics: &mut Diagnostics) {
    // The first one is `on`, which has been checked.
    for name in args.choices.named().iter().skip(1) {
        known_cloud(name, source, diagnostics);
    }
    for (name, _) in super::repeated(args.choices.named().iter()) {
        diagnostics.error(name, format!("`{name}` is in `on` twice\nhelp: keep the first"));
    }
}

/// Refuses `on = any` if no cloud of the workflow can run the function.
fn some_choice(args: &FunctionArgs, source: &Source, diagnostics: &mut Diagnostics) {
    let Choices::Any(word) = &args.choices else { return };
    let needs = needs(args);
    let providers =
        source.clouds().filter_map(|cloud| cloud.value.as_ref().map(|(provider, _)| provider.row()));
    let mut refusals: Vec<_> = providers.map(|row| row.refusal(&needs)).collect();
    if let (Some(Some(why)), true) = (refusals.pop(), refusals.iter().all(Option::is_some)) {
        diagnostics.error(
            word,
            format!("no cloud of the workflow can run the function: {why}\nhelp: ask for fewer resources, or declare a cloud that offers them"),
        );
    }
}

fn known_failover(args: &FunctionArgs, source: &Source, diagnostics: &mut Diagnostics) {
    for name in &args.failover {
        known_cloud(name, source, diagnostics);
    }
}

fn no_failover_to_itself(args: &FunctionArgs, source: &Source, diagnostics: &mut Diagnostics) {
    for name in args.failover.iter().filter(|name| Some(*name) == on(args, source)) {
        diagnostics.error(
            name,
            format!("the function is on `{name}` already, so that it cannot fail over to it\nhelp: remove it from `failover`"),
        );
    }
}

fn distinct_failover(args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    for (name, _) in super::repeated(args.failover.iter()) {
        diagnostics.error(name, format!("`{name}` is in `failover` twice\nhelp: keep the first"));
    }
}

fn memory(args: &FunctionArgs, site: &Site<'_>, diagnostics: &mut Diagnostics) {
    let Some(memory) = args.memory_mb else { return };
    let range = &site.provider.limits.memory_mb;
    let place = site.place();
    if !range.contains(memory.value) {
        let step = if range.step == 1 { String::new() } else { format!(", in steps of {}", range.step) };
        diagnostics.error(
            memory.span,
            format!(
                "{place} does not offer {} MB of memory\nhelp: write {} to {}{step}",
                memory.value, range.min, range.max
            ),
        );
    } else if memory.value % range.step != 0 {
        let (below, above) = range.neighbours(memory.value);
        diagnostics.error(
            memory.span,
            format!(
                "{place} offers memory in steps of {} MB\nhelp: write `memory = {below}` or `memory = {above}`",
                range.step
            ),
        );
    }
}

fn timeout(args: &FunctionArgs, site: &Site<'_>, diagnostics: &mut Diagnostics) {
    let longest_s = u64::from(site.provider.limits.timeout_s);
    if let Some(timeout) = args.timeout_ms.filter(|timeout| timeout.value > longest_s * 1000) {
        diagnostics.error(
            timeout.span,
            format!(
                "jointlambda limits a function on {} to {longest_s} s\nhelp: write at most `timeout = \"{longest_s}s\"`",
                site.place()
            ),
        );
    }
}

fn some_timeout(args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    if let Some(timeout) = args.timeout_ms.filter(|timeout| timeout.value == 0) {
        diagnostics.error(
            timeout.span,
            "a timeout of 0 ends every execution before it begins\nhelp: write at least `\"1s\"`, or remove the option to get the default of 60 s",
        );
    }
}

fn cpu(args: &FunctionArgs, site: &Site<'_>, diagnostics: &mut Diagnostics) {
    let Some(cpu) = args.cpu_milli.filter(|cpu| cpu.value > 0) else { return };
    let memory_mb = args.memory_mb.map_or(DEFAULT_MEMORY_MB, |memory| memory.value);
    match &site.provider.limits.cpu {
        // The wrong memory has been reported. Nothing can be said about the CPUs that go with it.
        _ if !site.provider.limits.memory_mb.contains(memory_mb) => {}
        Cpu::WithMemory { mb_per_cpu } => cpu_with_memory(cpu, memory_mb, *mb_per_cpu, site, diagnostics),
        Cpu::Chosen { milli, .. } if !milli.contains(cpu.value) || cpu.value % milli.step != 0 => {
            let (asked, step) = (vcpus(cpu.value), vcpus(milli.step));
            let (min, max) = (vcpus(milli.min), vcpus(milli.max));
            let place = site.place();
            diagnostics.error(
                cpu.span,
                format!(
                    "{place} does not offer {asked} vCPU\nhelp: write {min} to {max}, in steps of {step}"
                ),
            );
        }
        Cpu::Chosen { gb_per_cpu, .. } => cpu_beside_memory(cpu, memory_mb, *gb_per_cpu, site, diagnostics),
    }
}

/// Checks vCPUs and memory where both can be chosen, but only within a ratio.
fn cpu_beside_memory(
    cpu: WithSpan<u32>,
    memory_mb: u32,
    (least_gb, most_gb): (u32, u32),
    site: &Site<'_>,
    diagnostics: &mut Diagnostics,
) {
    let (least_mb, most_mb) = (scaled(least_gb * 1024, cpu.value), scaled(most_gb * 1024, cpu.value));
    if (least_mb..=most_mb).contains(&u64::from(memory_mb)) {
        return;
    }
    let range = &site.provider.limits.memory_mb;
    let step = u64::from(range.step);
    let least_mb = least_mb.next_multiple_of(step).max(range.min.into());
    let most_mb = (most_mb / step * step).min(range.max.into());
    diagnostics.error(
        cpu.span,
        format!(
            "{} gives each vCPU {least_gb} to {most_gb} GB of memory: {} vCPU do not go with {memory_mb} MB\n\
             help: write `memory = {least_mb}` to `memory = {most_mb}`, or another `cpu`",
            site.place(),
            vcpus(cpu.value)
        ),
    );
}

/// Checks vCPUs where a provider gives more of them only with more memory.
fn cpu_with_memory(
    cpu: WithSpan<u32>,
    memory_mb: u32,
    mb_per_cpu: u32,
    site: &Site<'_>,
    diagnostics: &mut Diagnostics,
) {
    let needed_mb = scaled(mb_per_cpu, cpu.value);
    if needed_mb <= u64::from(memory_mb) {
        return;
    }
    let largest_mb = site.provider.limits.memory_mb.max;
    let help = if needed_mb <= u64::from(largest_mb) {
        format!("write `memory = {needed_mb}` or more, or ask for less `cpu`")
    } else {
        format!("write at most `cpu = {}`", vcpus(largest_mb * 100 / mb_per_cpu * 10))
    };
    diagnostics.error(
        cpu.span,
        format!(
            "{} gives one vCPU for {mb_per_cpu} MB of memory: {memory_mb} MB are not enough for {} vCPU\nhelp: {help}",
            site.place(),
            vcpus(cpu.value)
        ),
    );
}

fn some_cpu(args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    if let Some(cpu) = args.cpu_milli.filter(|cpu| cpu.value == 0) {
        diagnostics
            .error(cpu.span, "`cpu` is 0\nhelp: remove the option to leave the choice to the provider");
    }
}

fn gpu(args: &FunctionArgs, site: &Site<'_>, source: &Source, diagnostics: &mut Diagnostics) {
    let Some(gpu) = args.gpu_gb.filter(|gpu| gpu.value > 0 && !site.provider.limits.gpu) else { return };
    // With `on = any`, no cloud of the workflow has a GPU here, and `some_choice` reports that.
    if matches!(args.choices, Choices::Any(_)) {
        return;
    }
    let rule = format!("jointlambda deploys no GPU on {}", site.place());
    if let Some(failover) = site.failover {
        diagnostics.error(
            failover,
            format!(
                "{rule}\n\
                 note: a failover cloud must be able to run the function too\n\
                 help: remove `{failover}` from `failover`, or `gpu` from the function"
            ),
        );
        return;
    }
    let with_gpu = source.clouds().filter(|cloud| {
        cloud.value.as_ref().is_some_and(|(provider, _)| provider.limits().gpu && cloud.ident != *site.cloud)
    });
    let with_gpu = with_gpu.map(|cloud| &cloud.ident).collect::<Vec<_>>();
    let help = if with_gpu.is_empty() {
        let with_gpu = Provider::ALL.iter().find(|provider| provider.limits().gpu);
        let example = with_gpu.map(|provider| {
            let name = provider.id().to_uppercase();
            format!(", or declare a cloud that has one: `const {name}: Cloud = {};`", example_of(*provider))
        });
        format!("remove `gpu`{}", example.unwrap_or_default())
    } else {
        format!("remove `gpu`, or place the function on {}", suggest::one_of(with_gpu))
    };
    diagnostics.error(gpu.span, format!("{rule}\nhelp: {help}"));
}

fn retry(args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    if let Some(attempts) = args.retry.attempts.filter(|given| !(1..=MAX_ATTEMPTS).contains(&given.value)) {
        diagnostics.error(
            attempts.span,
            format!(
                "`attempts` counts the first attempt too, and is bounded\nhelp: write 1 (no retry) to {MAX_ATTEMPTS}"
            ),
        );
    }
    if let Some(jitter) = args.retry.jitter_percent.filter(|jitter| jitter.value > 100) {
        diagnostics
            .error(jitter.span, "`jitter` is the random part of each wait, in percent\nhelp: write 0 to 100");
    }
    let is_too_short = |longest: &WithSpan<u64>| {
        longest.value < backoff_ms(&args.retry) && args.constant("backoff").is_none()
    };
    if let Some(longest) = args.retry.longest_ms.filter(is_too_short) {
        diagnostics.error(
            longest.span,
            "`longest`, the maximum wait, is shorter than `backoff`, the first wait\nhelp: write a shorter `backoff`, or remove `longest`",
        );
        return;
    }
    attempt_fits(args, diagnostics);
}

/// Checks the keys beside `at_most_once`. Such a call cannot be retried, and cannot be part of a batch.
fn at_most_once(args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    let Some(word) = &args.at_most_once else { return };
    let again = args.retry.word.as_ref().filter(|_| args.retry.attempts.is_none_or(|given| given.value > 1));
    let other = match (again, &args.batch) {
        (Some(_), _) => "`retry` runs it again",
        (None, Some(_)) => "a batch is run again if it fails",
        (None, None) => return,
    };
    diagnostics.error(
        word,
        format!("the function is to run at most once, and {other}\nhelp: keep one of the two; to handle a failure of the single attempt, wrap the call in `catch`"),
    );
}

/// Checks the keys beside `pure`. Such a call may run as a part of another instance, and then has no row of
/// its own.
fn pure(args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    let Some(word) = &args.pure else { return };
    let other = match (&args.at_most_once, args.dedupe_before, &args.batch) {
        (Some(_), _, _) => "`at_most_once` forbids them",
        (None, Some(_), _) => "`dedupe = before` avoids them, by checking for a saved result first",
        (None, None, Some(_)) => "`batch` executes the calls of many runs together",
        (None, None, None) => return,
    };
    diagnostics
        .error(word, format!("`pure` allows repeated executions, but {other}\nhelp: keep one of the two"));
}

/// Checks the keys beside `limit`. A permit is for one call with an event of its own.
fn limit(args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    let Some(limit) = &args.limit else { return };
    let other = match (&args.batch, &args.pure) {
        (Some(_), _) => "`batch` runs many calls as one",
        (None, Some(_)) => "`pure` lets a call run as a part of another",
        (None, None) => return,
    };
    diagnostics.error(
        &limit.word,
        format!(
            "`limit` gives each call a permit of its own, but {other}\n\
             note: calls that start together cannot wait for their permits separately\n\
             help: keep one of the two"
        ),
    );
}

/// Refuses a `const` where `python` needs a `static`. rustc would only report a borrow of a temporary.
fn python(args: &FunctionArgs, source: &Source, diagnostics: &mut Diagnostics) {
    let Some(name) = args.python.as_ref().and_then(syn::Path::get_ident) else { return };
    for other in source.others() {
        let is_const = |token| matches!(token, TokenTree::Ident(word) if word == "const");
        if let Some(Declares::Constant(ident)) = &other.declares
            && ident == name
            && other.tokens.clone().into_iter().any(is_const)
        {
            let why = "is a `const`, so each call would start Python again";
            diagnostics.error(ident, format!("`{name}` {why}\n\
                note: a `Python` value keeps its processes between calls, but Rust creates a `const` again at each use\n\
                help: write `static {name}`"));
        }
    }
}

/// Checks that an attempt fits into an execution, which ends after `timeout`.
fn attempt_fits(args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    let Some(each) = args.retry.per_attempt_ms else { return };
    let timeout_ms = args.timeout_ms.map_or(DEFAULT_TIMEOUT_MS, |timeout| timeout.value);
    if each.value == 0 {
        diagnostics.error(
            each.span,
            "`per_attempt` is 0, so every attempt times out at once\nhelp: write at least `\"1s\"`, or remove `per_attempt`",
        );
    } else if timeout_ms > 0 && each.value > timeout_ms && args.constant("timeout").is_none() {
        let timeout = span::text(timeout_ms);
        diagnostics.error(
            each.span,
            format!(
                "`per_attempt`, the time limit of one attempt, is longer than the function's `timeout`, which is {timeout}\n\
                 help: write at most `per_attempt = \"{timeout}\"`, or a longer `timeout`"
            ),
        );
    }
}

/// The MB that go with this many thousandths of a vCPU, at `per_cpu` MB for one vCPU. Rounded up.
fn scaled(per_cpu: u32, cpu_milli: u32) -> u64 {
    (u64::from(per_cpu) * u64::from(cpu_milli)).div_ceil(1000)
}

/// Thousandths in decimal, without zeros at the end.
fn vcpus(milli: u32) -> String {
    let decimal = format!("{}.{:03}", milli / 1000, milli % 1000);
    decimal.trim_end_matches('0').trim_end_matches('.').to_owned()
}
