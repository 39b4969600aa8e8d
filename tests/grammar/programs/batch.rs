//! Compiles many programs together, and leaves out those with errors until the rest compiles. Then runs the
//! rest.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::discriminant,
    path::PathBuf,
    process::Command,
    time::Duration,
};

use crate::{
    grammar::{Returns, Setting, Written, module_in},
    report::without_names,
    rustc::{Emit, NOT_ENDED, Refusal, compile_in, file, run},
};

/// The result of a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The program is not valid Rust, even with plain functions.
    NoRust(String),
    /// The macro refused it, with a message of jointlambda.
    Refused(String),
    /// rustc refused the workflow, but accepts the plain functions.
    RefusedByRustc(String),
    /// The distributed run gives the same result as the source without the macros.
    Same,
    /// The distributed run or the direct call gives another result, or clippy says something else.
    Differs(String),
}

impl Fate {
    /// Whether this result shows a fault in jointlambda.
    pub(crate) fn is_wrong(&self) -> bool {
        matches!(self, Fate::RefusedByRustc(_) | Fate::Differs(_))
    }

    /// Whether both may show the same fault. A loop that has lost its `break` hangs as plain Rust too.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let hangs = |fate: &Self| matches!(fate, Fate::Differs(how) if how.starts_with(NOT_ENDED));
        discriminant(self) == discriminant(other) && hangs(self) == hangs(other)
    }
}

/// How jointlambda's messages begin or end, if they have no `help:`.
const OURS: [&str; 10] = [
    "is not the method of the workflow's module",
    "a workflow cannot wait for",
    "keeps only its messages",
    "cannot be serialised",
    "while it is shared",
    "forgets across a call",
    "is not jointlambda's function",
    "unless both sides are numbers",
    "may be changed by an argument of the method",
    "has another order after a call",
];

fn is_ours(message: &str) -> bool {
    let is_internal = message.starts_with("internal error") || message.contains("a fault of jointlambda");
    !is_internal && (message.contains("\nhelp: ") || OURS.iter().any(|part| message.contains(part)))
}

/// A program by itself.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub(crate) name: &'a str,
    pub(crate) body: &'a str,
    pub(crate) returns: Returns,
    pub(crate) setting: Setting,
}

impl<'a> From<&'a Written> for Source<'a> {
    fn from(written: &'a Written) -> Self {
        Source {
            name: &written.name,
            body: &written.body,
            returns: written.returns,
            setting: written.setting,
        }
    }
}

/// Compiles and runs programs. `name` is the name of the files. Programs that are probably refused are
/// compiled first and apart, because each error costs the other programs of the file another compilation.
pub(crate) fn judge(name: &str, written: &[Written]) -> Vec<Fate> {
    let sources: Vec<Source<'_>> = written.iter().map(Source::from).collect();
    let longest = Duration::from_secs(300);
    let mut batch = Batch { name, sources: &sources, fates: vec![Fate::Same; sources.len()], longest };
    let (mistaken, mut sound): (Vec<usize>, Vec<usize>) =
        (0..sources.len()).partition(|&at| written[at].is_mistaken);
    sound.extend(batch.check(mistaken, Kind::Workflow));
    batch.finish(sound)
}

