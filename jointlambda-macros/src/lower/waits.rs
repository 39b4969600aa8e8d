//! Finds how long a run waits, as far as literals tell. The default deadline follows from that.
//!
//! Nothing here is part of the hash.

use jointlambda_providers::span;
use quote::ToTokens as _;
use syn::{Expr, ExprLit, Lit, RangeLimits};

use super::{Lowered, NodeId, NodeKind, Outline, constructs::TAKING, unwrapped};
use crate::model::Workflow;

/// What the source says about the time of a node. A duration is `None` if it is no literal.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Length {
    Sleep(Option<u64>),
    /// A signal or a message without a time limit.
    Outside,
    /// A signal, a message or a call with `within`.
    Within(Option<u64>),
    /// A child that is awaited.
    Child,
    /// The same with `within`.
    ChildWithin(Option<u64>),
    /// A fan-out with `at_most`, whose branches follow each other.
    InTurns,
    /// A `select!` that ends at the latest when this arm has slept for so long.
    Select {
        sleep_ms: u64,
        arm: usize,
    },
}

/// The waits of a part of the workflow. The runtime's type of this name explains the variants.
#[derive(Debug)]
pub(crate) enum Waits {
    Time(u64),
    UnknownTime,
    Outside,
    Child(NodeId),
    Sequence(Vec<Waits>),
    Longest(Vec<Waits>),
    Repeated(Option<u64>, Box<Waits>),
    Limited(u64, Box<Waits>),
}

impl Length {
    /// The length of a wait for signals.
    pub(super) fn of_signals(awaited: &Expr) -> Self {
        match unwrapped(awaited) {
            Expr::MethodCall(call) if call.method == "within" => {
                Length::Within(call.args.first().and_then(literal_ms))
            }
            Expr::MethodCall(call) if TAKING.iter().any(|name| call.method == name) => {
                Length::of_signals(&call.receiver)
            }
            _ => Length::Outside,
        }
    }
}

impl Lowered {
    /// The waits of some parts that follow each other. `None` if there are none.
    pub(crate) fn waits_of(&self, parts: &[Outline]) -> Option<Waits> {
        combine(parts.iter().map(|part| self.waits_of_part(part)), Waits::Sequence)
    }

    /// How long each run sleeps at least that gets to the end of the workflow function, in milliseconds. The loops of a child
    /// do not count, because its parent may be meant to stop them.
    pub(super) fn least_sleep_ms(&self, workflow: &Workflow) -> u64 {
        let counts = |part: &&Outline| !(workflow.is_child && matches!(part, Outline::Loop { .. }));
        self.outline.iter().filter(counts).map(|part| self.least_sleep_of(part)).fold(0, u64::saturating_add)
    }

    fn waits_of_part(&self, part: &Outline) -> Option<Waits> {
        match part {
            Outline::Wait { node, .. } => self.waits_at(*node, None),
            Outline::Map { node, body, .. } => self.waits_at(*node, self.waits_of(body)),
            Outline::Join { node, branches } => {
                let is_limit =
                    |at| matches!(self.lengths.get(node), Some(Length::Select { arm, .. }) if *arm == at);
                let others = branches.iter().enumerate().filter(|&(at, _)| !is_limit(at));
                self.waits_at(*node, combine(others.map(|(_, body)| self.waits_of(body)), Waits::Longest))
            }
            Outline::Choice { arms, .. } => {
                combine(arms.iter().map(|(_, body)| self.waits_of(body)), Waits::Longest)
            }
            Outline::Loop { turns, body, .. } => Some(Waits::Repeated(*turns, self.waits_of(body)?.into())),
            Outline::Group { body, .. } => self.waits_of(body),
            Outline::Call(_)
            | Outline::Return
            | Outline::Break { .. }
            | Outline::Continue { .. }
            | Outline::Try => None,
        }
    }

