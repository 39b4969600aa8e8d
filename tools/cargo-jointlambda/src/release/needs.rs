//! The one question that comes before the removal of a version: what still needs it?

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::{Duration, SystemTime},
};

use jointlambda_settings::agent::{self, Search, Use};
use jointlambda_text::typable;

use crate::{
    deployment::{Deployment, Status, Version},
    trouble::Trouble,
};

const DAY: Duration = Duration::from_hours(24);

/// What the stores say about some versions, by their ids. Workers of an application have an answer for each workflow.
pub(crate) type Found = BTreeMap<String, Vec<Use>>;

/// Why a version must stay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    OpenRun(String),
    FailedRun(String),
    Tickets(String),
    Schedule(String),
    Workers,
    /// A client has started a run on it so long ago.
    Client(Duration),
    /// The runs of this other version start their children on it.
    Parent(String),
}

/// When a version counts as unused by clients, which the tool cannot see.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Clients<'v> {
    /// When it was replaced so long ago, and no client has used it since then.
    IdleFor(Duration),
    /// When none has used it within a day and after its replacement. The clients of the versions with these ids were replaced just
    /// now, and have had no time to show themselves, so for those any start within a day counts.
    Switched { just_now: &'v BTreeSet<String> },
}

/// The questions to the stores about some versions.
pub(crate) fn questions(versions: &[&Version], search: Search) -> Result<Vec<agent::Version>, Trouble> {
    let mut questions = Vec::new();
    for version in versions {
        questions.extend(version.places()?.into_iter().map(|place| agent::Version { place, search }));
    }
    Ok(questions)
}

/// Gives each version the answers to its [`questions`].
pub(crate) fn found(versions: &[&Version], answers: Vec<Use>) -> Found {
    let mut answers = answers.into_iter();
    let of_version = |version: &&Version| {
        (version.id.clone(), answers.by_ref().take(version.homes.len().max(1)).collect())
    };
    versions.iter().map(of_version).collect()
}

/// What needs each version that was `found`. `None` if the version can go. All other versions of the deployment stay.
pub(crate) fn judge(
    deployment: &Deployment,
    found: &Found,
    clients: Clients<'_>,
    now: SystemTime,
) -> BTreeMap<String, Option<Need>> {
    let of_version = |(id, uses): (&String, &Vec<Use>)| {
        let by_work = uses.iter().find_map(Need::of_work);
        (id.clone(), by_work.or_else(|| Need::of_clients(&deployment.versions[id], uses, clients, now)))
    };
    let mut needs: BTreeMap<_, _> = found.iter().map(of_version).collect();

    // A version names all its descendants, so one pass is enough.
    let staying = deployment.live().filter(|version| needs.get(&version.id).is_none_or(Option::is_some));
    for parent in Vec::from_iter(staying) {
        for child in &parent.children {
            needs
                .entry(child.clone())
                .and_modify(|need| _ = need.get_or_insert(Need::Parent(parent.short().to_owned())));
        }
    }
    needs
}

/// The newest start by a client that the stores or an earlier release have seen.
pub(crate) fn last_start(version: &Version, uses: &[Use]) -> Option<SystemTime> {
    uses.iter().map(|found| found.last_start).fold(version.last_start, Option::max)
}

impl Need {
    /// The work that would be lost with a version.
    pub(crate) fn of_runs(found: &Use) -> Option<Self> {
        let open = found.open_run.clone().map(Need::OpenRun);
        open.or(found.failed_run.clone().map(Need::FailedRun))
    }

    fn of_work(found: &Use) -> Option<Self> {
        Need::of_runs(found)
            .or(found.run_with_tickets.clone().map(Need::Tickets))
            .or(found.schedule.clone().map(Need::Schedule))
            .or(found.has_workers.then_some(Need::Workers))
    }

    fn of_clients(version: &Version, uses: &[Use], clients: Clients<'_>, now: SystemTime) -> Option<Self> {
        let started = last_start(version, uses)?;
        let age = now.duration_since(started).unwrap_or_default();

        let is_used = match (clients, version.status) {
            (Clients::IdleFor(idle), _) => age < idle,
            (Clients::Switched { just_now }, Status::Earlier { replaced_at })
                if !just_now.contains(&version.id) =>
            {
                age < DAY && started > replaced_at
            }
            (Clients::Switched { .. }, _) => age < DAY,
        };
        is_used.then_some(Need::Client(age))
    }
}

impl fmt::Display for Need {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Need::OpenRun(key) => format!("the run `{}` is open", typable(key)),
            Need::FailedRun(key) => format!("the run `{}` can be redriven", typable(key)),
            Need::Tickets(key) => format!("the run `{}` may have sent tickets with its URL", typable(key)),
            Need::Schedule(workflow) => format!("it starts the scheduled runs of `{workflow}`"),
            Need::Workers => "its workers still run".to_owned(),
            Need::Client(age) if *age < DAY => {
                "a client has started a run on it within the last day".to_owned()
            }
            Need::Client(age) => {
                format!("a client has started a run on it {} days ago", age.as_secs().div_ceil(DAY.as_secs()))
            }
            Need::Parent(version) => format!("the version {version} starts its children on it"),
        };
        formatter.write_str(&text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: u32) -> SystemTime {
        SystemTime::UNIX_EPOCH + DAY * number
    }

    /// The versions `parent` and `child`, which were replaced on day 10.
    fn family() -> Deployment {
        let version = |id: &str, children: &[&str]| {
            let children = children.iter().map(|&child| child.to_owned()).collect();
            let status = Status::Earlier { replaced_at: day(10) };
            (id.to_owned(), Version { id: id.to_owned(), status, children, ..Version::default() })
        };
        Deployment {
            versions: [version("parent", &["child"]), version("child", &[])].into(),
            ..Deployment::default()
        }
    }

    fn needs(of_parent: Use, clients: Clients<'_>, now: SystemTime) -> [Option<Need>; 2] {
        let found = [("parent".to_owned(), vec![of_parent]), ("child".to_owned(), vec![Use::default()])];
        let needs = judge(&family(), &found.into(), clients, now);
        ["parent", "child"].map(|id| needs[id].clone())
    }

    fn started_at(time: SystemTime) -> Use {
        let mut found = Use::default();
        found.last_start = Some(time);
        found
    }

    #[test]
    fn a_monthly_client_keeps_its_version_and_the_versions_of_its_children() {
        let on = |today| needs(started_at(day(20)), Clients::IdleFor(35 * DAY), day(today));

        assert_eq!(on(54), [Some(Need::Client(34 * DAY)), Some(Need::Parent("parent".to_owned()))]);
        assert_eq!(on(55), [None, None]);
    }

    #[test]
    fn a_start_before_the_replacement_counts_only_in_the_release_that_replaces() {
        let (before, now) = (day(10) - Duration::from_secs(60), day(10) + Duration::from_secs(60));
        let is_needed = |started, just_now: &[&str]| {
            let just_now = &just_now.iter().map(|&id| id.to_owned()).collect();
            needs(started_at(started), Clients::Switched { just_now }, now)[0].is_some()
        };

        assert_eq!(
            [is_needed(before, &["parent"]), is_needed(before, &[]), is_needed(now, &[])],
            [true, false, true]
        );
    }
}
