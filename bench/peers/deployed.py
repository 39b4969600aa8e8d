#!/usr/bin/env python3
"""Measures jointlambda beside DBOS and Restate in the shape that users deploy: a client and workers in separate processes.

Installs what is missing. The systems take short turns, each on a fresh store. bench/README.md has the method.
"""

import argparse
import os
import secrets
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
from large import HERE, PEERS, TARGET
from stores import PooledPostgres, Postgres, Restate
from systems import Program, cpu_s

OURS = TARGET / "deployed" / "deployed"
RUST = PEERS / "rust" / "deployed"
# What `cargo jointlambda new` writes.
CONCURRENCY = 512


@dataclass(frozen=True)
class Load:
    """A line for `deployed/shape.rs`, and which of its figures counts."""

    words: str
    figure: str


LOADS = {
    "one step after idling, ms": Load("idle 1 0 9 270", "ms"),
    "ten steps of 30 ms, ms": Load("idle 10 30 5 270", "ms"),
    "such runs a second": Load("closed 10 30 768 5000", "rate"),
    "runs of ten instant steps a second": Load("closed 10 0 128 2000", "rate"),
    "CPU ms a run, at 50 a second": Load("rate 10 30 50 4000", "cpu"),
}
IDLE, WAITING, _, _, LIGHT = LOADS


@dataclass(frozen=True)
class System:
    """A program with its store. Without workers, they are in the process of the client."""

    program: Path
    store: Callable[[Path, Path], Any] = Postgres
    arguments: tuple[int, ...] = ()
    workers: int = 2
    loads: tuple[str, ...] = tuple(LOADS)
    settles_in_s: int = 0
    listens_directly: bool = False


def systems(earlier: str | None) -> dict[str, System]:
    places = (CONCURRENCY,)
    found = {
        "jointlambda": System(OURS, arguments=places),
        "Restate": System(RUST / "deployed-restate", Restate),
        # Its pause between polls begins at a second, and shrinks by a tenth with each poll.
        "DBOS, Rust": System(RUST / "deployed-dbos", settles_in_s=11),
        "jointlambda, 64 places": System(OURS, arguments=(64,)),
        "jointlambda, PgBouncer": System(OURS, PooledPostgres, places),
        "jointlambda, PgBouncer, direct URL": System(OURS, PooledPostgres, places, listens_directly=True),
        "jointlambda, one process": System(OURS, arguments=places, workers=0, loads=(IDLE, WAITING)),
        "jointlambda, 8 workers": System(OURS, arguments=places, workers=8, loads=(LIGHT,)),
    }
    if earlier:
        program = build_release(earlier)
        found[earlier] = System(program, arguments=places)
        found[f"{earlier}, 8 workers"] = System(program, arguments=places, workers=8, loads=(LIGHT,))
    return found


def build_release(commit: str) -> Path:
    """Builds our program against a commit of the history."""
    folder = PEERS / "releases" / commit
    program = folder / "target" / "release" / "deployed"
    if program.exists():
        return program

    folder.mkdir(parents=True, exist_ok=True)
    archive = subprocess.run(["git", "archive", commit], cwd=HERE.parent.parent, check=True, stdout=subprocess.PIPE)
    subprocess.run(["tar", "-x"], cwd=folder, check=True, input=archive.stdout)

    shutil.copytree(HERE / "deployed", folder / "bench/peers/deployed", dirs_exist_ok=True)
    shutil.copy(HERE.parent / "postgres/deployed.lock", folder / "bench/postgres")
    manifest = folder / "bench/postgres/Cargo.toml"
    if '"deployed"' not in (text := manifest.read_text()):
        manifest.write_text(f'{text}\n[[bin]]\nname = "deployed"\npath = "../peers/deployed/jointlambda.rs"\n')

    # The commit may lack the profile `deployed`.
    build = ["cargo", "build", "--release", "--config", "profile.release.codegen-units=1", "--locked", "--target-dir", "target"]
    subprocess.run([*build, "-p", "jointlambda-bench-postgres", "--bin", "deployed"], cwd=folder, check=True)
    return program


