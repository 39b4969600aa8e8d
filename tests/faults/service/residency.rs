//! Holds `graph --data` to what the stores of a quorum get, through releases, moves, repairs and redrives.

use jointlambda_graph::data::{self, Settings};

use crate::{
    app::Kind,
    hosts::{Hosts, QUORUM},
    oracle::{Promise, Violation},
};

/// The variables whose values have their name as a sentinel.
const MARKED: [(Kind, &str); 2] = [(Kind::Tab, "receipt"), (Kind::Approval, "document")];

/// The stores that have got a value, although the report of a release does not say so. Call it before a store fails.
pub(crate) fn violations(hosts: &Hosts) -> Vec<Violation> {
    let settings = Settings { quorum: QUORUM.map(str::to_owned).into(), ..Settings::default() };
    let (seen, mut all) = (hosts.seen.lock().unwrap(), Vec::new());
    for (kind, name) in MARKED {
        let Some(stores) = seen.get(name) else { continue };
        for release in hosts.releases {
            let report = data::report(release[kind as usize], &settings);
            let held = report.iter().find(|value| value.name == name).expect("the report has each variable");
            all.extend(stores.difference(&held.on).map(|store| Violation {
                promise: Promise::TrueResidency,
                what: format!("`{name}` is on {store}"),
            }));
        }
    }
    all
}
