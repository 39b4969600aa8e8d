//! The report: tables of what was tested.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::{self, Display},
};

use crate::{
    batch::Fate,
    grammar::{LEFT_OUT, Setting, Written},
};

#[derive(Default)]
pub(crate) struct Report {
    fates: Vec<Fate>,
    pub(crate) wrong: Vec<(Written, Fate)>,
    /// How many programs agree as guests too.
    pub(crate) guests: usize,
    /// For each program that was run: its forms, and whether it is wrong.
    run: Vec<(BTreeSet<&'static str>, bool)>,
    /// How many accepted programs have a form inside a construct.
    covered: BTreeMap<&'static str, BTreeMap<&'static str, usize>>,
    /// How often each message refused a program, for programs with a mistake and for others.
    refusals: BTreeMap<String, [usize; 2]>,
    /// Why programs were not valid Rust, and how often.
    no_rust: BTreeMap<String, usize>,
}

/// The first line of a message, without the parts in quotes.
pub(crate) fn without_names(message: &str) -> String {
    let words = message.lines().next().unwrap_or_default();
    words.split('`').step_by(2).collect::<Vec<_>>().join("`…`")
}

impl Report {
    pub(crate) fn add(&mut self, program: &Written, fate: Fate) {
        if program.setting == Setting::Guest {
            return match fate {
                Fate::Same => self.guests += 1,
                Fate::NoRust(message) => {
                    *self.no_rust.entry(format!("as a guest: {}", without_names(&message))).or_default() += 1
                }
                wrong => self.wrong.push((program.clone(), wrong)),
            };
        }

        if matches!(fate, Fate::Same) || fate.is_wrong() {
            let productions = program.uses.iter().map(|(production, _)| *production).collect();
            self.run.push((productions, fate.is_wrong()));
        }
        match &fate {
            Fate::Same => {
                for (production, construct) in &program.uses {
                    *self.covered.entry(production).or_default().entry(construct).or_default() += 1;
                }
            }
            Fate::Refused(message) => {
                let times = self.refusals.entry(without_names(message)).or_default();
                times[usize::from(!program.is_mistaken)] += 1;
            }
            Fate::NoRust(message) => *self.no_rust.entry(without_names(message)).or_default() += 1,
            wrong => self.wrong.push((program.clone(), wrong.clone())),
        }
        self.fates.push(fate);
    }

    pub(crate) fn count(&self, is: impl Fn(&Fate) -> bool) -> usize {
        self.fates.iter().filter(|fate| is(fate)).count()
    }

    pub(crate) fn all(&self) -> usize {
        self.fates.len()
    }

    /// The likely causes of the faults. The first is the form with the highest share of wrong programs. The
    /// next is found in the same way among the programs without the first, and so on. Each has the number of
    /// programs with it, and how many of these are wrong.
    fn suspects(&self) -> Vec<(&'static str, usize, usize)> {
        let (mut left, mut suspects) = (self.run.iter().collect::<Vec<_>>(), Vec::new());
        while left.iter().any(|(_, is_wrong)| *is_wrong) {
            let mut counts = BTreeMap::<_, (usize, usize)>::new();
            for (productions, is_wrong) in &left {
                for production in productions {
                    let (run, wrong) = counts.entry(*production).or_default();
                    *run += 1;
                    *wrong += usize::from(*is_wrong);
                }
            }
            // A form in only one program says little, so the share is weighted.
            let share = |(_, (run, wrong)): &(&str, (usize, usize))| wrong * 1000 / (run + 2);
            let Some((worst, (run, wrong))) = counts.into_iter().max_by_key(share) else { break };
            suspects.push((worst, run, wrong));
            left.retain(|(productions, _)| !productions.contains(worst));
        }
        suspects
    }

    /// How many programs are valid Rust.
    pub(crate) fn tried(&self) -> usize {
        self.all() - self.count(|fate| matches!(fate, Fate::NoRust(_)))
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const CONSTRUCTS: [&str; 12] = [
            "function",
            "block",
            "if",
            "if let",
            "match",
            "loop",
            "fan_out",
            "join",
            "condition",
            "closure",
            "subroutine",
            "async",
        ];
        write!(f, "{:36}{:>11}", "accepted programs with …, inside of", "anything")?;
        CONSTRUCTS.iter().try_for_each(|construct| write!(f, "{construct:>11}"))?;
        for (production, places) in &self.covered {
            let all = self.run.iter().filter(|(forms, is_wrong)| !is_wrong && forms.contains(production));
            write!(f, "\n{production:36}{:>11}", all.count())?;
            for construct in CONSTRUCTS {
                write!(f, "{:>11}", places.get(construct).map_or("-".to_owned(), usize::to_string))?;
            }
        }
        writeln!(f, "\n\n{LEFT_OUT}")?;
        writeln!(f, "\nrefused as they should be, and others, and how often:")?;
        let mut refusals = self.refusals.iter();
        refusals.try_for_each(|(words, [due, other])| writeln!(f, "{due:>6}{other:>6}  {words}"))?;
        writeln!(f, "\nno Rust, and how often:")?;
        self.no_rust.iter().try_for_each(|(words, times)| writeln!(f, "{times:>6}  {words}"))?;
        if !self.wrong.is_empty() {
            writeln!(f, "\nwrong, of the programs with this and nothing above it:")?;
            for (production, run, wrong) in self.suspects() {
                writeln!(f, "{wrong:>6} of {run:<6} {production}")?;
            }
        }
        let (no_rust, same) =
            (self.fates.len() - self.tried(), self.count(|fate| matches!(fate, Fate::Same)));
        write!(
            f,
            "\n{} workflows written at random: {same} agree with the plain function, {} also as guests, {} were refused in words of ours, \
             {} are wrong; {no_rust} were no Rust",
            self.fates.len(),
            self.guests,
            self.count(|fate| matches!(fate, Fate::Refused(_))),
            self.wrong.len(),
        )
    }
}
