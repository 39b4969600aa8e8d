//! Follows the advice of each error that refuses valid Rust. The workflow must then have the values and the effects of the
//! refused code, which runs as ordinary functions.

use std::{fmt::Write as _, process::Command, time::Duration};

use crate::{
    batch::{Fate, Source, judge_all},
    everyday::side,
    grammar::{Returns, module},
    rustc::{self, Emit},
};

/// A line of `advice.txt`.
struct Case {
    name: String,
    advice: &'static str,
    meant: String,
    advised: String,
}

fn cases() -> Vec<Case> {
    let lines = include_str!("advice.txt").lines().filter(|line| !line.is_empty() && !line.starts_with("# "));
    let case = |(number, line): (usize, &'static str)| {
        let (advice, code) = line.split_once(" ‖ ").expect("the code follows the advice");
        let body = |is_right| format!("{{ Ok(format!(\"{{:?}}\", {{ {} }})) }}", side(code, is_right));
        Case { name: format!("a{number}_"), advice, meant: body(false), advised: body(true) }
    };
    lines.enumerate().map(case).collect()
}

#[test]
fn each_case_is_valid_rust_and_gets_its_advice() {
    let cases = cases();
    let sources: Vec<_> = cases
        .iter()
        .map(|case| Source {
            name: &case.name,
            body: &case.meant,
            returns: Returns::Result,
            setting: crate::grammar::Setting::Usual,
        })
        .collect();
    let fates = judge_all("advice_refused", &sources, Emit::Errors);
    let others: Vec<_> = (cases.iter().zip(fates))
        .filter(|(case, fate)| !matches!(fate, Fate::Refused(message) if message.contains(case.advice)))
        .map(|(case, fate)| format!("{}: {fate:?}", case.advice))
        .collect();
    assert!(others.is_empty(), "{}", others.join("\n"));
}

#[test]
fn the_advice_keeps_the_values_and_the_effects() {
    let (cases, mut modules, mut programs) = (cases(), Vec::new(), String::new());
    for (number, Case { name, meant, advised, .. }) in cases.iter().enumerate() {
        modules.push((number, module(name, advised, Returns::Result, true)));
        modules.push((number, module(&format!("{name}meant"), meant, Returns::Result, false)));
        _ = write!(
            programs,
            "Program::of_result::<{name}::Program>(\"{name}\").meaning(|x| Box::pin({name}meant::program(x))),"
        );
    }
    let main = format!(
        "use jointlambda_grammar::Program; static ALL: &[Program] = &[{programs}]; fn main() {{ jointlambda_grammar::main(ALL) }}"
    );
    let (source, lines) = rustc::file(&modules, &main);
    let program = rustc::compile("advice", &source, Emit::Program).unwrap_or_else(|refusals| {
        let case = |line| lines.range(..=line).next_back().and_then(|(_, number)| cases.get((*number)?));
        let told = |refusal: &rustc::Refusal| {
            format!("{}: {}\n", case(refusal.line).map_or("", |case| case.advice), refusal.message)
        };
        panic!("{}", refusals.iter().map(told).collect::<String>())
    });
    let said = rustc::run(Command::new(program), "advice.run", Duration::from_secs(300));
    assert_eq!(said.trouble, None, "{}", said.errors);
    let different: Vec<_> = (said.output.lines().filter_map(|line| line.split_once('\t')))
        .map(|(number, how)| format!("{}: {how}", cases[number.parse::<usize>().unwrap()].advice))
        .collect();
    assert!(different.is_empty(), "{}", different.join("\n"));
}
