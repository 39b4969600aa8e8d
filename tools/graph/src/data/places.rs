//! Where the protocol stores and sends the values of each node, if some causes apply.
//!
//! Each rule follows a module of the runtime, which its comment names. `tests/faults/residency.rs` holds the rules to the
//! bytes that embedded clouds see.

use std::{collections::BTreeSet, iter};

use jointlambda_runtime::{
    definition::{
        CloudIndex, Definition, FunctionDef, NodeKind, WaitKind,
        values::{NodeValues, ValueDef},
    },
    untyped::AnyWorkflow,
};

use super::{Cause, Settings};

type Clouds<'s> = BTreeSet<&'s str>;

/// Where the values of one workflow are.
#[derive(Default)]
pub(super) struct Found<'s> {
    /// The clouds of each value.
    pub(super) values: Vec<Clouds<'s>>,
    input: Clouds<'s>,
    output: Clouds<'s>,
    /// The clouds of the functions that can end a run.
    ends: Clouds<'s>,
}

/// `callers` are the workflows whose input or output is being followed into this one.
pub(super) fn of<'s>(
    workflow: AnyWorkflow,
    settings: &'s Settings,
    causes: &[Cause],
    callers: &[&str],
) -> Found<'s> {
    let (own, values) = (workflow.definition, &workflow.code().values);
    let definition = settings.placed.iter().copied().find(|placed| placed.name == own.name).unwrap_or(own);
    let mut places = Places {
        workflow,
        definition,
        nodes: values.nodes,
        settings,
        causes,
        callers,
        runs: vec![Clouds::new(); values.nodes.len()],
        held: vec![Clouds::new(); values.all.len()],
    };
    // The glue after a fan-in runs where other glue has run before it, also in a loop.
    loop {
        let runs: Vec<_> = places.all().map(|node| places.runners(node)).collect();
        if runs == places.runs {
            break;
        }
        places.runs = runs;
    }
    let ends = places.all().filter(|&node| values.nodes[node].may_end && values.nodes[node].inside.is_none());
    let ends = places.runs_of(ends);
    places.run(&ends);
    places.all().for_each(|node| places.node(node));
    let with_earlier_names = |(at, value): (usize, &ValueDef)| {
        let all = value.moved.iter().map(|&earlier| usize::from(earlier)).chain([at]);
        all.flat_map(|at| &places.held[at]).copied().collect()
    };
    let all: Vec<Clouds<'s>> = values.all.iter().enumerate().map(with_earlier_names).collect();
    let named = |name| values.all.iter().position(|value| value.name == name).map(|at| all[at].clone());
    let [input, output] = ["the input", "the output"].map(|name| named(name).unwrap_or_default());
    Found { values: all, input, output, ends }
}

struct Places<'s, 'c> {
    workflow: AnyWorkflow,
    definition: &'static Definition,
    nodes: &'static [NodeValues],
    settings: &'s Settings,
    causes: &'c [Cause],
    callers: &'c [&'c str],
    /// For each node: where the glue after it runs.
    runs: Vec<Clouds<'s>>,
    held: Vec<Clouds<'s>>,
}

