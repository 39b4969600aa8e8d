//! Reads that run beside a user function. They are cancelled if the function returns first.

use std::{future::pending, panic::resume_unwind};

/// Makes a request that runs to its end even if the caller stops waiting. HTTP/1 cannot reuse the connection
/// of a cancelled request, so the next request would have to open a new one.
pub async fn to_its_end<T: Send + 'static>(request: impl Future<Output = T> + Send + 'static) -> T {
    match tokio::spawn(request).await {
        Ok(answer) => answer,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The whole runtime is shutting down, and the caller with it.
        Err(_) => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    };

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_request_ends_though_it_is_given_up() {
        let has_ended = Arc::new(AtomicBool::new(false));
        let end = has_ended.clone();
        let request = to_its_end(async move {
            tokio::task::yield_now().await;
            end.store(true, Relaxed);
        });
        assert!(request.now_or_never().is_none());
        for _ in 0..4 {
            tokio::task::yield_now().await;
        }
        assert!(has_ended.load(Relaxed));
    }
}
