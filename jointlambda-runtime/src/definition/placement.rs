//! Applies the plan of a deployment: moves functions and the rows of fan-ins to other clouds than the workflow
//! says, gives functions other memory sizes and policies, and moves all state to the home cloud if the settings ask for that.
//!
//! Like `on`, a plan is part of the definition's hash, so its runs have functions and rows of their own. The run rows stay where
//! they are, so a key still names one run. `state = "home"` changes the hash only if some row moves. A run with a lock file
//! records the cloud of each of its rows, so a later version finds those rows whatever its own setting is.

use jointlambda_providers::deployed::Placement;
use sha2::{Digest, Sha256};
use thiserror::Error;

use crate::definition::{CloudIndex, Definition, FunctionDef, NodeDef, NodeIndex, NodeKind};

/// The reason why a deployment's placement is not possible.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Misplaced {
    /// The workflow has nothing with this name.
    #[error("the workflow has no {what} `{name}`")]
    Unknown {
        /// The kind of thing, for example a function.
        what: &'static str,
        /// The unknown name.
        name: String,
    },
    /// The function may not run on this cloud.
    #[error("`{function}` cannot be placed on `{cloud}`: its `on` names {allowed}")]
    NotAllowed {
        /// The name of the function.
        function: String,
        /// The cloud.
        cloud: String,
        /// The clouds where the function may run.
        allowed: String,
    },
    /// The function has `home`, and the cloud is not the home.
    #[error(
        "`{function}` cannot be placed on `{cloud}`: it has `home`, so it runs only on the workflow's home"
    )]
    Home {
        /// The name of the function.
        function: String,
        /// The cloud.
        cloud: String,
    },
    /// One of the function's clouds cannot run it with this memory.
    #[error("`{function}` cannot have {memory_mb} MB: {why}")]
    Memory {
        /// The name of the function.
        function: String,
        /// The memory, in MB.
        memory_mb: u32,
        /// The limit of the cloud.
        why: String,
    },
    /// The state is on the home cloud, and a function elsewhere has a transaction.
    #[error("`{function}` commits in a transaction on `{cloud}`, so its rows cannot be on the home `{home}`")]
    Transaction {
        /// The name of the function.
        function: String,
        /// The cloud of the function.
        cloud: String,
        /// The home cloud.
        home: String,
    },
    /// A stage has put one of the function's clouds on a provider that cannot run the function.
    #[error("`{function}` cannot run on `{cloud}`, which this stage puts on {provider}: {why}")]
    Provider {
        /// The name of the function.
        function: String,
        /// The cloud.
        cloud: String,
        /// The name of its provider.
        provider: &'static str,
        /// The limit of that provider.
        why: String,
    },
    /// The function cannot have this timeout or these retries.
    #[error("`{function}` {why}")]
    Policy {
        /// The name of the function.
        function: String,
        /// The key or the limit that the policy contradicts.
        why: String,
    },
}