impl<'s> Places<'s, '_> {
    /// The run row has the input, the first continuation and the result: `protocol/start.rs`, `protocol/end.rs`.
    fn run(&mut self, ends: &Clouds<'s>) {
        let values = &self.workflow.code().values;
        let mut row = [values.start.outcome, values.start.passed].concat();
        if self.has(Cause::Redrive) {
            row.extend(self.nodes.iter().flat_map(|node| [node.sent, node.kept].concat()));
            let fan_ins = self.all().filter(|&node| self.function(node).is_none());
            row.extend(fan_ins.flat_map(|node| self.nodes[node].outcome));
        }
        self.store(&[&row[..], values.output].concat(), &self.home());
        // The write that ends the run returns the row. A child reads it to notify its parent, and a branch of `at_most` to
        // start the next one.
        let mut readers = ends | &self.runs_of(self.all().filter(|&node| self.nodes[node].is_limited));
        readers.extend(self.all().flat_map(|node| self.child_at(node).ends));
        // Each call that may have to be undone reads it, also in a child.
        if self.all().any(|node| self.is_compensation(node)) {
            let has_children = self.workflow.child_nodes().next().is_some();
            readers.extend(if has_children { self.everywhere() } else { self.runs_of(self.all()) });
        }
        self.hold(&row, &readers);
        if self.has(Cause::RunRow) {
            self.hold(&[&row[..], values.output].concat(), &self.everywhere());
        }
        if self.has(Cause::Deltas) && self.settings.deltas {
            let passed = self.nodes.iter().chain([&values.start]).flat_map(|node| node.passed);
            self.hold(&Vec::from_iter(passed.copied()), &self.everywhere());
        }
        if let Some(cleanup) = self.workflow.cleanup().and(self.workflow.children().last())
            && self.has(Cause::Failure)
        {
            let compensations = self.all().filter(|&node| self.is_compensation(node));
            let given = compensations.flat_map(|node| self.nodes[node].sent).chain(values.output);
            self.hold(&Vec::from_iter(given.copied()), &self.in_child(cleanup).input);
        }
    }

    fn node(&mut self, node: usize) {
        let NodeValues { sent, outcome, made, passed, .. } = self.nodes[node];
        let def = &self.definition.nodes[node];
        let (carried, rows) = (self.carried(node), self.rows(node));
        self.hold(&[&carried[..], outcome, made, passed].concat(), &self.runs[node].clone());
        // A last call only arrives at its fan-in, and glue that only moves values needs no commit: `protocol/fan_in.rs`.
        let gathers = |next| self.function(usize::from(next)).is_some_and(|next| next.batch.is_some());
        let is_bare = def.pure && !def.next.iter().copied().any(gathers);
        if !def.tail && !is_bare || self.has(Cause::Plan) && !def.line.is_empty() {
            self.store(&[outcome, passed].concat(), &rows);
        }
        match def.kind {
            NodeKind::Call { .. } => self.call(node, &carried, &rows),
            NodeKind::Join { wait, first, .. } => {
                self.store(outcome, &rows);
                if wait.is_some() {
                    // The gate row has all that is needed to continue: `waits/mod.rs`.
                    self.store(&carried, &rows);
                }
                if first.is_some() && self.has(Cause::Timing) {
                    self.race(node);
                }
                if self.has(Cause::Size) {
                    self.large(node, &rows);
                }
            }
        }
        let child = self.child_at(node);
        self.hold(sent, &child.input);
        self.hold(outcome, &child.output);
        // A child sets the timer of the gate row, which a quorum reads for that.
        if !self.settings.quorum.is_empty() {
            self.hold(&carried, &child.ends);
        }
    }

    fn call(&mut self, node: usize, envelope: &[u16], rows: &Clouds<'s>) {
        let (definition, links) = (self.definition, &self.workflow.code().links);
        let (def, outcome) = (&definition.nodes[node], self.nodes[node].outcome);
        let same_function =
            |other| definition.function_index(&definition.nodes[other]) == definition.function_index(def);
        let gathers = self.function(node).is_some_and(|function| function.batch.is_some());
        if gathers || self.has(Cause::Size) {
            self.store(envelope, rows);
        }
        // A sender that looks for room in a batch reads its members: `extensions/batch/gather.rs`.
        if gathers && self.has(Cause::Timing) {
            let senders =
                self.all().filter(|&other| same_function(other)).flat_map(|other| self.senders(other));
            self.hold(envelope, &senders.collect());
        }
        // A line waits under the name of its first call: `extensions/retry/mod.rs`.
        let mut line = definition.line_of(def).into_iter().map(usize::from).chain([node]);
        if self.has(Cause::Retry)
            && line.any(|call| self.function(call).is_some_and(|of| of.retry.attempts > 1))
        {
            self.store(envelope, &self.home());
            self.store(outcome, rows);
        }
        // A call that returns its permit reads the next waiter: `extensions/limits/cells.rs`.
        let is_limited = |call: usize| {
            let function = definition.function_index(&definition.nodes[call]);
            links.limited.iter().any(|limited| Some(limited.function) == function)
        };
        if self.has(Cause::Limit) && is_limited(node) {
            self.store(envelope, &self.home());
            self.hold(envelope, &self.runs_of(self.all().filter(|&call| is_limited(call))));
        }
        // Only the function knows whether it writes a stream. Each writer reads what others wrote: `store/streams.rs`.
        if self.has(Cause::Stream) && !links.streams.is_empty() {
            self.store(outcome, &self.home());
            self.hold(outcome, &self.runs_of(self.all()));
        }
    }

    /// The branches of a race read its row, and the gate rows of each other: `extensions/race/losers.rs`, `waits/order.rs`.
    fn race(&mut self, race: usize) {
        let mut readers = self.runs_of(self.within(race).chain([race]));
        let mut read = self.nodes[race].outcome.to_vec();
        for wait in self.within(race).filter(|&node| self.wait(node).is_some()) {
            readers.extend(self.senders(wait));
            read.extend(self.carried(wait).iter().chain(self.nodes[wait].outcome));
        }
        self.hold(&read, &readers);
    }

    /// What a fan-out or a wait does with large variables and with many branches.
    fn large(&mut self, node: usize, rows: &Clouds<'s>) {
        let (own, first) = (&self.nodes[node], self.first_in(node));
        // They go to the cloud of most first calls, or without one to the home cloud: `store/payload.rs`.
        let calls = first.iter().filter(|&&call| self.function(call).is_some());
        let mut clouds: Clouds<'s> = calls.flat_map(|&call| self.rows(call)).collect();
        if first.is_empty()
            || first.iter().any(|&inner| self.function(inner).is_none())
            || self.may_be_over_at_once(node)
            || self.has(Cause::Redrive)
        {
            clouds.insert(self.name(self.definition.home));
        }
        self.store(&[own.sent, own.kept].concat(), &clouds);
        let mut branches = self.beginnings(node);
        if own.is_limited {
            self.store(&branches, rows);
        }
        branches.extend(self.carried(node).iter().chain(if own.has_branch_without_call {
            own.outcome
        } else {
            &[]
        }));

        let relays = self.relays(node);
        let is_at_home = !self.definition.state.is_placed() && !relays.is_empty();
        self.store(&branches, &if is_at_home { self.home() } else { relays.clone() });
        self.hold(&branches, &relays);
    }

    /// Where the glue after a node runs, given where all other glue does.
    fn runners(&self, node: usize) -> Clouds<'s> {
        let mut clouds = self.runs[node].clone();
        if let Some(function) = self.function(node) {
            clouds.extend(self.clouds_of(function));
            // A second execution reads the rows of the calls that the first one may have fused: `extensions/fusion.rs`.
            let is_fused = |&call: &usize| {
                self.function(call).is_some_and(|other| !self.seats(other).is_disjoint(&self.seats(function)))
            };
            if self.has(Cause::Failover) {
                clouds.extend(self.runs_of(self.before(node).filter(is_fused)));
            }
            return clouds;
        }
        // The branch that arrives last continues. In a race, a failure at any depth ends a branch.
        let may_fail = self.has(Cause::Failure) && self.definition.first_of(node.into()).is_some();
        let ends =
            |&inner: &usize| self.nodes[inner].may_end && self.nodes[inner].inside == Some(node.into());
        clouds.extend(self.runs_of(self.within(node).filter(|inner| may_fail || ends(inner))));
        if self.wait(node).is_some() {
            clouds.extend(self.home());
        }
        if self.may_be_over_at_once(node) {
            clouds.extend(self.senders(node));
        }
        clouds
    }

    /// Whether the process that opens a fan-out or a wait may also continue from it: `extensions/waits/mod.rs`.
    fn may_be_over_at_once(&self, node: usize) -> bool {
        let has_nothing_to_wait_for = self.wait(node).is_none() && self.within(node).next().is_none();
        has_nothing_to_wait_for
            || matches!(self.wait(node), Some(WaitKind::Write | WaitKind::Send))
            || self.has(Cause::EmptyList) && self.is_map(node)
            || self.has(Cause::Timing)
                && (self.wait(node).is_some() || self.nodes[node].has_branch_without_call)
    }

    /// Where a node is dispatched.
    fn senders(&self, node: usize) -> Clouds<'s> {
        let mut clouds = self.runs_of(self.before(node));
        if self.definition.first.contains(&node.into()) {
            clouds.extend(self.home());
        }
        for fan_in in self.around(node).filter(|&fan_in| self.first_in(fan_in).contains(&node)) {
            clouds.extend(self.runs[fan_in].iter().filter(|_| self.nodes[fan_in].is_limited));
            clouds.extend(self.relays(fan_in));
        }
        clouds
    }

    /// Where the parts of a wide fan-out are started: `extensions/relay.rs`.
    fn relays(&self, node: usize) -> Clouds<'s> {
        if !self.has(Cause::Size) || self.definition.first_of(node.into()).is_some() {
            return Clouds::new();
        }
        let (first, functions) = (self.first_in(node), self.definition.functions);
        if !first.iter().chain([&node]).any(|&node| self.is_map(node)) {
            return Clouds::new();
        }
        let of_waits = functions.iter().find(|of| of.on == self.definition.home).or(functions.first());
        let of_waits = of_waits.filter(|_| first.iter().any(|&node| self.wait(node).is_some()));
        let relays = first.iter().filter_map(|&node| self.function(node)).chain(of_waits);
        let mut clouds: Clouds<'s> = relays.flat_map(|function| self.clouds_of(function)).collect();
        // A plan may move that function away from the home cloud, and the first one then relays.
        if of_waits.is_some() && self.has(Cause::Plan) {
            clouds.extend(functions.iter().flat_map(|function| self.clouds_of(function)));
        }
        clouds
    }

    /// What the envelope or the gate row of a node has: its own values, and the frames of all fan-outs around it.
    fn carried(&self, node: usize) -> Vec<u16> {
        let mut values = self.nodes[node].sent.to_vec();
        for node in iter::once(node).chain(self.around(node)) {
            values.extend(self.nodes[node].kept);
            // The branches that wait for their turn are in the frame: `store/payload/successors.rs`.
            if self.nodes[node].is_limited {
                values.extend(self.beginnings(node));
            }
        }
        values
    }

    /// What the branches of a fan-out begin with.
    fn beginnings(&self, fan_in: usize) -> Vec<u16> {
        self.first_in(fan_in)
            .iter()
            .flat_map(|&node| [self.nodes[node].sent, self.nodes[node].kept].concat())
            .collect()
    }

    /// The nodes that start together with a fan-out. In a redriven run, a branch begins where it had stopped.
    fn first_in(&self, fan_in: usize) -> Vec<usize> {
        let is_first = |&node: &usize| {
            self.has(Cause::Redrive)
                || self.definition.first.contains(&node.into())
                || self.before(node).any(|before| self.around(before).all(|around| around != fan_in))
        };
        self.within(fan_in).filter(is_first).collect()
    }

    /// The report of the child that a node starts. It is empty for other nodes.
    fn child_at(&self, node: usize) -> Found<'s> {
        let mut children = self.workflow.child_nodes().zip(self.workflow.children());
        children
            .find(|(at, _)| usize::from(*at) == node)
            .map(|(_, child)| self.in_child(child))
            .unwrap_or_default()
    }

    /// A workflow may start itself. Its input then goes nowhere that the outer visit does not find.
    fn in_child(&self, child: AnyWorkflow) -> Found<'s> {
        let name = child.definition.name;
        if self.callers.contains(&name) {
            return Found::default();
        }
        of(child, self.settings, self.causes, &[self.callers, &[name]].concat())
    }

    /// Notes that values are in the memory of functions on these clouds.
    fn hold(&mut self, values: &[u16], clouds: &Clouds<'s>) {
        values.iter().for_each(|&value| self.held[usize::from(value)].extend(clouds));
    }

    /// Notes that values are in rows or objects of these clouds. A quorum has those of all clouds.
    fn store(&mut self, values: &[u16], clouds: &Clouds<'s>) {
        let Settings { quorum, uses_spare, .. } = self.settings;
        let stores = quorum.iter().take(if *uses_spare || self.has(Cause::Quorum) { 3 } else { 2 });
        let stores = stores.map(String::as_str).collect();
        self.hold(values, if quorum.is_empty() || clouds.is_empty() { clouds } else { &stores });
    }

    /// The clouds that may have the rows of a node.
    fn rows(&self, node: usize) -> Clouds<'s> {
        let choices = match self.function(node) {
            _ if !self.has(Cause::Plan) || self.wait(node).is_some() => &[],
            _ if !self.definition.state.is_placed() => &[],
            Some(function) => function.choices,
            None => return self.everywhere(),
        };
        let own = self.definition.home_of(&self.definition.nodes[node]);
        choices.iter().chain([&own]).map(|&cloud| self.name(cloud)).collect()
    }

    /// The clouds on which a function may be placed.
    fn seats(&self, function: &FunctionDef) -> Clouds<'s> {
        let choices = function.choices.iter().filter(|_| self.has(Cause::Plan));
        choices.chain([&function.on]).map(|&cloud| self.name(cloud)).collect()
    }

    /// The clouds on which a function may run.
    fn clouds_of(&self, function: &FunctionDef) -> Clouds<'s> {
        let failover = function.failover.iter().filter(|_| self.has(Cause::Failover));
        failover.map(|&cloud| self.name(cloud)).chain(self.seats(function)).collect()
    }

    fn runs_of(&self, nodes: impl Iterator<Item = usize>) -> Clouds<'s> {
        nodes.flat_map(|node| &self.runs[node]).copied().collect()
    }

    fn home(&self) -> Clouds<'s> {
        [self.name(self.definition.home)].into()
    }

    fn everywhere(&self) -> Clouds<'s> {
        (0..self.definition.clouds.len()).map(|cloud| self.name(cloud.into())).collect()
    }

    fn name(&self, cloud: CloudIndex) -> &'s str {
        self.settings.name_of(self.definition.clouds[usize::from(cloud)].name)
    }

    fn has(&self, cause: Cause) -> bool {
        self.causes.contains(&cause)
    }

    fn all(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    /// The nodes that a node can follow.
    fn before(&self, node: usize) -> impl Iterator<Item = usize> {
        self.all().filter(move |&before| self.definition.nodes[before].next.contains(&node.into()))
    }

    /// The fan-ins of the branches around a node, innermost first.
    fn around(&self, node: usize) -> impl Iterator<Item = usize> {
        let inside = |&node: &usize| self.nodes[node].inside.map(usize::from);
        iter::successors(inside(&node), inside)
    }

    /// The nodes in the branches of a fan-in, at any depth.
    fn within(&self, fan_in: usize) -> impl Iterator<Item = usize> {
        self.all().filter(move |&node| self.around(node).any(|around| around == fan_in))
    }

    fn function(&self, node: usize) -> Option<&'static FunctionDef> {
        self.definition.function_of(&self.definition.nodes[node])
    }

    fn wait(&self, node: usize) -> Option<WaitKind> {
        self.definition.wait_of(node.into())
    }

    fn is_map(&self, node: usize) -> bool {
        matches!(self.definition.nodes[node].kind, NodeKind::Join { branches: None, wait: None, .. })
    }

    fn is_compensation(&self, node: usize) -> bool {
        self.wait(node) == Some(WaitKind::Write)
            && self.definition.nodes[node].name.contains("add_compensation")
    }
}
