//! Cuts and decodes video with the programs `ffprobe` and `ffmpeg`.

use std::{ops::Range, process::Stdio};

use bytes::Bytes;
use inference::Classifier;
use jointlambda::{Error, Result};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    process::{Child, ChildStdout, Command},
};

/// Only containers that hold their own data: a playlist could name other files, or URLs.
const INPUT: &str = "-format_whitelist mov,matroska,avi -protocol_whitelist file -fflags +genpts -i video";

/// A video on disk. MP4 cannot be read from a pipe, because its index may come last.
pub(super) struct File(TempDir);

impl File {
    pub(super) fn new(bytes: &[u8]) -> Result<Self> {
        let folder = TempDir::new()?;
        std::fs::write(folder.path().join("video"), bytes)?;
        Ok(File(folder))
    }

    /// When each frame begins, and then when the last one ends.
    pub(super) async fn times_us(&self) -> Result<Vec<i64>> {
        let packets = self
            .run(
                "ffprobe",
                &format!("{INPUT} -select_streams V:0 -show_entries packet=pts_time,flags -of csv=p=0"),
            )
            .await?;
        let time = |line: &str| {
            // The flag D marks a frame that is decoded, but not shown.
            let (seconds, _) = line.split_once(',').filter(|(_, flags)| !flags.contains('D'))?;
            Some((seconds.parse::<f64>().ok()? * 1e6).round() as i64)
        };
        let mut times: Vec<_> = String::from_utf8_lossy(&packets).lines().filter_map(time).collect();
        times.sort_unstable();
        let [.., before, last] = times[..] else { return Err(Error::new("the file has no video")) };
        times.push(2 * last - before);
        Ok(times)
    }

    /// An MP4 file for each span. It has the frames since the key frame before, and an edit list that hides them.
    pub(super) async fn cut(&self, spans_us: impl Iterator<Item = Range<i64>>) -> Result<Vec<Bytes>> {
        let (inputs, outputs): (Vec<_>, Vec<_>) = spans_us
            .enumerate()
            .map(|(at, Range { start, end })| {
                // The last frames may depend on later ones.
                let length = end - start + 500_000;
                (
                    format!("-seek_timestamp 1 -ss {start}us -t {length}us {INPUT}"),
                    format!("-map {at}:V:0 -c copy {at}.mp4"),
                )
            })
            .unzip();
        self.run("ffmpeg", &format!("{} {}", inputs.join(" "), outputs.join(" "))).await?;
        (0..outputs.len())
            .map(|at| Ok(std::fs::read(self.0.path().join(format!("{at}.mp4")))?.into()))
            .collect()
    }

    /// The RGB pixels of these frames, at the size that the model takes.
    pub(super) async fn decode(&self, frames: &[u32], x264: Option<u32>) -> Result<Vec<Bytes>> {
        let x264 = x264.map(|version| format!("-x264_build {version} ")).unwrap_or_default();
        let picked = frames.iter().map(|at| format!("eq(n,{at})")).collect::<Vec<_>>().join("+");
        let count = frames.len();
        let output =
            format!("-fps_mode passthrough -frames:v {count} -pix_fmt rgb24 -c:v ppm -f image2pipe -");
        let mut child =
            self.spawn("ffmpeg", &format!("-xerror {x264}{INPUT} -vf select='{picked}' {output}"))?;
        let pictures = child.stdout.take().expect("it is piped");
        let (images, ended) = tokio::join!(scaled(pictures), Self::finish("ffmpeg", child));
        let images = ended.and(images)?;
        if images.len() < count {
            return Err(Error::new("the video is damaged: frames are missing"));
        }
        Ok(images)
    }

    async fn run(&self, program: &str, arguments: &str) -> Result<Vec<u8>> {
        Self::finish(program, self.spawn(program, arguments)?).await
    }

    /// No argument has a space, or text of the user.
    fn spawn(&self, program: &str, arguments: &str) -> Result<Child> {
        let mut command = Command::new(program);
        command.args(["-v", "error"]).args(arguments.split(' ')).current_dir(&self.0).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(|error| {
            Error::new(format!("failed to start {program}: {error}; install ffmpeg 5.1 or later"))
        })
    }

    async fn finish(program: &str, child: Child) -> Result<Vec<u8>> {
        let output = child.wait_with_output().await?;
        let errors = String::from_utf8_lossy(&output.stderr);
        // A truncated file is reported, but does not change the exit code.
        let is_truncated = ["partial file", "ended prematurely"].iter().any(|text| errors.contains(text));
        if output.status.success() && !is_truncated {
            return Ok(output.stdout);
        }
        // A message begins with its source and an address: `[h264 @ 0x55d0] `.
        let cause = errors.lines().next().and_then(|line| line.rsplit("] ").next());
        Err(Error::new(match cause {
            Some(cause) => {
                format!("the file is damaged, or no supported video: {}", cause.trim_start_matches("video: "))
            }
            None => format!("{program} has ended with {}", output.status),
        }))
    }
}

/// Reads PPM files, and keeps only one of full size in memory.
async fn scaled(pictures: ChildStdout) -> Result<Vec<Bytes>> {
    let (mut lines, mut images, mut pixels) = (BufReader::new(pictures).lines(), Vec::new(), Vec::new());
    while let Some(_magic) = lines.next_line().await? {
        let (size, _depth) = (lines.next_line().await?.unwrap_or_default(), lines.next_line().await?);
        let (width, height) = size.split_once(' ').unwrap_or_default();
        let (width, height): (u32, u32) = (width.parse()?, height.parse()?);
        pixels.resize(width as usize * height as usize * 3, 0);
        lines.get_mut().read_exact(&mut pixels).await?;
        images.push(Classifier::fit(&pixels, width, height).map_err(Error::wrap)?.into());
    }
    Ok(images)
}

pub(super) fn x264_version(file: &[u8]) -> Option<u32> {
    let digits = file.windows(15).find_map(|window| window.strip_prefix(b"x264 - core "))?;
    str::from_utf8(digits).ok()?.trim().parse().ok()
}
