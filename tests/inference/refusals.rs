//! Bad input ends the command with one error that names the cause.

use std::{fs, process::Command};

use crate::{SHORT, convert};

#[track_caller]
fn refuses(command: &mut Command, cause: &str) {
    let output = command.output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    let errors: Vec<_> =
        stderr.lines().filter(|line| !line.ends_with(": started") && !line.starts_with("after ")).collect();
    assert!(
        !output.status.success()
            && matches!(errors[..], [line] if line.starts_with("error: ") && line.contains(cause)),
        "{cause}: {stderr}"
    );
}

fn run(binary: &str) -> Command {
    let mut command = Command::new(binary);
    command.arg("run");
    command
}

#[test]
fn bad_videos() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("clip.mp4");
    let mut command = run(env!("CARGO_BIN_EXE_video-command"));
    refuses(command.arg("--clip").arg(&path), "failed to read");
    convert(SHORT, "-vn", &path);
    refuses(&mut command, "has no video");
    convert(SHORT, "-an -c copy -movflags faststart", &path);
    let whole = fs::read(&path).unwrap();
    let mut overwritten = whole.clone();
    overwritten[10_000..40_000].fill(0x55);
    let playlist = format!("ffconcat version 1.0\nfile {SHORT}\n");
    for bytes in [b"", &whole[..whole.len() / 2], &overwritten, playlist.as_bytes()] {
        fs::write(&path, bytes).unwrap();
        refuses(&mut command, "damaged");
    }
    refuses(command.env("PATH", folder.path()), "install ffmpeg");
}

#[test]
fn an_empty_folder() {
    let folder = tempfile::tempdir().unwrap();
    let command = || run(env!("CARGO_BIN_EXE_qa-command"));
    refuses(command().arg("--documents").arg(folder.path()), "no documents");
    refuses(command().env("QA_MODEL", folder.path()), "has no config.json");
    refuses(command().env("QA_MODEL", folder.path().join("missing")), "neither a folder nor a name");
}

#[test]
fn truncated_weights() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("config.json"), r#"{"depths": [3, 4, 6, 3], "id2label": {"0": "tench"}}"#)
        .unwrap();
    let header = br#"{"a": {"dtype": "F32", "shape": [2], "data_offsets": [0, 8]}}"#;
    for (bytes, cause) in [(4, "truncated or damaged"), (8, "another kind of model")] {
        let file = [&(header.len() as u64).to_le_bytes()[..], header, &vec![0; bytes]].concat();
        fs::write(folder.path().join("model.safetensors"), file).unwrap();
        refuses(run(env!("CARGO_BIN_EXE_video-command")).env("VIDEO_MODEL", folder.path()), cause);
    }
}

#[test]
fn no_network() {
    let cache = tempfile::tempdir().unwrap();
    let closed = jointlambda_test_support::free_address();
    let mut command = run(env!("CARGO_BIN_EXE_qa-command"));
    refuses(
        command.env("HF_HUB_CACHE", cache.path()).env("HF_ENDPOINT", format!("http://{closed}")),
        "check the network",
    );
}
