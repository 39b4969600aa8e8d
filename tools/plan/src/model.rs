//! The time and cost of a run as a search problem: the factors of a workflow's flow.
//!
//! It follows the protocol (`docs/internals/protocol.md`). A long function reads its row while the user's code runs, commits
//! its continuation, and invokes what follows. At its end, a branch arrives at the row of its fan-in, and the
//! last branch continues from there.
//!
//! A call depends on one place, and the way from one call to the next on two. So a run is a sum of factors with one or two
//! variables each, and a maximum where unlike branches meet.
//!
//! - Consecutive calls of `pure` functions have one invocation and one row. A plan that puts them on different clouds pays for
//!   both, and for the way between the clouds.
//! - A process has the memory of the largest function that it runs. The plan compares each call only with the next one, but a
//!   real process compares all calls that it may run. So the plan takes three calls with 512, 1,024 and 2,048 MB to share a
//!   process, although the third gets its own. A call takes the time of its own size, also in a larger process.
//! - `fusion = false` counts only if the command names the settings, with `--apply` or `--target`.
//! - `first_ok` over a list waits for the fastest branches if the workflow has their number as a literal, as in `first_ok(1, …)`.
//!   Otherwise the plan takes it to wait for all.

mod hops;

use std::collections::BTreeMap;

use hops::Hop;
use jointlambda_runtime::definition::{CloudIndex, Definition, FunctionDef, NodeDef, NodeIndex};

use crate::{
    billing::{Execution, InLine},
    flow::{Flow, Fork, From, Region, To},
    inputs::Inputs,
    place::{Place, Seat},
    problem::{Factor, Point, Problem, Term, Variable},
    steps::{self, Batch, Row, longest, start_late},
};

/// A seat, and the places where it may be.
#[derive(Clone, Debug)]
pub(crate) struct Choices {
    pub(crate) seat: Seat,
    pub(crate) places: Vec<Place>,
    /// The index of the present place.
    pub(crate) present: usize,
}

/// A workflow as a search problem, and the seats that its variables stand for.
#[derive(Debug)]
pub(crate) struct Model {
    pub(crate) problem: Problem,
    pub(crate) choices: Vec<Choices>,
}

impl Model {
    /// Builds the model. `allowed` has the clouds of each function: at least one.
    pub(crate) fn of(definition: &Definition, inputs: &Inputs, allowed: &[Vec<CloudIndex>]) -> Self {
        let flow = Flow::of(definition, inputs);
        let functions = definition.functions.iter().enumerate().zip(allowed);
        let mut choices: Vec<_> = functions
            .map(|((index, function), clouds)| {
                let resized = inputs.resized.keys().filter(|(of, place)| {
                    usize::from(*of) == index
                        && clouds.contains(&place.cloud)
                        && place.refusal(definition, function).is_none()
                });
                let mut choices = Choices::of(Seat::Function(index.into()), clouds, function.on);
                choices.places.extend(resized.map(|(_, place)| *place));
                choices
            })
            .collect();
        for (index, fork) in flow.forks.iter().enumerate() {
            let node = &definition.nodes[usize::from(fork.node)];
            let (home, is_wait) = (definition.home_of(node), definition.wait_of(fork.node).is_some());
            let mut clouds = vec![home];
            if !is_wait && definition.state.is_placed() {
                clouds.extend(ends_on(definition, &flow, index, allowed));
                clouds.sort_unstable();
                clouds.dedup();
            }
            choices.push(Choices::of(Seat::FanIn(fork.node), &clouds, home));
        }
        let mut builder = Builder { definition, inputs, flow: &flow, choices: &choices, terms: Vec::new() };
        let term = builder.run();
        let options = choices.iter().map(|choices| choices.places.len()).collect();
        Model { problem: Problem { options, term }, choices }
    }

    /// The option of each variable in the present placement.
    pub(crate) fn present(&self) -> Vec<usize> {
        self.choices.iter().map(|choices| choices.present).collect()
    }
}

impl Choices {
    fn of(seat: Seat, clouds: &[CloudIndex], on: CloudIndex) -> Self {
        let present = clouds.iter().position(|cloud| *cloud == on).unwrap_or(0);
        Choices { seat, places: clouds.iter().copied().map(Place::from).collect(), present }
    }
}

/// The clouds where the last call of a branch may be.
fn ends_on(
    definition: &Definition,
    flow: &Flow,
    fork: usize,
    allowed: &[Vec<CloudIndex>],
) -> Vec<CloudIndex> {
    let branches = flow.forks[fork].branches.iter();
    let ends = branches.flat_map(|(region, ends)| flow.ends_of(*region, ends)).map(|(from, _)| match from {
        Some(From::Call(node)) => {
            let node = definition.nodes.get(usize::from(node));
            let function = node.and_then(|node| definition.function_index(node));
            function.map_or(Vec::new(), |function| allowed[usize::from(function)].clone())
        }
        Some(From::Fork(inner)) => ends_on(definition, flow, inner, allowed),
        _ => Vec::new(),
    });
    ends.flatten().collect()
}

