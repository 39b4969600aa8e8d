#!/usr/bin/env python3
"""Measures runs of one limited call beside the queues of DBOS in Python, and a key for which many calls wait.

Installs what is missing. bench/README.md has the method.
"""

import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

sys.dont_write_bytecode = True
from large import HERE, PEERS, TARGET
from stores import Postgres
from systems import Program

ROUNDS, SECONDS, CLIENTS = 3, 3, 60
LOADS = {"no limit": "chain", "a free limit": "free", "8 at once": "queued"}
WAITING = [100, 100_000]
OURS = TARGET / "deployed" / "limits"
SYSTEMS: dict[str, list[Path | str]] = {
    "jointlambda": [OURS],
    "DBOS, Python": [PEERS / "python" / "bin" / "python", HERE / "dbos_python.py"],
}


@contextmanager
def fresh_store() -> Iterator[list[str]]:
    """The arguments that name a new PostgreSQL."""
    with tempfile.TemporaryDirectory(prefix="limits-", dir=PEERS) as folder, Postgres(Path(folder) / "store", PEERS) as store:
        yield store.arguments()


def runs_per_second(command: list[Path | str], shape: str) -> float:
    with fresh_store() as store, Program([*command, *store]) as program:
        program.load(shape, 1, CLIENTS, 1)
        seconds, each_ms = program.load(shape, 1, CLIENTS, SECONDS)
        return len(each_ms) / float(seconds)


def main() -> None:
    subprocess.run([HERE / "install", "limits"], check=True)
    rounds = defaultdict(list)
    for turn in range(ROUNDS):
        for name, command in SYSTEMS.items():
            print(f"round {turn + 1} of {ROUNDS}: {name}", file=sys.stderr)
            rounds[name].append([runs_per_second(command, shape) for shape in LOADS.values()])
    print(f"| runs a second | {' | '.join(LOADS)} |\n|---{'|---' * len(LOADS)}|")
    for name, figures in rounds.items():
        print(f"| {name} | {' | '.join(f'{statistics.median(column):,.0f}' for column in zip(*figures, strict=True))} |")
    print("\n| calls that wait | a permit | the slowest run of another tenant |\n|---|---|---|", flush=True)
    for calls in WAITING:
        with fresh_store() as store:
            printed = subprocess.run([OURS, *store, str(calls)], check=True, stdout=subprocess.PIPE).stdout
        permit_ms, other_ms = map(float, printed.split())
        print(f"| {calls:,} | {permit_ms:.2f} ms | {other_ms:.0f} ms |", flush=True)


if __name__ == "__main__":
    main()
