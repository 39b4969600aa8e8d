//! Values that a process creates once, on first use: connections, models, clients.

#[cfg(feature = "testing")]
mod parallel_tests;

use std::{
    any::{Any, TypeId, type_name},
    collections::HashMap,
    future::pending,
    panic::AssertUnwindSafe,
};

use futures_util::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::{
    error::{Error, Result, message_of},
    lang::{
        current::CurrentCall,
        machine::errors::{AnyError, Errors, Serde},
    },
};

type Value = Box<dyn Any + Send + Sync>;

/// How to create a value. `#[init]` registers this.
pub struct Init {
    /// The type of the value.
    pub ty: fn() -> TypeId,
    /// Creates the value.
    pub make: fn() -> BoxFuture<'static, Result<Value>>,
}

inventory::collect!(Init);

/// The types that this process was provided with, for the message about a missing one.
static PROVIDED: Mutex<Vec<&str>> = Mutex::new(Vec::new());

/// Gives this process the value that [`state`] returns for its type. So `main` can hand a dependency to the functions, and no
/// `#[init]` is needed. Call it before workers start. In a test, `Conditions::init` wins.
///
/// Binaries from `main!` and `serve!` have no `main` of yours, so they use `#[init]`.
///
/// The CLI that `main!` generates therefore lacks every provided value. Its commands `run`, `resume` and `redrive` run functions
/// in the CLI's own process, unless you name a deployment with `--target`. They also do so with `--target server --database URL`.
/// A call that lacks its value there waits for another process, but a call with `at_most_once` fails. So if such a function needs
/// a provided value, pass `--target server` without `--database`. Only then does the CLI leave all functions to your service.
///
/// # Panics
/// If the process already has a `T`, or is creating one.
pub fn provide<T: Send + Sync + 'static>(value: T) {
    let is_first = cell_of::<T>().set(Box::new(value)).is_ok();
    assert!(
        is_first,
        "this process already has a `{}`: provide it once, before any function runs",
        type_name::<T>()
    );
    PROVIDED.lock().push(type_name::<T>());
}

/// The value of type `T` that was [provided](provide), or that the function with `#[init]` creates. Each process creates it once, on first
/// use. So a program creates only what its functions need, on each cloud from that cloud's environment.
///
/// In a distributed run this never returns an `Err`. If this process lacks the value, or its function
/// returns an `Err`, panics or takes too long, the call gets no outcome. Instead the delivery fails, as if a
/// store were down, and the call is retried until the run's deadline. Each attempt needs enough time to
/// create the value. (Call this in the function itself. A task that it spawns runs for no call, and gets the
/// `Err`.)
///
/// # Errors
/// In the direct call, the error of the function with `#[init]`.
///
/// # Panics
/// If several functions with `#[init]` return a `T`. In the direct call, also if none does and no `T` was provided.
pub async fn state<T: Send + Sync + 'static>() -> Result<&'static T> {
    #[cfg(feature = "testing")]
    if let Some(mocked) = crate::lang::rig::state::<T>() {
        return Ok(mocked);
    }
    let (cell, call) = (cell_of::<T>(), CurrentCall::of_this_task());
    // Another call may be creating the value at the moment.
    let _making = call.as_ref().filter(|_| !cell.initialized()).map(|call| call.making(type_name::<T>()));
    let make = async {
        let made = match init_of::<T>() {
            Some(init) => (init.make)(),
            // Another process may have the value, so the call must stay open.
            None if call.is_some() => return Err(Error::new(why_missing(type_name::<T>()))),
            None => panic!("{}", why_missing(type_name::<T>())),
        };
        if call.is_none() {
            return made.await;
        }
        let made = AssertUnwindSafe(made).catch_unwind().await;
        made.unwrap_or_else(|panic| Err(Error::new(format!("it panicked: {}", message_of(&*panic)))))
    };
    #[cfg(feature = "testing")]
    let made = parallel_tests::get_or_try_init(TypeId::of::<T>(), cell, Box::pin(make)).await;
    #[cfg(not(feature = "testing"))]
    let made = cell.get_or_try_init(|| make).await;
    match (made, &call) {
        (Ok(value), _) => Ok(value.downcast_ref().expect("it was made as one")),
        (Err(error), None) => Err(error),
        (Err(error), Some(call)) => {
            call.fail_to_start(format!("failed to make the `{}` that it needs: {error:?}", type_name::<T>()));
            pending().await
        }
    }
}

fn init_of<T: 'static>() -> Option<&'static Init> {
    let mut all = inventory::iter::<Init>().filter(|init| (init.ty)() == TypeId::of::<T>());
    let init = all.next()?;
    assert!(all.next().is_none(), "several functions with `#[init]` give a `{}`: keep one", type_name::<T>());
    Some(init)
}

/// What to do about a type that has neither a value nor an `#[init]`.
fn why_missing(ty: &str) -> String {
    let provided = PROVIDED.lock();
    let advice = format!(
        "there is no `{ty}`: write an `async fn` with `#[init]` that gives one, or call `provide` in `main`"
    );
    if provided.is_empty() {
        return advice;
    }

    format!(
        "{advice}. The type must be exactly this one, and the process was provided with `{}`: write `provide::<{ty}>(…)`",
        provided.join("`, `")
    )
}

/// The cell of the value. It lives as long as the process.
fn cell_of<T: 'static>() -> &'static OnceCell<Value> {
    static CELLS: Mutex<Option<HashMap<TypeId, &'static OnceCell<Value>>>> = Mutex::new(None);
    let mut cells = CELLS.lock();
    let cells = cells.get_or_insert_default();
    cells.entry(TypeId::of::<T>()).or_insert_with(|| Box::leak(Box::default()))
}

/// The type that a function with `#[init]` returns.
pub fn type_made<T: 'static, E, F: Future<Output = Result<T, E>>>(_: fn() -> F) -> TypeId {
    TypeId::of::<T>()
}

/// The error of a function with `#[init]`. `M` is a marker that rustc infers.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is no error that a function with `#[init]` can return",
    note = "return a `jointlambda::Result` or an `anyhow::Result`; `Error::new(text)` makes an error of a text"
)]
pub trait InitError<M> {
    /// Its messages.
    fn into_error(self) -> Error;
}

#[diagnostic::do_not_recommend]
impl<E: Into<Error>> InitError<Serde> for E {
    fn into_error(self) -> Error {
        self.into()
    }
}

#[diagnostic::do_not_recommend]
impl<E: AnyError> InitError<Errors<()>> for E {
    fn into_error(self) -> Error {
        self.to_chain().into()
    }
}

/// Runs a function with `#[init]`.
pub fn make<T, E, F, M>(init: fn() -> F) -> BoxFuture<'static, Result<Value>>
where
    T: Send + Sync + 'static,
    E: InitError<M> + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
{
    Box::pin(async move {
        let made = init().await.map_err(E::into_error)?;
        Ok(Box::new(made) as Value)
    })
}
