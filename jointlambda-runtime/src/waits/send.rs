//! Sends a message from one run to another. The wait is over when the recipient's log has the message, or cannot get it.
//!
//! The id of the message derives from the place of the wait, so the log takes it once. All executions must also agree on
//! the recipient: one of them may find a run that another has missed. So the first one records what it has found.

use super::Gate;
use crate::{
    codec,
    error::Fault,
    id::{Birth, Digest, Incarnation, RowKey, RunId},
    lang::send::{NotSent, Outgoing},
    protocol::extensions::{delivery::sweepers::SweeperOf, late},
    store::{
        log::{Appended, Content},
        payload::Values,
        rows::Rows,
        runs::Run,
        topics::{self, Entry},
    },
    wire::{
        continuation::REQUEST,
        envelope::{Ended, Ending, Value},
    },
};

impl Gate<'_> {
    /// Stores the message, unless it is stored. Returns the outcome of the wait.
    pub(super) async fn send(self, birth: Birth) -> Result<Ending, Fault> {
        let missing = || Fault::Poison("refused a row: it has no message to send".to_owned());
        let request = Values::of(self.runtime)
            .fetch(&self.actor.of, self.variable(REQUEST).ok_or_else(missing)?)
            .await?;
        late::refuse_if_over(self.runtime, self.actor, self.actor.term.started_at).await?;

        let sent = self.deliver(birth, codec::unpack(&request, "a message")?).await?;
        let mut ending = self.ending(Ended::Returned(Value::Inline(codec::pack(&sent))));
        // If the refusal ends the run with an `Err`, a redrive sends the message again.
        ending.stamp.is_err = sent.is_err();
        Ok(ending)
    }

    async fn deliver(self, birth: Birth, message: Outgoing) -> Result<Result<(), NotSent>, Fault> {
        let Some(value) = message.value.clone() else { return Ok(Err(NotSent::TooLarge)) };
        #[cfg(feature = "testing")]
        if let Some(sent) = crate::lang::rig::mocked_send(&message.topics[0], &message.key, &value) {
            return Ok(sent);
        }
        let first = RunId::derive(&message.workflow, &message.key);
        let old_table = self.runtime.find_in_old_tables(&first).await?.map(|(table, _)| table);
        let on_old_table = old_table.map(|table| self.runtime.on_old_table(table));
        let holder = on_old_table.as_ref().unwrap_or(self.runtime);
        let rows = holder.home_rows();

        let Some(run) = self.recipient(rows, &first).await? else { return Ok(Err(NotSent::NoSuchRun)) };
        let topic = run.record.relations.topics.iter().find(|known| message.topics.contains(&known.name));
        let Some(topic) = topic else { return Ok(Err(NotSent::NoSuchTopic)) };
        let log = topics::messages(holder, &run.actor, &topic.name);
        let id =
            Digest::of(RowKey::child(&self.actor.origin(), birth, &self.waiting.path()).as_str().as_bytes());
        let content = Content { digest: Digest::of(&codec::canonical(&value)), request: None };
        let entry = Entry::Message { id, shape: message.shape, value };
        let appended = if run.is_open() && topic.shapes.contains(&message.shape) {
            // If this process crashes right after it has stored the message, a sweep finds that.
            rows.check_by(&run, rows.soon()).await?;
            log.append(&entry, content, topic.capacity).await?
        } else {
            log.find(&entry, content, topic.capacity).await?
        };
        Ok(match appended {
            // No event reaches the workers of that table. Their next sweep finds the message.
            Appended::At(_) if old_table.is_some_and(|table| table.functions.is_none()) => Ok(()),
            Appended::At(position) => {
                if let Some((run, gate, _)) = topics::open_gate(holder, &run, &topic.name, position).await? {
                    let (workflow, deployment) = (&message.workflow, run.record.deployment);
                    SweeperOf { runtime: holder, workflow, deployment }.notify(&run.actor, &gate).await?;
                }
                Ok(())
            }
            // A run that this one continues has sent it, with the value that it had there.
            Appended::OtherContent(_) => Ok(()),
            Appended::Closed => Err(NotSent::Closed),
            Appended::Full => Err(NotSent::Full),
            Appended::Missing if run.is_open() => Err(NotSent::NoSuchTopic),
            Appended::Missing => Err(NotSent::Ended),
        })
    }

    /// The run that had the key when the first execution looked.
    async fn recipient(self, rows: Rows<'_>, first: &RunId) -> Result<Option<Run>, Fault> {
        let origin = |run: &Run| run.actor.origin();
        let mut run = rows.latest(first).await?;
        let found = codec::pack_row(&run.as_ref().map(origin));
        if let Some(row) =
            self.runtime.home_rows().create(&self.key().recipient(), &self.actor.term, found).await?
        {
            let recorded: Option<Incarnation> =
                codec::unpack_row(&row.body.unwrap_or_default(), "a recipient")?;
            if run.is_none() && recorded.is_some() {
                run = rows.latest(first).await?;
            }
            run = run.filter(|run| Some(origin(run)) == recorded);
        }
        Ok(run)
    }
}
