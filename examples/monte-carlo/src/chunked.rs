//! The same workflow with fewer invocations and writes, for runs with many branches.
#![expect(missing_docs, reason = "the methods that the functions call are documented")]

use jointlambda::prelude::*;

use crate::{Count, Estimate, Simulation, Task};

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Estimates π, with several branches in each process.
    #[workflow]
    pub async fn monte_carlo_in_chunks(simulation: Simulation) -> Result<Estimate> {
        let tasks = data_map(simulation).await?;
        let counts = fan_out(tasks, async |task| data_process(task).await).chunks(32).await;
        data_aggregation(counts).await
    }

    #[function(on = [AWS, ALI], memory = 1024)]
    pub async fn data_map(simulation: Simulation) -> Result<Vec<Task>> { simulation.tasks() }

    // The branches of a chunk share the processors, which grow with the memory. A new AWS account allows no more.
    #[function(on = [AWS, ALI], failover = [ALI], memory = 3008)]
    pub async fn data_process(task: Task) -> Count { task.throw() }

    #[function(on = [AWS, ALI], failover = [ALI], memory = 512)]
    pub async fn data_aggregation(counts: Vec<Count>) -> Result<Estimate> { Estimate::of(&counts) }
}
