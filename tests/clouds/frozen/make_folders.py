"""Freezes output folders. Usage: make_folders.py RELEASE TOOL FOLDER_WITH_THE_TEST_PROGRAMS"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

RELEASE, TOOL, PROGRAMS = sys.argv[1:]
MANIFEST = "[package]\nname = 'desk'\nedition = '2024'\n[profile.dev]\nstrip = true\n[workspace]\n"
STUB = """use std::{env, os::unix::process::CommandExt, process::Command};
fn main() { panic!("{}", Command::new("%s").args(env::args_os().skip(1)).env("WORKFLOW", "%s").exec()) }
"""
PHOTOS = '[events.photos]\nbucket = "photos"\nprefix = "in/"\n'
SHOP = '[events.shop]\nworkflow = "reading"\npattern = \'{"source": ["shop"]}\'\n'


def build(package: Path, providers: list[str], workflow: str, *flags: str) -> None:
    for provider in providers:
        stub = STUB % (f"{PROGRAMS}/functions-{provider}", f"jointlambda_cloud_tests::{workflow}")
        (package / f"src/bin/desk-{provider}.rs").write_text(stub)
    line = ["build", "--profile", "dev", "--runtime", "custom.debian12", "--out", "deploy"]
    subprocess.run([TOOL, *line, *flags], cwd=package, check=True, stdout=subprocess.DEVNULL)


def one_cloud(package: Path) -> None:
    (package / "deploy/jointlambda.toml").write_text(PHOTOS)
    build(package, ["aliyun"], "studio::first::archive::Archive")


def two_clouds(package: Path) -> None:
    build(package, ["aws", "aliyun"], "pair::Pair")


def child_module(package: Path) -> None:
    build(package, ["aws"], "rights::Rights", "--module")


def application(package: Path) -> None:
    build(package, ["aws", "aliyun"], "desk::first::Desk")


def pruned_version(package: Path) -> None:
    (package / "deploy/jointlambda.toml").write_text(SHOP)
    build(package, ["aws"], "studio::first::Studio")
    build(package, ["aws"], "studio::second::Studio")
    build(package, ["aws"], "studio::second::Studio", "--prune", "--force")


def moved_table(package: Path) -> None:
    build(package, ["aws"], "rights::Rights")
    for settings in [*package.glob("jointlambda.toml"), package / "deploy/jointlambda.toml"]:
        settings.write_text(settings.read_text().replace('= "rights', '= "moved'))
    build(package, ["aws"], "rights::Rights")


for make in (one_cloud, two_clouds, child_module, application, pruned_version, moved_table):
    with tempfile.TemporaryDirectory() as folder:
        package = Path(folder)
        (package / "src/bin").mkdir(parents=True)
        (package / "deploy").mkdir()
        (package / "Cargo.toml").write_text(MANIFEST)
        make(package)

        paths = sorted([*package.glob("jointlambda.toml"), *package.glob("deploy/**/*")])
        paths = [path for path in paths if path.is_file() and path.suffix != ".zip"]
        texts = {str(path.relative_to(package)): path.read_text() for path in paths}

    frozen = Path(__file__).parent / RELEASE / f"{make.__name__}.json"
    frozen.parent.mkdir(exist_ok=True)
    frozen.write_text(json.dumps(texts, indent=2) + "\n")
