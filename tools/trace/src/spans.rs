//! Turns an incarnation of a run into spans.

use std::collections::HashMap;

use jointlambda_runtime::{
    End, InstanceReport, InstanceState, Traced,
    backend::Timestamp,
    definition::{CloudIndex, Definition, NodeIndex},
    trace_id::{Part, SpanId, TraceId},
};

use crate::{
    span::{Kind, Link, Span, Status, Value},
    tree::{Branch, Tree},
};

/// The longest text of an error, in bytes.
const LONGEST_ERROR: usize = 1_024;
/// How many branches a fan-in links to, besides the last one that arrived.
const BRANCHES_LINKED: usize = 16;

/// Options for the content of spans.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// How trace ids are formed.
    pub ids: Ids,
    /// Whether the start of a run includes the run's key, which its client chose.
    pub with_key: bool,
    /// How much spans say about errors.
    pub errors: Errors,
}

impl Options {
    /// Sets how trace ids are formed.
    #[must_use]
    pub fn ids(self, ids: Ids) -> Self {
        Options { ids, ..self }
    }

    /// Includes the run's key in its start.
    #[must_use]
    pub fn with_key(self) -> Self {
        Options { with_key: true, ..self }
    }

    /// Sets how much spans say about errors.
    #[must_use]
    pub fn errors(self, errors: Errors) -> Self {
        Options { errors, ..self }
    }
}

/// How trace ids are formed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ids {
    /// From the digits of the incarnation.
    #[default]
    W3c,
    /// For older receivers of AWS X-Ray: the first 32 bits are the second in which the run started.
    XRay,
}

/// How much spans say about errors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Errors {
    /// Their text, up to 1 KB of it.
    #[default]
    Text,
    /// Only that there was an error: its text may contain a part of a value.
    Kind,
}

/// The spans of an incarnation that are decided. An open call has none yet.
///
/// Spans contain no values, credentials, or anything else that a function received or returned, except texts
/// of errors.
pub fn spans(definition: &Definition, run: &Traced, options: &Options) -> Vec<Span> {
    let (root, started_at) = run.parent.map_or((run.of, run.started_at), |parent| parent.root);
    let trace = match (run.caller, options.ids) {
        (Some(caller), _) => caller.trace,
        (None, Ids::W3c) => TraceId::of(&root),
        (None, Ids::XRay) => TraceId::for_x_ray(&root, started_at),
    };
    let writer = Writer { definition, run, options, trace, tree: Tree::of(definition, &run.instances) };
    let (mut spans, mut before) = (vec![writer.start()], Before::default());
    for (at, instance) in run.instances.iter().enumerate() {
        let Some(node) = writer.tree.node(&instance.node) else { continue };
        let branch = writer.tree.branch(node, &instance.path);
        let led = before.last(&writer.tree, branch);
        if definition.function_of(&definition.nodes[usize::from(node)]).is_some() {
            spans.extend(writer.call(instance, node, branch, led));
        } else if writer.tree.has_branches(node) {
            spans.push(writer.fan_out(instance, node, branch, led));
            let arrived = before.arrived(node, &instance.path);
            spans.extend(writer.fan_in(instance, node, branch, led, &arrived));
        } else {
            spans.extend(writer.wait(instance, node, branch, led));
        }
        before.note(branch, at);
    }
    spans.extend(writer.end(before.last.get(&Branch::WHOLE).copied()));
    spans
}

/// The last instance of each branch so far. A report lists instances in the order of the workflow, and a
/// fan-in after its branches.
#[derive(Default)]
struct Before<'t> {
    last: HashMap<Branch<'t>, usize>,
    branches: HashMap<(NodeIndex, &'t [u32]), Vec<Branch<'t>>>,
}

impl<'t> Before<'t> {
    /// The instance that led to the next one in this branch.
    fn last(&self, tree: &Tree<'t>, mut branch: Branch<'t>) -> Option<usize> {
        loop {
            match self.last.get(&branch) {
                Some(last) => return Some(*last),
                None => branch = tree.outer(branch)?,
            }
        }
    }

