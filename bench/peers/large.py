#!/usr/bin/env python3
"""Measures runs with large values beside DBOS in Python: a list that grows, a document that is only carried, and one that is edited.

Installs what is missing. bench/README.md has the method.
"""

import os
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

sys.dont_write_bytecode = True
from stores import Postgres
from systems import Program

HERE = Path(__file__).resolve().parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parent.parent / "target")).resolve()
PEERS = TARGET / "peers"
ROUNDS, SECONDS = 3, 2
LOADS = [("history", 50), ("history", 500), ("chain", 500), ("carried", 500), ("text", 100), ("bytes", 100)]
SYSTEMS: dict[str, list[Path | str]] = {
    "jointlambda": [TARGET / "deployed" / "large"],
    "DBOS, Python": [PEERS / "python" / "bin" / "python", HERE / "dbos_python.py"],
}


def measure(command: list[Path | str], shape: str, steps: int) -> tuple[float, float]:
    """The milliseconds of a run, and the megabytes that it logs. The store is fresh: a vacuum would log, too."""
    with (
        tempfile.TemporaryDirectory(prefix="large-", dir=PEERS) as folder,
        Postgres(Path(folder) / "store", PEERS) as store,
        Program([*command, *store.arguments()]) as program,
    ):
        program.load("chain", 10, 1, 1)
        before = store.logged_bytes()
        _, each_ms = program.load(shape, steps, 1, SECONDS)
        return statistics.median(each_ms), (store.logged_bytes() - before) / len(each_ms) / 1e6


def main() -> None:
    subprocess.run([HERE / "install", "large"], check=True)
    rounds = defaultdict(list)
    for turn in range(ROUNDS):
        for name, command in SYSTEMS.items():
            print(f"round {turn + 1} of {ROUNDS}: {name}", file=sys.stderr)
            rounds[name].append([figure for load in LOADS for figure in measure(command, *load)])
    print(f"| system | {' | '.join(f'{shape} of {steps}' for shape, steps in LOADS)} |")
    print(f"|---{'|---' * len(LOADS)}|")
    for name, figures in rounds.items():
        medians = [statistics.median(column) for column in zip(*figures, strict=True)]
        cells = (f"{ms:,.0f} ms, {mb:.2f} MB" for ms, mb in zip(medians[::2], medians[1::2], strict=True))
        print(f"| {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
