//! What a redrive, a move and a fork do with each [part](RunPart) of the old run.
//!
//! Copies are made before the new run exists. After a crash they are made again, or expire unread.
//!
//! A repair is a redrive or a move. The last column is what `waits/detach.rs` does.
//!
//! | Part | A move | A redrive | A fork | A successor in a series |
//! |---|---|---|---|---|
//! | variables and large values | translated | translated | those at its call | only its input |
//! | attempts, the last `Err`, a pause | copied | new | new | new |
//! | a place in the queue of a limit | at the end | at the end | new | new |
//! | signals | shared | shared | refused | new |
//! | messages with their ids | shared | shared | copied | the unread ones are copied |
//! | replies | shared | shared | those before its call | the series leads to them |
//! | streams | shared | shared | new | new |
//! | compensations | shared | shared, or refused if a cleanup gets any | refused | new |
//! | tags | shared | shared | copied | copied |
//! | context | kept | kept | its values | kept |
//! | records of repairs | shared | shared | its own | new |
//! | children | kept | kept or redriven | new | new |
//! | the series | kept | lasts to the new expiry | none | names the new run |
//!
//! The rows of a shared part are named after the first run of the key. If they would expire before the new deadline, or soon
//! after it in a held series, a redrive extends them (`recovery/expiry.rs`), with the children of its failed branches. Large
//! values and open children are not extended, and a redrive that needs an expired one is refused. A purge removes all parts but
//! the series.

use std::collections::HashMap;

use futures_util::future::BoxFuture;

use super::{Obstacle, Plan, for_each, plan::Way, source::Source};
use crate::{
    edit::{
        records::Entry,
        steps::{EditableStep, steps},
    },
    protocol::extensions::retry,
    runtime::{Runtime, actor::Actor},
    store::{parts::RunPart, runs::Run, series, step::Step, topics},
    wire::envelope::{Continuation, path},
};

/// `left` is what the new run begins with, and `record` is that of its edits.
pub(super) fn carry_over<'a>(
    runtime: &'a Runtime,
    plan: &'a Plan,
    new: &'a Actor,
    left: &'a Continuation,
    record: Option<&'a Entry>,
) -> BoxFuture<'a, Result<(), Obstacle>> {
    use RunPart::*;
    use Way::{Fork, Move, Redrive};

    Box::pin(async move {
        let old = &plan.old;
        for part in RunPart::ALL {
            match (part, &plan.way) {
                // These are in the plan. The new run stores its large values again.
                (Steps | Objects | Context | Children, Redrive | Move { .. } | Fork(_)) => {}

                // A handle names its object, which stays where it is and keeps its expiry.
                (Residents, Redrive | Move { .. } | Fork(_)) => {}

                // A call that is made again asks its limit again.
                (Waiters, Redrive | Move { .. } | Fork(_)) => {}

                // The rows of these are named after the first run of the key, so its runs share them.
                (
                    Messages | Readers | Replies | Streams | Compensations | Tags | Records,
                    Redrive | Move { .. },
                ) => {}

                // A wait reads the tickets of all runs of its key.
                (Signals, Redrive | Move { .. }) => {}

                (Attempts, Move { open, .. }) => {
                    copy_attempts(&Source::new(runtime, old)?, &open.work, new, left).await?
                }
                // The operator has asked for new ones.
                (Attempts, Redrive | Fork(_)) => {}

                (Series, Redrive) => {
                    series::keep(runtime, &old.record.key, runtime.expires_at(&new.term)).await?
                }
                (Series, Move { .. }) if new.term.deadline > old.record.term.deadline => {
                    series::keep(runtime, &old.record.key, runtime.expires_at(&new.term)).await?
                }
                // Any other move keeps the deadline, and a fork has another key.
                (Series, Move { .. } | Fork(_)) => {}

                (Messages, Fork(_)) => {
                    for (stored, own) in common_topics(runtime, old) {
                        let copy = topics::messages(runtime, new, own);
                        topics::messages(runtime, &old.actor, stored).copy_all(&copy).await?;
                    }
                }
                // The fork gives the later ones itself.
                (Replies, Fork(fork)) => {
                    for (stored, own) in common_topics(runtime, old) {
                        let (end, _) = topics::messages(runtime, new, own).end().await?;
                        let is_earlier = |position, note: &_| fork.past.has_reply(own, position, note);
                        let copy = topics::replies(runtime, new, own);
                        topics::replies(runtime, &old.actor, stored)
                            .copy_some(end, &copy, is_earlier)
                            .await?;
                    }
                }
                (Tags, Fork(_)) => {
                    new.tags.add(runtime.home_rows().tags(&[old.actor.origin()]).await?.remove(0))
                }
                (Records, Fork(_)) => record.expect("a fork has a record").append(runtime, new, 0).await?,
                // These belong to the waits and calls that the fork makes itself.
                (Readers | Streams, Fork(_)) => {}
                // The plan refuses a fork that would need these.
                (Signals | Compensations, Fork(_)) => {}
            }
        }
        Ok(())
    })
}

/// Copies the attempts of each open call to the call that has its place in the new run.
async fn copy_attempts(
    old: &Source<'_>,
    work: &[Step],
    new: &Actor,
    left: &Continuation,
) -> Result<(), Obstacle> {
    let runtime = old.runtime;
    // A repair may have put the next call into that place.
    let moved = steps(&[], left).into_iter().filter(EditableStep::has_moved);
    let nodes: HashMap<_, _> = moved.map(|step| (step.path, step.node)).collect();

    let mut pairs = Vec::new();
    for call in work {
        let node = nodes.get(&path(&call.frames, &call.iterations));
        let Some(&head) = node.filter(|node| retry::is_tried_again(runtime, **node)) else { continue };

        // Each call of a line counts its own attempts.
        let line = runtime.definition.line_of(runtime.node(head)?).into_iter().filter_map(|inner| {
            let site = runtime.definition.node(inner)?.name;
            let before = old.reader().definition.nodes.iter().position(|node| node.name == site)?.into();
            old.reader().callee(before).is_ok().then_some((before, inner))
        });
        for (before, node) in line.chain([(call.node, head)]) {
            let from = Step { node: before, ..call.clone() };
            pairs.push((from, Step { actor: new.clone(), node, ..call.clone() }));
        }
    }

    for_each(&pairs, |(from, to)| Box::pin(retry::moved::copy(old.reader(), from, runtime, to))).await?;
    Ok(())
}

/// The topics that both runs have: the name under which the old one stores each, and its name in this definition.
fn common_topics<'r>(runtime: &Runtime, old: &'r Run) -> Vec<(&'r str, &'static str)> {
    let both = old.record.relations.topics.iter().filter_map(|stored| {
        let own =
            runtime.code.links.topics.iter().find(|own| runtime.is_one_topic(&stored.name, own.name))?;
        Some((&*stored.name, own.name))
    });
    both.collect()
}