    /// The last instance of each branch of a fan-in.
    fn arrived(&self, fan_in: NodeIndex, path: &'t [u32]) -> Vec<usize> {
        let branches = self.branches.get(&(fan_in, path)).into_iter().flatten();
        branches.map(|branch| self.last[branch]).collect()
    }

    fn note(&mut self, branch: Branch<'t>, at: usize) {
        if let (None, Some(fan_in)) = (self.last.insert(branch, at), branch.fan_in) {
            self.branches.entry((fan_in, branch.path_of_fan_in())).or_default().push(branch);
        }
    }
}

struct Writer<'t> {
    definition: &'t Definition,
    run: &'t Traced,
    options: &'t Options,
    trace: TraceId,
    tree: Tree<'t>,
}

impl<'t> Writer<'t> {
    /// The start of the run, which is the parent of all other spans. It has no duration, because a parent
    /// must be exported before its children.
    fn start(&self) -> Span {
        let run = self.run;
        // If trace ids contain a time, the trace of the first run is unknown.
        let first = run.origin.filter(|_| self.options.ids == Ids::W3c);
        let links = first.map(|first| Link {
            trace: if run.parent.is_some() || run.caller.is_some() {
                self.trace
            } else {
                TraceId::of(&first)
            },
            span: SpanId::of_start(&first),
        });
        let starter = run.starter.map(|start| Link { trace: start.trace, span: start.span });
        let mut attributes = vec![
            ("jointlambda.workflow", Value::from(self.definition.name.to_owned())),
            ("jointlambda.redriven", run.origin.is_some().into()),
        ];
        if self.options.with_key {
            attributes.push(("jointlambda.run.key", run.key.clone().into()));
        }
        Span {
            parent: run.parent.map(|parent| parent.span).or(run.caller.map(|caller| caller.span)),
            from: run.started_at,
            until: run.started_at,
            links: links.into_iter().chain(starter).collect(),
            ..self.span(SpanId::of_start(&run.of), format!("run {}", self.definition.name), attributes)
        }
    }

    /// The whole run, once it has ended. `last` is the last step outside of branches.
    fn end(&self, last: Option<usize>) -> Option<Span> {
        let (at, end) = self.run.ended.as_ref()?;
        let error = |text: &str| Status::Error(text.to_owned());
        let (outcome, status, links) = match end {
            End::Returned => ("returned", Status::Unset, self.links(last)),
            End::Err => ("err", error("the workflow returned an `Err`"), self.links(last)),
            // Link only to the failed step: others may be decided later.
            End::Failed(failure) => {
                let links = self.link(&failure.at, &failure.path).into_iter().collect();
                ("failed", self.error(&failure.to_string()), links)
            }
            End::Moved => ("moved", Status::Unset, Vec::new()),
            _ => ("cancelled", Status::Unset, Vec::new()),
        };
        let id = SpanId::of(&self.run.of, Part::End, NodeIndex(0), &[]);
        let attributes = vec![("jointlambda.outcome", outcome.into())];
        Some(Span {
            from: self.run.started_at,
            until: (*at).max(self.run.started_at),
            links,
            status,
            ..self.span(id, format!("end {}", self.definition.name), attributes)
        })
    }

