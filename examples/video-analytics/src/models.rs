//! The workflow with ResNet-50: one cloud decodes the parts of a video concurrently, and the other one labels them.

mod ffmpeg;

mod report;

use bytes::Bytes;
use inference::Classifier;
use jointlambda::prelude::*;

pub use self::{report::*, workflow::*};
use crate::Part;

/// The input of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Video {
    /// An MP4, QuickTime, Matroska or AVI file.
    pub file: Bytes,
    /// How many chunks to split it into, 4 to 8.
    pub chunks: u32,
    /// How many frames of each chunk to label, up to [`MAX_FRAMES`](Self::MAX_FRAMES).
    pub frames: u32,
}

impl Video {
    /// With more, a full batch could exceed its timeout.
    pub const MAX_FRAMES: u32 = 64;
}

/// A part of a video.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Chunk {
    /// Its place in the video.
    pub part: Part,
    /// An MP4 file.
    pub file: Bytes,
    /// The frames to label, counted from the start of the chunk.
    pub picked: Vec<u32>,
    /// The version of x264 that encoded the video. Only its first frame says so, and decoders need it to work around
    /// the bugs of old versions.
    pub x264: Option<u32>,
}

/// Some frames of a chunk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Frames {
    /// The place of the chunk in the video.
    pub part: Part,
    /// Their numbers in the video.
    pub numbers: Vec<u32>,
    /// RGB pixels after `extract`, and QOI files after `image_process`.
    pub images: Vec<Bytes>,
}

#[jointlambda::workflow_mod]
mod workflow {
    use super::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Says what is seen in a video.
    #[workflow]
    pub async fn video_analytics(video: Video) -> Result<Report> {
        let chunks = split(video).await?;
        let frames = try_fan_out(chunks, async |chunk| {
            let frames = extract(chunk).await?;
            image_process(frames).await
        })
        .await?;
        recognise(frames).await
    }

    /// Splits the video into chunks of about the same length, without decoding it.
    ///
    /// # Errors
    /// The file has no video, is damaged, or has fewer frames than chunks.
    #[function(on = [AWS, ALI], memory = 2048)]
    pub async fn split(video: Video) -> Result<Vec<Chunk>> {
        if !(1..=Video::MAX_FRAMES).contains(&video.frames) {
            return Err(Error::new(format!("{} frames: give 1 to {}", video.frames, Video::MAX_FRAMES)));
        }
        let file = ffmpeg::File::new(&video.file)?;
        let times_us = file.times_us().await?;
        let parts = Part::cut(times_us.len() - 1, video.chunks, |frame| {
            (times_us[frame] - times_us[0]).unsigned_abs() / 1_000
        })?;
        let files =
            file.cut(parts.iter().map(|(_, frames)| times_us[frames.start]..times_us[frames.end])).await?;
        let x264 = ffmpeg::x264_version(&video.file);
        let chunks = parts.into_iter().zip(files).map(|((part, frames), file)| {
            let picked = crate::spread(frames.len(), video.frames as usize).map(|at| at as u32).collect();
            Chunk { part, file, picked, x264 }
        });
        Ok(chunks.collect())
    }

    /// Decodes some frames of a chunk, at the size that the model takes.
    ///
    /// # Errors
    /// The chunk is damaged.
    #[function(on = [AWS, ALI], memory = 2048, timeout = "5m", pure)]
    pub async fn extract(chunk: Chunk) -> Result<Frames> {
        let Chunk { part, file, picked, x264 } = chunk;
        let images = ffmpeg::File::new(&file)?.decode(&picked, x264).await?;
        Ok(Frames { part, numbers: picked.iter().map(|at| part.first_frame + at).collect(), images })
    }

    /// Compresses the frames for their way to another cloud. JPEG would change labels, even at quality 98.
    ///
    /// # Errors
    /// A frame has the wrong size.
    #[function(on = [AWS, ALI], memory = 2048, pure)]
    pub async fn image_process(frames: Frames) -> Result<Frames> {
        let side = Classifier::SIDE as u32;
        let images = frames.images.iter().map(|pixels| Ok(qoi::encode_to_vec(pixels, side, side)?.into()));
        Ok(Frames { images: images.collect::<Result<_>>()?, ..frames })
    }

    /// Labels the videos of any runs.
    // The timeout includes the first download of the model.
    #[function(on = [ALI, AWS], failover = [AWS], memory = 3008, timeout = "10m", batch(size = 4, wait = "5ms"))]
    pub async fn recognise(videos: Vec<Vec<Frames>>) -> Vec<Result<Report>> {
        let count = videos.len();
        let reports = async {
            let classifier = jointlambda::state::<Classifier>().await?;
            inference::in_turn(move || report::of_all(classifier, &videos)).await
        };
        match reports.await {
            Ok(reports) => reports.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error); count],
        }
    }

    #[init]
    async fn classifier() -> Result<Classifier> {
        Classifier::load(std::env::var("VIDEO_MODEL").as_deref().unwrap_or(Classifier::DEFAULT))
            .await
            .map_err(Error::wrap)
    }
}
