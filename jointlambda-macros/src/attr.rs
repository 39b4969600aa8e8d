//! Reads the keys of `#[function(…)]` and `#[workflow(…)]`, with the span of each value.
//!
//! Each key is read by itself, so one mistake does not hide another. This module does not judge the values:
//! `validate` checks what a provider offers.

mod limit;
mod replacing;
mod schedule;

use proc_macro2::{Delimiter, Group, Ident, TokenStream, TokenTree};
use quote::ToTokens;

pub(crate) use self::{
    limit::Limit,
    replacing::{check_replacing, clouds_in, names, without},
    schedule::{Schedule, Times},
};
use crate::{
    diagnostics::Diagnostics,
    suggest,
    value::{self, WithSpan},
};

/// The keys of a `#[function]`.
#[derive(Debug, Default)]
pub(crate) struct FunctionArgs {
    pub(crate) on: CloudName,
    pub(crate) choices: Choices,
    pub(crate) failover: Vec<Ident>,
    /// The word `home`, when it is given. The function's variable `home` has its hygiene.
    pub(crate) home: Option<Ident>,
    pub(crate) memory_mb: Option<WithSpan<u32>>,
    pub(crate) timeout_ms: Option<WithSpan<u64>>,
    pub(crate) cpu_milli: Option<WithSpan<u32>>,
    pub(crate) gpu_gb: Option<WithSpan<u32>>,
    pub(crate) retry: RetryArgs,
    pub(crate) dedupe_before: Option<WithSpan<()>>,
    /// The word `at_most_once`, when it is given.
    pub(crate) at_most_once: Option<Ident>,
    /// The word `pure`, when it is given.
    pub(crate) pure: Option<Ident>,
    /// The word `isolate`, when it is given.
    pub(crate) isolate: Option<Ident>,
    /// The word `image`, when it is given.
    pub(crate) image: Option<Ident>,
    /// The `static` of `python = …`.
    pub(crate) python: Option<syn::Path>,
    /// The word `transaction`, when it is given.
    pub(crate) transaction: Option<Ident>,
    pub(crate) batch: Option<BatchArgs>,
    pub(crate) limit: Option<Limit>,
    pub(crate) interrupt_ms: Option<WithSpan<u64>>,
    /// The word `shared`, or the attribute of a function without a workflow beside it.
    pub(crate) shared: Option<Ident>,
    /// The keys whose values only rustc can evaluate. Their fields here are `None`.
    pub(crate) constants: Vec<Constant>,
}

/// `timeout`, or a key of `retry(…)`, with a constant expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Constant {
    pub(crate) key: &'static str,
    pub(crate) value: syn::Expr,
}

/// The keys of `retry(…)`.
#[derive(Debug, Default)]
pub(crate) struct RetryArgs {
    /// The word `retry`, when it is given.
    pub(crate) word: Option<Ident>,
    pub(crate) attempts: Option<WithSpan<u32>>,
    pub(crate) backoff_ms: Option<WithSpan<u64>>,
    pub(crate) jitter_percent: Option<WithSpan<u32>>,
    pub(crate) longest_ms: Option<WithSpan<u64>>,
    pub(crate) per_attempt_ms: Option<WithSpan<u64>>,
    /// The function that says which errors are final. These are not retried.
    pub(crate) unless: Option<syn::Expr>,
    /// The function that reads from an error how long to pause.
    pub(crate) after: Option<syn::Expr>,
}

/// The keys of `batch(…)`.
#[derive(Debug)]
pub(crate) struct BatchArgs {
    /// The word `batch`.
    pub(crate) word: Ident,
    pub(crate) size: Option<WithSpan<u32>>,
    pub(crate) wait_ms: Option<WithSpan<u64>>,
}

/// The keys of a `#[workflow]`.
#[derive(Debug, Default)]
pub(crate) struct WorkflowArgs {
    pub(crate) home: CloudName,
    pub(crate) max_turns: Option<WithSpan<u32>>,
    pub(crate) max_branches: Option<WithSpan<u32>>,
    pub(crate) max_calls: Option<WithSpan<u64>>,
    pub(crate) version: Option<WithSpan<String>>,
    pub(crate) public_callbacks: Option<WithSpan<()>>,
    pub(crate) deadline_ms: Option<WithSpan<u64>>,
    pub(crate) is_child: bool,
    pub(crate) show: Vec<Ident>,
    pub(crate) lock: Option<WithSpan<String>>,
    pub(crate) schedule: Option<Schedule>,
    pub(crate) has_http: bool,
    pub(crate) has_events: bool,
    pub(crate) event_key: Option<syn::Path>,
    pub(crate) has_context: bool,
    pub(crate) cleanup: Option<syn::Path>,
    pub(crate) holds_series: Option<WithSpan<bool>>,
}

