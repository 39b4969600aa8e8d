//! A workflow as vertices, edges and nested groups, for Mermaid and Graphviz, which do the layout.

use super::{
    ONE_INSTANCE, ONE_PROCESS, bounded, fan_in_title, map_title, needs, one_line, placement, signature,
    stretches, way_past,
};
use jointlambda_runtime::definition::{CloudIndex, Definition, NodeIndex, Outline};

/// The whole graph. The first vertex is the start.
pub(super) struct Flow {
    pub(super) vertices: Vec<Vertex>,
    pub(super) edges: Vec<Edge>,
    pub(super) items: Vec<Item>,
}

pub(super) struct Vertex {
    pub(super) shape: Shape,
    pub(super) lines: Vec<String>,
    pub(super) cloud: Option<CloudIndex>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// The start or the end of a run.
    Terminal,
    Call,
    /// A wait for a time, or for answers from outside.
    Wait,
    /// The point where branches begin.
    Fork,
    /// The point where branches meet.
    Join,
    Choice,
    /// The head of a loop.
    Head,
}

pub(super) struct Edge {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) label: String,
    /// Whether the edge leads back to the head of a loop.
    pub(super) is_back: bool,
}

/// The contents of a group, in order.
pub(super) enum Item {
    Vertex(usize),
    Group { title: String, items: Vec<Item> },
}

impl Flow {
    pub(super) fn of(definition: &Definition) -> Self {
        let flow = Flow { vertices: Vec::new(), edges: Vec::new(), items: Vec::new() };
        let mut builder = Builder { definition, flow, end: 1, loops: Vec::new() };
        let start = builder.vertex(Shape::Terminal, vec![signature(definition)], None);
        let end = builder.vertex(Shape::Terminal, vec!["end".to_owned()], None);
        builder.end = end;
        let mut items = vec![Item::Vertex(start)];
        let open = builder.sequence(definition.outline, vec![Loose::from(start)], &mut items);
        builder.connect(&open, end);
        items.push(Item::Vertex(end));
        builder.flow.items = items;
        builder.flow
    }
}

/// An edge without an end yet.
#[derive(Clone)]
struct Loose {
    from: usize,
    label: String,
}

impl From<usize> for Loose {
    fn from(from: usize) -> Self {
        Loose { from, label: String::new() }
    }
}

struct Builder<'d> {
    definition: &'d Definition,
    flow: Flow,
    end: usize,
    /// The loops around the next part, outermost first.
    loops: Vec<Loop>,
}

/// Puts the items into a group if there is a title.
fn in_group(title: Option<&str>, items: Vec<Item>) -> Vec<Item> {
    match title {
        Some(title) => vec![Item::Group { title: title.to_owned(), items }],
        None => items,
    }
}

struct Loop {
    head: usize,
    /// The edges that leave the loop.
    after: Vec<Loose>,
}

