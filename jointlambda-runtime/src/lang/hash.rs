//! The complete hash of a definition. It covers what the macros hash, the shapes of the types that travel,
//! and the formats of this runtime.

use std::{any::type_name, sync::OnceLock};

use sha2::{Digest, Sha256};

use crate::{
    codec::shape::Shapes,
    definition::{Definition, FunctionDef, StateIndex},
    lang::machine::{Code, Input, Machine, SHAPES, Step, Types, Workflow},
};

/// The version of what this runtime writes: rows, envelopes, and tables of the glue. It is raised whenever
/// the format or meaning of one of them changes, so that runs in flight end on the version that started them.
pub(crate) const FORMATS: u32 = 5;

/// A workflow's tables with the complete hash.
pub struct Hashed {
    tables: &'static Definition,
    whole: OnceLock<Definition>,
}

impl Hashed {
    /// Takes the tables as the macros emit them.
    pub const fn new(tables: &'static Definition) -> Self {
        Hashed { tables, whole: OnceLock::new() }
    }

    /// The tables of `W`. The first call in a process computes the hash, in microseconds to milliseconds.
    pub fn get<W: Workflow>(&self) -> &Definition {
        self.get_with(
            type_name::<W>(),
            W::code(),
            &[Shapes::of::<W::Input>, Shapes::of::<W::Output>, W::shapes],
        )
    }

    /// Not generic, so that it is compiled once and not for each workflow.
    fn get_with(&self, workflow: &str, code: &'static Code, signatures: &[fn(&mut Shapes)]) -> &Definition {
        self.whole.get_or_init(|| hashed(with_paths(self.tables, workflow, code), code, signatures))
    }
}

/// Gives each function its path. `workflow` is the path of the workflow's type, which is in the module of its own functions.
fn with_paths(tables: &'static Definition, workflow: &str, code: &Code) -> &'static Definition {
    let module = workflow.rsplit_once("::").map_or("", |(module, _)| module);

    let with_path = |(at, function): (usize, &FunctionDef)| {
        let path = match code.imported.iter().find(|(index, _)| usize::from(*index) == at) {
            Some((_, path)) => path().to_owned(),
            None => format!("{module}::{}", function.name),
        };
        FunctionDef { path: path.replace("r#", "").leak(), ..*function }
    };
    let functions = tables.functions.iter().enumerate().map(with_path).collect();
    Box::leak(Box::new(Definition { functions: Vec::leak(functions), ..*tables }))
}

fn hashed(tables: &'static Definition, code: &'static Code, signatures: &[fn(&mut Shapes)]) -> Definition {
    let policy_of = |function: &FunctionDef| {
        code.policies.iter().find(|(name, _)| *name == function.name).map(|(_, policy)| *policy)
    };
    let tables = tables
        .with_policies(&Vec::from_iter(tables.functions.iter().map(policy_of)))
        .unwrap_or_else(|bad| panic!("in the workflow `{}`, {bad}: correct its constants", tables.name));

    let mut digest = Sha256::new();
    digest.update(FORMATS.to_be_bytes());
    digest.update(tables.hash.to_be_bytes());
    let shapes = shapes(tables, code, signatures);
    digest.update(shapes);
    for name in
        code.links.started().map(|site| site.name).chain(code.links.topics.iter().map(|topic| topic.name))
    {
        digest.update(format!("{name:?}"));
    }
    let whole: [u8; 32] = digest.finalize().into();
    let (first, _) = whole.split_first_chunk().expect("a digest has more bytes than a hash");
    let own = Definition { hash: u64::from_be_bytes(*first), ..*tables };
    match code.locked {
        Some(locked) => (locked.apply)(locked, own, shapes),
        None => own,
    }
}

/// The shapes of what the workflow and its functions take and return, of the variables that live across
/// calls, and of what branches return.
fn shapes(tables: &'static Definition, code: &'static Code, signatures: &[fn(&mut Shapes)]) -> [u8; 32] {
    let mut shapes = Shapes::new();
    signatures.iter().for_each(|add| add(&mut shapes));
    // A child's own hash is left out, so that it can change under its parents.
    code.links.started().flat_map(|site| site.shapes).for_each(|add| add(&mut shapes));
    code.links.topics.iter().for_each(|topic| (topic.message)().add_shape(&mut shapes));
    let mut machine = Machine::new(tables, code, StateIndex(SHAPES), Input::Branches(Vec::new()));
    if let Ok(Step::Types(types)) = (code.glue)(&mut machine) {
        code.checks.prepare(tables.name, code, &types);

        let Types { shapes: all, answers, advanced, .. } = types;
        answers.iter().for_each(|answer| answer.add_shape(&mut shapes));
        for (index, add) in all.into_iter().enumerate() {
            add(&mut shapes);
            // Variables come first. The results of branches come after them, and have one owner each.
            let (Some(name), (of, parts)) = (code.vars.get(index), shapes.last) else { continue };
            assert!(
                !(parts.has_closed_range && advanced.contains(&(index as u16))),
                "`{name}` of the workflow `{}` is iterated across calls, and `{of}` holds a `RangeInclusive`, which forgets that it \
     has ended when it is serialised. Use a `Range`: `1..n + 1`.",
                tables.name
            );
            if let Some(shared) = parts.shared {
                panic!(
                    "`{name}` of the workflow `{}` lives across calls, and `{of}` holds an `{shared}`: each function and \
                     each branch would change a copy of its own. Return what is to be added up, and combine it after \
                     the call.",
                    tables.name
                );
            }
        }
    }
    shapes.finish()
}