    /// The span of a decided call.
    fn call(
        &self,
        call: &InstanceReport,
        node: NodeIndex,
        branch: Branch<'t>,
        led: Option<usize>,
    ) -> Option<Span> {
        let until = decided_at(call)?.max(call.since);
        let function = self.definition.function_of(&self.definition.nodes[usize::from(node)])?;
        let mut attributes = self.place(node, &call.path);
        attributes.push(("faas.name", function.name.to_owned().into()));
        attributes.push(("faas.trigger", "other".into()));
        let from = match &call.state {
            InstanceState::Committed { took_ms, attempt, ran, .. } => {
                attributes.push(("jointlambda.attempt", (*attempt).into()));
                attributes.push(("jointlambda.executions", (*ran).into()));
                until.saturating_sub(*took_ms).max(call.since)
            }
            _ => call.since,
        };
        attributes.push(("jointlambda.queue_ms", (from - call.since).into()));
        let (cloud, outcome, status) = self.decided(call);
        attributes.push(("jointlambda.outcome", outcome.into()));
        if let Some(cloud) = cloud {
            attributes.push(("jointlambda.failover", (cloud != function.on).into()));
        }
        if let Some(first) = &call.part_of {
            attributes.push(("jointlambda.part_of", first.clone().into()));
        }
        if let Some(with) = &call.with {
            attributes.push(("jointlambda.with", with.clone().into()));
        }
        Some(Span {
            parent: Some(self.around(branch)),
            kind: Kind::Server,
            from,
            until,
            cloud,
            links: self.links(led),
            status,
            ..self.span(self.id(Part::Call, node, &call.path), function.name.to_owned(), attributes)
        })
    }

    /// The start of a fan-in's branches.
    fn fan_out(
        &self,
        fan_in: &InstanceReport,
        node: NodeIndex,
        branch: Branch<'t>,
        led: Option<usize>,
    ) -> Span {
        Span {
            parent: Some(self.around(branch)),
            from: fan_in.since,
            until: fan_in.since,
            links: self.links(led),
            ..self.span(
                self.id(Part::FanOut, node, &fan_in.path),
                format!("fan_out {}", fan_in.node),
                self.place(node, &fan_in.path),
            )
        }
    }

    /// A decided fan-in, from its first arrival on. `arrived` has the last instances of its branches.
    fn fan_in(
        &self,
        fan_in: &InstanceReport,
        node: NodeIndex,
        branch: Branch<'t>,
        led: Option<usize>,
        arrived: &[usize],
    ) -> Option<Span> {
        let until = decided_at(fan_in)?.max(fan_in.since);
        let span = self.joined(fan_in, node, branch, until, format!("fan_in {}", fan_in.node));
        // If the fan-in does not wait for all branches, the rows do not say which ones counted.
        let waits_for_all =
            self.definition.first_of(node).is_none() && self.definition.wait_of(node).is_none();
        if !waits_for_all || !matches!(fan_in.state, InstanceState::Committed { .. }) {
            return Some(Span { links: self.links(led), ..span });
        }
        let arrival = |&last: &usize| Some((decided_at(&self.run.instances[last])?, last));
        let arrivals: Vec<_> = arrived.iter().filter_map(arrival).collect();
        let first = arrivals.iter().map(|(at, _)| *at).min();
        let last = arrivals.iter().max_by_key(|(at, _)| *at).map(|(_, last)| *last);
        let others = arrivals.iter().map(|(_, one)| *one).filter(|one| Some(*one) != last);
        // If no branch has a call, the fan-in follows the instance that started them.
        let linked = last.or(led).into_iter().chain(others.take(BRANCHES_LINKED));
        Some(Span {
            from: first.unwrap_or(fan_in.since).clamp(fan_in.since, until),
            links: linked.flat_map(|one| self.links(Some(one))).collect(),
            ..span
        })
    }

    /// The span of a wait that is over.
    fn wait(
        &self,
        wait: &InstanceReport,
        node: NodeIndex,
        branch: Branch<'t>,
        led: Option<usize>,
    ) -> Option<Span> {
        let until = decided_at(wait)?.max(wait.since);
        Some(Span { links: self.links(led), ..self.joined(wait, node, branch, until, wait.node.clone()) })
    }

    fn joined(
        &self,
        fan_in: &InstanceReport,
        node: NodeIndex,
        branch: Branch<'t>,
        until: Timestamp,
        name: String,
    ) -> Span {
        let (cloud, outcome, status) = self.decided(fan_in);
        let mut attributes = self.place(node, &fan_in.path);
        attributes.push(("jointlambda.outcome", outcome.into()));
        Span {
            parent: Some(self.around(branch)),
            from: fan_in.since,
            until,
            cloud,
            status,
            ..self.span(self.id(Part::FanIn, node, &fan_in.path), name, attributes)
        }
    }

