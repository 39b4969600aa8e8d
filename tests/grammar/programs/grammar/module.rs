//! Writes the module around a workflow function.

use std::fmt::Write;

use super::{Returns, Setting, guest::Host, shapes::SHAPES};

/// The functions that a workflow may call. Functions that it does not call are left out.
pub(super) const FUNCTIONS: [(&str, &str); 12] = [
    ("double", "async fn double(x: u64) -> u64 { doubled(x) }"),
    ("add", "async fn add(x: u64, y: u64) -> u64 { added(x, y) }"),
    ("maybe", "async fn maybe(x: u64) -> Option<u64> { if_large(x) }"),
    ("list", "async fn list(n: u64) -> Vec<u64> { listed(n) }"),
    ("ping", "async fn ping(x: u64) -> Result<(), String> { pinged(x) }"),
    ("strict", "async fn strict(x: u64) -> Result<u64, String> { if_small(x) }"),
    ("look", "async fn look(x: u64) -> Result<Option<u64>, String> { looked_for(x) }"),
    ("nested", "async fn nested(x: Option<Option<u64>>) -> Option<Option<u64>> { one_inside(x) }"),
    ("send", "async fn send(tickets: Vec<Ticket>) -> u64 { sent(&tickets) }"),
    ("measure", "async fn measure(text: &str, list: &[u64]) -> u64 { measured(text, list) }"),
    ("risky", "async fn risky(x: u64) -> anyhow::Result<u64> { unless_odd(x) }"),
    ("shout", "async fn shout(text: String) -> String { shouted(text) }"),
];

/// Whether the code calls the function.
pub(super) fn calls(code: &str, function: &str) -> bool {
    let is_name = |c: char| c.is_alphanumeric() || c == '_' || c == '.';
    code.match_indices(&format!("{function}(")).any(|(at, _)| !code[..at].ends_with(is_name))
}

/// The attributes of the function at `place` in a program. In every third program functions are `pure`, and
/// most of them are on one cloud, so that consecutive calls run as one. A program that was made smaller keeps
/// the beginning of its name, and so its attributes.
fn attributes(program: &str, place: usize) -> &'static str {
    let seed = program.trim_start_matches('p').split('_').next().and_then(|seed| seed.parse::<usize>().ok());
    match seed {
        Some(seed) if seed.is_multiple_of(3) => [
            "on = AWS, pure",
            "on = AWS, pure",
            "on = AWS, pure, isolate",
            "on = AWS, pure",
            "on = ALI, pure",
        ][(seed / 3 + place) % 5],
        _ => ["on = AWS", "on = ALI"][place % 2],
    }
}

/// Takes out of a body the functions whose names begin with `part`, and the items in each `mod part`. Returns them, and
/// the rest.
fn hoisted(body: &str) -> (String, String) {
    let (mut items, mut body) = (String::new(), body.to_owned());
    while let Some(start) = body.rfind("async fn part").max(body.rfind("mod part")) {
        let mut depth = 0;
        let length = body[start..].find(|c| {
            depth += i32::from(c == '{') - i32::from(c == '}');
            c == '}' && depth == 0
        });
        let item: String =
            body.drain(start..length.map_or(body.len(), |length| start + length + 1)).collect();
        let inside =
            item.strip_prefix("mod part").and_then(|rest| rest.trim().strip_prefix('{')?.strip_suffix('}'));
        _ = writeln!(items, "{}", inside.unwrap_or(&item));
    }
    (items, body)
}

/// The module of a program: as ordinary functions, or as a workflow.
pub(crate) fn module(name: &str, body: &str, returns: Returns, is_workflow: bool) -> String {
    module_in(Setting::Usual, name, body, returns, is_workflow)
}

