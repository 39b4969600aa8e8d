//! A link that loses responses.

use jointlambda_runtime::backend::{Backend, Invoked, StoreError};
use jointlambda_testkit::{
    fault::Operation,
    layer::{Event, Layer, Result},
};

/// Loses so many of a hundred responses.
pub(super) struct Lossy(pub(super) u8);

impl Layer for Lossy {
    async fn around<T: Send>(
        &self,
        _: Operation,
        request: impl Future<Output = Result<T>> + Send,
    ) -> Result<T> {
        let response = request.await;
        if fastrand::u8(..100) < self.0 { Err(StoreError::Unknown("lost".to_owned())) } else { response }
    }

    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        let invoked = event.send(beneath).await;
        // The sender then fails over, so the event runs on two clouds.
        if fastrand::u8(..100) < self.0 { Invoked::Unavailable("lost".to_owned()) } else { invoked }
    }
}
