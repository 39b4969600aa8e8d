//! Shows and changes the limits of a workflow's functions.

use futures_util::future::BoxFuture;
use serde::Serialize;
use thiserror::Error;

use crate::{
    backend::{KeyLoad, LimitChange, LimitRule, LimitWait},
    client::{Client, Core},
    definition::limit::{Limit, LimitNumbers, MAX_KEY_BYTES},
    error::Fault,
    protocol::extensions::limits::Limits,
    recovery::report::InstanceReport,
    wire::envelope::LimitKey,
};

/// How many keys a report has.
const MAX_KEYS: usize = 20;

/// The state of a limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct LimitReport {
    /// Its name.
    pub name: &'static str,
    /// The numbers in this version of the workflow.
    pub declared: LimitNumbers,
    /// What operators have set. The rule for all keys comes first.
    pub rules: Vec<LimitRule>,
    /// Up to 20 keys that are in use, the longest queue first.
    pub keys: Vec<KeyLoad>,
    /// Whether other keys may be in use. Only PostgreSQL can list keys.
    pub truncated: bool,
}

/// Why a request about a limit failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LimitError {
    /// No function of the workflow has a limit of this name.
    #[error("no function of the workflow has a limit of this name")]
    NoSuchLimit,
    /// A number or the key is out of bounds.
    #[error("{0}")]
    Refused(String),
    /// The stores failed.
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl<W> Client<W> {
    /// The state of a limit, with one key or with its busiest ones.
    ///
    /// # Errors
    /// The workflow has no such limit, or the store fails.
    pub async fn limit(&self, name: &str, key: Option<&str>) -> Result<LimitReport, LimitError> {
        let limit = self.core.limit_named(name, key)?;
        Ok(self.core.located().await?.limit(limit, key).await?)
    }

    /// The state of each limit of the workflow.
    #[doc(hidden)]
    pub async fn limits(&self) -> Result<Vec<LimitReport>, Fault> {
        self.core.located().await?.limits().await
    }

    /// Changes a limit for all its keys, or for one. The rule of a key comes before that of all keys, and either can pause the key.
    ///
    /// # Errors
    /// The workflow has no such limit, a number is wrong, or the store fails.
    pub async fn change_limit(
        &self,
        name: &str,
        key: Option<&str>,
        change: LimitChange,
    ) -> Result<(), LimitError> {
        let (limit, core) = (self.core.limit_named(name, key)?, self.core.located().await?);
        let limits = Limits::of(&core.runtime);
        if let LimitChange::Set(numbers) = change {
            numbers.mistake().map_or(Ok(()), |mistake| Err(LimitError::Refused(mistake.to_owned())))?;
            let rules = limits.limiter().rules(name).await?;
            let applying = rules.iter().filter(|rule| rule.key.is_none() || rule.key.as_deref() == key);
            let together = applying.fold(numbers.or(limit.numbers()), |all, rule| all.or(rule.numbers));
            if numbers.burst.is_some() && together.rate.is_none() {
                return Err(LimitError::Refused(
                    "a burst belongs to a rate, and the limit has none: set one too".to_owned(),
                ));
            }
        }
        Ok(limits.change(name, key, change).await?)
    }
}

impl Core {
    pub(in crate::client) async fn limits(&self) -> Result<Vec<LimitReport>, Fault> {
        let mut all = Vec::new();
        for limit in self.runtime.code.links.limits() {
            all.push(self.limit(limit, None).await?);
        }
        Ok(all)
    }

    /// Says for the steps that wait for a limit why they do.
    pub(in crate::client) async fn explain_limits(&self, steps: &mut [InstanceReport]) -> Result<(), Fault> {
        let limits = Limits::of(&self.runtime);
        let mut known = Vec::<(LimitKey, Option<LimitWait>)>::new();

        for step in steps {
            let Some(key) = &step.limit else { continue };
            if known.len() < MAX_KEYS
                && known.iter().all(|(other, _)| other != key)
                && let Ok(limit) = self.limit_named(&key.limit, None)
            {
                let rules = limits.limiter().rules(limit.name()).await?;
                known.push((key.clone(), limits.wait_of(key, limit.numbers(), &rules).await?));
            }
            step.limit_wait = known.iter().find(|(other, _)| other == key).and_then(|(_, wait)| *wait);
        }
        Ok(())
    }

    fn limit<'a>(&'a self, limit: Limit, key: Option<&'a str>) -> BoxFuture<'a, Result<LimitReport, Fault>> {
        Box::pin(async move {
            let (limits, name) = (Limits::of(&self.runtime), limit.name());
            let listed = limits.limiter().loads(name, key, MAX_KEYS + 1).await?;
            let truncated = listed.as_ref().is_none_or(|keys| keys.len() > MAX_KEYS);
            let mut keys = match listed {
                Some(keys) => keys,
                // A limit without keys has only this one.
                None => limits.limiter().loads(name, Some(""), 1).await?.unwrap_or_default(),
            };
            keys.retain(|load| load.running + load.waiting > 0 || load.paused_until.is_some());
            keys.truncate(MAX_KEYS);
            let mut rules = limits.limiter().rules(name).await?;
            rules.retain(|rule| key.is_none() || rule.key.is_none() || rule.key.as_deref() == key);

            for load in keys.iter_mut().filter(|load| load.waiting > 0) {
                load.wait = limits.wait_of(&LimitKey::new(name, &load.key), limit.numbers(), &rules).await?;
            }
            Ok(LimitReport { name, declared: limit.numbers(), rules, keys, truncated })
        })
    }

    fn limit_named(&self, name: &str, key: Option<&str>) -> Result<Limit, LimitError> {
        if let Some(bytes) = key.map(str::len).filter(|bytes| *bytes > MAX_KEY_BYTES) {
            return Err(LimitError::Refused(format!(
                "a key has at most {MAX_KEY_BYTES} bytes, and this one has {bytes}"
            )));
        }
        self.runtime
            .code
            .links
            .limits()
            .into_iter()
            .find(|limit| limit.name() == name)
            .ok_or(LimitError::NoSuchLimit)
    }
}
