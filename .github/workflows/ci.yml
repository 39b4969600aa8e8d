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
  # Everything is built once here, so what helps later builds and debuggers would only take room.
  CARGO_INCREMENTAL: 0
  CARGO_PROFILE_DEV_DEBUG: 0
  CARGO_PROFILE_TEST_DEBUG: 0

jobs:
  # Format, lints, all suites of tests, and the documentation.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: rustup toolchain install
      - uses: hashicorp/setup-terraform@v3
        with:
          terraform_wrapper: false
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run

  # The builds of users, which `.ci/run` makes only in turn. Each crate is packed, too.
  users:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: ./test features lambda new rollout
        env:
          CI: "true"
      - run: ./x package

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
