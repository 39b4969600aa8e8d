//! Turns the command line into the workflow's input.

use std::{
    fs::File,
    io::Read as _,
    path::{Path, PathBuf},
};

use jointlambda::prelude::*;

use crate::Clip;

/// Says which shapes are seen in a video clip.
#[derive(Clone, Debug, clap::Args)]
pub struct VideoAnalyticsFlags {
    /// A video, instead of the clip that comes with the program. Without the feature `models`, only Motion JPEG in AVI.
    #[arg(long, value_name = "FILE")]
    pub clip: Option<PathBuf>,
    /// How many chunks it is cut in, 4 to 8.
    #[arg(long, default_value_t = 8)]
    pub chunks: u32,
}

impl TryFrom<VideoAnalyticsFlags> for Clip {
    type Error = Error;

    fn try_from(flags: VideoAnalyticsFlags) -> Result<Self> {
        let file = match flags.clip {
            None => include_bytes!("../data/clip.avi").to_vec(),
            Some(path) => read(&path)?,
        };
        Ok(Clip { file, chunks: flags.chunks })
    }
}

/// Says what is seen in a video.
#[cfg(feature = "models")]
#[derive(Clone, Debug, clap::Args)]
pub struct VideoFlags {
    #[command(flatten)]
    video: VideoAnalyticsFlags,
    /// How many frames of each chunk are labelled, 1 to 64.
    #[arg(long, default_value_t = 5)]
    frames: u32,
}

#[cfg(feature = "models")]
impl TryFrom<VideoFlags> for crate::models::Video {
    type Error = Error;

    fn try_from(VideoFlags { video, frames }: VideoFlags) -> Result<Self> {
        let Clip { file, chunks } = video.try_into()?;
        Ok(Self { file: file.into(), chunks, frames })
    }
}

fn read(path: &Path) -> Result<Vec<u8>> {
    /// The video is the input of a run, and `split` holds it in memory with its chunks.
    const MAX_MB: u64 = 200;
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take((MAX_MB << 20) + 1).read_to_end(&mut bytes)) {
        Err(error) => Err(Error::new(format!("failed to read {}: {error}", path.display()))),
        Ok(size) if size as u64 > MAX_MB << 20 => {
            Err(Error::new(format!("{} is larger than {MAX_MB} MB", path.display())))
        }
        Ok(_) => Ok(bytes),
    }
}
