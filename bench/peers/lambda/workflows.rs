//! The chain and the map on jointlambda. Each takes a count and a value.

#[jointlambda::workflow_mod]
pub(crate) mod chained {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    /// Ten calls in a line, whatever the count is.
    #[workflow]
    pub(crate) async fn chain(job: (u32, String)) -> Result<String> {
        let value = step(step(step(step(step(job.1).await?).await?).await?).await?).await?;
        step(step(step(step(step(value).await?).await?).await?).await?).await
    }

    #[function(memory = 128)]
    async fn step(value: String) -> Result<String> {
        Ok(value)
    }
}

#[jointlambda::workflow_mod]
pub(crate) mod mapped {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    /// A map between two calls, in which each branch takes and returns a value.
    #[workflow]
    pub(crate) async fn map(job: (u32, String)) -> u64 {
        let tasks = split(job).await;
        let values = fan_out(tasks, async |value| branch(value).await).await;
        sum(values).await
    }

    #[function(memory = 128)]
    async fn split(job: (u32, String)) -> Vec<String> {
        (0..job.0).map(|at| format!("{at}{}", job.1)).collect()
    }

    #[function(memory = 128)]
    async fn branch(value: String) -> String {
        value
    }

    #[function(memory = 128)]
    async fn sum(values: Vec<String>) -> u64 {
        values.iter().map(|value| value.len() as u64).sum()
    }
}
