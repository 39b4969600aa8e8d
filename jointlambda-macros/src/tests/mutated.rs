//! Damages workflows at random. The macro must expand each of them or report an error, and must never panic.
//! `MUTANTS=1000000 cargo test --release -p jointlambda-macros mutated -- --nocapture` tries more, and
//! `JOINTLAMBDA_SEED=…` tries others.

#![expect(clippy::disallowed_methods, reason = "the test reads the workflows of the repository")]

use std::{
    collections::BTreeMap,
    fs,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    thread,
};

use fastrand::Rng;
use proc_macro2::{Delimiter, Group, Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens as _, quote};

use crate::{Form, expand_block, init, scan};

/// How many mutants are tried, unless `MUTANTS` says otherwise.
const MUTANTS: usize = 2_000;
/// The size of the stack of rustc's threads, in bytes.
const STACK: usize = 8 << 20;
/// Clouds and functions that the tests' own macros add to their workflows, each with the text that shows
/// that a workflow already has it.
const GIVEN: [(&str, &str); 6] = [
    (
        "Cloud ::",
        r#"const AWS: Cloud = Cloud::aws("us-east-1"); const ALI: Cloud = Cloud::aliyun("us-east-1");"#,
    ),
    ("fn double", "#[function(on = AWS)] async fn double(x: u64) -> u64 { 2 * x }"),
    ("fn add", "#[function(on = ALI, failover = [AWS])] async fn add(x: u64, y: u64) -> u64 { x + y }"),
    ("fn halve", "#[function(on = ALI)] async fn halve(x: u64) -> Result<u64> { Ok(x / 2) }"),
    ("fn maybe", "#[function(on = ALI)] async fn maybe(x: u64) -> Option<u64> { Some(x) }"),
    ("fn list", "#[function(on = AWS, pure)] async fn list(n: u64) -> Vec<u64> { (0..n).collect() }"),
];
/// Words that matter to the macro.
const WORDS: &[&str] = &[
    "await",
    "async",
    "move",
    "return",
    "break",
    "continue",
    "loop",
    "while",
    "for",
    "in",
    "if",
    "else",
    "match",
    "let",
    "mut",
    "ref",
    "fn",
    "const",
    "use",
    "macro_rules",
    "fan_out",
    "try_fan_out",
    "first_ok",
    "race",
    "join",
    "try_join",
    "catch",
    "sleep",
    "callback",
    "within",
    "at_most",
    "chunks",
    "first",
    "precise",
    "format",
    "assert",
    "vec",
    "double",
    "Cloud",
    "workflow",
    "function",
    "self",
    "_",
    "x",
];

/// Literals at the edges of what attributes and format strings accept.
const LITERALS: &str = r##"
    0 1 2 129 4294967296 340282366920938463463374607431768211455 1u8 0.0 0.3 1e999 'x' b"x" c"x" r#"{x}"#
    "" "0s" "1ms" "1.5h" "2 days" "99999999999999999999d" "-1s" "é" "{" "{x" "{0:1$}" "{x:.*}" "{{x}}"
"##;

/// The content of all workflows and shapes in the tests and examples.
pub(super) fn seeds() -> Vec<TokenStream> {
    let mut seeds = Vec::new();
    for folder in [
        "../tests/core",
        "../tests/faults",
        "../tests/integration",
        "../tests/shapes",
        "../tests/ui",
        "../examples",
    ] {
        find_in_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), &mut seeds);
    }
    seeds
}

fn find_in_files(path: &Path, found: &mut Vec<TokenStream>) {
    if path.is_dir() {
        let mut files: Vec<_> = fs::read_dir(path).unwrap().map(|file| file.unwrap().path()).collect();
        files.sort();
        files.iter().for_each(|file| find_in_files(file, found));
    } else if path.extension().is_some_and(|extension| extension == "rs")
        && let Ok(tokens) = fs::read_to_string(path).unwrap().parse()
    {
        find_workflows(tokens, found);
    }
}

fn find_workflows(tokens: TokenStream, found: &mut Vec<TokenStream>) {
    let is_marked = |tree: &TokenTree| {
        matches!(tree, TokenTree::Group(group) if group.delimiter() == Delimiter::Bracket
            && matches!(group.stream().into_iter().next(), Some(TokenTree::Ident(name)) if name == "workflow"))
    };
    if tokens.clone().into_iter().any(|tree| is_marked(&tree)) {
        let text = tokens.to_string();
        let given = GIVEN.iter().filter(|(name, _)| !text.contains("Cloud ::") && !text.contains(name));
        let given: TokenStream = given.map(|(_, item)| *item).collect::<String>().parse().unwrap();
        found.push(given.into_iter().chain(tokens).collect());
        return;
    }
    for tree in tokens {
        if let TokenTree::Group(group) = tree {
            find_workflows(group.stream(), found);
        }
    }
}

