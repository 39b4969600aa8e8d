//! The one hook of a program around each attempt of a call.

use std::{
    fmt,
    pin::Pin,
    sync::LazyLock,
    task::{Context, Poll},
};

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::current::CurrentCall;

/// A hook, as `around!` registers it.
#[doc(hidden)]
pub struct Hook(pub fn(CurrentCall, Next) -> BoxFuture<'static, Done>);

inventory::collect!(Hook);

/// One attempt of a function, which runs when this is awaited.
#[must_use = "the function does not run unless you `.await` this"]
pub struct Next {
    function: &'static str,
    attempt: BoxFuture<'static, Done>,
}

/// Says that a function has returned. Its value stays hidden.
#[derive(Debug)]
#[must_use = "return it from the hook"]
pub struct Done {
    is_err: bool,
}

impl Next {
    /// The name of the function.
    pub fn function(&self) -> &'static str {
        self.function
    }
}

impl Done {
    /// Whether the function has returned an `Err`. For a batch, whether it has for any member.
    pub fn is_err(&self) -> bool {
        self.is_err
    }
}

impl Future for Next {
    type Output = Done;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Done> {
        self.attempt.as_mut().poll(context)
    }
}

impl fmt::Debug for Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Next").field("function", &self.function).finish_non_exhaustive()
    }
}

/// Puts the program's hook around an attempt, if it has one.
pub(crate) fn hooked<T: Send + 'static>(
    (function, call): (&'static str, &CurrentCall),
    attempt: BoxFuture<'static, T>,
    is_err: fn(&T) -> bool,
) -> BoxFuture<'static, T> {
    static HOOKS: LazyLock<Vec<&Hook>> = LazyLock::new(|| inventory::iter::<Hook>().collect());
    let Some(Hook(hook)) = HOOKS.first() else { return attempt };
    let ((returned, mut value), call) = (oneshot::channel(), call.clone());
    // The hook may give it to another task.
    let attempt = Box::pin(call.clone().scope(async move {
        let value = attempt.await;
        let done = Done { is_err: is_err(&value) };
        _ = returned.send(value);
        done
    }));
    Box::pin(async move {
        assert!(
            HOOKS.len() == 1,
            "the program has several `around!`: keep one, and let its function call the others"
        );
        _ = hook(call, Next { function, attempt }).await;
        value.try_recv().expect("the function of `around!` must await its `Next`")
    })
}
