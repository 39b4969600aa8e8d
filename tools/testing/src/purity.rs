//! Checks whether `pure` functions return the same results for the same arguments.

use std::{cell::RefCell, collections::BTreeSet, rc::Rc};

use bytes::Bytes;

use jointlambda_runtime::{
    definition::FunctionIndex,
    testing::{Subscription, is_repeatable, on_pure_call},
    untyped::AnyWorkflow,
};

/// How many different calls are repeated. A wide run has many similar ones.
const MOST_CALLS: usize = 1_000;

/// A call: its workflow, its function and its arguments.
type Called = (&'static str, FunctionIndex, Bytes);

/// The calls of `pure` functions on this thread, without duplicates.
pub(crate) struct PureCalls {
    calls: Rc<RefCell<BTreeSet<Called>>>,
    _telling: Subscription,
}

impl PureCalls {
    /// Starts to record these calls.
    pub(crate) fn noted() -> Self {
        let calls = Rc::<RefCell<BTreeSet<_>>>::default();
        let noted = calls.clone();
        let telling = on_pure_call(move |workflow, function, args| {
            let mut calls = noted.borrow_mut();
            if calls.len() < MOST_CALLS {
                calls.insert((workflow, function, args.clone()));
            }
        });
        PureCalls { calls, _telling: telling }
    }

    /// Repeats each call twice. Returns the names of the functions with different results for the same
    /// arguments.
    pub(crate) async fn differing(self, family: &[AnyWorkflow]) -> BTreeSet<&'static str> {
        let mut differing = BTreeSet::new();
        let calls = self.calls.take();
        for (of, function, args) in &calls {
            let Some(&workflow) = family.iter().find(|one| one.definition.name == *of) else { continue };
            let name = workflow.definition.functions[usize::from(*function)].name;
            if !differing.contains(name) && !is_repeatable(workflow, *function, args).await {
                differing.insert(name);
            }
        }
        differing
    }
}
