//! Settings that put all clouds of a workflow on one database, as the flag `--database` does.

use toml::{Table, Value};

use crate::{File, Mistake, Section, Sections, for_workflow};

/// The sections, besides those of the clouds, that describe the stores which the database replaces.
const OF_STORES: [&str; 3] = ["quorum", "stores", "deploy"];

/// Like [`for_workflow`], and puts all `clouds` on the database at `address`. The stage and all options of runs stay.
///
/// # Errors
/// The text is no valid `jointlambda.toml`.
pub fn with_database(text: &str, workflow: &str, clouds: &[&str], address: &str) -> Result<String, Mistake> {
    let stage = File::read(text)?.stage().map(str::to_owned);
    let text = for_workflow(text, workflow, clouds)?;

    // The id of a deployment depends on which cloud has the database.
    let file = File::read(&text)?;
    let holder = file.only_database().or(clouds.first().copied()).unwrap_or_default();
    let section = |cloud: &str| match cloud == holder {
        true => Section { database: Some(address.to_owned()), stage: stage.clone(), ..Section::default() },
        false => Section { same_as: Some(holder.to_owned()), ..Section::default() },
    };
    let sections: Sections = clouds.iter().map(|&cloud| (cloud.to_owned(), section(cloud))).collect();

    let mut top: Table = text.parse().expect("it was read");
    top.retain(|key, _| !OF_STORES.contains(&key));
    top.insert("clouds".to_owned(), Value::try_from(sections).expect("sections are tables of strings"));
    Ok(top.to_string())
}

impl File {
    /// Whether the URL of a database says all that this file says.
    pub fn names_only_a_database(&self) -> bool {
        let options = File { clouds: Sections::new(), ..self.clone() };
        self.only_database().is_some() && self.stage().is_none() && options == File::default()
    }

    /// The cloud that has a database, if all other clouds are the same as that cloud.
    fn only_database(&self) -> Option<&str> {
        let mut distinct = self.clouds.iter().filter(|(_, section)| section.same_as.is_none());
        let (cloud, section) = distinct.next()?;
        (section.database.is_some() && distinct.next().is_none()).then_some(cloud)
    }
}
