//! The clouds that are *behind*: they were lost during a release, and so still have the earlier code. They get no invocations until
//! a release has caught them up. Their stores stay in use.
//!
//! A function has their names in its options. A release cannot change the options of a client, or of a sweeper on the lost cloud, so
//! the home table has the names too. They are the last entry of a [log] of the deployment, whose rows last for ever.
//!
//! A sender treats the functions of such a cloud as unavailable, without a request. So a call fails over, or stays open until a
//! sweep can send it. A function gets the names from `JOINTLAMBDA_BEHIND`. A process that has never read the list invokes only
//! the home. Events that the lost cloud had accepted before still run there, with the earlier code.

use std::time::Duration;

use futures_util::future::BoxFuture;
use jointlambda_providers::bounds::FOR_EVER;
use tokio::time::Instant;

use super::log;
use crate::{
    backend::{Invoked, NewRow},
    codec,
    definition::CloudIndex,
    error::{Fault, chain},
    id::{DeploymentId, RowKey},
    runtime::{Runtime, succession::ListedBehind},
};

/// How long a process trusts the list that it has read.
const TRUSTED_FOR: Duration = Duration::from_secs(30);

impl Runtime {
    /// The response that stands for an invocation on a cloud that is behind. `None` if the cloud may be invoked.
    pub(crate) async fn refusal_if_behind(&self, cloud: CloudIndex) -> Option<Invoked> {
        let name = &*self.cloud(cloud).ok()?.name;

        // A release needs the home cloud, so the table never lists that one.
        let is_home = || self.canonical_cloud(cloud) == self.canonical_cloud(self.definition.home);
        let is_behind = match self.options.is_behind(name) {
            false if self.options.reads_behind && !is_home() => self.is_listed_as_behind(name).await,
            is_named => Ok(is_named),
        };

        match is_behind {
            Ok(false) => None,
            Ok(true) => Some(Invoked::Unavailable("it has missed a release".to_owned())),
            Err(fault) => {
                Some(Invoked::Unavailable(format!("it may have missed a release: {}", chain(&fault))))
            }
        }
    }

    /// Reads the length of a deployment's log, and the names in its last entry.
    pub(crate) async fn read_behind(&self, deployment: DeploymentId) -> Result<(u32, Vec<String>), Fault> {
        let (length, last) = log::end(self, |position| RowKey::behind(deployment, position)).await?;

        let body = last.and_then(|row| row.body);
        let clouds = body.map(|body| codec::unpack_row(&body, "the clouds that are behind")).transpose()?;
        Ok((length, clouds.unwrap_or_default()))
    }

    /// Replaces the list of a deployment. This writes nothing if the list stays the same.
    pub(crate) async fn set_behind(&self, deployment: DeploymentId, clouds: &[String]) -> Result<(), Fault> {
        let (length, listed) = self.read_behind(deployment).await?;
        if listed == clouds {
            return Ok(());
        }

        let key = RowKey::behind(deployment, length);
        let body = codec::pack_row(&clouds);
        let row = NewRow { body: body.clone(), expires_at: FOR_EVER, ..NewRow::default() };

        // The row also exists if the response to this same request was lost.
        match self.home_rows().insert(&key, row, &[]).await? {
            (Some(other), _) if other.body != Some(body) => {
                Err(Fault::Bound("another release has just changed which clouds are behind".to_owned()))
            }
            _ => Ok(()),
        }
    }

    fn is_listed_as_behind<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool, Fault>> {
        Box::pin(async move {
            // The lock lets the branches of a fan-out share one read.
            let mut listed = self.listed_behind.lock().await;

            if listed.as_ref().is_none_or(|listed| listed.read_at.elapsed() >= TRUSTED_FOR) {
                // While the table is down, the last list still counts.
                let clouds = match self.read_behind(self.deployment).await {
                    Ok((_, clouds)) => clouds,
                    Err(fault) => listed.take().ok_or(fault)?.clouds,
                };
                *listed = Some(ListedBehind { clouds, read_at: Instant::now() });
            }
            Ok(listed.iter().flat_map(|listed| &listed.clouds).any(|cloud| cloud == name))
        })
    }
}
