//! The examples under every single fault.

use std::fmt::Debug;

use jointlambda::{Error, Workflow};
use jointlambda_trials::{
    plain::Plain,
    sampling::stride,
    search::{Search, Share},
};

fn survives<W: Workflow>(input: impl TryInto<W::Input, Error = Error>)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    Search::new(Plain::of::<W>(input.try_into().unwrap())).some_singles(Share::ByLength).run();
}

#[test]
fn the_iot_pipeline_survives_every_single_fault() {
    use iot_pipeline::{IotPipeline, IotPipelineFlags};
    survives::<IotPipeline>(IotPipelineFlags { length: 5, reading: None });
}

#[test]
fn monte_carlo_survives_every_single_fault() {
    use monte_carlo::{MonteCarlo, Simulation};
    Search::new(Plain::of::<MonteCarlo>(Simulation { draws: 1_000, branches: 4, seed: 7 }))
        .some_singles(Share::ByLength)
        .run();
}

#[test]
fn question_answering_survives_every_single_fault() {
    use question_answering::{QuestionAnswering, QuestionAnsweringFlags};
    survives::<QuestionAnswering>(QuestionAnsweringFlags { questions: Vec::new(), documents: None });
}

#[test]
fn video_analytics_survives_single_faults() {
    use video_analytics::{Clip, VideoAnalytics};
    // The workflow `mixed::video_like` has the same shape, and is tested with all faults.
    let clip = Clip { file: still_picture(4), chunks: 4 };
    Search::new(Plain::of::<VideoAnalytics>(clip)).some_singles(Share::OneIn(stride(5))).run();
}

/// The first frame of the example's clip, repeated `frames` times. To analyse different frames would take
/// longer than everything else in a run.
fn still_picture(frames: usize) -> Vec<u8> {
    let clip = include_bytes!("../../examples/video-analytics/data/clip.avi");
    let first = clip.windows(4).position(|name| name == b"movi").unwrap() + 4;
    let (header, rest) = (&clip[..first - 12], &clip[first..]);
    let length = u32::from_le_bytes(rest[4..8].try_into().unwrap()) as usize;
    // An empty frame repeats the one before it.
    let again = [&rest[..4], &[0; 4]].concat().repeat(frames - 1);
    let movie = [b"movi", &rest[..8 + length.next_multiple_of(2)], &again].concat();
    let mut file = [header, b"LIST", &(movie.len() as u32).to_le_bytes(), &movie].concat();
    let length = file.len() as u32 - 8;
    file[4..8].copy_from_slice(&length.to_le_bytes());
    file
}