/// The same in any setting.
pub(crate) fn module_in(
    setting: Setting,
    name: &str,
    body: &str,
    returns: Returns,
    is_workflow: bool,
) -> String {
    let mut host = (setting == Setting::Guest).then(|| Host::of(name));

    // A tokenizer may put a space between a name and its parenthesis.
    let code = body.replace(" (", "(");
    let called = FUNCTIONS.iter().filter(|(name, _)| calls(&code, name)).map(|(_, text)| (*text).to_owned());
    let shaped = SHAPES.iter().enumerate().filter(|(at, _)| calls(&code, &format!("keep{at}")));
    let shaped = shaped.map(|(at, (of, _))| {
        format!("async fn keep{at}(value: {of}) -> {of} {{ called(\"keep{at}\", value) }}")
    });
    let mut items =
        String::from("#[allow(non_upper_case_globals)] const limit: u64 = 6; const LIMIT: u64 = 100;\n");

    // In one program in five, the functions stand outside of the workflow's module.
    let imports = is_workflow && name.ends_with(['1', '6']);
    let mut library = String::new();
    for (place, function) in called.chain(shaped).enumerate() {
        let keys = attributes(name, place);
        let function = match (&mut host, function.split_once('{')) {
            (Some(host), Some((head, body))) if !imports => {
                let body: syn::Block = syn::parse_str(&format!("{{{body}")).expect("it is a block");
                format!("{head}{{ {} }}", host.fragment("block", body))
            }
            _ => function,
        };
        if imports {
            _ = writeln!(library, "#[jointlambda::function({keys})] pub {function}");
            _ = writeln!(
                items,
                "use library::{};",
                function["async fn ".len()..].split('(').next().unwrap_or_default()
            );
        } else if is_workflow {
            _ = writeln!(items, "#[function({keys})] {function}");
        } else {
            _ = writeln!(items, "{function}");
        }
    }

    let (subroutines, mut body) = hoisted(body);
    items += &subroutines;
    // One program in ten has a lock file, or with `LOCK_FILES` each.
    let has_lock = name.ends_with('3') || std::env::var_os("LOCK_FILES").is_some();
    let mut keys = Vec::from_iter(has_lock.then_some("lock = \"empty.lock\""));
    let topics: &[&str] = match (body.contains("inbox"), body.contains("notes")) {
        (_, true) => &["inbox", "notes"],
        (true, false) => &["inbox"],
        (false, false) => &[],
    };
    for topic in topics {
        let attribute = if is_workflow { "#[topic] " } else { "" };
        _ = writeln!(
            items,
            "{attribute}const {}: Topic<u64> = Topic::named({topic:?});",
            topic.to_uppercase()
        );
    }
    if !topics.is_empty() {
        let opens = if topics.len() == 1 {
            "{ let mut inbox = INBOX.open();"
        } else {
            "{ let (mut inbox, mut notes) = (INBOX.open(), NOTES.open());"
        };
        body = body.replacen('{', opens, 1);
        keys.push("show(inbox)");
    }
    // The guide defines `try_join_all` to stop at the first `Err` at any width. That of `futures` does so for up to 30 futures.
    if !is_workflow && [&items, &body].iter().any(|code| code.replace(' ', "").contains("[30,31,")) {
        items += "use jointlambda_grammar::until_first_err as try_join_all;\n";
    }

    let mut region = "\"us-east-1\"".to_owned();
    if let Some(host) = &mut host {
        body = host.body(&body);
        region = host.fragment("literal", "us-east-1").to_string();
    }

    let output = match returns {
        Returns::Text => "String",
        Returns::Result => "Result<String, String>",
    };
    let head = if is_workflow { format!("#[workflow({})] ", keys.join(", ")) } else { String::new() };
    _ = writeln!(items, "{head}pub async fn program(x: u64) -> {output} {body}");
    if is_workflow {
        let clouds =
            format!("const AWS: Cloud = Cloud::aws({region}); const ALI: Cloud = Cloud::aliyun({region});");
        items = format!("jointlambda::workflow! {{\n{clouds}\n{items}}}\n");
    }
    if imports {
        _ = writeln!(
            items,
            "mod library {{ #[allow(unused_imports)] use {{jointlambda_grammar::given::*, super::{{ALI, AWS}}}};\n{library}}}"
        );
    }
    if let Some(host) = host {
        items = host.into_macro(&items.replace("jointlambda::", "jl::"));
    }
    format!("pub mod {name} {{\nuse jointlambda_grammar::given::*;\n{items}}}\n")
}
