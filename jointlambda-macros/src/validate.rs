//! The rules that only the macro can check. Each rule is one function, which reports every breach.
//!
//! rustc checks what it explains better. This module changes and resolves nothing: `resolve` does that, once
//! there are no errors.

use std::collections::HashSet;

use jointlambda_providers::Provider;
use proc_macro2::{Ident, Span};

use crate::{
    diagnostics::Diagnostics,
    lower::{evaluates, is_word},
    shared::text_of,
    source::{BrokenKind, Declares, OtherItem, Source, camel_case},
    suggest,
    value::WithSpan,
};

mod batch;
mod calls;
mod events;
pub(crate) mod home;
mod interrupt;
mod placement;
mod schedule;
mod shared;
mod signature;
mod transaction;

pub(crate) use shared::is_standard_macro;

/// The longest `version`, in bytes.
const LONGEST_VERSION: usize = 64;

/// How much of a source is known.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Whole,
    /// Other modules have some of its clouds, or will give its functions theirs.
    WithoutClouds,
}

/// Checks a source. Returns whether the workflow's body can be checked, too: at most keys are wrong.
pub(crate) fn validate(source: &Source, scope: Scope, diagnostics: &mut Diagnostics) -> bool {
    let before = diagnostics.len();
    distinct_clouds(source, diagnostics);
    distinct_functions(source, diagnostics);
    free_type_name(source, diagnostics);
    free_words(source, diagnostics);
    one_cursor(source, diagnostics);
    crate::upgrade::validate(source, diagnostics);
    unconditional(source, diagnostics);
    regions(source, diagnostics);
    let of_keys = diagnostics.len();
    if scope == Scope::WithoutClouds || a_cloud(source, diagnostics) {
        if scope == Scope::Whole {
            known_home(source, diagnostics);
        }
        placement::validate(source, scope, diagnostics);
        batch::validate(source, diagnostics);
        interrupt::validate(source, diagnostics);
        transaction::validate(source, diagnostics);
    }
    home::validate(source, diagnostics);
    schedule::validate(source, diagnostics);
    events::validate(source, diagnostics);
    bounds(source, diagnostics);
    version(source, diagnostics);
    let of_keys = diagnostics.len() - of_keys;
    calls::validate(source, diagnostics);
    shared::validate(source, diagnostics);
    for item in source.fns() {
        signature::validate(item, diagnostics);
    }
    source.workflows().next().is_some()
        && diagnostics.len() == before + of_keys
        && !diagnostics.is_left_to_rustc()
        && !diagnostics.hides_body()
}

pub(crate) fn a_workflow(source: &Source, diagnostics: &mut Diagnostics) {
    if source.workflows().next().is_some() || source.broken(BrokenKind::Workflow).next().is_some() {
        return;
    }
    let rule = "no `#[workflow]` function\nhelp: write `#[workflow]` above the one `async fn` that calls the functions; \
                to share steps between modules, make it a `#[workflow(child)]`, and to share functions and clouds, make them `pub`";
    let is_async = |other: &'_ OtherItem| match &other.declares {
        Some(Declares::Fn { ident, is_async: true }) => Some(ident.clone()),
        _ => None,
    };
    match source.others().find_map(is_async) {
        Some(candidate) => diagnostics.error(&candidate, rule),
        None => diagnostics.error(Span::call_site(), rule),
    }
}

fn distinct_clouds(source: &Source, diagnostics: &mut Diagnostics) {
    for (name, _) in repeated(source.clouds().map(|cloud| &cloud.ident)) {
        diagnostics.error(
            name,
            format!("two clouds are named `{name}`\nhelp: rename one, or remove it if it is the same"),
        );
    }
}

fn distinct_functions(source: &Source, diagnostics: &mut Diagnostics) {
    for (name, at) in repeated(source.fns().map(|item| &item.sig.ident)) {
        let imports = source
            .fns()
            .take(at + 1)
            .filter(|item| item.sig.ident == *name)
            .filter_map(|item| item.import.as_ref());
        let fix = match imports.last().map(|import| text_of(&import.paths[0])) {
            Some(path) => format!("write `#[function] use {path} as other_name;`, and call that"),
            None => "rename one".to_owned(),
        };
        diagnostics.error(
            name,
            format!(
                "two functions are named `{name}`\nhelp: {fix}: a cloud finds the function to run by its name"
            ),
        );
    }
}

