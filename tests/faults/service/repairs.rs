//! The operator's repairs and forks, and what they change in the direct call.

use std::{collections::BTreeSet, time::Duration};

use jointlambda::{
    Client, RunError, Status,
    runs::{Repair, RepairError, RepairMode, ValuesOf},
};
use tokio::time::sleep;

use crate::{
    app::{Execution, Kind},
    driver::PATIENCE,
    operator::{Operator, repeat},
    oracle::{Promise, executions},
};

/// What a repair adds to the variable `bonus`, and to a call's result.
const BONUS: u32 = 1 << 20;
const GIVEN: u32 = 1 << 21;
/// A fork has the input of its source plus this.
const FORKED: u32 = 1_000;

/// A repair. Each is the same request for a run, however often it is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Edit {
    Set,
    Give,
    Fail,
    /// Gives a result to a call of a child.
    Child,
}

/// How the reason of a repair begins that only repeats a call.
const REPEAT: &str = "repeat";

/// The requests that have taken effect.
#[derive(Default)]
pub(crate) struct Repairs {
    applied: BTreeSet<Edit>,
    is_forked: bool,
}

impl Edit {
    fn of(self, kind: Kind) -> Option<Repair> {
        let repair = Repair::because(format!("{self:?}")).upgrading();
        Some(match (self, kind) {
            (Edit::Set, _) => repair.set("bonus", BONUS),
            (Edit::Give, Kind::Pair) => repair.give("crash", Ok::<_, ()>(2 + GIVEN)),
            (Edit::Give, Kind::Shipment) => repair.give("pack[2]", 3 + GIVEN),
            (Edit::Give, Kind::Campaign) => repair.give("prompt[1]", Ok::<_, ()>(2 + GIVEN)),
            (Edit::Fail, Kind::Shipment) => repair.fail("finish"),
            (Edit::Fail, Kind::Pair) => repair.fail("refuse"),
            (Edit::Fail, Kind::Tab) => repair.fail("bill"),
            (Edit::Fail, Kind::Approval | Kind::Transfer) => repair.fail("book"),
            (Edit::Child, Kind::Transfer) => repair.child("credit").give("refuse", Ok::<_, ()>(1)),
            _ => return None,
        })
    }
}

impl Repairs {
    pub(crate) fn bonus(&self) -> u32 {
        if self.applied.contains(&Edit::Set) { BONUS } else { 0 }
    }

    fn given(&self) -> u32 {
        if self.applied.contains(&Edit::Give) { GIVEN } else { 0 }
    }