    /// The waits of a node whose branches have the waits `inside`.
    fn waits_at(&self, node: NodeId, inside: Option<Waits>) -> Option<Waits> {
        let Some(&length) = self.lengths.get(&node) else { return inside };

        Some(match length {
            Length::Sleep(time) | Length::Within(time) => time.map_or(Waits::UnknownTime, Waits::Time),
            Length::Outside => Waits::Outside,
            Length::Child => Waits::Child(node),
            Length::ChildWithin(Some(ms)) => Waits::Limited(ms, Waits::Child(node).into()),
            Length::ChildWithin(None) => Waits::Longest(vec![Waits::UnknownTime, Waits::Child(node)]),
            Length::InTurns => Waits::Repeated(None, inside?.into()),
            Length::Select { sleep_ms, .. } => {
                inside.map_or(Waits::Time(sleep_ms), |inside| Waits::Limited(sleep_ms, inside.into()))
            }
        })
    }

    fn least_sleep_of(&self, part: &Outline) -> u64 {
        // A jump may skip the rest of a body.
        let of_body = |body: &[Outline]| {
            let certain = body.iter().take_while(|part| !has_jump(part));
            certain.map(|part| self.least_sleep_of(part)).fold(0, u64::saturating_add)
        };

        match part {
            Outline::Wait { node, .. } => match self.lengths.get(node) {
                Some(Length::Sleep(Some(ms))) => *ms,
                _ => 0,
            },
            Outline::Group { body, .. } => of_body(body),
            Outline::Join { node, branches }
                if matches!(self.nodes[*node].kind, NodeKind::Join { first: None, .. }) =>
            {
                branches.iter().map(|body| of_body(body)).max().unwrap_or(0)
            }
            Outline::Loop { turns: Some(turns), body, .. } if !has_jump(part) => {
                turns.saturating_mul(of_body(body))
            }
            _ => 0,
        }
    }
}

/// A duration that is written as a text, or as `Duration::from_secs(30 * 86_400)` or the like, in milliseconds.
pub(super) fn literal_ms(time: &Expr) -> Option<u64> {
    match unwrapped(time) {
        Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => span::milliseconds(&text.value()),
        Expr::Call(call) => {
            let function = call.func.to_token_stream().to_string().replace(' ', "");
            let (_, unit) = function.split_once("Duration::from_")?;
            span::milliseconds(&format!("{} {unit}", number(call.args.first()?)?))
        }
        _ => None,
    }
}

/// How many elements the list of a `for` has, if it is an array or a range between literals.
pub(super) fn literal_turns(list: &Expr) -> Option<u64> {
    match unwrapped(list) {
        Expr::Array(array) => Some(array.elems.len() as u64),
        Expr::Range(range) => {
            let is_closed = matches!(range.limits, RangeLimits::Closed(_));
            let end = number(range.end.as_ref()?)?.checked_add(is_closed.into())?;
            Some(end.saturating_sub(number(range.start.as_ref()?)?))
        }
        _ => None,
    }
}

/// An integer, or a product of integers.
fn number(expr: &Expr) -> Option<u64> {
    match unwrapped(expr) {
        Expr::Lit(ExprLit { lit: Lit::Int(number), .. }) => number.base10_parse().ok(),
        Expr::Binary(product) if matches!(product.op, syn::BinOp::Mul(_)) => {
            number(&product.left)?.checked_mul(number(&product.right)?)
        }
        _ => None,
    }
}

/// Combines the parts that have waits.
fn combine(parts: impl Iterator<Item = Option<Waits>>, several: fn(Vec<Waits>) -> Waits) -> Option<Waits> {
    let mut all: Vec<_> = parts.flatten().collect();
    if all.len() > 1 { Some(several(all)) } else { all.pop() }
}

/// Whether a part has a `return`, a `break` or a `continue`.
fn has_jump(part: &Outline) -> bool {
    match part {
        Outline::Return | Outline::Break { .. } | Outline::Continue { .. } => true,
        Outline::Choice { arms, .. } => arms.iter().flat_map(|(_, body)| body).any(has_jump),
        Outline::Loop { body, .. } => body.iter().any(has_jump),
        // No jump leaves a branch or a subroutine, but one may leave the block of a `catch`.
        Outline::Group { name, body } => name == "catch" && body.iter().any(has_jump),
        Outline::Call(_)
        | Outline::Map { .. }
        | Outline::Join { .. }
        | Outline::Wait { .. }
        | Outline::Try => false,
    }
}