/// The names that an earlier item has already, each with its position.
pub(crate) fn repeated<'a>(names: impl Iterator<Item = &'a Ident>) -> Vec<(&'a Ident, usize)> {
    let mut seen = HashSet::new();
    names.enumerate().filter(|(_, name)| !seen.insert(*name)).map(|(at, name)| (name, at)).collect()
}

fn free_type_name(source: &Source, diagnostics: &mut Diagnostics) {
    for (item, _) in source.workflows() {
        let generated = camel_case(&item.sig.ident);
        if let Some(taken) = source.others().filter_map(OtherItem::type_ident).find(|ty| **ty == generated) {
            diagnostics.error(
                taken,
                format!(
                    "the type `{generated}` is generated for the workflow `{}`\n\
                     note: the type has the name of the workflow in CamelCase\n\
                     help: rename this type or the workflow",
                    item.sig.ident
                ),
            );
        }
    }
}

/// Refuses functions and macros with a name that has a meaning in the workflow language.
fn free_words(source: &Source, diagnostics: &mut Diagnostics) {
    let ours = source.fns().map(|item| &item.sig.ident);
    let others = source.others().filter_map(|other| match &other.declares {
        Some(Declares::Fn { ident, .. }) => Some(ident),
        _ => None,
    });
    for name in ours.chain(others).filter(|name| is_word(&name.to_string())) {
        diagnostics.error(
            name,
            format!("inside a workflow, `{name}` always means jointlambda's own function\nhelp: give this function another name"),
        );
    }
    for other in source.others() {
        if let Some(Declares::Macro(name)) = &other.declares
            && evaluates(&name.to_string(), 0)
        {
            diagnostics.error(
                name,
                format!("in a workflow `{name}!` means the standard macro\n\
                    note: jointlambda looks for calls inside this macro, so it must know what the macro does\n\
                    help: give your macro another name"),
            );
        }
    }
}

/// Refuses a helper or a subroutine that opens a topic.
fn one_cursor(source: &Source, diagnostics: &mut Diagnostics) {
    for other in source.others().filter(|other| other.is_topic) {
        let Some(Declares::Constant(topic)) = &other.declares else { continue };
        let is_name = |letter: char| letter.is_alphanumeric() || letter == '_';
        for helper in source.others() {
            let text = helper.tokens.to_string().replace(" . ", ".");
            let is_method =
                text.match_indices(&format!("{topic}.open")).any(|(at, _)| !text[..at].ends_with(is_name));
            if is_method || text.replace(' ', "").contains(&format!("::open(&{topic})")) {
                diagnostics.error(&helper.tokens, format!("`{topic}` is opened outside of the workflow function, so its messages could be read again\n\
                         help: open it once, at the top of the workflow function; a subroutine can take `&mut Messages<…>`"));
            }
        }
    }
}

fn unconditional(source: &Source, diagnostics: &mut Diagnostics) {
    let clouds = source.clouds().filter_map(|cloud| cloud.cfg.as_ref());
    let functions = source.fns().filter_map(|item| item.cfg.as_ref());
    for cfg in clouds.chain(functions) {
        diagnostics.error(
            cfg,
            "clouds and functions cannot be conditional\n\
             note: all binaries of a workflow must have the same clouds and functions\n\
             help: remove the `#[cfg]`, or put it inside the function's body",
        );
    }
}

fn regions(source: &Source, diagnostics: &mut Diagnostics) {
    let mut seen: Vec<(Provider, String)> = Vec::new();
    for (provider, region) in source.clouds().filter_map(|cloud| cloud.value.as_ref()) {
        let name = region.value();
        if let Some(why) = no_region(*provider, &name) {
            diagnostics.error(region, why);
            continue;
        }
        let own = provider.partition_of(&name).name;
        let other =
            seen.iter().find(|(other, name)| other == provider && other.partition_of(name).name != own);
        if let Some((_, other)) = other {
            diagnostics.error(
                region,
                format!(
                    "`{name}` and `{other}` are in different partitions of {}\n\
                     note: a partition is a separate group of regions, such as those in China, and an account belongs to only one partition\n\
                     help: use regions of one partition",
                    provider.name()
                ),
            );
        }
        seen.push((*provider, name));
    }
}