/// A cloud that a key may name.
#[derive(Debug, Default)]
pub(crate) enum CloudName {
    #[default]
    Absent,
    /// The value is not a name. This has been reported.
    Wrong,
    Named(Ident),
}

/// The clouds that a deployment can choose from for a function.
#[derive(Debug, Default)]
pub(crate) enum Choices {
    /// `on = AWS`, or no `on`: there is no choice.
    #[default]
    None,
    /// `on = [AWS, ALI]`: the first one, unless a deployment chooses another.
    These(Vec<Ident>),
    /// `on = any`: every cloud that can run the function. Holds the word `any`.
    Any(Ident),
}

impl Choices {
    /// The clouds that `on = […]` names.
    pub(crate) fn named(&self) -> &[Ident] {
        match self {
            Choices::These(names) => names,
            Choices::None | Choices::Any(_) => &[],
        }
    }
}

/// The name of a key, and an example of its use.
struct Key {
    name: &'static str,
    example: &'static str,
}

const fn key(name: &'static str, example: &'static str) -> Key {
    Key { name, example }
}

const FUNCTION: &[Key] = &[
    key("on", "on = AWS"),
    key("failover", "failover = [ALIYUN]"),
    key("home", "home"),
    key("memory", "memory = 2048"),
    key("timeout", "timeout = \"120s\""),
    key("cpu", "cpu = 0.5"),
    key("gpu", "gpu = 8"),
    key("retry", "retry(attempts = 3)"),
    key("dedupe", "dedupe = before"),
    key("at_most_once", "at_most_once"),
    key("pure", "pure"),
    key("isolate", "isolate"),
    key("batch", BATCH_EXAMPLE),
    key("transaction", "transaction"),
    key("limit", limit::EXAMPLE),
    key("interrupt", "interrupt = \"2s\""),
    key("image", "image"),
    key("python", "python = MODEL"),
    key("shared", "shared"),
];

const RETRY: &[Key] = &[
    key("attempts", "attempts = 3"),
    key("backoff", "backoff = \"200ms\""),
    key("jitter", "jitter = 20"),
    key("longest", "longest = \"10s\""),
    key("per_attempt", "per_attempt = \"5s\""),
    key("unless", "unless = is_final"),
    key("after", "after = retry_after"),
];

const OF_ERROR: &str = "a function or a closure that is given the error";

const BATCH: &[Key] = &[key("size", "size = 32"), key("wait", "wait = \"2s\"")];
const BATCH_EXAMPLE: &str = "batch(size = 32, wait = \"2s\")";

const EVENTS: &[Key] = &[key("key", "key = customer")];

const WORKFLOW: &[Key] = &[
    key("home", "home = AWS"),
    key("max_turns", "max_turns = 1000"),
    key("max_branches", "max_branches = 1000"),
    key("max_calls", "max_calls = 1000000"),
    key("version", "version = \"2\""),
    key("callbacks", "callbacks = public"),
    key("deadline", "deadline = \"400d\""),
    key("child", "child"),
    key("show", "show(stage, total)"),
    key("lock", "lock = \"orders.lock\""),
    key("schedule", schedule::EXAMPLE),
    key("http", "http"),
    key("events", "events"),
    key("context", "context"),
    key("cleanup", "cleanup = Refund"),
    key("series", "series = \"hold\""),
];

const UPGRADE: &[Key] = &[
    key("from", "from = \"3f2a91c0\""),
    key("var", "var = coupon"),
    key("arg", "arg = charge::currency"),
    key("branch", "branch = map"),
    key("topic", "topic = \"cart\""),
    key("compensation", "compensation = undo"),
    key("step", "step = audit"),
    key("workflow", "workflow = order"),
];

