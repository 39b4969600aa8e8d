//! Replaces functions and the values of `#[init]` in a test.

use std::{
    any::{Any, TypeId, type_name},
    collections::BTreeMap,
    fmt,
    sync::Arc,
};

use bytes::Bytes;
use jointlambda_runtime::{
    NotSent, TimedOut, Travel, child::Child, current::call_or_new, private::Known, testing, topic::Topic,
    untyped::AnyWorkflow,
};
use parking_lot::Mutex;

use crate::Conditions;

/// Accepts or refuses an encoded message for a key.
type Recipient = dyn Fn(&str, &Bytes) -> Result<(), NotSent> + Send + Sync;

/// What a test has replaced.
#[derive(Clone, Default)]
pub(crate) struct Mocks {
    /// By the path of the function.
    functions: BTreeMap<&'static str, testing::Mock>,
    /// Makes the mocks that have a state, anew for each run.
    stateful: BTreeMap<&'static str, Arc<dyn Fn() -> testing::Mock + Send + Sync>>,
    /// By the name of the workflow.
    pub(crate) children: BTreeMap<&'static str, testing::ChildMock>,
    /// By the name of the topic.
    pub(crate) recipients: BTreeMap<&'static str, Arc<Recipient>>,
    pub(crate) states: BTreeMap<TypeId, &'static (dyn Any + Send + Sync)>,
}

impl Mocks {
    /// The mocks, each in its first state.
    pub(crate) fn for_one_run(&self) -> Self {
        let mut mocks = self.clone();
        mocks.functions.extend(self.stateful.iter().map(|(name, make)| (*name, make())));
        mocks
    }

    /// The mock of a function. In the modules of workflows, a mock stands for each function of its name, so that one serves
    /// all versions of a workflow.
    pub(crate) fn of_function(&self, function: &Known) -> Option<&testing::Mock> {
        let path = (function.path)();
        let stands_for_it = |other: &str| {
            name_in(other) == name_in(path)
                && !function.is_shared
                && Known::find(other).is_none_or(|other| !other.is_shared)
        };

        let by_name = || self.functions.iter().find(|(other, _)| stands_for_it(other)).map(|(_, mock)| mock);
        self.functions.get(path).or_else(by_name)
    }

    /// Refuses a mock that can never run. One that only other workflows call is fine, because tests share their fixtures.
    pub(crate) fn check(&self, family: &[AnyWorkflow]) {
        for path in self.functions.keys().chain(self.stateful.keys()) {
            let mut called = family.iter().flat_map(|workflow| workflow.definition.functions);
            let is_called = called.any(|function| name_in(function.name) == name_in(path));
            assert!(
                is_called || Known::find(path).is_some(),
                "`{}` has a mock, but is no `#[function]`",
                name_in(path)
            );
        }
    }
}

impl fmt::Debug for Mocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.functions.keys()).finish()
    }
}

impl Conditions {
    /// Replaces a `#[function]` with a closure, in the direct call and in distributed runs. The closure has the
    /// parameters and the return type of the function, and is not `async`.
    ///
    /// Like the function, it may run several times for one call. [`call`](jointlambda_runtime::current::call) works in
    /// it. Each argument that it borrows is a copy, which is never freed. For a closure that counts, use
    /// [`mock_mut`](Self::mock_mut).
    ///
    /// It is no error if the workflow never calls the function, so the tests of several workflows can share one set of mocks.
    #[must_use]
    pub fn mock<F, A>(mut self, _function: F, mock: impl Mock<A, F::Output>) -> Self
    where
        F: Function<A>,
        A: 'static,
    {
        let mock = move |args: Box<dyn Any>| -> Box<dyn Any> {
            Box::new(mock.call(*args.downcast().expect("the mock is that of another function")))
        };
        self.mocks.stateful.remove(type_name::<F>());
        self.mocks.functions.insert(type_name::<F>(), Arc::new(mock));
        self
    }

    /// Like [`mock`](Self::mock), for a `move` closure that changes what it has captured, such as a counter.
    ///
    /// Each run begins with a new clone of the closure. It advances once for each attempt of a call: if a fault makes an
    /// attempt run again, that gets the closure as it was before.
    #[must_use]
    pub fn mock_mut<F, A>(mut self, _function: F, mock: impl MockMut<A, F::Output>) -> Self
    where
        F: Function<A>,
        A: 'static,
    {
        let make = move || -> testing::Mock {
            let states = Mutex::new((mock.clone(), BTreeMap::new()));
            Arc::new(move |args| {
                let args = *args.downcast().expect("the mock is that of another function");
                let call = call_or_new();
                let mut states = states.lock();
                let ((current, before), attempt) =
                    (&mut *states, (call.recorded_ids()[0].clone(), call.attempt()));
                if let Some(mut earlier) = before.get(&attempt).cloned() {
                    return Box::new(MockMut::call(&mut earlier, args));
                }
                // If it panics, the next delivery is a new attempt.
                let (earlier, output) = (current.clone(), current.call(args));
                before.insert(attempt, earlier);
                Box::new(output)
            })
        };
        self.mocks.stateful.insert(type_name::<F>(), Arc::new(make));
        self
    }