    /// Changes the direct call as a mock would. A function whose result was given may have begun or not.
    pub(crate) fn adapt(
        &self,
        kind: Kind,
        (calls, value): (&mut Vec<(&'static str, u32)>, &mut u32),
        made: &mut Vec<Execution>,
    ) {
        let mocked = match kind {
            Kind::Transfer if self.applied.contains(&Edit::Child) => ("refuse", 1),
            _ if self.given() == 0 => return,
            Kind::Pair => ("crash", 0),
            Kind::Shipment => ("pack", 3),
            _ => ("prompt", 2),
        };
        *value += self.given();
        calls.iter_mut().filter(|(function, _)| *function == "finish").for_each(|(_, total)| *total = *value);
        calls.retain(|call| *call != mocked);
        made.retain(|one| (one.function, one.argument) != mocked);
    }
}

impl Operator {
    pub(crate) async fn repair(&mut self, client: &Client, edit: Edit) {
        if matches!(self.kind, Kind::Talk | Kind::Trip) {
            return self.repair_nothing(client).await;
        }

        let Some(repair) = edit.of(self.kind) else { return };
        let (run, was_applied) = (client.run_id(&self.key()), self.known.repairs.applied.contains(&edit));
        // A repair may redrive the run, also one that then has no effect.
        if !matches!(self.status(client).await, Ok(Status::Running | Status::Returned)) {
            self.known.check_executions(self.run, self.kind);
            self.known.redrives += 1;
        }
        let done = repeat!(client.repair(&run, &repair, RepairMode::Apply), RepairError::Fault(_));
        if !matches!(self.status(client).await, Ok(Status::Cancelled)) {
            self.known.cancelled = None;
        }
        let is_same = !was_applied || done.as_ref().is_ok_and(|done| done.is_repeated);
        self.known.expect(is_same, Promise::SameResponse, || format!("{edit:?}: {done:?}"));
        if done.is_ok() {
            self.known.repairs.applied.insert(edit);
            self.known.met.insert(["set", "give", "fail", "give"][edit as usize]);
        }
    }

    /// Redrives a run whose `at_most_once` call has no outcome.
    pub(crate) async fn repeat_charge(&mut self, client: &Client) {
        self.known.repeated_charges += 1;
        let why = format!("{REPEAT} {}", self.known.repeated_charges);
        let repair = Repair::because(why).upgrading().repeat("charge");
        _ = repeat!(
            client.repair(&client.run_id(&self.key()), &repair, RepairMode::Apply),
            RepairError::Fault(_)
        );
    }

    /// Sets a variable to the value that it has. That still moves or redrives the run.
    async fn repair_nothing(&mut self, client: &Client) {
        self.known.redrives += 1;
        let repair = Repair::because(self.known.redrives.to_string()).upgrading().set("id", self.run);
        _ = repeat!(
            client.repair(&client.run_id(&self.key()), &repair, RepairMode::Apply),
            RepairError::Fault(_)
        );
        if !matches!(self.status(client).await, Ok(Status::Cancelled)) {
            self.known.cancelled = None;
        }
    }

    pub(crate) async fn fork(&mut self, client: &Client) {
        let from = match self.kind {
            Kind::Transfer | Kind::Subscription => "book",
            Kind::Shipment => "finish",
            Kind::Approval | Kind::Pair | Kind::Campaign => "enter",
            // A fork of these would read the messages of its source, or is refused for its compensations.
            _ => return,
        };
        let (run, id) = (client.run_id(&self.key()), self.run + FORKED);
        let repair = Repair::because("fork");
        let repair =
            if from == "enter" { repair } else { repair.set(format!("{from}::id"), id).set("bonus", 1) };
        let repair =
            if from == "enter" || self.kind == Kind::Transfer { repair.set("id", id) } else { repair };
        let key = format!("run {id}");
        let done = repeat!(client.fork(&run, from, &key, &repair, RepairMode::Apply), RepairError::Fault(_));
        let is_same = !self.known.repairs.is_forked || done.as_ref().is_ok_and(|done| done.is_repeated);
        self.known.expect(is_same, Promise::SameResponse, || format!("fork: {done:?}"));
        self.known.repairs.is_forked |= done.is_ok();
        self.known.met.extend(done.is_ok().then_some("fork"));
    }

    /// Checks the records and the fork of a run that has returned.
    pub(crate) async fn check_repairs(&mut self, client: &Client) {
        let report =
            repeat!(client.inspect(&client.run_id(&self.key()), ValuesOf::Nothing), RunError::Fault(_))
                .unwrap();
        let mut recorded =
            Vec::from_iter(report.repairs.into_iter().filter(|one| one.is_applied).map(|one| one.why));
        recorded.retain(|why| !why.starts_with(REPEAT));
        let mut applied = Vec::from_iter(self.known.repairs.applied.iter().map(|edit| format!("{edit:?}")));
        [&mut recorded, &mut applied].into_iter().for_each(|all| all.sort());
        self.known
            .expect(recorded == applied, Promise::TrueRecords, || format!("{recorded:?} of {applied:?}"));
        if !self.known.repairs.is_forked {
            return;
        }
        let fork = client.run_id(&format!("run {}", self.run + FORKED));
        let mut refusal = None;
        for _ in 0..PATIENCE {
            match client.status(&fork).await {
                Ok(Status::Returned) => break,
                // It may have met the functions before they were fixed.
                Ok(Status::Err | Status::Failed(_)) => refusal = client.redrive_upgraded(&fork).await.err(),
                _ => sleep(Duration::from_secs(60)).await,
            }
        }
        let value = match client.status(&fork).await {
            Ok(Status::Returned) => {
                client.any_result(&fork).await.unwrap().decode::<Result<u32, String>>().unwrap()
            }
            other => Err(format!("{other:?}, after the refusal {refusal:?}")),
        };
        let added = match self.kind {
            Kind::Approval | Kind::Pair | Kind::Campaign => 0,
            _ => self.known.repairs.given() + 1,
        };
        let expected = self.known.direct_call(self.kind, 0).1 + added;
        let ids = |run| BTreeSet::from_iter(executions(run).into_iter().map(|one| one.call_id));
        let is_right = value == Ok(expected) && ids(self.run).is_disjoint(&ids(self.run + FORKED));
        self.known
            .expect(is_right, Promise::ForkEnds, || format!("its fork gives {value:?}, and not {expected}"));
    }
}
