//! Reads the keys of `schedule(…)`.

use proc_macro2::{Ident, TokenTree};

use super::{Entry, Key, Shape, entries, key};
use crate::{
    diagnostics::Diagnostics,
    value::{self, WithSpan},
};

pub(super) const EXAMPLE: &str = "schedule(cron = \"0 3 * * *\", zone = \"Asia/Tokyo\")";

const KEYS: &[Key] = &[
    key("cron", "cron = \"0 3 * * *\""),
    key("zone", "zone = \"Asia/Tokyo\""),
    key("every", "every = \"15m\""),
    key("off", "off"),
    key("overlap", "overlap = skip"),
    key("catch_up", "catch_up = 1"),
];

#[derive(Clone, Debug)]
pub(crate) struct Schedule {
    pub(crate) times: Times,
    pub(crate) zone: Option<WithSpan<String>>,
    /// A variant of the runtime's `Overlap`.
    pub(crate) overlap: &'static str,
    pub(crate) catch_up: u16,
}

#[derive(Clone, Debug)]
pub(crate) enum Times {
    Cron(WithSpan<String>),
    /// In milliseconds, and as it is written.
    Every(WithSpan<(u64, String)>),
    Off,
}

impl Schedule {
    pub(crate) fn zone(&self) -> &str {
        self.zone.as_ref().map_or("UTC", |zone| &zone.value)
    }
}

pub(super) fn read(entry: &Entry, diagnostics: &mut Diagnostics) -> Option<Schedule> {
    let Shape::List(list) = &entry.shape else {
        entry.wrong("its options in parentheses", EXAMPLE, diagnostics);
        return None;
    };
    let (before, mut times, mut zone, mut overlap, mut catch_up) =
        (diagnostics.len(), Vec::new(), None, None, None);
    let interval = |token: &TokenTree| value::duration(token).zip(value::text(token));
    for entry in entries(list.stream(), "schedule", KEYS, diagnostics) {
        match entry.key.name {
            "cron" => times.extend(entry.value("a text", value::text, diagnostics).map(Times::Cron)),
            "every" => times.extend(entry.value(value::DURATION, interval, diagnostics).map(Times::Every)),
            "off" => times.extend(entry.flag(diagnostics).map(|_| Times::Off)),
            "zone" => zone = entry.value("a text", value::text, diagnostics),
            "overlap" => {
                overlap = entry.value(
                    "`skip`, `allow` or `wait`",
                    |token| variant(&value::name(token)?),
                    diagnostics,
                )
            }
            _ => catch_up = entry.value("a whole number up to 65535", value::whole, diagnostics),
        }
    }
    if times.len() != 1 && diagnostics.len() == before {
        diagnostics.error(
            &entry.word,
            format!("a schedule has one of `cron`, `every` and `off`\nhelp: write `{EXAMPLE}`"),
        );
    }
    let (overlap, catch_up) =
        (overlap.map_or("Skip", |given| given.value), catch_up.map_or(1, |given| given.value));
    Some(Schedule { times: times.pop()?, zone, overlap, catch_up })
}

fn variant(word: &Ident) -> Option<&'static str> {
    ["Skip", "Allow", "Wait"].into_iter().find(|variant| *word == variant.to_lowercase())
}
