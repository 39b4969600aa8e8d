//! What the model has seen.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use inference::Classifier;
use jointlambda::prelude::*;
use jpeg_encoder::{ColorType, Encoder};

use super::Frames;
use crate::{Part, Seen};

/// Labels after the first one are reported from this mean probability.
const MIN_CONFIDENCE: f64 = 0.1;

/// What is seen in a video.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// In all of it, the most certain first.
    pub seen: Vec<Seen>,
    /// In each chunk.
    pub chunks: Vec<View>,
}

/// What is seen in a chunk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct View {
    /// The place of the chunk in the video.
    pub part: Part,
    /// The most certain first.
    pub seen: Vec<Seen>,
    /// The top label of each examined frame, by its number in the video.
    pub frames: std::collections::BTreeMap<u32, String>,
    /// The text below the picture, on the run's page.
    pub caption: String,
    /// The middle frame, as a `data:` URL.
    pub picture: String,
}

/// Passes the frames of all videos through the model together.
pub(super) fn of_all(classifier: &Classifier, videos: &[Vec<Frames>]) -> Result<Vec<Report>> {
    let files = videos.iter().flatten().flat_map(|frames| &frames.images);
    let images: Vec<_> = files.map(|file| Ok(qoi::decode_to_vec(file)?.1)).collect::<Result<_>>()?;
    let probabilities =
        classifier.classify(&images.iter().map(Vec::as_slice).collect::<Vec<_>>()).map_err(Error::wrap)?;
    let (labels, mut reports, mut next) = (classifier.labels(), Vec::new(), 0);
    for video in videos {
        let (first, mut chunks) = (next, Vec::new());
        for frames in video {
            let own = next..next + frames.images.len();
            next = own.end;
            chunks.push(view(labels, frames, &images[own.start.midpoint(own.end)], &probabilities[own])?);
        }
        reports.push(Report { seen: seen(labels, &probabilities[first..next]), chunks });
    }
    Ok(reports)
}

fn view(
    labels: &[String],
    Frames { part, numbers, .. }: &Frames,
    image: &[u8],
    probabilities: &[Vec<f32>],
) -> Result<View> {
    let top = probabilities.chunks(1).map(|frame| seen(labels, frame).swap_remove(0).label);
    let seen = seen(labels, probabilities);
    let words: Vec<_> =
        seen.iter().map(|one| format!("{} ({:.0} %)", one.label, one.confidence * 100.0)).collect();
    let [start, end] = [part.start_ms, part.end_ms].map(|ms| ms as f64 / 1e3);
    Ok(View {
        part: *part,
        seen,
        frames: numbers.iter().copied().zip(top).collect(),
        caption: format!("{start:.1} to {end:.1} s: {}", words.join(", ")),
        picture: data_url(image)?,
    })
}

fn data_url(pixels: &[u8]) -> Result<String> {
    const QUALITY: u8 = 70;
    let (mut file, side) = (Vec::new(), Classifier::SIDE as u16);
    Encoder::new(&mut file, QUALITY).encode(pixels, side, side, ColorType::Rgb)?;
    Ok(format!("data:image/jpeg;base64,{}", STANDARD.encode(file)))
}

fn seen(labels: &[String], frames: &[Vec<f32>]) -> Vec<Seen> {
    let mean =
        |label: usize| frames.iter().map(|frame| f64::from(frame[label])).sum::<f64>() / frames.len() as f64;
    let mut means: Vec<_> = labels.iter().zip((0..).map(mean)).collect();
    means.sort_by(|a, b| b.1.total_cmp(&a.1));
    means.truncate(means.partition_point(|(_, mean)| *mean >= MIN_CONFIDENCE).max(1));
    means.into_iter().map(|(label, mean)| Seen::new(label, mean)).collect()
}
