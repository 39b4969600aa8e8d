//! Measures the figures for `plan --given`.

use std::collections::BTreeMap;

use jointlambda::runs::InstanceState;
use jointlambda_verify::{Action, Case, Latencies, scenarios::Runs};
use serde_json::{Value, json};

use crate::{checks::CHAIN, cloud::Cloud};

/// Figures in milliseconds, by their names in `--given`.
pub(crate) type Figures = Vec<(&'static str, u64)>;

/// Measures what functions on one cloud see. The run [`CHAIN`] must have ended there, as its first.
pub(crate) async fn measure(runs: Runs<'_>, own: &Cloud, all: &[Cloud]) -> Result<Figures, String> {
    let mut figures = Figures::new();
    for cloud in all {
        let measured = runs
            .result(&format!("latencies of {}", cloud.def.name), Case::Call(Action::Measure(cloud.index)))
            .await?;
        let Latencies { invoke_ms, table_ms, object_ms } =
            serde_json::from_str(&measured).map_err(|_| measured)?;
        if cloud.index != own.index {
            figures.extend([
                ("invoke_cross_ms", invoke_ms),
                ("table_cross_ms", table_ms),
                ("object_cross_ms", object_ms),
            ]);
            continue;
        }
        // A hop is an invocation, the platform's queue, and a write. The first one is a cold start too.
        let (first_ms, hop_ms) = hops(runs).await?;
        figures.extend([("invoke_ms", invoke_ms), ("table_ms", table_ms), ("object_ms", object_ms)]);
        figures.push(("queue_ms", hop_ms.saturating_sub(invoke_ms + table_ms)));
        figures.push(("cold_start_ms", first_ms.saturating_sub(hop_ms)));
    }
    Ok(figures)
}

/// The time of the chain's first hop, and the median of the others.
async fn hops(runs: Runs<'_>) -> Result<(u64, u64), String> {
    let report = runs.client.report(&runs.id(CHAIN)).await.map_err(|error| error.to_string())?;
    let commits = report.instances.iter().filter_map(|step| match step.state {
        InstanceState::Committed { at, .. } => Some(at),
        _ => None,
    });
    let times: Vec<_> = [report.started_at].into_iter().chain(commits).collect();
    let mut hops: Vec<_> = times.windows(2).map(|two| two[1].saturating_sub(two[0])).collect();
    let [first, others @ ..] = &mut hops[..] else {
        return Err("the chain has committed no step".to_owned());
    };
    others.sort_unstable();
    Ok((*first, others.get(others.len() / 2).copied().unwrap_or(*first)))
}

/// The mean of each figure. A plan has one set for all clouds.
pub(crate) fn means(figures: &Figures) -> Value {
    let mut all = BTreeMap::<_, Vec<u64>>::new();
    figures.iter().for_each(|&(name, ms)| all.entry(name).or_default().push(ms));
    let mean = |all: Vec<u64>| (all.iter().sum::<u64>() / all.len() as u64).min(u16::MAX.into());
    json!(all.into_iter().map(|(name, all)| (name, mean(all))).collect::<BTreeMap<_, _>>())
}
