//! Whether the workers of a deployment have the secret of a client. Beside their deployment, workers report under one id for
//! each of their secrets, which does not reveal it.
//!
//! A client signs events, makes tickets in the glue that it runs, and accepts tickets. So it compares its secret before it first does so.

use std::{
    borrow::Cow,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use futures_util::future::BoxFuture;
use jointlambda_providers::Storage;

use crate::client::{Client, Core};
use crate::{
    definition::WaitKind,
    error::Fault,
    id::{DeploymentId, Digest},
    runtime::Runtime,
    wire::keys::Keys,
};

/// What the proofs are made for. No function has this name.
const PURPOSE: &str = "the secrets of workers";

/// Asks the functions on the clouds whether they accept what the client signs. `None` if there are no such functions.
pub type AskFunctions = Box<dyn Fn() -> BoxFuture<'static, Option<bool>> + Send + Sync>;

/// The comparison of a client's secret with that of its deployment.
pub(in crate::client) struct SecretCheck {
    ask_functions: AskFunctions,
    /// Where the right secret is, for the error.
    wanted: String,
    has_passed: AtomicBool,
}

impl Runtime {
    /// This workflow or a descendant, if it makes tickets that anyone could forge.
    #[doc(hidden)]
    pub fn maker_of_public_tickets(&self) -> Option<&'static str> {
        if !self.options.keys.is_empty() {
            return None;
        }
        self.family().into_iter().find(Runtime::makes_tickets).map(|maker| maker.definition.name)
    }

    fn makes_tickets(&self) -> bool {
        let definition = self.definition;
        let waits = |node: usize| definition.wait_of(node.into()) == Some(WaitKind::Answers);
        (0..definition.nodes.len()).any(waits) || self.types().is_some_and(|types| !types.answers.is_empty())
    }

    /// The ids under which workers report their secrets. The first says that they do so.
    #[doc(hidden)]
    pub fn secret_ids(&self) -> Vec<DeploymentId> {
        let each = self.options.keys.each().map(|key| self.id_of(&key));
        let none = self.options.keys.accepts_unsigned().then(|| self.id_of(&Keys::default()));
        [self.id_for(PURPOSE.as_bytes())].into_iter().chain(each).chain(none).collect()
    }

    fn id_of(&self, keys: &Keys) -> DeploymentId {
        self.id_for(&keys.proof(PURPOSE, &[]))
    }

    fn id_for(&self, bytes: &[u8]) -> DeploymentId {
        DeploymentId(self.deployment.0 ^ u64::from(Digest::of(bytes).short()))
    }
}

impl<W> Client<W> {
    /// Whether workers of this version have the secret with which this client signs, or also have none. `None` if no worker
    /// says.
    ///
    /// # Errors
    /// The store fails.
    #[doc(hidden)]
    pub async fn shares_secret(&self) -> Result<Option<bool>, Fault> {
        self.core.located().await?.shares_secret().await
    }

    /// The stage that the tokens of the deployment name. Stages may share a secret.
    #[doc(hidden)]
    pub fn stage(&self) -> Option<&str> {
        self.core.runtime.options.stage.as_deref()
    }

    /// Makes the client refuse to sign or accept anything with another secret than that of its deployment. `wanted` says where
    /// that secret is.
    #[doc(hidden)]
    #[must_use]
    pub fn comparing_secret(mut self, ask_functions: AskFunctions, wanted: String) -> Self {
        self.core.secret_check =
            Some(Arc::new(SecretCheck { ask_functions, wanted, has_passed: AtomicBool::new(false) }));
        self
    }
}

impl Core {
    /// Like [`located`](Self::located), for a request that signs an event, runs glue or accepts a ticket.
    pub(in crate::client) fn signing(&self) -> BoxFuture<'_, Result<Cow<'_, Core>, Fault>> {
        Box::pin(async move {
            let core = self.located().await?;
            if let Some(check) = self.secret_check.as_deref().filter(|check| !check.has_passed.load(Relaxed))
            {
                core.compare_secret(check).await?;
            }
            Ok(core)
        })
    }

    /// Like [`signing`](Self::signing), unless the request is a dry run, which needs no secret.
    pub(in crate::client) fn signing_unless(
        &self,
        is_dry_run: bool,
    ) -> BoxFuture<'_, Result<Cow<'_, Core>, Fault>> {
        if is_dry_run { self.located() } else { self.signing() }
    }

    async fn compare_secret(&self, check: &SecretCheck) -> Result<(), Fault> {
        // Workers refuse such a workflow without a secret, so this holds also while none of them is up.
        let has_database =
            self.runtime.clouds.iter().any(|cloud| cloud.provider.row().storage == Storage::Database);
        if has_database && let Some(workflow) = self.runtime.maker_of_public_tickets() {
            return Err(Fault::NoSecret { workflow });
        }

        let is_shared = match self.shares_secret().await? {
            None => (check.ask_functions)().await,
            of_workers => of_workers,
        };
        match is_shared {
            Some(false) => return Err(Fault::OtherSecret { wanted: check.wanted.clone() }),
            Some(true) => check.has_passed.store(true, Relaxed),
            // No worker is up, so the next request compares again.
            None => {}
        }
        Ok(())
    }

    async fn shares_secret(&self) -> Result<Option<bool>, Fault> {
        let runtime = &self.runtime;
        match self.rows().has_workers(runtime.id_for(PURPOSE.as_bytes())).await? {
            Some(true) => self.rows().has_workers(runtime.id_of(&runtime.options.keys)).await,
            _ => Ok(None),
        }
    }
}