impl Definition {
    /// The workflow with the clouds, memory sizes, timeouts and retries that `placement` names. Other clouds or memory sizes make
    /// another version, so its runs are separate from those of the original one, and their times belong to one plan. If nothing
    /// changes, this returns the same definition. A definition stays in memory until the process ends, so create
    /// one for each deployment, not for each run.
    ///
    /// # Errors
    /// A name does not exist, may not be placed on its cloud, or cannot have its memory or its policy there. Or the state is on the
    /// home cloud, and a function has a transaction on another cloud.
    pub fn placed(&'static self, placement: &Placement) -> Result<&'static Definition, Misplaced> {
        let moved = self.moved(placement)?;
        if placement.policies.is_empty() {
            return Ok(moved);
        }

        let functions = self.called();
        let policies: Vec<_> =
            functions.iter().map(|function| placement.policy_of(function, &functions)).collect();
        moved.with_policies(&policies)
    }

    /// Applies the part of a placement that makes another version.
    fn moved(&'static self, placement: &Placement) -> Result<&'static Definition, Misplaced> {
        let cloud = |name: &String| {
            let found = self.clouds.iter().position(|cloud| cloud.name == name);
            found.map(CloudIndex::from).ok_or_else(|| unknown("cloud", name))
        };
        let mut moved = Sha256::new();
        moved.update(self.hash.to_be_bytes());
        let mut is_moved = false;
        let mut move_to = |name: &String, from: CloudIndex, to: CloudIndex| {
            if from != to {
                is_moved = true;
                moved.update((name.len() as u64).to_be_bytes());
                moved.update(name);
                moved.update(to.0.to_be_bytes());
            }
        };
        let mut functions: Vec<_> =
            self.functions.iter().map(|function| FunctionDef { ..*function }).collect();
        for (name, on) in &placement.functions {
            let found = functions.iter_mut().find(|function| function.name == name);
            let function = found.ok_or_else(|| unknown("function", name))?;
            let to = cloud(on)?;
            if to != function.on && function.home {
                return Err(Misplaced::Home { function: name.clone(), cloud: on.clone() });
            }
            if to != function.on && !function.choices.contains(&to) {
                let own = [function.on];
                let allowed: &[CloudIndex] =
                    if function.choices.is_empty() { &own } else { function.choices };
                let names =
                    allowed.iter().map(|cloud| format!("`{}`", self.clouds[usize::from(*cloud)].name));
                let allowed = names.collect::<Vec<_>>().join(", ");
                return Err(Misplaced::NotAllowed { function: name.clone(), cloud: on.clone(), allowed });
            }
            move_to(name, function.on, to);
            let failover: Vec<_> = function.placements_on(to).skip(1).collect();
            (function.on, function.failover) = (to, Vec::leak(failover));
        }
        let mut nodes: Vec<_> = self.nodes.iter().map(|node| NodeDef { ..*node }).collect();
        for (name, on) in &placement.fan_ins {
            let to = cloud(on)?;
            // The rows of waits stay in the home table of the run.
            let found =
                nodes.iter_mut().find(|node| node.name == name).and_then(|node| match &mut node.kind {
                    NodeKind::Join { home, wait: None, .. } => Some(home),
                    _ => None,
                });
            let home = found.ok_or_else(|| unknown("fan-in", name))?;
            move_to(name, *home, to);
            *home = to;
        }
        for (name, &memory_mb) in &placement.memory {
            let found = functions.iter_mut().find(|function| function.name == name);
            let function = found.ok_or_else(|| unknown("function", name))?;
            if function.memory_mb != memory_mb {
                is_moved = true;
                moved.update(format!("{name} has {memory_mb} MB;"));
            }
            (function.memory_mb, function.declares_memory) = (memory_mb, true);
            if let Some(why) = function.placements().find_map(|cloud| self.refusal(function, cloud)) {
                return Err(Misplaced::Memory { function: name.clone(), memory_mb, why });
            }
        }

        let state = if placement.state.is_placed() { self.state } else { placement.state };
        if !state.is_placed() && self.move_state_home(&functions, &mut nodes)? {
            is_moved = true;
            moved.update("the state is at home;");
        }

        if !is_moved {
            // Every row stays where it is, so the runs of both definitions are the same.
            return Ok(if state == self.state {
                self
            } else {
                Box::leak(Box::new(Definition { state, ..*self }))
            });
        }
        keep_lines_in_place(&functions, &mut nodes);
        give_memory_to_lines(&mut functions, &nodes);
        let whole: [u8; 32] = moved.finalize().into();
        let (first, _) = whole.split_first_chunk().expect("a digest has more bytes than a hash");
        Ok(Box::leak(Box::new(Definition {
            hash: u64::from_be_bytes(*first),
            state,
            functions: Vec::leak(functions),
            nodes: Vec::leak(nodes),
            ..*self
        })))
    }

    /// Moves the rows of all fan-ins to the home cloud; those of calls follow [`Definition::store_of`]. Returns whether any
    /// row was on another cloud before.
    fn move_state_home(&self, functions: &[FunctionDef], nodes: &mut [NodeDef]) -> Result<bool, Misplaced> {
        let name_of = |cloud: CloudIndex| self.clouds[usize::from(cloud)].name.to_owned();
        let mut has_moved = false;

        for function in functions.iter().filter(|function| function.on != self.home) {
            if function.has_transaction {
                return Err(Misplaced::Transaction {
                    function: function.name.to_owned(),
                    cloud: name_of(function.on),
                    home: name_of(self.home),
                });
            }
            has_moved = true;
        }

        for node in nodes {
            if let NodeKind::Join { home, .. } = &mut node.kind {
                has_moved |= std::mem::replace(home, self.home) != self.home;
            }
        }
        Ok(has_moved)
    }

    /// Why a cloud cannot run a function: its provider does not offer the memory, vCPUs, GPU or time. `None`
    /// if it can.
    pub fn refusal(&self, function: &FunctionDef, cloud: CloudIndex) -> Option<String> {
        let Some(def) = self.clouds.get(usize::from(cloud)) else {
            return Some("the workflow has no such cloud".to_owned());
        };
        def.cloud.provider.row().refusal(&function.needs())
    }
}

/// Gives each function that begins a line the memory of the largest function in its lines.
fn give_memory_to_lines(functions: &mut [FunctionDef], nodes: &[NodeDef]) {
    let mut of_node = vec![0; nodes.len()];
    let mut of_function = vec![0; functions.len()];
    // A line only leads to later nodes.
    for (at, node) in nodes.iter().enumerate().rev() {
        let NodeKind::Call { function, .. } = node.kind else { continue };
        let function = usize::from(function);
        let after = node.line.iter().map(|next| of_node[usize::from(*next)]);
        of_node[at] = after.fold(functions[function].memory_mb, u32::max);
        of_function[function] = of_function[function].max(of_node[at]);
    }
    for (function, memory_mb) in functions.iter_mut().zip(of_function) {
        if let Some(line) = &mut function.line {
            line.memory_mb = memory_mb;
        }
    }
}

/// Splits each line between calls whose functions are no longer on the same clouds.
fn keep_lines_in_place(functions: &[FunctionDef], nodes: &mut [NodeDef]) {
    let clouds = |node: &NodeDef| match node.kind {
        NodeKind::Call { function, .. } => {
            Some(functions[usize::from(function)].placements().collect::<Vec<_>>())
        }
        NodeKind::Join { .. } => None,
    };
    for at in (0..nodes.len()).rev() {
        let node = &nodes[at];
        if node.line.is_empty() {
            continue;
        }
        let stays = |next: &NodeIndex| clouds(&nodes[usize::from(*next)]) == clouds(node);
        let line: Vec<_> = node.line.iter().copied().filter(stays).collect();
        // Something follows it, so it ends its branch only where its whole line does. That may have been split further down.
        let tail = node.next.iter().all(|next| line.contains(next) && nodes[usize::from(*next)].tail);
        if line.len() < node.line.len() {
            nodes[at].line = Vec::leak(line);
        }
        nodes[at].tail = tail;
    }
}

fn unknown(what: &'static str, name: &str) -> Misplaced {
    Misplaced::Unknown { what, name: name.to_owned() }
}
