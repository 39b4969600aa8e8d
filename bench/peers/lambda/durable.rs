//! The chain and the map on AWS's durable SDK. The map has flat nesting and batched checkpoints, which is its cheapest and fastest form.

use aws_durable_execution_sdk::{BoxError, DurableContext, Options, builders::map_parallel::NestingMode};

/// The name of the shape, the count and the value.
type Job = (String, u32, String);

async fn handle((shape, count, mut value): Job, context: DurableContext) -> Result<String, BoxError> {
    if shape == "chain" {
        for _ in 0..count {
            value = context.step(move |_| async move { Ok(value) }).await?;
        }
        return Ok(value);
    }

    let split = move |_| async move { Ok(Vec::from_iter((0..count).map(|at| format!("{at}{value}")))) };
    let tasks: Vec<String> = context.step(split).await?;

    let values: Vec<String> = context
        .map(tasks, |branch, value, _| async move { Ok(branch.step(move |_| async move { Ok(value) }).await?) })
        .nesting(NestingMode::Flat)
        .await?;

    let sum = context.step(move |_| async move { Ok(values.iter().map(String::len).sum::<usize>()) }).await?;
    Ok(sum.to_string())
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();

    let options = Options::builder().checkpoint_batching(std::env::var_os("BATCH").is_some()).build()?;
    aws_durable_execution_sdk::run_with_options(handle, options).await
}
