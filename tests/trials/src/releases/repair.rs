//! Repairs of the run, and what they leave.

use jointlambda::{
    Status,
    runs::{Kept, Repair, RepairMode, RepairRecord, RunRepair, ValuesOf},
};

use super::{KEY, MINUTE, World, is_write, settle};

impl World {
    /// Repairs the run. Also checks that a dry run says the same, and that neither it nor a refusal writes anything.
    pub async fn repair(&self, release: usize, repair: &Repair) -> Result<RunRepair, String> {
        let (client, before) = (&self.frail[release], self.faults.operations());
        let has_written = || self.faults.log()[before..].iter().any(is_write);
        let once = async |mode| {
            let done = self.faults.client(client.repair(&self.run, repair, mode)).await.unwrap();
            done.map_err(|error| error.to_string())
        };
        let tried = once(RepairMode::DryRun).await;
        assert!(!has_written(), "{tried:?}");
        let done = once(RepairMode::Apply).await;
        let told = |done: &Result<RunRepair, String>| done.clone().map(|done| (done.record.edits, done.next));
        assert_eq!(told(&done), told(&tried));
        assert!(done.is_ok() || !has_written());
        settle().await;
        done
    }

    /// The records of the repairs of the run.
    pub async fn records(&self, values: ValuesOf) -> Vec<RepairRecord> {
        self.clients.last().unwrap().inspect(&self.run, values).await.unwrap().repairs
    }

    /// The variables of the steps that are not done.
    pub async fn variables(&self) -> Vec<String> {
        let steps = self.clients[0].inspect(&self.run, ValuesOf::Steps).await.unwrap().instances;
        let all = steps.into_iter().filter_map(|step| step.values).flat_map(|values| values.variables);
        all.map(|(name, kept)| if let Kept::Value(json) = kept { format!("{name}={json}") } else { name })
            .collect()
    }

    /// What the run with this key returns, as `Ok` or `Err`, or why it has failed.
    pub async fn outcome_of(&self, key: &str) -> String {
        let (client, run) = (&self.clients[0], self.clients[0].run_id(key));
        for _ in 0..200 {
            if client.status(&run).await.unwrap() != Status::Running {
                let result = client.any_result(&run).await.map_err(|error| error.to_string());
                return result
                    .and_then(|output| output.decode::<Result<String, String>>().unwrap())
                    .unwrap_or_else(|why| why);
            }
            self.after(MINUTE).await;
        }
        panic!("the run does not end")
    }

    /// Like [`outcome_of`](Self::outcome_of), for the first run.
    pub async fn outcome(&self) -> String {
        self.outcome_of(KEY).await
    }
}