/// Says why no region of a provider can have this name. The command that builds checks whether the region
/// exists, because providers open new ones.
fn no_region(provider: Provider, name: &str) -> Option<String> {
    let row = provider.row();
    let (word, whose) = match row.regions {
        [] => (row.region_word, "a name of your own (the URL of the database belongs in jointlambda.toml)"),
        _ => (row.region_word, "the provider's name for the region, without an availability zone"),
    };
    let fix = format!("write {whose}, as in `\"{}\"`", row.region);
    if name.trim().is_empty() {
        return Some(format!("the {word} is empty\nhelp: {fix}"));
    }
    (!row.region_name.takes(name)).then(|| {
        let guess = suggest::did_you_mean(name, row.regions);
        format!(
            "`{name}` cannot be a {word} of {}: their names are {}\nhelp: {guess}{fix}",
            row.name, row.region_name.words
        )
    })
}

/// Whether a cloud is declared. If none is, errors about unknown clouds would only repeat that.
fn a_cloud(source: &Source, diagnostics: &mut Diagnostics) -> bool {
    let declared = !cloud_names(source).is_empty();
    if !declared && source.workflows().next().is_some() {
        let rule = "no cloud is declared\nhelp: add `const AWS: Cloud = Cloud::aws(\"ap-northeast-1\");`, or `use` a shared cloud by its name";
        match source.fns().next() {
            Some(first) => diagnostics.error(&first.marker, rule),
            None => diagnostics.error(Span::call_site(), rule),
        }
    }
    declared
}

fn known_home(source: &Source, diagnostics: &mut Diagnostics) {
    for (_, args) in source.workflows() {
        if let Some(home) = args.home.ident() {
            known_cloud(home, source, diagnostics);
        }
    }
}

fn bounds(source: &Source, diagnostics: &mut Diagnostics) {
    for (_, args) in source.workflows() {
        let small = |given: Option<WithSpan<u32>>| given.map(|given| (u64::from(given.value), given.span));
        let bounds = [
            ("max_turns", small(args.max_turns)),
            ("max_branches", small(args.max_branches)),
            ("max_calls", args.max_calls.map(|given| (given.value, given.span))),
            ("deadline", args.deadline_ms.map(|given| (given.value, given.span))),
        ];
        for (key, bound) in bounds {
            if let Some((0, span)) = bound {
                diagnostics.error(
                    span,
                    format!("`{key}` is 0, so that nothing could run\nhelp: write at least 1, or remove the option"),
                );
            }
        }
    }
}

fn version(source: &Source, diagnostics: &mut Diagnostics) {
    for version in source.workflows().filter_map(|(_, args)| args.version.as_ref()) {
        let text = &version.value;
        let wrong = if text.is_empty() {
            "is empty".to_owned()
        } else if text.len() > LONGEST_VERSION {
            format!("has {} bytes, over its limit of {LONGEST_VERSION}", text.len())
        } else if text.chars().any(char::is_control) {
            "holds a control character".to_owned()
        } else {
            continue;
        };
        diagnostics.error(
            version.span,
            format!(
                "`version` {wrong}\nhelp: write a short text, as in `version = \"2\"`, or remove the option"
            ),
        );
    }
}

/// The declared clouds, each name once. Half-typed ones are included.
fn cloud_names(source: &Source) -> Vec<&Ident> {
    let broken = source.broken(BrokenKind::Cloud).filter_map(|item| item.ident.as_ref());
    let mut names: Vec<&Ident> = Vec::new();
    for name in source.clouds().map(|cloud| &cloud.ident).chain(broken) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Returns whether a cloud of this name is declared, and reports an error if not.
fn known_cloud(name: &Ident, source: &Source, diagnostics: &mut Diagnostics) -> bool {
    let names = cloud_names(source);
    let known = names.contains(&name);
    if !known {
        let guess = suggest::did_you_mean(&name.to_string(), &names);
        let (verb, options) =
            (if names.len() == 1 { "cloud is" } else { "clouds are" }, suggest::all_of(&names));
        diagnostics.error(
            name,
            format!(
                "unknown cloud `{name}`\n\
                 help: {guess}the {verb} {options}; `const {name}: Cloud = Cloud::aws(\"…\");` declares another"
            ),
        );
    }
    known
}
