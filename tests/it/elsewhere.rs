//! Runs workflows with everything on another cloud than written, as a plan may place it.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    sync::{Mutex, PoisonError},
};

use jointlambda::Workflow;
use jointlambda_runtime::definition::{CloudIndex, Definition, FunctionDef, NodeKind};
use jointlambda_settings::Placement;

use crate::faulty::{Parts, Runs, Subject};

/// How many single faults of each run are tried. The workflows as written are tested with all faults.
const TRIED: usize = 30;

/// A deployment in which each function, and the rows of each fan-in, are on the next one of the workflow's
/// clouds.
struct Elsewhere;

impl Parts for Elsewhere {
    fn placed(&self, own: &'static Definition) -> &'static Definition {
        moved(own)
    }

    fn counts(&self) -> bool {
        true
    }
}

/// Tries some single faults of a run of `W` in such a deployment.
pub(crate) fn survive_some_single_faults<W: Workflow>(input: W::Input)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    Subject::of_parts(&|| Box::new(Elsewhere), Runs::of::<W>(vec![input])).survive_about(TRIED);
}

/// The definition of the workflow in such a deployment.
pub(crate) fn moved(own: &'static Definition) -> &'static Definition {
    // Definitions are never freed, so there is only one for each workflow, by the hash of the original one.
    static MOVED: Mutex<BTreeMap<u64, &'static Definition>> = Mutex::new(BTreeMap::new());
    let mut all = MOVED.lock().unwrap_or_else(PoisonError::into_inner);
    all.entry(own.hash).or_insert_with(|| {
        let clouds = (0..own.clouds.len()).map(CloudIndex::from);
        let choices: &'static [CloudIndex] = Vec::leak(clouds.collect());
        let functions = own.functions.iter().map(|function| FunctionDef { choices, ..*function });
        let free = Definition { functions: Vec::leak(functions.collect()), ..*own };
        let free: &'static Definition = Box::leak(Box::new(free));
        let next = |on: CloudIndex| own.clouds[(usize::from(on) + 1) % own.clouds.len()].name.to_owned();
        let functions = own.functions.iter().map(|function| (function.name.to_owned(), next(function.on)));
        let fan_ins = own.nodes.iter().filter_map(|node| match node.kind {
            NodeKind::Join { home, wait: None, .. } => Some((node.name.to_owned(), next(home))),
            _ => None,
        });
        let placement =
            Placement { functions: functions.collect(), fan_ins: fan_ins.collect(), ..Placement::default() };
        free.placed(&placement).expect("everything may be everywhere")
    })
}
