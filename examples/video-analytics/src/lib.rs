//! Recognises the shapes in a video clip. One cloud decodes and searches parts of the clip in parallel, and
//! another cloud classifies the objects. This workflow needs no download; the one in `models` labels any video.

use std::{collections::BTreeMap, fmt, ops::Range};

use jointlambda::prelude::*;

pub mod avi;
#[cfg(feature = "cli")]
mod flags;
pub mod image;
pub mod model;
#[cfg(feature = "models")]
pub mod models;
#[cfg(all(test, feature = "cli"))]
mod tests;

#[cfg(feature = "cli")]
pub use flags::VideoAnalyticsFlags;
pub use workflow::*;

/// What the binaries run, which depends on the feature `models`.
pub mod selected {
    #[cfg(not(feature = "models"))]
    pub use crate::VideoAnalytics;
    #[cfg(all(feature = "cli", not(feature = "models")))]
    pub use crate::flags::VideoAnalyticsFlags as Flags;
    #[cfg(all(feature = "cli", feature = "models"))]
    pub use crate::flags::VideoFlags as Flags;
    #[cfg(feature = "models")]
    pub use crate::models::VideoAnalytics;
}

use avi::Movie;
use image::Gray;
use model::Model;

/// The input of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Clip {
    /// An AVI file with Motion JPEG video.
    pub file: Vec<u8>,
    /// How many chunks to split it into, within [`CHUNKS`](Clip::CHUNKS).
    pub chunks: u32,
}

impl Clip {
    /// How many chunks a clip may have.
    pub const CHUNKS: std::ops::RangeInclusive<u32> = 4..=8;
}

/// A part of a clip.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Chunk {
    /// Its place in the clip.
    pub part: Part,
    /// Its frames, each a JPEG picture.
    pub frames: Vec<Vec<u8>>,
}

/// The place of a chunk in its clip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The number of the chunk, from 0.
    pub chunk: u32,
    /// Its first frame's number in the clip.
    pub first_frame: u32,
    /// When it begins, in milliseconds from the clip's beginning.
    pub start_ms: u64,
    /// When it ends, in the same unit.
    pub end_ms: u64,
}

impl Part {
    /// Cuts `total` frames into chunks of about the same length. Returns the place and the frames of each.
    fn cut(total: usize, chunks: u32, ms_at: impl Fn(usize) -> u64) -> Result<Vec<(Part, Range<usize>)>> {
        if !Clip::CHUNKS.contains(&chunks) {
            let (least, most) = Clip::CHUNKS.into_inner();
            return Err(Error::new(format!("{chunks} chunks: give {least} to {most}")));
        }
        if total < chunks as usize {
            return Err(Error::new(format!("a clip of {total} frames cannot be cut in {chunks} chunks")));
        }
        let part = |chunk: u32| {
            let [first, end] = [chunk, chunk + 1].map(|at| total * at as usize / chunks as usize);
            (
                Part { chunk, first_frame: first as u32, start_ms: ms_at(first), end_ms: ms_at(end) },
                first..end,
            )
        };
        Ok((0..chunks).map(part).collect())
    }
}

/// Decoded frames of a chunk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Frames {
    /// The place of the chunk in the clip.
    pub part: Part,
    /// Up to [`SAMPLED`](Frames::SAMPLED) frames, at even distances.
    pub pictures: Vec<Picture>,
}

impl Frames {
    /// How many frames of a chunk are examined. There are enough to tolerate one error, and few enough to
    /// pass on only about 100 KB.
    pub const SAMPLED: usize = 5;
}

/// A decoded frame in greyscale.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Picture {
    /// Its number in the clip.
    pub frame: u32,
    /// Pixels in a row.
    pub width: u32,
    /// All rows, from the top.
    pub pixels: Vec<u8>,
}

/// The objects found in a chunk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Features {
    /// The place of the chunk in the clip.
    pub part: Part,
    /// How many frames were examined.
    pub frames: u32,
    /// The shapes of all objects: see [`image::Object::cells`].
    pub shapes: Vec<Vec<u8>>,
}

/// The shapes in a clip.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The shapes in each chunk.
    pub chunks: Vec<View>,
}

/// A line for each label, with the times at which it is seen. `run` prints this summary on a terminal.
impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut times = BTreeMap::<&str, Vec<String>>::new();
        for view in &self.chunks {
            let start = format!("{:.1} s", view.part.start_ms as f64 / 1_000.0);
            for seen in &view.seen {
                times.entry(&seen.label).or_default().push(start.clone());
            }
        }

        let width = times.keys().map(|label| label.len()).max().unwrap_or(0);
        times
            .iter()
            .try_for_each(|(label, at)| writeln!(formatter, "{label:width$}  seen at {}", at.join(", ")))
    }
}

