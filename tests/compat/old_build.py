"""Builds programs against a release from the history of git, with the third-party crates that the checkout has built already.

The build uses the checkout's target folder. Cargo tells local packages apart by their paths relative to the workspace, so
the release's own workspace would overwrite the checkout's crates there. The programs therefore get a workspace beside the
release's source, and their binaries get other names.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Sequence
from pathlib import Path

from harness import BUILT, CHECKOUT, ENV, PROFILE, TARGET, must

# `jointlambda-test-features` gives each dependency the features that it has in the checkout's build.
MANIFEST = """[package]
name = "{name}"
version = "1.0.0"
edition = "2024"
autobins = false

[dependencies]
anyhow = "1"
axum = {{ version = "0.8", default-features = false }}
futures = {{ package = "futures-util", version = "0.3", default-features = false }}
jointlambda.path = "../../source"
jointlambda-test-features.path = "../../source/tests/features"
schemars = {{ version = "1", default-features = false }}
serde = "1"
serde_json = "1"
sqlx = {{ version = "0.9", default-features = false }}
tokio = {{ version = "1", default-features = false }}
"""


def build(release: str, programs: dict[Path, Sequence[str]], into: Path) -> None:
    """Builds these binaries of each program, and copies them into a folder. The first binary has the name of its package."""
    source = TARGET / release / "source"
    workspace = TARGET / release / "programs"

    # The files get the time of the commit, so cargo compiles them only once.
    source.mkdir(parents=True, exist_ok=True)
    must("tar", "-x", cwd=source, input=must("git", "archive", release, cwd=CHECKOUT))

    members = [write_package(release, program, binaries, workspace) for program, binaries in programs.items()]
    (workspace / "Cargo.toml").write_text(f'[workspace]\nmembers = {members}\nresolver = "3"\n\n{third_party_profiles()}')
    shutil.copy(source / "Cargo.lock", workspace)

    command = "cargo", "build", "--quiet", "--profile", PROFILE, "--bins", "--target-dir", TARGET
    must(*command, "--manifest-path", workspace / "Cargo.toml", cwd=CHECKOUT, env=ENV | {"CARGO_INCREMENTAL": "0"}, timeout=None)

    for binaries in programs.values():
        for name in binaries:
            shutil.copy(BUILT / f"{name}-{release}", into / name)


def write_package(release: str, program: Path, binaries: Sequence[str], workspace: Path) -> str:
    """Copies a program into the workspace, and returns the name of its folder."""
    manifest = MANIFEST.format(name=binaries[0])
    for name in binaries:
        path = "src/main.rs" if name == binaries[0] else f"src/bin/{name}.rs"
        manifest += f'\n[[bin]]\nname = "{name}-{release}"\npath = "{path}"\n'

    package = workspace / f"{binaries[0]}-{release}"
    shutil.copytree(program, package, dirs_exist_ok=True)
    (package / "Cargo.toml").write_text(manifest)
    return package.name


def third_party_profiles() -> str:
    """The checkout's profiles, without the lines that optimise our own crates. Cargo reuses a crate only if its profile is the same."""
    tables = re.findall(r"(?ms)^\[profile\..*?(?=^\[|\Z)", (CHECKOUT / "Cargo.toml").read_text())
    return re.sub(r"(?m)^(jointlambda|aliyun).*opt-level.*\n", "", "".join(tables))
