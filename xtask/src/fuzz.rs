//! Builds the fuzzer of `tests/fuzz` with the pinned toolchain, and runs it on one decoder.

use std::fs;

use anyhow::{Context as _, Result, bail};

use crate::command::{Command, target};

/// This folder has a subfolder of inputs for each decoder.
const CORPUS: &str = "tests/fuzz/corpus";

/// The flags of cargo-fuzz, without the sanitizer. That needs a nightly compiler, and our code has no `unsafe`.
const RUSTFLAGS: [&str; 8] = [
    "--cfg fuzzing",
    "-Ccodegen-units=1",
    "-Cdebug-assertions",
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
];

pub(crate) fn run(decoder: Option<&str>, options: &[String]) -> Result<()> {
    let entries = fs::read_dir(CORPUS)?.flatten();
    let mut decoders: Vec<_> = entries.map(|entry| entry.file_name().display().to_string()).collect();
    decoders.sort();

    let Some(decoder) = decoder.filter(|name| decoders.iter().any(|known| known == name)) else {
        bail!("name one of these decoders: {}", decoders.join(", "));
    };

    // With an explicit target, cargo keeps the flags away from build scripts and procedural macros.
    let host = Command::new("rustc --print host-tuple").output().context("failed to run rustc")?;
    let folder = target("fuzz");
    Command::new("cargo build --locked --release -p jointlambda-fuzz --features search --bin search")
        .args(["--target", &host, "--target-dir", &folder])
        .env("RUSTFLAGS", RUSTFLAGS.join(" "))
        .run()?;

    let found = format!("{folder}/{decoder}");
    fs::create_dir_all(&found)?;
    Command::program(format!("{folder}/{host}/release/search"))
        .args([found.clone(), format!("{CORPUS}/{decoder}"), format!("-artifact_prefix={found}-")])
        .words("-timeout=2 -rss_limit_mb=600 -max_len=4096")
        .args(options)
        .env("TARGET", decoder)
        .run()
}