pub(crate) fn function(args: TokenStream, diagnostics: &mut Diagnostics) -> FunctionArgs {
    let mut function = FunctionArgs::default();
    for entry in entries(args, "#[function]", FUNCTION, diagnostics) {
        match entry.key.name {
            "timeout" if let Some(constant) = entry.constant() => function.constants.push(constant),
            "on" => (function.on, function.choices) = entry.places(diagnostics),
            "failover" => function.failover = entry.clouds(diagnostics),
            "home" => function.home = entry.flag(diagnostics),
            "memory" => function.memory_mb = entry.value("a whole number of MB", value::whole, diagnostics),
            "timeout" => function.timeout_ms = entry.value(value::DURATION, value::duration, diagnostics),
            "cpu" => {
                let expected = "a number of vCPUs with at most three decimals";
                function.cpu_milli = entry.value(expected, value::thousandths, diagnostics);
            }
            "gpu" => function.gpu_gb = entry.value("a whole number of GB", value::whole, diagnostics),
            "retry" => function.retry = retry(&entry, &mut function.constants, diagnostics),
            "shared" => function.shared = entry.flag(diagnostics),
            "dedupe" => function.dedupe_before = entry.value("`before`", value::before, diagnostics),
            "at_most_once" => function.at_most_once = entry.flag(diagnostics),
            "transaction" => function.transaction = entry.flag(diagnostics),
            "pure" => function.pure = entry.flag(diagnostics),
            "isolate" => function.isolate = entry.flag(diagnostics),
            "image" => function.image = entry.flag(diagnostics),
            "python" => function.python = entry.path("a `static` of the type `Python`", diagnostics),
            "limit" => function.limit = limit::read(&entry, diagnostics),
            "interrupt" => function.interrupt_ms = entry.value(value::DURATION, value::duration, diagnostics),
            _ => function.batch = Some(batch(&entry, diagnostics)),
        }
    }
    function
}

pub(crate) fn workflow(args: TokenStream, diagnostics: &mut Diagnostics) -> WorkflowArgs {
    let mut workflow = WorkflowArgs::default();
    for entry in entries(args, "#[workflow]", WORKFLOW, diagnostics) {
        match entry.key.name {
            "home" => workflow.home = entry.cloud(diagnostics),
            "max_turns" => workflow.max_turns = entry.value("a whole number", value::whole, diagnostics),
            "max_branches" => {
                workflow.max_branches = entry.value("a whole number", value::whole, diagnostics);
            }
            "max_calls" => workflow.max_calls = entry.value("a whole number", value::whole, diagnostics),
            "deadline" => workflow.deadline_ms = entry.value(value::DURATION, value::duration, diagnostics),
            "version" => workflow.version = entry.value("a text", value::text, diagnostics),
            "child" => workflow.is_child = entry.flag(diagnostics).is_some(),
            "lock" => {
                workflow.lock = entry.value("a path from the root of the package", value::text, diagnostics)
            }
            "schedule" => workflow.schedule = schedule::read(&entry, diagnostics),
            "http" => workflow.has_http = entry.flag(diagnostics).is_some(),
            "events" => {
                workflow.has_events = true;
                workflow.event_key = event_key(&entry, diagnostics);
            }
            "context" => workflow.has_context = entry.flag(diagnostics).is_some(),
            "cleanup" => workflow.cleanup = entry.path("the type of a workflow", diagnostics),
            "series" => {
                workflow.holds_series = entry.value("`\"hold\"` or `\"restart\"`", value::holds, diagnostics)
            }
            "show" => workflow.show = entry.variables(diagnostics),
            _ => workflow.public_callbacks = entry.value("`public`", value::public, diagnostics),
        }
    }
    workflow
}

/// The keys of `#[upgrade]` with their values, each a text or a path.
pub(crate) fn upgrade(args: TokenStream, diagnostics: &mut Diagnostics) -> Vec<(&'static str, String)> {
    let all = entries(args, "#[upgrade]", UPGRADE, diagnostics).into_iter().filter_map(|entry| {
        let value = match &entry.shape {
            Shape::Value(path)
                if entry.key.name != "from" && syn::parse2::<syn::Path>(path.clone()).is_ok() =>
            {
                path.to_string().replace(' ', "")
            }
            _ => entry.value("a text", value::text, diagnostics)?.value,
        };
        Some((entry.key.name, value))
    });
    all.collect()
}

/// Reads `events`, or `events(key = path::to::function)`.
fn event_key(entry: &Entry, diagnostics: &mut Diagnostics) -> Option<syn::Path> {
    match &entry.shape {
        Shape::Bare => None,
        Shape::List(list) => entries(list.stream(), "events", EVENTS, diagnostics)
            .first()?
            .path("the name of a function", diagnostics),
        Shape::Value(_) => {
            entry.wrong("its options in parentheses", "events(key = customer)", diagnostics);
            None
        }
    }
}