/// Changes one place, anywhere in the tree.
fn mutate(tokens: TokenStream, donor: &TokenStream, random: &mut Rng) -> TokenStream {
    let mut trees: Vec<TokenTree> = tokens.into_iter().collect();
    let groups = (0..trees.len()).filter(|&at| matches!(trees[at], TokenTree::Group(_))).collect::<Vec<_>>();
    if let Some(&at) = random.choice(&groups)
        && random.u8(..10) > 0
        && let TokenTree::Group(group) = &trees[at]
    {
        trees[at] = Group::new(group.delimiter(), mutate(group.stream(), donor, random)).into();
        return trees.into_iter().collect();
    }
    let from = random.usize(..=trees.len());
    let to = (from + random.usize(..4)).min(trees.len());
    match random.u8(..9) {
        0 => drop(trees.drain(from..to)),
        1 => {
            let again = trees[from..to].to_vec();
            trees.splice(to..to, again);
        }
        2 => trees[from..to].reverse(),
        3 if from < trees.len() => {
            let other = random.usize(..trees.len());
            trees.swap(from, other);
        }
        4 => {
            let delimiters = [Delimiter::Brace, Delimiter::Parenthesis, Delimiter::Bracket, Delimiter::None];
            let inside = trees.drain(from..to).collect();
            let delimiter = *random.choice(&delimiters).expect("there are some");
            trees.insert(from, Group::new(delimiter, inside).into());
        }
        5 => {
            let word = random.choice(WORDS).expect("there are some");
            trees.splice(from..to, [Ident::new(word, Span::call_site()).into()]);
        }
        6 if let Some(at) = (from..trees.len()).find(|&at| matches!(trees[at], TokenTree::Literal(_))) => {
            let literals: Vec<_> = LITERALS.parse::<TokenStream>().unwrap().into_iter().collect();
            trees[at] = random.choice(literals).expect("there are some");
        }
        _ => drop(trees.splice(from..to, part(donor.clone(), random))),
    }
    trees.into_iter().collect()
}

/// Some tokens from anywhere in the tree.
fn part(tokens: TokenStream, random: &mut Rng) -> Vec<TokenTree> {
    let trees: Vec<TokenTree> = tokens.into_iter().collect();
    if let Some(TokenTree::Group(group)) = random.choice(&trees)
        && random.u8(..4) > 0
    {
        return part(group.stream(), random);
    }
    let from = random.usize(..=trees.len());
    trees[from..].iter().take(random.usize(1..12)).cloned().collect()
}

/// Gives a mutant to one of the three macros. `#[workflow_mod]` usually gets it wrapped in a module.
fn expand(mutant: TokenStream, random: &mut Rng) -> TokenStream {
    let none = TokenStream::new();
    match random.u8(..20) {
        0 => init::expand(&none, part(mutant, random).into_iter().collect()),
        1 => {
            let items = scan::split(mutant);
            init::expand(&none, random.choice(&items).to_token_stream())
        }
        2 => expand_block(mutant.clone(), Form::Module { args: part(mutant, random).into_iter().collect() }),
        3..10 => expand_block(quote!(pub mod m { #mutant }), Form::Module { args: none }),
        _ => expand_block(mutant, Form::Items),
    }
}

/// The messages of all `compile_error!`s, without the names in them.
fn messages(tokens: TokenStream, found: &mut Vec<String>) {
    let mut is_error = false;
    for tree in tokens {
        match tree {
            TokenTree::Group(group) if is_error => {
                let text = group.stream().to_string();
                let rule = text.split("\\n").next().unwrap_or_default();
                found.push(rule.split('`').step_by(2).collect::<Vec<_>>().join("…"));
                is_error = false;
            }
            TokenTree::Group(group) => messages(group.stream(), found),
            TokenTree::Ident(name) => is_error = name == "compile_error",
            _ => {}
        }
    }
}

/// Tries `count` mutants. Returns how many the macro expanded, and how often it gave each message. Panics if
/// the macro panics, and prints the mutant.
fn try_mutants(count: usize, seed: u64) -> (usize, BTreeMap<String, usize>) {
    let (seeds, mut random) = (seeds(), Rng::with_seed(seed));
    assert!(seeds.len() > 200, "only {} seeds", seeds.len());
    let (mut expanded, mut told) = (0, BTreeMap::new());
    for _ in 0..count {
        let mut mutant = random.choice(&seeds).expect("there are some").clone();
        for _ in 0..random.usize(1..5) {
            mutant = mutate(mutant, random.choice(&seeds).expect("there are some"), &mut random);
        }
        let output = catch_unwind(AssertUnwindSafe(|| expand(mutant.clone(), &mut random)));
        let mut errors = Vec::new();
        messages(output.unwrap_or_else(|_| panic!("the macro panics at:\n{mutant}")), &mut errors);
        expanded += usize::from(errors.is_empty());
        for error in errors {
            assert!(!error.contains("internal error"), "{error} at:\n{mutant}");
            *told.entry(error).or_default() += 1;
        }
    }
    (expanded, told)
}

#[test]
fn mutated_workflows_expand_or_are_refused() {
    let number = |name, usual| std::env::var(name).map_or(usual, |text| text.parse().expect("a number"));
    let count = number("MUTANTS", MUTANTS);
    let first = u64::from(number("JOINTLAMBDA_SEED", 0) as u32) * 1000;
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let start = |seed| {
        let thread = thread::Builder::new().stack_size(STACK);
        thread.spawn(move || try_mutants(count.div_ceil(threads), seed)).expect("there is room for a thread")
    };
    let tries: Vec<_> = (first..first + threads as u64).map(start).collect();
    let (mut expanded, mut told) = (0, BTreeMap::<String, usize>::new());
    for one in tries {
        let (accepted, errors) = one.join().expect("a mutant is expanded or refused, and is printed above");
        expanded += accepted;
        errors.into_iter().for_each(|(error, times)| *told.entry(error).or_default() += times);
    }
    println!("{count} mutants: {expanded} without an error of ours, {} different errors", told.len());
    for (error, times) in &told {
        println!("{times:8}  {error}");
    }
    assert!(expanded > count / 100 && told.len() > 50);
}
