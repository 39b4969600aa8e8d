# shellcheck shell=bash
# Finds and downloads the tools of the heavy suites. `./test` and `tests/install` read this file, in the root of the repository.
PATH=$PATH:$PWD/target/terraform/bin:$PWD/target/mdbook/bin:$PWD/target/promtool/bin:$PWD/target/nextest/bin

has() { type -P "$1" >/dev/null; }
has_videos() { [[ -f /usr/lib/python3/dist-packages/imageio/resources/images/cockatoo.mp4 ]]; }
has_pgbouncer() { [[ -x /usr/sbin/pgbouncer ]] || has pgbouncer; }
has_python() { python3 -c 'import ensurepip' >/dev/null 2>&1; }
has_rust_analyzer() { rust-analyzer --version >/dev/null 2>&1 && [[ -d $(rustc --print sysroot)/lib/rustlib/src ]]; }

has_postgres() {
    local folder
    for folder in /usr/lib/postgresql/*/bin /usr/pgsql-*/bin /opt/homebrew/opt/postgresql*/bin; do
        [[ -x $folder/postgres ]] && return
    done
    has postgres
}

has_postgres_18() { [[ -x target/postgres/bin/postgres ]]; }

# Whether a mirror has a provider of Terraform. The argument is the start of its path: `hashicorp/aws/6.`.
has_provider() {
    local mirror
    for mirror in "${TERRAFORM_MIRROR:-}" /usr/{,local/}share/terraform/* /opt/* target/terraform/*; do
        compgen -G "$mirror/registry.terraform.io/$1*" >/dev/null && return
    done
    return 1
}

# Runs a command that downloads. If it fails or stalls it is tried again, so that a registry cannot hang the tests.
download() {
    local attempt
    for attempt in 1 2 3; do
        timeout --kill-after=10 300 "$@" </dev/null &
        wait $! && return
        # `timeout` leads a process group, but waits for its own child alone. A stalled npm outlives SIGTERM.
        kill -KILL -- -$! 2>/dev/null || true
        echo "attempt $attempt of 3 failed, or took over 5 minutes: $*" >&2
    done
    return 1
}