fn retry(entry: &Entry, constants: &mut Vec<Constant>, diagnostics: &mut Diagnostics) -> RetryArgs {
    let mut retry = RetryArgs { word: Some(entry.word.clone()), ..RetryArgs::default() };
    let Shape::List(list) = &entry.shape else {
        entry.wrong(
            "its options in parentheses",
            "retry(attempts = 3, backoff = \"200ms\", jitter = 20)",
            diagnostics,
        );
        return retry;
    };
    let entries = entries(list.stream(), "retry", RETRY, diagnostics);
    if !entries.iter().any(|entry| entry.key.name == "attempts") {
        diagnostics.error(
            &entry.word,
            "`retry` without `attempts` tries nothing again\n\
             note: `attempts` says how often the function may be tried\n\
             help: write `retry(attempts = 3)`",
        );
    }
    for entry in entries {
        match entry.key.name {
            "attempts" | "backoff" | "longest" | "per_attempt" if let Some(constant) = entry.constant() => {
                constants.push(constant);
            }
            "attempts" => retry.attempts = entry.value("a whole number", value::whole, diagnostics),
            "backoff" => retry.backoff_ms = entry.value(value::DURATION, value::duration, diagnostics),
            "jitter" => {
                retry.jitter_percent = entry.value("a whole number of percent", value::whole, diagnostics);
            }
            "longest" => retry.longest_ms = entry.value(value::DURATION, value::duration, diagnostics),
            "per_attempt" => {
                retry.per_attempt_ms = entry.value(value::DURATION, value::duration, diagnostics);
            }
            "unless" => retry.unless = entry.function(OF_ERROR, diagnostics),
            _ => retry.after = entry.function(OF_ERROR, diagnostics),
        }
    }
    retry
}

fn batch(entry: &Entry, diagnostics: &mut Diagnostics) -> BatchArgs {
    let mut batch = BatchArgs { word: entry.word.clone(), size: None, wait_ms: None };
    let Shape::List(list) = &entry.shape else {
        entry.wrong("its options in parentheses", BATCH_EXAMPLE, diagnostics);
        return batch;
    };
    let entries = entries(list.stream(), "batch", BATCH, diagnostics);
    let missing = |name| !entries.iter().any(|entry| entry.key.name == name);
    let what = match (missing("size"), missing("wait")) {
        (true, true) => "`size` and `wait` say when a batch runs",
        (true, false) => "`size` is the number of calls at which a batch runs",
        (false, true) => "`wait` is the time after which a batch runs even if it is not full",
        (false, false) => "",
    };
    if !what.is_empty() {
        diagnostics
            .error(&entry.word, format!("`batch` has no default: {what}\n\
                note: `size` and `wait` decide what a call costs and how long it waits, so you must choose both\n\
                help: write `{BATCH_EXAMPLE}`"));
    }
    for entry in entries {
        match entry.key.name {
            "size" => batch.size = entry.value("a whole number", value::whole, diagnostics),
            _ => batch.wait_ms = entry.value(value::DURATION, value::duration, diagnostics),
        }
    }
    batch
}

/// One entry with a known key: `key`, `key = value` or `key(list)`.
struct Entry {
    key: &'static Key,
    word: Ident,
    shape: Shape,
}

enum Shape {
    Bare,
    /// The tokens after the `=`, at least one.
    Value(TokenStream),
    List(Group),
}

/// Splits the arguments into entries. Reports unknown and repeated keys, and leaves them out.
fn entries(
    args: TokenStream,
    owner: &str,
    keys: &'static [Key],
    diagnostics: &mut Diagnostics,
) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    for tokens in value::between_commas(args) {
        let (word, after) = match tokens.split_first() {
            Some((TokenTree::Ident(word), after)) => (word.clone(), after),
            _ => {
                let at: TokenStream = tokens.iter().cloned().collect();
                let options = suggest::all_of(keys.iter().map(|key| key.name));
                diagnostics
                    .error(&at, format!("`{owner}` takes `option = value`\nhelp: the options are {options}"));
                continue;
            }
        };
        let Some(key) = known(&word, owner, keys, diagnostics) else { continue };
        if entries.iter().any(|entry| entry.key.name == key.name) {
            diagnostics.error(&word, format!("`{word}` is given twice\nhelp: keep one of the two"));
            continue;
        }
        if let Some(next) = next_key(after, keys) {
            let rule = format!("a comma is missing before `{next}`\nhelp: separate the options by commas");
            diagnostics.error(next, rule);
            continue;
        }
        let shape = match after {
            [] => Shape::Bare,
            [TokenTree::Group(list)] if list.delimiter() == Delimiter::Parenthesis => {
                Shape::List(list.clone())
            }
            [TokenTree::Punct(eq), value @ ..] if eq.as_char() == '=' => match value {
                [] => Shape::Bare,
                value => Shape::Value(crate::fragments::alone(value.to_vec()).into_iter().collect()),
            },
            after => {
                let after: TokenStream = after.iter().cloned().collect();
                let rule = format!("`=` is missing after `{word}`\nhelp: write `{}`", key.example);
                diagnostics.error(&after, rule);
                continue;
            }
        };
        entries.push(Entry { key, word, shape });
    }
    entries
}

