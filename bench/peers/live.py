#!/usr/bin/env python3
"""Measures replies beside `send` and `get_event` of DBOS in Python, and then series and streams.

Installs what is missing. bench/README.md has the method.
"""

import statistics
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

sys.dont_write_bytecode = True

from large import HERE, PEERS, TARGET
from limits import fresh_store
from systems import Program

ROUNDS, SECONDS = 3, 3
OURS = TARGET / "deployed" / "live"
SYSTEMS: dict[str, list[Path | str]] = {
    "jointlambda": [OURS],
    "DBOS, Python": [PEERS / "python" / "bin" / "python", HERE / "dbos_python.py"],
}


def reply_ms(command: list[Path | str]) -> float:
    with fresh_store() as store, Program([*command, *store]) as program:
        program.load("ask", 1, 1, 1)
        return float(statistics.median(program.load("ask", 1, 1, SECONDS)[1]))


def main() -> None:
    subprocess.run([HERE / "install", "live"], check=True)
    rounds = defaultdict(list)
    for turn in range(ROUNDS):
        for name, command in SYSTEMS.items():
            print(f"round {turn + 1} of {ROUNDS}: {name}", file=sys.stderr)
            rounds[name].append(reply_ms(command))
    print("| one process | from a message to its reply, at p50 |\n|---|---|")
    for name, figures in rounds.items():
        print(f"| {name} | {statistics.median(figures):.1f} ms |")
    print(flush=True)
    with fresh_store() as store:
        subprocess.run([OURS, *store, "apart"], check=True)


if __name__ == "__main__":
    main()
