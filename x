#!/usr/bin/env bash
# Short commands for common tasks other than tests. `./x` alone lists them.
set -euo pipefail
cd "$(dirname "$0")"

usage() {
    cat <<'END'
usage: ./x COMMAND [ARGUMENT…]

  package         packs each crate as for crates.io, and builds and publishes nothing
  fuzz TARGET     searches for input that a decoder cannot take; without a target it lists them
  bench           measures the runtime on embedded clouds
  docs            opens the documentation of the API

`package` takes the options of `cargo publish`, `fuzz` those of libFuzzer, and `bench` those of the benchmark.
`./test --help` lists the suites of tests.
END
}

command=${1:-}
shift || true
case $command in
package) cargo publish --workspace --dry-run --no-verify --locked "$@" ;;
fuzz) tests/fuzz/run "$@" ;;
bench) cargo run --release --locked -p jointlambda-bench -- "$@" ;;
docs) cargo doc --open --locked -p jointlambda ;;
"" | help | --help | -h) usage ;;
*)
    usage >&2
    exit 2
    ;;
esac
