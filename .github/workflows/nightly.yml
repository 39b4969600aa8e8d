name: Nightly

# Runs every suite without sampling. `.ci/run` tries only a part of this for each change.
on:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # Everything is built once here, so what helps later builds would only take room.
  CARGO_INCREMENTAL: 0
  CHECKPOINT_DISABLE: 1

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - id: list
        shell: bash
        run: |
          suites=$(cargo xtask list | jq --raw-input 'split(" ")[0]' | jq --slurp --compact-output .)
          echo "suites=$suites" >> "$GITHUB_OUTPUT"

  suite:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    env:
      SUITE: ${{ matrix.suite }}
      # Each night tries other random cases, also without a new commit.
      JOINTLAMBDA_SEED: ${{ github.run_number }}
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
      - if: matrix.suite != 'images'
        run: cargo xtask install "$SUITE" && cargo xtask test "$SUITE"
      # debootstrap and buildah need root.
      - if: matrix.suite == 'images'
        run: sudo --preserve-env env "PATH=$PATH" sh -c 'cargo xtask install images && cargo xtask test images'
