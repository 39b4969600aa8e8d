name: Public API

# A program that was written for a release must keep compiling. This compares the API with that of the last release.
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # Nothing is on crates.io yet, so a release is named by its commit.
  LAST_RELEASE: 419de30

jobs:
  semver:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-semver-checks
      # All published crates: most names of `jointlambda` come from the crates behind it. A minor release may only add.
      - run: cargo semver-checks --workspace --baseline-rev "$LAST_RELEASE" --release-type minor