/// Finds a known key inside a value: the comma before it is missing.
fn next_key<'a>(after: &'a [TokenTree], keys: &[Key]) -> Option<&'a Ident> {
    let begins = |pair: &'a [TokenTree]| match pair {
        [TokenTree::Ident(word), TokenTree::Punct(eq)] if eq.as_char() == '=' => Some(word),
        [TokenTree::Ident(word), TokenTree::Group(_)] => Some(word),
        _ => None,
    };
    // A name after `=` or `::` is a part of the value.
    let is_apart = |tokens: &&'a [TokenTree]| !matches!(tokens[0], TokenTree::Punct(_));
    let words = after.windows(3).filter(is_apart).filter_map(|tokens| begins(&tokens[1..]));
    begins(after.get(..2)?).into_iter().chain(words).find(|word| keys.iter().any(|key| *word == key.name))
}

fn known(
    word: &Ident,
    owner: &str,
    keys: &'static [Key],
    diagnostics: &mut Diagnostics,
) -> Option<&'static Key> {
    let found = keys.iter().find(|key| word == key.name);
    if found.is_none() {
        let names = || keys.iter().map(|key| key.name);
        let guess = suggest::did_you_mean(&word.to_string(), names());
        let options = suggest::all_of(names());
        diagnostics.error(
            word,
            format!("unknown option `{word}` of `{owner}`\nhelp: {guess}the options are {options}"),
        );
    }
    found
}

impl Entry {
    /// Reads `key = value`, or reports what it should look like.
    fn value<T>(
        &self,
        expected: &str,
        read: impl Fn(&TokenTree) -> Option<T>,
        diagnostics: &mut Diagnostics,
    ) -> Option<WithSpan<T>> {
        if let Shape::Value(tokens) = &self.shape
            && let [token] = tokens.clone().into_iter().collect::<Vec<_>>().as_slice()
            && let Some(value) = read(token)
        {
            return Some(WithSpan { value, span: token.span() });
        }
        self.wrong(expected, self.key.example, diagnostics);
        None
    }

    /// Reads `key = CONSTANT`, or any other expression that is no literal.
    fn constant(&self) -> Option<Constant> {
        let Shape::Value(tokens) = &self.shape else { return None };
        let value = syn::parse2(tokens.clone()).ok()?;
        let is_literal = matches!(crate::lower::unwrapped(&value), syn::Expr::Lit(_) | syn::Expr::Unary(_));
        (!is_literal).then_some(Constant { key: self.key.name, value })
    }

    /// Reads a `key` that takes no value.
    fn flag(&self, diagnostics: &mut Diagnostics) -> Option<Ident> {
        let extra = match &self.shape {
            Shape::Bare => return Some(self.word.clone()),
            Shape::Value(value) => value.clone(),
            Shape::List(list) => list.to_token_stream(),
        };
        diagnostics.error(&extra, format!("`{0}` takes no value\nhelp: write `{0}` alone", self.word));
        None
    }

    /// Reads `key = path::to::it`, or `key = |error| …`.
    fn function(&self, expected: &str, diagnostics: &mut Diagnostics) -> Option<syn::Expr> {
        if let Shape::Value(tokens) = &self.shape
            && let Ok(function @ (syn::Expr::Path(_) | syn::Expr::Closure(_))) = syn::parse2(tokens.clone())
        {
            return Some(function);
        }
        self.wrong(expected, self.key.example, diagnostics);
        None
    }

    /// Reads `key = path::to::It`.
    fn path(&self, expected: &str, diagnostics: &mut Diagnostics) -> Option<syn::Path> {
        if let Shape::Value(tokens) = &self.shape
            && let Ok(path) = syn::parse2(tokens.clone())
        {
            return Some(path);
        }
        self.wrong(expected, self.key.example, diagnostics);
        None
    }

