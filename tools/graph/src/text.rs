//! Draws a workflow as a text tree in the order of the source, with placements in a column on the right.

use super::{
    ONE_INSTANCE, THEN_TRY, TRY, begins_with, bounded, has_try, join_title, jump, map_title, needs, one_line,
    placement, signature, stretches,
};
use jointlambda_runtime::definition::{Definition, NodeIndex, Outline};
use jointlambda_text::{left, widest};

/// Longer source texts are truncated.
const MAX_LABEL: usize = 60;

/// Draws a workflow.
pub(super) fn render(definition: &Definition) -> String {
    let mut tree = Tree { definition, lines: Vec::new() };
    tree.sequence("", definition.outline);
    let width = tree.lines.iter().filter(|line| !line.note.is_empty()).map(|line| line.width()).max();
    let width = width.unwrap_or(0);
    let mut text = signature(definition);
    text.push('\n');
    for line in &tree.lines {
        text.push_str(&line.text);
        if !line.note.is_empty() {
            text.push_str(&" ".repeat(width - line.width() + 2));
            text.push_str(&line.note);
        }
        text.push('\n');
    }
    text.push('\n');
    let longest = widest(definition.clouds.iter().map(|cloud| cloud.name));
    for cloud in definition.clouds {
        let (provider, region) = (cloud.cloud.provider.name(), cloud.cloud.region);
        text.push_str(&format!("{}  {provider} {region}\n", left(cloud.name, longest)));
    }
    if has_try(definition.outline) {
        text.push_str(&format!("{:longest$}  {TRY}\n", "?"));
    }
    text
}

struct Line {
    text: String,
    note: String,
}

impl Line {
    fn width(&self) -> usize {
        jointlambda_text::width(&self.text)
    }
}

struct Tree<'d> {
    definition: &'d Definition,
    lines: Vec<Line>,
}

impl Tree<'_> {
    fn sequence(&mut self, indent: &str, outline: &[Outline]) {
        let stretches = stretches(self.definition, outline);
        let mut left = stretches.iter().map(Vec::len).sum::<usize>();
        for stretch in stretches {
            let process = stretch.first().and_then(|piece| begins_with(piece));
            for (at, piece) in stretch.iter().enumerate() {
                left -= 1;
                let begins = self.lines.len();
                self.piece(indent, left == 0, piece);
                if at > 0
                    && let (Some(first), Some(line)) = (process, self.lines.get_mut(begins))
                {
                    let first = self.definition.node(first).map_or("?", |node| node.name);
                    let comma = if line.note.is_empty() { "" } else { ", " };
                    line.note.push_str(&format!("{comma}with {first}"));
                }
            }
        }
    }

    fn piece(&mut self, indent: &str, is_last: bool, piece: &[(&Outline, bool)]) {
        let mark = |is_tried: bool| if is_tried { "?" } else { "" };
        if let [(part, is_tried)] = piece {
            return self.part(indent, is_last, part, mark(*is_tried));
        }
        let inside = self.line(indent, is_last, (ONE_INSTANCE, ""), String::new());
        for (at, (part, is_tried)) in piece.iter().enumerate() {
            self.part(&inside, at + 1 == piece.len(), part, mark(*is_tried));
        }
    }

    fn part(&mut self, indent: &str, is_last: bool, part: &Outline, tried: &str) {
        if let Some((call, within)) = bounded(self.definition, part) {
            let (name, note) = self.call(call);
            self.line(indent, is_last, (&format!("{name} {within}"), tried), note);
            return;
        }
        let then_try = if tried.is_empty() { "" } else { THEN_TRY };
        match part {
            Outline::Call { node } => {
                let (name, note) = self.call(*node);
                self.line(indent, is_last, (name, tried), note);
            }
            Outline::Wait { on, .. } => {
                self.line(indent, is_last, (&one_line(on), tried), "waits".to_owned());
            }
            Outline::Map { node, over, body } => {
                let title = map_title(self.definition, *node, over);
                let inside = self.line(indent, is_last, (&title, then_try), String::new());
                self.sequence(&inside, body);
            }
            Outline::Join { node, branches } => {
                let title = join_title(self.definition, *node);
                let inside = self.line(indent, is_last, (title, then_try), String::new());
                for (at, branch) in branches.iter().enumerate() {
                    let is_last = at + 1 == branches.len();
                    self.arm(&inside, is_last, &format!("branch {}", at + 1), branch);
                }
            }
            Outline::Choice { on, arms } => {
                let inside = self.line(indent, is_last, (&one_line(on), tried), String::new());
                for (at, (label, body)) in arms.iter().enumerate() {
                    self.arm(&inside, at + 1 == arms.len(), &one_line(label), body);
                }
            }
            Outline::Group { name, body } => {
                let inside = self.line(indent, is_last, (name, tried), "subroutine".to_owned());
                self.sequence(&inside, body);
            }
            Outline::Loop { head, body } => {
                let inside = self.line(indent, is_last, (&one_line(head), ""), String::new());
                self.sequence(&inside, body);
            }
            other => {
                if let Some(jump) = jump(other) {
                    self.line(indent, is_last, (&jump, ""), String::new());
                }
            }
        }
    }

    /// The name of the called function, and the notes on it.
    fn call(&self, node: NodeIndex) -> (&'static str, String) {
        let function = self.definition.node(node).and_then(|node| self.definition.function_of(node));
        match function {
            Some(function) => {
                (function.name, format!("{}  {}", placement(self.definition, function), needs(function)))
            }
            None => ("?", String::new()),
        }
    }

    fn arm(&mut self, indent: &str, is_last: bool, label: &str, body: &[Outline]) {
        let label = if body.is_empty() { format!("{label}: no call") } else { label.to_owned() };
        let inside = self.line(indent, is_last, (&label, ""), String::new());
        self.sequence(&inside, body);
    }

    /// Adds a line with a text and its mark. Returns the indentation for its contents.
    fn line(&mut self, indent: &str, is_last: bool, (text, mark): (&str, &str), note: String) -> String {
        let (branch, below) = if is_last { ("└─ ", "   ") } else { ("├─ ", "│  ") };
        let shown = match text.char_indices().nth(MAX_LABEL) {
            Some((end, _)) => format!("{}…", &text[..end]),
            None => text.to_owned(),
        };
        self.lines.push(Line { text: format!("{indent}{branch}{shown}{mark}"), note });
        format!("{indent}{below}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jointlambda_testkit::sample;

    #[test]
    fn a_tree_follows_the_source() {
        insta::assert_snapshot!(render(&sample::ALL));
    }

    #[test]
    fn a_workflow_without_calls_is_its_signature() {
        assert_eq!(render(&sample::NOTHING), "nothing()\n\nAWS  AWS eu-central-1\n");
    }
}