    /// A child of the run's start, without times.
    fn span(&self, id: SpanId, name: String, mut attributes: Vec<(&'static str, Value)>) -> Span {
        attributes.insert(0, ("jointlambda.run.id", self.run.run.to_string().into()));
        Span {
            trace: self.trace,
            id,
            parent: Some(SpanId::of_start(&self.run.of)),
            name,
            kind: Kind::Internal,
            from: 0,
            until: 0,
            cloud: None,
            attributes,
            links: Vec::new(),
            status: Status::Unset,
        }
    }

    fn id(&self, part: Part, node: NodeIndex, path: &[u32]) -> SpanId {
        SpanId::of(&self.run.of, part, node, path)
    }

    /// The parent of the spans in a branch: its fan-out.
    fn around(&self, branch: Branch<'t>) -> SpanId {
        match branch.fan_in {
            Some(fan_in) => self.id(Part::FanOut, fan_in, branch.path_of_fan_in()),
            None => SpanId::of_start(&self.run.of),
        }
    }

    /// The attributes of a node, with its place in the source.
    fn place(&self, node: NodeIndex, path: &[u32]) -> Vec<(&'static str, Value)> {
        let def = &self.definition.nodes[usize::from(node)];
        let mut place = vec![
            ("jointlambda.node", Value::from(def.name.to_owned())),
            ("code.function.name", self.definition.name.to_owned().into()),
            ("code.file.path", self.definition.source_file.to_owned().into()),
            ("code.line.number", def.source_line.into()),
        ];
        if !path.is_empty() {
            let path: Vec<_> = path.iter().map(ToString::to_string).collect();
            place.push(("jointlambda.path", path.join(".").into()));
        }
        place
    }

    /// The link to an instance.
    fn links(&self, from: Option<usize>) -> Vec<Link> {
        let from = from.map(|from| &self.run.instances[from]);
        from.and_then(|one| self.link(&one.node, &one.path)).into_iter().collect()
    }

    /// The link to the instance of a node.
    fn link(&self, node: &str, path: &[u32]) -> Option<Link> {
        let node = self.tree.node(node)?;
        let is_call = self.definition.function_of(&self.definition.nodes[usize::from(node)]).is_some();
        let part = if is_call { Part::Call } else { Part::FanIn };
        Some(Link { trace: self.trace, span: self.id(part, node, path) })
    }

    /// The cloud that decided an instance, the outcome, and the status.
    fn decided(&self, instance: &InstanceReport) -> (Option<CloudIndex>, &'static str, Status) {
        let cloud = |name: &str| {
            let cloud = self.definition.clouds.iter().position(|cloud| cloud.name == name);
            cloud.map(CloudIndex::from)
        };
        match &instance.state {
            InstanceState::Committed { on, is_err: true, .. } => {
                (cloud(on), "err", Status::Error("it failed, or returned an `Err`".to_owned()))
            }
            InstanceState::Committed { on, .. } => (cloud(on), "committed", Status::Unset),
            InstanceState::Failed { on, failure, .. } => (cloud(on), "failed", self.error(&failure.cause)),
            _ => (None, "cancelled", Status::Unset),
        }
    }

    fn error(&self, text: &str) -> Status {
        Status::Error(match self.options.errors {
            Errors::Kind => "it failed".to_owned(),
            Errors::Text => text[..text.floor_char_boundary(LONGEST_ERROR)].to_owned(),
        })
    }
}

/// When an instance was decided.
fn decided_at(instance: &InstanceReport) -> Option<Timestamp> {
    match instance.state {
        InstanceState::Committed { at, .. }
        | InstanceState::Failed { at, .. }
        | InstanceState::Cancelled { at } => Some(at),
        _ => None,
    }
}
