//! The workflow, as the README of the repository shows it.
#![expect(missing_docs, reason = "the methods that the functions call are documented")]

use jointlambda::prelude::*;

use crate::{Count, Estimate, Simulation, Task};

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Estimates π.
    #[workflow]
    pub async fn monte_carlo(simulation: Simulation) -> Result<Estimate> {
        let tasks = data_map(simulation).await?; // a sequence
        let counts = fan_out(tasks, async |task| data_process(task).await).await; // a fan-out
        data_aggregation(counts).await // a fan-in
    }

    #[function(on = [AWS, ALI], memory = 1024)]
    pub async fn data_map(simulation: Simulation) -> Result<Vec<Task>> { simulation.tasks() }

    #[function(on = [ALI, AWS], failover = [AWS], memory = 512)]
    pub async fn data_process(task: Task) -> Count { task.throw() }

    #[function(on = [AWS, ALI], failover = [ALI], memory = 512)]
    pub async fn data_aggregation(counts: Vec<Count>) -> Result<Estimate> { Estimate::of(&counts) }
}
