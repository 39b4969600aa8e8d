name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  # A new push to a pull request makes the run of the one before it useless. On `main` each commit has its own result.
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  # Everything is built once here, so what helps later builds would only take room.
  CARGO_INCREMENTAL: 0

jobs:
  # The fixed list of suites, and one slow suite in turn. nightly.yml runs all of them.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: rustup toolchain install
      - uses: mamba-org/setup-micromamba@v2
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest@0.9.143
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run

  # A program that follows the guide of the last release must keep working.
  samples:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: rustup toolchain install
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest@0.9.143
      - uses: Swatinem/rust-cache@v2
      - run: cargo xtask test --sample 10 samples

  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo xtask package

  # The oldest Rust that the manifests name. While it is the pinned one, this finds nothing that `test` does not.
  oldest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install the `rust-version` of Cargo.toml
        run: |
          oldest=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
          rustup toolchain install --profile minimal "$oldest"
          echo "RUSTUP_TOOLCHAIN=$oldest" >> "$GITHUB_ENV"
      - uses: Swatinem/rust-cache@v2
      - run: cargo check -p jointlambda -p cargo-jointlambda -p aliyun-emulator --all-features --locked