struct Builder<'d> {
    definition: &'d Definition,
    inputs: &'d Inputs,
    flow: &'d Flow,
    choices: &'d [Choices],
    /// The factors of each region.
    terms: Vec<Vec<Term>>,
}

/// How often something happens: as a factor for time, and as a factor for cost.
#[derive(Clone, Copy)]
struct Weights {
    time: f64,
    money: f64,
}

impl<'d> Builder<'d> {
    fn run(&mut self) -> Term {
        let flow = self.flow;
        self.terms.resize_with(flow.regions.len(), Vec::new);
        let client = steps::Caller { inputs: self.inputs, on: None, function: None };
        let (start_ms, start_usd) = client.starts(usize::from(self.definition.home));
        self.terms[0].push(constant(Point::of(start_ms, start_usd)));
        for (index, region) in flow.regions.iter().enumerate() {
            self.terms[index].push(constant(Point::of(region.waits_ms, 0.0)));
            for (node, weight) in &region.calls {
                self.call(index, *node, *weight);
            }
            let mixed = self.mixed(index);
            for way in &region.ways {
                let weights = Weights { time: way.end.weight, money: way.end.weight * region.copies };
                let is_start = || flow.is_start(index, way.end.from);
                let (region, weights) = match mixed.filter(|_| is_start()) {
                    Some((outside, branches)) => {
                        (outside, Weights { time: weights.time / branches, ..weights })
                    }
                    None => (index, weights),
                };
                self.hop(way.end.from, Hop { region, to: way.to, weights });
            }
        }
        for (index, fork) in flow.forks.iter().enumerate() {
            for (region, ends) in &fork.branches {
                for end in ends {
                    let weights =
                        Weights { time: end.weight, money: end.weight * flow.regions[*region].copies };
                    self.hop(end.from, Hop { region: *region, to: To::Gate(index), weights });
                }
            }
        }
        self.region(0)
    }

    /// Handles a branch that is one of several different ones, and that several places lead to. Returns the
    /// region around the fork, and the number of branches. The steps into such a branch count with their
    /// average, not as part of the slowest branch. Otherwise each branch would depend on all these places.
    fn mixed(&self, region: usize) -> Option<(usize, f64)> {
        let starts = self.flow.regions[region].starts.iter();
        let starts = starts.flat_map(|start| self.flow.resolved(*start)).count();
        let has = |fork: &&Fork| fork.branches.iter().any(|(branch, _)| *branch == region);
        let fork = self.flow.forks.iter().find(has)?;
        let branches = fork.branches.len();
        (starts > 1 && branches > 1).then_some((fork.outside, branches as f64))
    }

    fn region(&mut self, region: usize) -> Term {
        let mut terms = std::mem::take(&mut self.terms[region]);
        let flow = self.flow;
        for fork in &flow.regions[region].forks {
            let fork = &flow.forks[*fork];
            let branches = fork.branches.iter().map(|(branch, _)| self.region(*branch)).collect();
            terms.push(match (fork.is_race, fork.branches.len()) {
                // Equal branches take as long as one of them. Add its parts one by one, because each part
                // depends on fewer variables than the whole branch.
                (_, 1) => Term::Sequence(branches),
                (true, _) => Term::First(branches),
                (false, _) => Term::All(branches),
            });
        }
        Term::Sequence(terms)
    }

    /// Adds the time and cost of a call itself, without the steps around it.
    fn call(&mut self, region: usize, node: NodeIndex, weight: f64) {
        let (Some((variable, function)), Some(def)) = (self.function(node), self.node(node)) else { return };
        let (flow, inputs) = (self.flow, self.inputs);
        let Region { copies, first, .. } = flow.regions[region];
        let (calls, together) = (flow.regions[region].calls.len(), self.together(node));
        let batch = Batch::of(function, &inputs.nodes[usize::from(node)]);
        let gathers_ms = batch.map_or(0.0, Batch::gathers_ms);
        let line = if function.gpu_gb > 0 { self.in_line(region, node) } else { InLine::ALONE };
        // The outcome of a last call is an arrival. Within a line there is no row; where the line ends, a step adds it.
        let row = (!def.tail && def.line.is_empty()).then(|| self.row_of(node, function));
        self.add(region, &[variable], |places| {
            let (place, at) = (places[0], usize::from(places[0].cloud));
            let (cloud, took) = (&inputs.clouds[at], inputs.took(variable.0.into(), place));
            let (commits_ms, commits) = row.as_ref().map_or((0.0, 0.0), |row| row.at(place));
            let looks = row.as_ref().map_or(0.0, |row| row.read_at(place) * took.reading(function));
            let mean_ms = took.mean_ms.usable();
            let last = start_late(copies / together, took.deviation_ms, cloud.latency_from[at].invoke_ms);
            // The slowest of many calls takes longer than an average one. If a branch has several calls, they
            // are not all slow.
            let slower_ms = match first {
                Some((first, of)) => took.nth_ms(first, of),
                None => took.slowest_ms(last * together),
            };
            let slower_ms = slower_ms / (calls as f64).sqrt();
            // Calls that one event brings share a process, which ends with the slowest of them.
            let took = took.longer_by(took.slowest_ms(together));
            let execution = Execution { function: place.resize(function), took, batch, line };
            let usd = execution.usd(cloud, cloud.latency_from[at]) / together + commits + looks;
            ((mean_ms + slower_ms + gathers_ms + commits_ms) * weight, usd * weight * copies)
        });
    }

