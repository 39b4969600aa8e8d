//! Replaces functions and the values of `#[init]` in a test.

use std::{
    any::{Any, TypeId, type_name},
    collections::BTreeMap,
    fmt,
    sync::Arc,
};

use jointlambda_runtime::{testing, untyped::AnyWorkflow};

use crate::Conditions;

/// What a test has replaced.
#[derive(Clone, Default)]
pub(crate) struct Mocks {
    pub(crate) functions: BTreeMap<&'static str, testing::Mock>,
    pub(crate) states: BTreeMap<TypeId, &'static (dyn Any + Send + Sync)>,
}

impl Mocks {
    /// Refuses a mock that would never run.
    pub(crate) fn check(&self, family: &[AnyWorkflow]) {
        for name in self.functions.keys() {
            let is_there = family
                .iter()
                .flat_map(|workflow| workflow.definition.functions)
                .any(|function| function.name.trim_start_matches("r#") == *name);
            assert!(
                is_there,
                "`{name}` has a mock, but is no `#[function]` that the workflow `{}` calls",
                family[0].definition.name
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
    /// it. Each argument that it borrows is a copy, which is never freed.
    #[must_use]
    pub fn mock<F, A>(mut self, _function: F, mock: impl Mock<A, F::Output>) -> Self
    where
        F: Function<A>,
        A: 'static,
    {
        let name = type_name::<F>().rsplit("::").next().unwrap_or_default().trim_start_matches("r#");
        let mock = move |args: Box<dyn Any>| -> Box<dyn Any> {
            Box::new(mock.call(*args.downcast().expect("the mock is that of another function")))
        };
        self.mocks.functions.insert(name, Arc::new(mock));
        self
    }

    /// Makes [`state`](jointlambda_runtime::state::state) return this value. The `#[init]` of its type does not run.
    #[must_use]
    pub fn init<T: Send + Sync + 'static>(mut self, value: T) -> Self {
        self.mocks.states.insert(TypeId::of::<T>(), Box::leak(Box::new(value)));
        self
    }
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

/// Implements both traits for each number of parameters up to that of the list.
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