/// Like [`judge`], for programs that may not be valid Rust, or may never end. That is checked first. With
/// [`Emit::Errors`] the programs do not run.
pub(crate) fn judge_all(name: &str, sources: &[Source<'_>], emit: Emit) -> Vec<Fate> {
    let longest = Duration::from_secs(10);
    let mut batch = Batch { name, sources, fates: vec![Fate::Same; sources.len()], longest };
    let plain = batch.check((0..sources.len()).collect(), Kind::Plain);
    match emit {
        Emit::Program => batch.finish(plain),
        Emit::Errors | Emit::Lints => {
            batch.check(plain, Kind::Workflow);
            batch.fates
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    Workflow,
}

/// Programs that are compiled together.
struct Batch<'a> {
    name: &'a str,
    sources: &'a [Source<'a>],
    fates: Vec<Fate>,
    /// How long they may run in all.
    longest: Duration,
}

impl Batch<'_> {
    /// Compiles the workflows and runs them. Then checks whether the refused ones are valid Rust at all.
    fn finish(mut self, mut numbers: Vec<usize>) -> Vec<Fate> {
        while !numbers.is_empty() {
            match self.compile(&numbers, Kind::Workflow, Emit::Program) {
                Ok(program) => {
                    self.run(program, &numbers);
                    self.compare_lints(&numbers);
                    break;
                }
                Err(refused) => {
                    let before = numbers.len();
                    numbers = self.without(numbers, Kind::Workflow, refused);
                    assert!(
                        numbers.len() < before,
                        "`main` of {}.rs does not compile, although each program does",
                        self.name
                    );
                }
            }
        }
        let is_refused = |at: &usize| matches!(self.fates[*at], Fate::Refused(_) | Fate::RefusedByRustc(_));
        let refused: Vec<usize> = (0..self.sources.len()).filter(is_refused).collect();
        self.check(refused, Kind::Plain);
        self.fates
    }

    /// Checks that clippy reports the same in guests with and without the macros.
    fn compare_lints(&mut self, numbers: &[usize]) {
        if self.sources[numbers[0]].setting != Setting::Guest {
            return;
        }

        let [plain, workflows] = [Kind::Plain, Kind::Workflow]
            .map(|kind| self.compile(numbers, kind, Emit::Lints).err().unwrap_or_default());
        for at in numbers {
            let [expected, found] = [&plain, &workflows].map(|all| {
                let refusals = all.get(at).into_iter().flatten();
                BTreeSet::from_iter(refusals.map(|refusal| without_names(&refusal.message)))
            });
            if expected != found && self.fates[*at] == Fate::Same {
                self.fates[*at] = Fate::Differs(format!("clippy\t{expected:?}\t{found:?}"));
            }
        }
    }

    /// Compiles programs. Returns those without errors.
    fn check(&mut self, mut numbers: Vec<usize>, kind: Kind) -> Vec<usize> {
        while !numbers.is_empty()
            && let Err(refused) = self.compile(&numbers, kind, Emit::Errors).map(drop)
        {
            numbers = self.without(numbers, kind, refused);
        }
        numbers
    }

    /// Records why programs were refused, and returns the rest.
    fn without(
        &mut self,
        mut numbers: Vec<usize>,
        kind: Kind,
        refused: BTreeMap<usize, Vec<Refusal>>,
    ) -> Vec<usize> {
        if refused.is_empty() {
            // rustc itself crashed. Compile each half apart, to find the program that causes it.
            if let [one] = numbers[..] {
                self.fates[one] = Fate::RefusedByRustc("rustc ends without an error".to_owned());
                return Vec::new();
            }
            let rest = numbers.split_off(numbers.len() / 2);
            return [self.check(numbers, kind), self.check(rest, kind)].concat();
        }
        for (at, refusals) in &refused {
            let ours = refusals.iter().find(|refusal| is_ours(&refusal.message));
            self.fates[*at] = match (kind, ours) {
                (Kind::Plain, _) => Fate::NoRust(refusals[0].message.clone()),
                // A guest is a program that was accepted in the usual setting, so no refusal of it is right.
                (Kind::Workflow, Some(ours)) if self.sources[*at].setting == Setting::Usual => {
                    Fate::Refused(ours.message.clone())
                }
                (Kind::Workflow, _) => Fate::RefusedByRustc(refusals[0].message.clone()),
            };
        }
        numbers.retain(|at| !refused.contains_key(at));
        numbers
    }

    /// Compiles programs. Returns the errors of each program that has any.
    fn compile(
        &self,
        numbers: &[usize],
        kind: Kind,
        emit: Emit,
    ) -> Result<PathBuf, BTreeMap<usize, Vec<Refusal>>> {
        let module = |&at: &usize| {
            let Source { name, body, returns, setting } = self.sources[at];
            let module = |is_workflow| module_in(setting, name, body, returns, is_workflow);
            let oracle =
                (emit == Emit::Program).then(|| format!("mod oracle_of_{name} {{ {} }}\n", module(false)));
            (at, module(kind == Kind::Workflow) + &oracle.unwrap_or_default())
        };
        let modules: Vec<_> = numbers.iter().map(module).collect();
        let main = if emit == Emit::Program { self.main(numbers) } else { "fn main() {}\n".to_owned() };
        let (text, lines) = file(&modules, &main);
        compile_in(self.sources[numbers[0]].setting, self.name, &text, emit).map_err(|refusals| {
            let mut refused = BTreeMap::<usize, Vec<Refusal>>::new();
            for refusal in refusals {
                // Code outside the programs that names a refused one has errors too. Those are skipped.
                if let Some((_, Some(at))) = lines.range(..=refusal.line).next_back() {
                    refused.entry(*at).or_default().push(refusal);
                }
            }
            refused
        })
    }

    /// The `main` function that runs the programs.
    fn main(&self, numbers: &[usize]) -> String {
        let named = numbers.iter().map(|&at| {
            let Source { name, returns, .. } = self.sources[at];
            let of = match returns {
                Returns::Text => "text",
                Returns::Result => "result",
            };
            format!(
                "jointlambda_grammar::Program::of_{of}::<{name}::Program>(\"{name}\")\
                 .with_{of}_oracle(|x| Box::pin(oracle_of_{name}::{name}::program(x))),\n"
            )
        });
        format!(
            "static PROGRAMS: &[jointlambda_grammar::Program] = &[{}];\n\
             fn main() {{ jointlambda_grammar::main(PROGRAMS); }}\n",
            named.collect::<String>()
        )
    }

    /// Runs an executable with several programs. If one of them ends the process or never ends, runs the
    /// others without it.
    fn run(&mut self, program: PathBuf, numbers: &[usize]) {
        let mut first = 0;
        while first < numbers.len() {
            let mut command = Command::new(&program);
            command.arg(first.to_string());
            let said = run(command, &format!("{}.run", self.name), self.longest);
            let mut last = first;
            for line in said.output.lines() {
                let (number, differs) = line.split_once('\t').unwrap_or((line, ""));
                last = number.parse().expect("a line begins with the number of a program");
                if !differs.is_empty() {
                    self.fates[numbers[last]] = Fate::Differs(differs.to_owned());
                }
            }
            let Some(trouble) = said.trouble else { break };
            self.fates[numbers[last]] = Fate::Differs(format!("{trouble}\t{}", said.errors));
            first = last + 1;
        }
        _ = std::fs::remove_file(program);
    }
}