    /// The part of a call in its line, if it is in one.
    fn in_line(&self, region: usize, node: NodeIndex) -> InLine {
        let Region { calls, ways, .. } = &self.flow.regions[region];
        let weight_of =
            |node| calls.iter().find(|(call, _)| *call == node).map_or(0.0, |(_, weight)| *weight);

        // The steps that stay in a line, each with its two calls and its weight.
        let steps = ways.iter().filter_map(|way| match (way.end.from, way.to) {
            (From::Call(from), To::Call(to)) if self.node(from)?.line.contains(&to) => {
                Some((from, to, way.end.weight))
            }
            _ => None,
        });
        let mut steps: Vec<_> = steps.filter(|(_, _, weight)| *weight > 0.0).collect();
        steps.sort_by_key(|(from, ..)| *from);

        // A line only leads to later nodes, so one pass finds how likely each of them is.
        let mut reached = BTreeMap::from([(node, 1.0)]);
        let mut rest_ms = 0.0;
        for &(from, to, weight) in &steps {
            let (Some(before), Some((variable, function))) = (reached.get(&from), self.function(to)) else {
                continue;
            };
            let share = before * weight / weight_of(from).max(weight);
            rest_ms += share * self.inputs.took(variable.0.into(), function.on.into()).mean_ms.usable();
            *reached.entry(to).or_default() += share;
        }

        let following: f64 = steps.iter().filter(|(_, to, _)| *to == node).map(|(.., weight)| weight).sum();
        InLine { first: 1.0 - following / weight_of(node).max(following).max(f64::MIN_POSITIVE), rest_ms }
    }

    /// The row of a call.
    fn row_of(&self, node: NodeIndex, function: &'static FunctionDef) -> Row<'d> {
        let (inputs, input) = (self.inputs, &self.inputs.nodes[usize::from(node)]);
        let next = self.node(node).map_or(&[][..], |def| def.next).iter();
        // Values that no envelope takes are not in the row either.
        let is_apart = next.filter_map(|&next| Some((next, self.function(next)?.1))).any(|(next, called)| {
            let calls = self.copies_of(next) / self.copies_of(node).max(f64::MIN_POSITIVE);
            input.bytes.usable() / calls.max(1.0) > longest(inputs, called, usize::from(called.on))
        });
        Row { definition: self.definition, inputs, function, sizes: input.sizes(), is_apart }
    }

    /// Adds a factor. `of` gets the places of the variables, and returns milliseconds and US dollars.
    fn add(&mut self, region: usize, scope: &[Variable], of: impl Fn(&[Place]) -> (f64, f64)) {
        // A function that calls itself occurs twice, but has one place.
        let choices = self.choices;
        let mut own = scope.to_vec();
        own.sort_unstable();
        own.dedup();
        let places = |variable: &Variable| &choices[variable.0].places;
        let rows: usize = own.iter().map(|variable| places(variable).len()).product();
        let points = (0..rows).map(|row| {
            let mut rest = row;
            let mut options = vec![0; own.len()];
            for (option, variable) in options.iter_mut().zip(&own).rev() {
                let count = places(variable).len();
                (*option, rest) = (rest % count, rest / count);
            }
            let at = |variable: &Variable| {
                let position = own.iter().position(|one| one == variable).unwrap_or(0);
                places(variable)[options[position]]
            };
            let (time_ms, usd) = of(&scope.iter().map(at).collect::<Vec<_>>());
            Point::of(time_ms, usd)
        });
        let points = points.collect();
        self.terms[region].push(Term::Factor(Factor { scope: own, points }));
    }

    /// The row where the branches of a fork arrive.
    fn gate(&self, fork: usize) -> Variable {
        Variable(self.definition.functions.len() + fork)
    }

    fn node(&self, node: NodeIndex) -> Option<&'static NodeDef> {
        self.definition.nodes.get(usize::from(node))
    }

    fn function(&self, node: NodeIndex) -> Option<(Variable, &'static FunctionDef)> {
        let index = usize::from(self.definition.function_index(self.node(node)?)?);
        Some((Variable(index), self.definition.functions.get(index)?))
    }

    fn region_of(&self, node: NodeIndex) -> Option<usize> {
        self.flow.region_of(node)
    }

    fn together(&self, node: NodeIndex) -> f64 {
        self.flow.together(self.definition, node)
    }

    /// How many copies there are of the branch that a call is in.
    fn copies_of(&self, node: NodeIndex) -> f64 {
        self.region_of(node).map_or(1.0, |region| self.flow.regions[region].copies)
    }
}

fn constant(at: Point) -> Term {
    Term::Factor(Factor { scope: Vec::new(), points: vec![at] })
}