/// The shapes in a chunk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct View {
    /// The place of the chunk in the clip.
    pub part: Part,
    /// The shapes, the most certain first.
    pub seen: Vec<Seen>,
}

/// Something that was recognised.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Seen {
    /// Its label.
    pub label: String,
    /// Its average probability over the examined frames, from 0 to 1.
    pub confidence: f64,
}

impl Seen {
    /// Less certain shapes are not reported: they were seen in only one of five frames.
    pub const LEAST: f64 = 0.3;

    fn new(label: &str, mean: f64) -> Self {
        // Keep three digits. Further digits depend on the processor's exponential function.
        Seen { label: label.to_owned(), confidence: ((mean * 1_000.0).round() / 1_000.0).min(1.0) }
    }
}

#[jointlambda::workflow_mod]
mod workflow {
    use std::ops::Range;

    use jointlambda::prelude::*;

    use super::{Chunk, Clip, Features, Frames, Gray, Model, Movie, Part, Picture, Report, spread, view};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Says what is seen in a clip.
    #[workflow]
    pub async fn video_analytics(clip: Clip) -> Result<Report> {
        let chunks = split(clip).await?;
        let features = try_fan_out(chunks, async |chunk| {
            let frames = extract(chunk).await?;
            image_process(frames).await
        })
        .await?;
        recognise(features).await
    }

    /// Splits the clip into chunks of about the same length.
    ///
    /// # Errors
    /// The clip is no AVI file with Motion JPEG video, or has fewer frames than chunks.
    #[function(on = [AWS, ALI], memory = 2048, shared)]
    pub async fn split(clip: Clip) -> Result<Vec<Chunk>> {
        let movie = Movie::read(&clip.file).map_err(|error| error.context("failed to read the clip"))?;
        let parts = Part::cut(movie.frames.len(), clip.chunks, |frame| {
            frame as u64 * u64::from(movie.frame_us) / 1_000
        })?;
        let copy = |frames: Range<usize>| movie.frames[frames].iter().map(|&frame| frame.to_vec()).collect();
        Ok(parts.into_iter().map(|(part, frames)| Chunk { part, frames: copy(frames) }).collect())
    }

    /// Decodes some frames of a chunk.
    ///
    /// # Errors
    /// One of them is no JPEG picture.
    #[function(on = [AWS, ALI], memory = 512, pure, shared)]
    pub async fn extract(chunk: Chunk) -> Result<Frames> {
        let Chunk { part, frames } = chunk;
        let picked = spread(frames.len(), Frames::SAMPLED);
        let decode = |at: usize| {
            let frame = part.first_frame + at as u32;
            let gray = Gray::decode(&frames[at])
                .map_err(|error| error.context(format!("frame {frame} is damaged")))?;
            Ok(Picture { frame, width: gray.width() as u32, pixels: gray.into_pixels() })
        };
        Ok(Frames { part, pictures: picked.map(decode).collect::<Result<_>>()? })
    }

    /// Finds the objects in the frames of a chunk.
    ///
    /// # Errors
    /// A picture has an incomplete row.
    #[function(on = [AWS, ALI], memory = 2048, pure, shared)]
    pub async fn image_process(frames: Frames) -> Result<Features> {
        let Frames { part, pictures } = frames;
        let frames = pictures.len() as u32;
        let mut shapes = Vec::new();
        for picture in pictures {
            let gray = Gray::new(picture.width as usize, picture.pixels)?;
            shapes.extend(gray.objects().into_iter().map(|object| object.cells));
        }
        Ok(Features { part, frames, shapes })
    }

    /// Classifies the objects of all chunks.
    ///
    /// # Errors
    /// The example's own model is damaged.
    #[function(on = [ALI, AWS], failover = [AWS], memory = 3008, shared)]
    pub async fn recognise(features: Vec<Features>) -> Result<Report> {
        let model = Model::shipped()?;
        Ok(Report { chunks: features.iter().map(|features| view(&model, features)).collect() })
    }
}

/// Divides `total` frames into at most `groups` groups, and takes the middle frame of each.
fn spread(total: usize, groups: usize) -> impl Iterator<Item = usize> {
    let groups = groups.min(total);
    (0..groups).map(move |group| (2 * group + 1) * total / (2 * groups))
}

fn view(model: &Model, features: &Features) -> View {
    let mut sums = vec![0.0; model.labels.len()];
    for shape in &features.shapes {
        let (label, probability) = model.classify(shape);
        sums[label] += f64::from(probability);
    }
    let seen = model
        .labels
        .iter()
        .zip(sums)
        .map(|(label, sum)| Seen::new(label, sum / f64::from(features.frames.max(1))));
    let mut seen: Vec<Seen> = seen.filter(|seen| seen.confidence >= Seen::LEAST).collect();
    seen.sort_by(|a, b| b.confidence.total_cmp(&a.confidence));
    View { part: features.part, seen }
}