impl Builder<'_> {
    fn vertex(&mut self, shape: Shape, lines: Vec<String>, cloud: Option<CloudIndex>) -> usize {
        self.flow.vertices.push(Vertex { shape, lines, cloud });
        self.flow.vertices.len() - 1
    }

    fn connect(&mut self, open: &[Loose], to: usize) {
        for Loose { from, label } in open {
            self.flow.edges.push(Edge { from: *from, to, label: label.clone(), is_back: false });
        }
    }

    /// Adds a vertex, and connects the open edges to it.
    fn next(&mut self, shape: Shape, lines: Vec<String>, open: &[Loose], items: &mut Vec<Item>) -> usize {
        let vertex = self.vertex(shape, lines, None);
        self.connect(open, vertex);
        items.push(Item::Vertex(vertex));
        vertex
    }

    /// Draws parts one after another. Returns the edges that are still open.
    fn sequence(&mut self, outline: &[Outline], mut open: Vec<Loose>, items: &mut Vec<Item>) -> Vec<Loose> {
        for stretch in stretches(self.definition, outline) {
            let (mut pieces, process) = (Vec::new(), (stretch.len() > 1).then_some(ONE_PROCESS));
            for piece in stretch {
                let (mut inside, instance) = (Vec::new(), (piece.len() > 1).then_some(ONE_INSTANCE));
                for (part, is_tried) in piece {
                    open = self.part(part, open, &mut inside);
                    if let (true, [last]) = (is_tried, &open[..]) {
                        self.flow.vertices[last.from].lines[0].push('?');
                    }
                }
                pieces.extend(in_group(instance, inside));
            }
            items.extend(in_group(process, pieces));
        }
        open
    }

    fn part(&mut self, part: &Outline, open: Vec<Loose>, items: &mut Vec<Item>) -> Vec<Loose> {
        if let Some((call, within)) = bounded(self.definition, part) {
            return self.call(call, Some(within), &open, items);
        }
        match part {
            Outline::Call { node } => self.call(*node, None, &open, items),
            Outline::Wait { on, .. } => {
                vec![self.next(Shape::Wait, vec![one_line(on)], &open, items).into()]
            }
            Outline::Map { node, over, body } => {
                let fork = self.next(Shape::Fork, vec!["fan-out".to_owned()], &open, items);
                let mut inside = Vec::new();
                let ends = self.branch(body, fork, String::new(), &mut inside);
                if !inside.is_empty() {
                    let title = map_title(self.definition, *node, over);
                    items.push(Item::Group { title, items: inside });
                }
                let title = fan_in_title(self.definition, *node);
                vec![self.next(Shape::Join, vec![title], &ends, items).into()]
            }
            Outline::Join { node, branches } => {
                let fork = self.next(Shape::Fork, vec!["fan-out".to_owned()], &open, items);
                let mut ends = Vec::new();
                for (at, branch) in branches.iter().enumerate() {
                    let mut inside = Vec::new();
                    ends.extend(self.branch(branch, fork, String::new(), &mut inside));
                    if !inside.is_empty() {
                        items.push(Item::Group { title: format!("branch {}", at + 1), items: inside });
                    }
                }
                let title = fan_in_title(self.definition, *node);
                vec![self.next(Shape::Join, vec![title], &ends, items).into()]
            }
            Outline::Choice { on, arms } => {
                let choice = self.next(Shape::Choice, vec![one_line(on)], &open, items);
                let mut ends = Vec::new();
                for (label, body) in *arms {
                    let label = one_line(label);
                    ends.extend(self.sequence(body, vec![Loose { from: choice, label }], items));
                }
                if let Some(label) = way_past(on, arms) {
                    ends.push(Loose { from: choice, label: label.to_owned() });
                }
                ends
            }
            Outline::Loop { head, body } => {
                let mut inside = Vec::new();
                let top = self.next(Shape::Head, vec![one_line(head)], &open, &mut inside);
                self.loops.push(Loop { head: top, after: Vec::new() });
                let ends = self.sequence(body, vec![top.into()], &mut inside);
                self.turn(ends, top);
                items.push(Item::Group { title: "loop".to_owned(), items: inside });
                let mut after = self.loops.pop().map(|left| left.after).unwrap_or_default();
                if *head != "loop" || after.is_empty() {
                    after.push(Loose { from: top, label: "done".to_owned() });
                }
                after
            }
            Outline::Group { name, body } => {
                let mut inside = Vec::new();
                let ends = self.until_return(body, open, &mut inside);
                items.push(Item::Group { title: (*name).to_owned(), items: inside });
                ends
            }
            Outline::Return => {
                self.connect(&open, self.end);
                Vec::new()
            }
            Outline::Break { loops } => {
                let at = self.loops.len().saturating_sub(usize::from(*loops));
                if let Some(left) = self.loops.get_mut(at) {
                    left.after.extend(open);
                }
                Vec::new()
            }
            Outline::Continue { loops } => {
                if let Some(turned) = self.loops.iter().rev().nth(usize::from(*loops)) {
                    self.turn(open, turned.head);
                }
                Vec::new()
            }
            Outline::Try => open,
        }
    }

    /// Connects edges back to the head of a loop.
    fn turn(&mut self, open: Vec<Loose>, head: usize) {
        let edges =
            open.into_iter().map(|Loose { from, label }| Edge { from, to: head, label, is_back: true });
        self.flow.edges.extend(edges);
    }

    /// Draws a branch of a fan-out. A `return` in it ends the branch, not the run.
    fn branch(&mut self, body: &[Outline], fork: usize, label: String, items: &mut Vec<Item>) -> Vec<Loose> {
        self.until_return(body, vec![Loose { from: fork, label }], items)
    }

    /// Draws parts that a `return` leaves. Returns the edges that are open at their end, and those that return.
    fn until_return(&mut self, body: &[Outline], open: Vec<Loose>, items: &mut Vec<Item>) -> Vec<Loose> {
        let edges = self.flow.edges.len();
        let mut ends = self.sequence(body, open, items);
        let end = self.end;
        let added = self.flow.edges.split_off(edges);
        for edge in added {
            if edge.to == end {
                ends.push(Loose { from: edge.from, label: edge.label });
            } else {
                self.flow.edges.push(edge);
            }
        }
        ends
    }

    /// Draws a call, with its time limit if it has one.
    fn call(
        &mut self,
        node: NodeIndex,
        within: Option<String>,
        open: &[Loose],
        items: &mut Vec<Item>,
    ) -> Vec<Loose> {
        let definition = self.definition;
        let function = definition.node(node).and_then(|node| definition.function_of(node));
        let lines = match function {
            Some(function) => {
                vec![function.name.to_owned(), placement(definition, function), needs(function)]
            }
            None => vec!["?".to_owned()],
        };
        let vertex = self.next(Shape::Call, lines.into_iter().chain(within).collect(), open, items);
        self.flow.vertices[vertex].cloud = function.map(|function| function.on);
        vec![vertex.into()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jointlambda_testkit::sample;

    #[test]
    fn every_vertex_is_drawn_once_and_reached() {
        let flow = Flow::of(&sample::ALL);
        let mut drawn = vec![0; flow.vertices.len()];
        fn visit(items: &[Item], drawn: &mut [u32]) {
            for item in items {
                match item {
                    Item::Vertex(vertex) => drawn[*vertex] += 1,
                    Item::Group { items, .. } => visit(items, drawn),
                }
            }
        }
        visit(&flow.items, &mut drawn);
        assert_eq!(drawn, vec![1; flow.vertices.len()]);
        for vertex in 1..flow.vertices.len() {
            assert!(flow.edges.iter().any(|edge| edge.to == vertex), "nothing leads to {vertex}");
        }
    }

    #[test]
    fn a_return_in_a_branch_ends_the_branch() {
        let flow = Flow::of(&sample::ALL);
        let named = |index: usize| flow.vertices[index].lines[0].as_str();
        let from_blurred: Vec<_> = flow
            .edges
            .iter()
            .filter(|edge| named(edge.from) == "if frame.is_blurred()")
            .map(|edge| named(edge.to))
            .collect();
        assert_eq!(from_blurred, ["recognise", "fan-in?"]);
        let to_end: Vec<_> =
            flow.edges.iter().filter(|edge| edge.to == 1).map(|edge| edge.label.as_str()).collect();
        assert_eq!(to_end, ["else", "Kind::Empty", "", "_"]);
    }

    #[test]
    fn a_workflow_without_calls_goes_from_its_start_to_its_end() {
        let flow = Flow::of(&sample::NOTHING);
        assert_eq!((flow.vertices.len(), flow.edges.len()), (2, 1));
    }
}
