//! A waiting run in a file, so that a test can continue it on a later definition.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::OpenRun;
use crate::{
    backend::Timestamp,
    codec,
    error::Fault,
    recovery::redrive::load_values,
    store::topics::{self, Entry},
    wire::envelope::Continuation,
};

/// What is left of a run, as its own definition has it.
#[derive(Serialize, Deserialize)]
pub struct Saved {
    definition: u64,
    /// When it was saved.
    pub at: Timestamp,
    /// The deadline of the run.
    pub deadline: Timestamp,
    left: Continuation,
    topics: Vec<(String, Vec<Entry>)>,
}

impl OpenRun<'_> {
    /// Encodes the run as a [`Saved`].
    pub(crate) async fn save(&self) -> Result<Bytes, Fault> {
        let runtime = self.source.reader();
        let actor = &self.run().actor;
        let mut left = self.resting.left.clone();
        load_values(runtime, actor, &mut left).await?;

        let mut topics = Vec::new();
        for known in &self.run().record.relations.topics {
            let (topic, mut entries) = (topics::messages(runtime, actor, &known.name), Vec::new());
            while let Some(entry) = topic.get(entries.len() as u32).await? {
                entries.push(entry);
            }
            topics.push((known.name.clone(), entries));
        }
        Ok(codec::pack_row(&Saved {
            definition: runtime.definition.hash,
            at: runtime.now(),
            deadline: actor.term.deadline,
            left,
            topics,
        }))
    }
}

#[cfg(feature = "testing")]
mod restore {
    use jointlambda_lock::{Hash, Move};

    use super::{Saved, codec, topics};
    use crate::{
        error::{Fault, chain},
        id::{Digest, RunId},
        lang::{hooks, lock::translate::Translator},
        protocol::start::{self, RunSpec},
        runtime::{Runtime, actor::Actor},
        wire::{
            envelope::{Continuation, Term},
            ticket::{Claims, Ticket},
        },
    };

    impl Saved {
        /// Reads a file of `upgrade --save`.
        ///
        /// # Errors
        /// It is none.
        pub fn read(bytes: &[u8]) -> Result<Self, Fault> {
            let mut saved: Saved = codec::unpack_row(bytes, "a saved run")?;
            let is_whole = saved.left.values_mut().iter().all(|value| value.bytes().is_some());
            if is_whole { Ok(saved) } else { Err(Fault::Poison("a saved run lacks a value".to_owned())) }
        }

        /// Translates the run, and continues it under `key`.
        ///
        /// # Errors
        /// Why it cannot move.
        pub async fn restore(self, runtime: &Runtime, key: &str) -> Result<RunId, String> {
            let described = runtime.described().ok_or("the workflow has no `lock`")?;
            let file = described.file().map_err(|error| error.to_string())?;
            let route = file
                .position(Hash(self.definition))
                .and_then(|from| Move::new(file, &described.functions, from));
            let route = route.ok_or("the lock file does not have the run's version")?;
            let mut left = Translator::new(described, route)
                .continuation(&self.left, &[])
                .map_err(|refusal| refusal.to_string())?;
            let (run, rows) = (RunId::derive(runtime.definition.name, key), runtime.home_rows());
            let term = Term {
                context: crate::lang::context::of_direct_call(),
                ..Term::new(rows.start_time(&run), self.deadline)
            };
            let actor = Actor::client_or_sweep(run.clone(), term.clone());
            crate::edit::pass_given_calls(runtime, &actor, &mut left).map_err(|fault| chain(&fault))?;
            for (name, entries) in self.topics {
                let name = route.new_topic(&name).map_or(&name, |(at, _)| &route.target().topics[at].0);
                let topic = topics::messages(runtime, &actor, name);
                for (position, entry) in (0..).zip(entries) {
                    topic.put(position, entry).await.map_err(|fault| chain(&fault))?;
                }
            }
            // The test learns of the tickets that the run waits for, as if they were made now.
            left.visit_fan_outs(&[], &mut |_, fork| {
                let Some(id) = fork.fan_in.wait().and_then(|wait| wait.ticket) else { return };
                let (of, shape) =
                    (fork.branches.len() as u32, route.target().sites[usize::from(fork.join)].results[0]);
                for (slot, _) in
                    (0..).zip(&fork.branches).filter(|(_, branch)| **branch == Continuation::Answer)
                {
                    let claims = Claims {
                        deployment: runtime.deployment,
                        run: run.clone(),
                        started_at: term.started_at,
                        id,
                        slot,
                        of,
                        shape,
                    };
                    hooks::made(&Ticket::new(&claims, &runtime.options.keys), claims);
                }
            });
            let new = RunSpec::new(runtime, &term, key, Digest::of(&[]));
            start::create(runtime, &actor, new, left).await.map(|_| run).map_err(|fault| chain(&fault))
        }
    }
}
