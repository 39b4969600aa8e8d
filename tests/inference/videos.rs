//! How videos are cut, and what ResNet-50 sees in them.

use std::process::Command;

use video_analytics::models::{Chunk, extract, image_process, recognise, split};

use crate::{COCKATOO, SHORT, convert, video};

#[test]
fn the_page_shows_the_cockatoo_and_a_frame_of_each_part() {
    let page = tempfile::NamedTempFile::new().unwrap();
    let flags = ["run", "--clip", COCKATOO, "--json", "--show-values", "--html"];
    let output =
        Command::new(env!("CARGO_BIN_EXE_video-command")).args(flags).arg(page.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let run: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(run["result"]["seen"][0]["label"], "sulphur-crested cockatoo");
    let page = std::fs::read_to_string(page).unwrap();
    assert_eq!(page.matches("<img src=\"data:image/jpeg").count(), 8);
    assert!(page.contains("s: sulphur-crested cockatoo ("));
}

#[tokio::test]
async fn the_chunks_have_exactly_the_frames_of_the_video() {
    let folder = tempfile::tempdir().unwrap();
    for (name, flags) in [
        ("b-frames.mp4", "-g 7 -bf 3 -r 30000/1001"),
        ("one-key-frame.mov", "-g 999 -vf scale=90:160"),
        ("uneven.mp4", "-vf setpts=N*N/100/TB -fps_mode vfr"),
        ("late.mp4", "-g 7 -output_ts_offset 3.3"),
        ("matroska.mkv", "-g 7 -bf 3"),
        ("jpeg.avi", "-c:v mjpeg"),
    ] {
        let path = folder.path().join(name);
        convert(SHORT, flags, &path);
        let (video, mut joined) = (video(path, 64), Vec::new());
        let chunks = split(video.clone()).await.expect(name);
        for chunk in &chunks {
            joined.extend(extract(chunk.clone()).await.expect(name).images);
        }
        let whole = Chunk {
            part: chunks[0].part,
            x264: None,
            file: video.file,
            picked: (0..joined.len() as u32).collect(),
        };
        assert!(joined.len() >= 30 && joined == extract(whole).await.expect(name).images, "{name}");
    }
}

#[tokio::test]
async fn a_batch_gives_each_video_its_own_report() {
    let (mut videos, mut alone) = (Vec::new(), Vec::new());
    for (path, frames) in [(SHORT, 2), (COCKATOO, 1)] {
        let chunk = split(video(path, frames)).await.unwrap().remove(0);
        let frames = vec![image_process(extract(chunk).await.unwrap()).await.unwrap()];
        alone.extend(recognise(vec![frames.clone()]).await);
        videos.push(frames);
    }
    assert!(alone[0] != alone[1] && alone == recognise(videos).await);
}