    /// Reads `key = CLOUD`, `key = [CLOUD, …]` or `key = any`.
    fn places(&self, diagnostics: &mut Diagnostics) -> (CloudName, Choices) {
        let Shape::Value(value) = &self.shape else { return (self.cloud(diagnostics), Choices::None) };
        match &value.clone().into_iter().collect::<Vec<_>>()[..] {
            [TokenTree::Group(list)] if list.delimiter() == Delimiter::Bracket => {
                let names = self.clouds(diagnostics);
                if list.stream().is_empty() {
                    let rule = format!(
                        "`{}` names no cloud\nhelp: name a cloud, or write `{0} = any` to allow every cloud of the workflow",
                        self.word
                    );
                    diagnostics.error(&list.to_token_stream(), rule);
                }
                match names.first() {
                    Some(first) => (CloudName::Named(first.clone()), Choices::These(names)),
                    None => (CloudName::Wrong, Choices::None),
                }
            }
            [TokenTree::Ident(word)] if word == "any" => (CloudName::Absent, Choices::Any(word.clone())),
            _ => (self.cloud(diagnostics), Choices::None),
        }
    }

    /// Reads `key = CLOUD`.
    fn cloud(&self, diagnostics: &mut Diagnostics) -> CloudName {
        match self.value("the name of a cloud", value::name, diagnostics) {
            Some(name) => CloudName::Named(name.value),
            None => CloudName::Wrong,
        }
    }

    /// Reads `key = [CLOUD, …]`.
    fn clouds(&self, diagnostics: &mut Diagnostics) -> Vec<Ident> {
        let expected = "a list of names of clouds";
        let list = self.value(expected, value::list, diagnostics);
        let Some(list) = list else { return Vec::new() };
        self.names(list.value, expected, diagnostics)
    }

    fn variables(&self, diagnostics: &mut Diagnostics) -> Vec<Ident> {
        let expected = "names of variables in parentheses";
        let Shape::List(list) = &self.shape else {
            self.wrong(expected, self.key.example, diagnostics);
            return Vec::new();
        };
        self.names(list.stream(), expected, diagnostics)
    }

    fn names(&self, list: TokenStream, expected: &str, diagnostics: &mut Diagnostics) -> Vec<Ident> {
        let mut names = Vec::new();
        for tokens in value::between_commas(list) {
            match tokens.as_slice() {
                [TokenTree::Ident(name)] => names.push(name.clone()),
                wrong => {
                    let wrong: TokenStream = wrong.iter().cloned().collect();
                    let rule =
                        format!("`{}` takes {expected}\nhelp: write `{}`", self.word, self.key.example);
                    diagnostics.error(&wrong, rule);
                }
            }
        }
        names
    }

    /// Reports a missing value, or one of the wrong kind.
    fn wrong(&self, expected: &str, example: &str, diagnostics: &mut Diagnostics) {
        let key = &self.word;
        match &self.shape {
            Shape::Bare => diagnostics
                .error(key, format!("`{key}` has no value: it takes {expected}\nhelp: write `{example}`")),
            Shape::Value(value) => {
                diagnostics.error(value, format!("`{key}` takes {expected}\nhelp: write `{example}`"));
            }
            Shape::List(list) => {
                let list = list.to_token_stream();
                diagnostics.error(&list, format!("`{key}` takes {expected}\nhelp: write `{example}`"));
            }
        }
    }
}

impl CloudName {
    pub(crate) fn ident(&self) -> Option<&Ident> {
        match self {
            CloudName::Named(ident) => Some(ident),
            CloudName::Absent | CloudName::Wrong => None,
        }
    }
}

impl FunctionArgs {
    /// The clouds that `on` and `failover` name.
    pub(crate) fn clouds(&self) -> Vec<Ident> {
        let others = self.choices.named().iter().skip(1).chain(&self.failover);
        self.on.ident().into_iter().chain(others).cloned().collect()
    }

    /// The value of a key, if it is a constant.
    pub(crate) fn constant(&self, key: &str) -> Option<&syn::Expr> {
        self.constants.iter().find(|constant| constant.key == key).map(|constant| &constant.value)
    }

    /// The key that only a call of its own can keep.
    pub(crate) fn guarantee(&self) -> Option<&'static str> {
        let keys = [
            (self.limit.is_some(), "limit"),
            (self.at_most_once.is_some(), "at_most_once"),
            (self.transaction.is_some(), "transaction"),
        ];
        keys.into_iter().find_map(|(is_given, key)| is_given.then_some(key))
    }
}