    /// Replaces each child and each detached run of `W` with a closure, which gets its input and returns its result at
    /// once. If the closure panics, the child fails. It may run several times for one child.
    #[must_use]
    pub fn mock_child<W: Child>(
        mut self,
        mock: impl Fn(W::Input) -> W::Output + Send + Sync + 'static,
    ) -> Self {
        let mock = move |input: Box<dyn Any + Send>| {
            testing::encode_value(&mock(*input.downcast().expect("the mock is that of another workflow")))
        };
        self.mocks.children.insert(W::NAME, Arc::new(mock));
        self
    }

    /// Replaces the runs to which the workflow sends messages of this topic with a closure, which gets the key and the
    /// message. It may run several times for one message.
    #[must_use]
    pub fn mock_send<T: Travel>(
        mut self,
        topic: &Topic<T>,
        mock: impl Fn(&str, T) -> Result<(), NotSent> + Send + Sync + 'static,
    ) -> Self {
        let mock =
            move |key: &str, message: &Bytes| match testing::decode_value::<Result<T, TimedOut>>(message) {
                Ok(Ok(message)) => mock(key, message),
                _ => Err(NotSent::NoSuchTopic),
            };
        self.mocks.recipients.insert(topic.name(), Arc::new(mock));
        self
    }

    /// Replaces a shared value, such as an HTTP client: [`state`](jointlambda_runtime::state::state) returns this value.
    ///
    /// The `#[init]` function of its type does not run. This also replaces a value that your `main` passes to `provide`.
    #[must_use]
    pub fn init<T: Send + Sync + 'static>(mut self, value: T) -> Self {
        self.mocks.states.insert(TypeId::of::<T>(), Box::leak(Box::new(value)));
        self
    }
}

/// The last name in a path.
pub(crate) fn name_in(path: &str) -> &str {
    path.rsplit("::").next().unwrap_or_default().trim_start_matches("r#")
}

/// An `async fn` whose parameters are the tuple `A`.
pub trait Function<A> {
    /// What it returns.
    type Output: 'static;
}

/// A closure whose parameters are the tuple `A`, and that returns an `R`.
#[diagnostic::on_unimplemented(
    message = "a mock of this function takes `{A}` and returns `{R}`",
    note = "write a closure that is not `async`"
)]
pub trait Mock<A, R>: Send + Sync + 'static {
    /// Calls it.
    fn call(&self, args: A) -> R;
}

/// The same for a closure that changes what it has captured.
#[diagnostic::on_unimplemented(
    message = "a mock of this function takes `{A}` and returns `{R}`",
    note = "write a `move` closure that is not `async`, and captures only what is `Clone`"
)]
pub trait MockMut<A, R>: Clone + Send + Sync + 'static {
    /// Calls it.
    fn call(&mut self, args: A) -> R;
}

/// Implements these traits for each number of parameters up to that of the list.
macro_rules! arities {
    () => { arities!(@); };
    ($ty:ident $arg:ident $($more:tt)*) => { arities!(@ $ty $arg $($more)*); arities!($($more)*); };
    (@ $($ty:ident $arg:ident)*) => {
        impl<Callee, Called, $($ty),*> Function<($($ty,)*)> for Callee
        where
            Callee: Fn($($ty),*) -> Called,
            Called: Future<Output: 'static>,
        {
            type Output = Called::Output;
        }

        impl<Closure, R, $($ty),*> MockMut<($($ty,)*), R> for Closure
        where
            Closure: FnMut($($ty),*) -> R + Clone + Send + Sync + 'static,
        {
            fn call(&mut self, ($($arg,)*): ($($ty,)*)) -> R {
                self($($arg),*)
            }
        }

        impl<Closure, R, $($ty),*> Mock<($($ty,)*), R> for Closure
        where
            Closure: Fn($($ty),*) -> R + Send + Sync + 'static,
        {
            fn call(&self, ($($arg,)*): ($($ty,)*)) -> R {
                self($($arg),*)
            }
        }
    };
}

arities!(A a B b C c D d E e F f G g H h I i J j K k L l);
