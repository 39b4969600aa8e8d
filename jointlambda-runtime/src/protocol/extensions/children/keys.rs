//! The keys of children. A key derives from what is committed for the child's wait, so all executions of all releases
//! start the same run.

use crate::{
    id::{Birth, Digest, RowKey, RunId},
    runtime::{Runtime, actor::Actor},
    wire::envelope::{Continuation, FanIn, Frame, Source, Wait, Watch, path},
};

/// How many keys are tried for one child. A table has far fewer shards.
const MAX_TRIES: usize = 10_000;

/// The key of the child that is started at a place.
pub(crate) fn key_of(actor: &Actor, birth: Birth, path: &[u32]) -> String {
    format!("child-{}", Digest::of(RowKey::child(&actor.origin(), birth, path).as_str().as_bytes()))
}

/// Gives the children that the glue has just asked for keys on the shard of their parent. Then another shard that is
/// down stops neither.
pub(crate) fn keep_on_shard(runtime: &Runtime, actor: &Actor, frames: &[Frame], new: &mut Continuation) {
    let (links, rows) = (&runtime.code.links, runtime.home_rows());
    let shard_of = |run: &RunId| rows.shard_of(&RowKey::run(run));
    let Some(shard) = links.children.first().and_then(|_| shard_of(&actor.run)) else { return };
    new.visit_fan_outs(&path(frames, &[]), &mut |path, fork| {
        if let FanIn::Wait { wait: Wait { watch: Some(Watch::Source(Source::Child(child))), .. }, .. } =
            &mut fork.fan_in
            && !child.has_chosen_key
            && let Ok(site) = links.child_at(fork.join)
        {
            let is_beside = |birth: &Birth| {
                shard_of(&RunId::derive(site.name, &key_of(actor, *birth, path))) == Some(shard)
            };
            child.birth = child.birth.variants().take(MAX_TRIES).find(is_beside).unwrap_or(child.birth);
        }
    });
}
