#!/usr/bin/env bash
# Short commands for common tasks. `./x` alone lists them. It needs the same tools as `./test`.
set -euo pipefail
cd "$(dirname "$0")"
# As in ./test: thousands of tests panic on purpose, and tests with stand-ins for the clouds mostly wait.
export RUST_BACKTRACE=${RUST_BACKTRACE:-0}
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(getconf _NPROCESSORS_ONLN) + 1))}

usage() {
    cat <<'END'
usage: ./x COMMAND [ARGUMENT…]

  fast            format, lints of the libraries, unit tests of the macros and the runtime
  full            all checks that a change has to pass: the same as ./test
  features        builds `jointlambda` with each of its features alone
  package         packs each crate as for crates.io, and builds and publishes nothing
  cloud [NAME]    tests of deployed workflows, on stand-ins for AWS and Alibaba Cloud, and on PostgreSQL
  verify          checks the model of the protocol
  fuzz TARGET     searches for input that a decoder cannot take; without a target it lists them
  bench           measures the runtime on embedded clouds
  docs            opens the documentation of the language

`package` takes the options of `cargo publish`, `cloud` and `verify` those of `cargo test`, `fuzz` those of libFuzzer,
and `bench` those of the benchmark.
END
}

# Builds with the same features as ./test, so that each can use what the other has compiled.
fast() {
    cargo fmt --all --check
    cargo clippy --workspace --lib --locked --features "$(tests/features),jointlambda-bench/two-clouds" -- -D warnings
    cargo test -p jointlambda-macros -p jointlambda-runtime --lib --locked
}

features() {
    local all failed=() one
    all=$(cargo metadata --no-deps --locked --format-version 1 | python3 -c '
import json, sys
packages = json.load(sys.stdin)["packages"]
features = next(package["features"] for package in packages if package["name"] == "jointlambda")
print(*(name for name in features if name != "default"))')
    for one in "" $all; do
        echo "== ${one:-no feature}"
        cargo check -p jointlambda --no-default-features --features "$one" --locked || failed+=("${one:-no feature}")
    done
    if ((${#failed[@]})); then
        echo "error: \`jointlambda\` does not build with these alone: ${failed[*]}" >&2
        exit 1
    fi
}

package() {
    cargo publish --workspace --dry-run --no-verify --locked "$@"
}

cloud() {
    tests/server/install
    tests/cloud/install
    # The tests package programs that cargo has compiled, so compile everything first.
    cargo test --workspace --features "$(tests/features)" --locked --no-run
    cargo test --workspace --features "$(tests/features)" --locked \
        --test aws --test aliyun --test two_clouds --test server --test behaviour --test command "$@"
}

command=${1:-}
shift || true
case $command in
fast | features | package | cloud) "$command" "$@" ;;
full) ./test ;;
verify) cargo test -p jointlambda-model --locked "$@" ;;
fuzz) tests/fuzz/run "$@" ;;
bench) cargo run --release --locked -p jointlambda-bench -- "$@" ;;
docs) cargo doc --open --locked -p jointlambda ;;
"" | help | --help | -h) usage ;;
*)
    usage >&2
    exit 2
    ;;
esac
