//! Measures cold starts of `iot-pipeline-aws`, whose functions compute nothing.

use std::{path::Path, time::Duration};

use iot_pipeline::{IotPipeline, IotPipelineFlags};
use jointlambda_cloud_tests::cold_start::{ColdStart, ColdStarts};

/// How often the binary is started with each memory size.
const STARTS: usize = 21;

#[tokio::main]
pub(crate) async fn measure(binary: &Path) -> Result<(), String> {
    let starts = ColdStarts::new::<IotPipeline>().await;
    println!(
        "medians of {STARTS} starts, in ms\n  memory  CPU to first poll  CPU to first commit  from poll to commit"
    );
    for memory_mb in [1_769, 512, 128] {
        let mut all = Vec::new();
        for start in 0..STARTS {
            let input =
                IotPipelineFlags { length: 2, reading: None }.try_into().expect("the flags are valid");
            all.push(
                starts.once::<IotPipeline>(binary, (&format!("{memory_mb} {start}"), input), memory_mb).await,
            );
        }
        let mut median = |figure: fn(&ColdStart) -> Duration| {
            all.sort_by_key(figure);
            figure(&all[STARTS / 2]).as_secs_f64() * 1e3
        };
        let (poll, commit) = (median(|one| one.cpu_at_poll), median(|one| one.cpu_at_commit));
        println!("{memory_mb:>5} MB {poll:>18.1} {commit:>20.1} {:>20.1}", median(|one| one.poll_to_commit));
    }
    Ok(())
}
