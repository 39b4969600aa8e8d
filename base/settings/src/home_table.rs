//! The table with the run rows of a deployment.

use std::fmt;

use serde::{Deserialize, Serialize};

use jointlambda_providers::Provider;

use crate::{CloudSettings, Endpoints};

/// The name of the cloud that a moved table is read with; the workflow has no such cloud.
const NAME: &str = "moved_from";

/// The table with the run rows of a deployment. Within it, a key names one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HomeTable {
    /// Its provider.
    pub provider: Provider,
    /// Its region.
    pub region: String,
    /// Its account, if the settings name one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// Its name.
    pub table: String,
    /// The address of its service, if it is not the provider's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
}

impl HomeTable {
    /// The table of a cloud.
    pub fn of(cloud: &CloudSettings) -> Self {
        HomeTable {
            provider: cloud.provider,
            region: cloud.region.clone(),
            account: cloud.account.clone(),
            table: cloud.table.clone(),
            endpoint: cloud.endpoints.tables.clone(),
        }
    }

    /// Settings to read this table, and nothing else of its cloud.
    pub fn settings(&self) -> CloudSettings {
        CloudSettings {
            account: self.account.clone(),
            table: self.table.clone(),
            endpoints: Endpoints { tables: self.endpoint.clone(), ..Endpoints::default() },
            ..CloudSettings::new(NAME, self.provider, &self.region)
        }
    }

    /// Whether two settings name the same table. A missing account matches any account.
    pub fn is_same(&self, other: &Self) -> bool {
        let account = |table: &HomeTable| table.account.clone();
        let accounts = account(self).zip(account(other));
        (self.provider, &self.region, &self.table) == (other.provider, &other.region, &other.table)
            && accounts.is_none_or(|(one, other)| one == other)
    }
}

impl fmt::Display for HomeTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` ({}, {}", self.table, self.provider, self.region)?;
        match &self.account {
            Some(account) => write!(f, ", account {account})"),
            None => f.write_str(")"),
        }
    }
}
