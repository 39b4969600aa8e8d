//! The earlier tables of run rows that have moved. A key is unique only within one table, so clients look for
//! it in the old tables first, as long as the file names them.

use std::collections::BTreeMap;

use jointlambda_providers::Provider;
use jointlambda_settings::HomeTable;

use super::{FILE, Settings, written};
use crate::{
    package::described::{Described, Entrance},
    trouble::Trouble,
};

/// The key in the file that lists these tables.
const MOVED_FROM: &str = "moved_from";

impl Settings {
    /// Functions may not read earlier tables, so an entrance would start their keys again.
    pub(crate) fn check_entrance(&self, entrance: Entrance, described: &Described) -> Result<(), Trouble> {
        if self.moved_from.iter().all(|old| Some(old) == self.home(described).as_ref()) {
            return Ok(());
        }

        let key = entrance.key();
        let warning = match entrance {
            // It starts no run, and passes the signals of other tables to their versions.
            Entrance::Signals => return Ok(()),
            Entrance::Http => "",
            Entrance::Events => {
                "; that destroys its queue and its triggers, so first send the events to a queue of your own"
            }
        };
        Err(Trouble::new(format!("the function for `{key}` cannot see the runs in an earlier home table"))
            .hint(format!(
                "remove `{key}` until those runs have expired, and `moved_from` is removed{warning}"
            )))
    }

    /// The table that has the run rows.
    pub(crate) fn home(&self, described: &Described) -> Option<HomeTable> {
        let home = described.definition.clouds.get(described.definition.home)?;
        Some(HomeTable::of(self.cloud(&home.name)))
    }

    /// The same by the name of the workflow, if it is in an application.
    pub(crate) fn named_home(&self, described: &Described) -> Option<(String, HomeTable)> {
        self.workflow.clone().zip(self.home(described))
    }

    /// Appends each table that held the run rows of an `earlier` deployment, unless it is the home or already
    /// in the file. Then a key of a run in that table does not start a second run. Returns the new tables. A
    /// comment in the file says that they can be removed after `days`.
    pub(crate) fn move_from(
        &mut self,
        home: &HomeTable,
        days: u64,
        earlier: impl IntoIterator<Item = HomeTable>,
    ) -> Result<Vec<HomeTable>, Trouble> {
        let mut added: Vec<HomeTable> = Vec::new();
        for old in earlier {
            if self.moved_from.iter().chain([home]).any(|known| known.is_same(&old)) {
                continue;
            }
            self.text.push_str(&moved_from_section(&old, days));
            self.moved_from.push(old.clone());
            added.push(old);
        }
        // If the list is written in one line, nothing can be appended to it at the end of the file.
        toml::from_str::<toml::Table>(&self.text).map_err(|_| {
            let missing = added.iter().map(HomeTable::to_string).collect::<Vec<_>>().join(", ");
            Trouble::new(format!(
                "`{MOVED_FROM}` in {FILE} lacks the table {missing}, with runs of earlier versions"
            ))
            .hint(format!(
                "add it, or write the list as `[[{MOVED_FROM}]]` at the end of the file; without that table, clients would not find \
                 those runs, and could start them again"
            ))
        })?;
        Ok(added)
    }

    /// Takes over the tables that the settings of another workflow have appended to their common file.
    pub(crate) fn continue_from(&mut self, other: &Settings) {
        (self.text, self.moved_from) = (other.text.clone(), other.moved_from.clone());
    }

    /// The old tables on a provider, with those of their quorums.
    pub(crate) fn old_tables(&self, provider: Provider) -> Vec<&HomeTable> {
        let all = self.moved_from.iter().flat_map(|old| [old].into_iter().chain(&old.with));
        all.filter(|old| old.provider == provider).collect()
    }

    /// The old tables that belong to no cloud in `all` settings any more.
    pub(crate) fn left_tables(&self, all: &[&Settings]) -> Vec<&HomeTable> {
        let tables: Vec<_> = all.iter().flat_map(|one| one.clouds.values()).map(HomeTable::of).collect();
        self.moved_from.iter().filter(|old| !tables.iter().any(|table| table.is_same(old))).collect()
    }
}

/// The section of the file for an old table.
fn moved_from_section(old: &HomeTable, days: u64) -> String {
    format!(
        "\n# Runs of earlier versions are in this table, and their keys are not started again. Remove this when\n\
         # their rows have gone: {days} days after the last of them was started.\n{}",
        written(&BTreeMap::from([(MOVED_FROM, [old])]))
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::described::sample;

    fn complete(text: Option<&str>) -> Result<Settings, String> {
        let described = sample::described(Provider::AWS);
        Settings::complete(text.unwrap_or_default(), &described, None).map_err(|trouble| trouble.lines())
    }

    #[test]
    fn tables_that_run_rows_have_moved_from_are_put_at_the_end_once() {
        let described = sample::described(Provider::AWS);
        let first = complete(None).unwrap();
        let home = first.home(&described).unwrap();
        assert_eq!(home.to_string(), "`two-seas` (aws, ap-northeast-1)");
        let old = HomeTable { table: "old".into(), ..home.clone() };
        let other = HomeTable {
            provider: Provider::ALIYUN,
            region: "cn-hongkong".into(),
            table: "ins/old".into(),
            ..old.clone()
        };
        let mut settings = first.clone();
        let all = [old.clone(), home.clone(), other.clone(), old.clone()];
        assert_eq!(settings.move_from(&home, 16, all.clone()).unwrap(), [old.clone(), other.clone()]);
        assert!(settings.text.starts_with(&first.text), "{}", settings.text);
        let mut again = complete(Some(&settings.text)).unwrap();
        assert_eq!(again.moved_from, [old.clone(), other]);
        assert_eq!(again.move_from(&home, 16, all).unwrap(), []);
        assert_eq!(again.text, settings.text);
        // Lists that the user wrote in one line, or that are no tables.
        let line = |table: &str| {
            let text =
                "moved_from = [{ provider = \"aws\", region = \"ap-northeast-1\", table = \"TABLE\" }]\n";
            complete(Some(&text.replace("TABLE", table)))
        };
        assert_eq!(line("old").unwrap().move_from(&home, 16, [old.clone()]).unwrap(), []);
        let why = line("older").unwrap().move_from(&home, 16, [old]).unwrap_err().lines();
        assert!(why.contains("lacks the table `old` (aws, ap-northeast-1)"), "{why}");
        let why = complete(Some("[[moved_from]]\ntable = \"tab\"\n")).unwrap_err();
        assert!(why.contains("jointlambda.toml cannot be read: line 1: missing field `provider`"), "{why}");
    }

    #[test]
    fn the_run_rows_are_where_the_home_really_is() {
        let mut described = sample::described(Provider::AWS);
        described.definition.home = 2;
        let settings = complete(None).unwrap();
        let home = settings.home(&described).unwrap();
        assert_eq!((home.provider, &*home.table), (Provider::ALIYUN, &*settings.cloud("ALI").table));
        let settings = complete(Some("[clouds.ALI]\nsame_as = \"US\"\n")).unwrap();
        assert_eq!(settings.home(&described).unwrap().to_string(), "`two-seas` (aws, us-east-1)");
    }
}