def take_turn(system: System) -> dict[str, float]:
    """Starts a system, and returns the figure of each of its loads."""
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="deployed-", dir=PEERS))
        store = stack.enter_context(system.store(Path(folder) / "store", PEERS))

        arguments = [*store.arguments(), *system.arguments]
        variables = {"JOINTLAMBDA_LISTEN_DATABASE_HERE": store.address()} if system.listens_directly else {}
        roles = ["worker"] * system.workers + ["client" if system.workers else "both"]
        programs = [stack.enter_context(Program([system.program, role, *arguments], variables)) for role in roles]
        processes = [store.pid, *(program.pid for program in programs)]

        time.sleep(system.settles_in_s)
        programs[-1].load("closed 3 0 32 500")
        return {name: figure_of(LOADS[name], programs[-1], processes) for name in system.loads}


def figure_of(load: Load, client: Program, processes: list[int]) -> float:
    # The store may still be busy with the last load.
    time.sleep(0.5)
    before_s = cpu_s(processes)
    seconds, each_ms = client.load(load.words)

    figures = {
        "ms": statistics.median(each_ms),
        "rate": len(each_ms) / seconds,
        "cpu": (cpu_s(processes) - before_s) * 1e3 / len(each_ms),
    }
    return float(figures[load.figure])


def span(figures: list[float], digits: int) -> str:
    """The median of the rounds, and their range."""
    if not figures:
        return "–"

    middle = statistics.median(figures)
    digits = 0 if middle >= 100 else digits
    return f"{middle:,.{digits}f} ({min(figures):,.{digits}f} to {max(figures):,.{digits}f})"


def print_table(corner: str, rows: dict[str, dict[str, list[float]]], digits: int) -> None:
    print(f"\n| {corner} | {' | '.join(LOADS)} |\n|{'---|' * (len(LOADS) + 1)}")
    for name, row in rows.items():
        print(f"| {name} | {' | '.join(span(row.get(load, []), digits) for load in LOADS)} |")


def ratios(ours: dict[str, list[float]], theirs: dict[str, list[float]]) -> dict[str, list[float]]:
    """Divides the figures of each round."""
    loads = ours.keys() & theirs.keys()
    return {load: [one / other for one, other in zip(ours[load], theirs[load], strict=True)] for load in loads}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="how often each system has its turn (default: 5)")
    parser.add_argument("--only", nargs="+", metavar="SYSTEM", help="leave out the others")
    parser.add_argument("--beside", metavar="COMMIT", help="also measure jointlambda as it was at this commit")
    given = parser.parse_args()

    subprocess.run([HERE / "install", "deployed"], check=True)
    os.environ["JOINTLAMBDA_KEYS"] = secrets.token_hex(32)
    known = systems(given.beside)
    if unknown := set(given.only or []) - known.keys():
        parser.error(f"there is no system `{min(unknown)}`: write one of {list(known)}")

    rows: dict[str, dict[str, list[float]]] = {name: defaultdict(list) for name in given.only or known}
    for turn in range(given.rounds):
        for name, row in rows.items():
            print(f"round {turn + 1} of {given.rounds}: {name}", file=sys.stderr)
            for load, figure in take_turn(known[name]).items():
                row[load].append(figure)
    print_table("system", rows, 1)

    pairs = [("jointlambda", other) for other in ["Restate", "DBOS, Rust", "jointlambda, one process", given.beside]]
    pairs += [(pooled, "Restate") for pooled in known if "PgBouncer" in pooled]
    pairs += [("jointlambda, 8 workers", f"{given.beside}, 8 workers")]
    measured = [(ours, theirs) for ours, theirs in pairs if ours in rows and theirs in rows]
    print_table("ratio", {f"{ours} ÷ {theirs}": ratios(rows[ours], rows[theirs]) for ours, theirs in measured}, 2)


if __name__ == "__main__":
    main()
