"""The check of the release 264f210: state at home, stalls, message ids with topics, envelopes of events, and subroutines in lock files."""

from __future__ import annotations

import json
import lzma
from pathlib import Path
from typing import Any

import harness
from harness import ENV, Json, Postgres, call, running, seen, until

HERE = Path(__file__).resolve().parent / "264f210"
PROGRAM = HERE / "program"
STORES = HERE / "stores"
BINARIES = "coldbox", "coldbox-server", "coldbox-first"
EVENTS = json.loads((PROGRAM / "events.json").read_text())
SERVER = "--target", "server"
OUTCOME = "key", "status", "result"


class Program:
    """The commands of the application, with copies of its stores. Those were written with a clock that was 30 days behind."""

    def __init__(self, temp: Path, server: Postgres) -> None:
        self.temp = temp
        self.disk = "--store", temp / "stores"

        urls = {}
        for name in ("home", "away"):
            urls[f"COLDBOX_{name.upper()}"] = server.create(name)
            server.sql(name, lzma.decompress((STORES / f"{name}.sql.xz").read_bytes()).decode())
        self.options: dict[str, Any] = {"cwd": PROGRAM, "env": ENV | urls | {"COLDBOX_STAGE": "after"}}

        for workflow in ("pages", "expense"):
            folder = temp / "stores" / workflow
            folder.mkdir(parents=True)
            (folder / "store.redb").write_bytes(lzma.decompress((STORES / f"{workflow}.redb.xz").read_bytes()))

    def exit_code(self, *words: object, binary: str = "coldbox") -> int:
        return call(self.temp / binary, *words, **self.options).returncode

    def json(self, *words: object, stdin: str = "") -> Json:
        """The document that a command prints, or else its error message."""
        got = harness.call_for_json(self.temp / "coldbox", *words, "--json", input=stdin.encode(), **self.options)
        return got["json"] or got

    def note(self, name: str, keys: tuple[str, ...], *words: object) -> None:
        got = self.json(*words)
        harness.note(name, {key: got.get(key) for key in keys} | {"stderr": got.get("stderr", "")})

    def steps(self, *words: object) -> list[Json]:
        return list(self.json("status", *words).get("instances", []))

    def note_result(self, name: str, workflow: str, key: str) -> None:
        until(f"the end of {name}", lambda: self.json("status", workflow, key, *SERVER).get("status") != "running")
        self.note(name, OUTCOME, "result", workflow, key, *SERVER)


def read(program: Program) -> None:
    """Records what the commands say before any worker has run."""
    workflows = "pages", "stuck", "account", *EVENTS, "expense"
    seen["program/hashes"] = {name: harness.hash_of(program.temp / "coldbox", name, **program.options) for name in workflows}
    seen["program/lock"] = [program.exit_code("lock", "--check", binary=binary) for binary in ("coldbox", "coldbox-first")]

    for name, at in (("disk", program.disk), ("postgres", SERVER)):
        states = [harness.state_of(step) for step in program.steps("pages", "half", *at)]
        seen[f"{name}/stored/pages"] = [states.count(state) for state in ("committed", "running", "waiting")]

    seen["disk/stored/runs"] = [run["key"] for run in program.json("list", "pages", "--all", *program.disk).get("runs", [])]
    seen["postgres/stored/stalls"] = [[step["node"], step.get("stalls")] for step in program.steps("stuck", "stuck", *SERVER)]


def finish_on_disk(program: Program) -> None:
    seen["disk/upgrade"] = program.exit_code("upgrade", "expense", "old", *program.disk)

    for workflow, key in (("expense", "old"), ("pages", "half")):
        program.note(f"disk/result/{workflow}", OUTCOME, "resume", workflow, key, *program.disk)


def finish_on_postgres(program: Program) -> None:
    for workflow, key in (("pages", "half"), ("stuck", "stuck")):
        program.note_result(f"postgres/result/{workflow}", workflow, key)

    # The first two messages are repetitions. The third uses a stored id on its second topic.
    for topic, message_id, points in (("earn", "order 1", 500), ("refund", "order 1", 100), ("refund", "order 2", 20)):
        send = "send", "account", "ada", topic, "--series", "--input", 0, "--value", points, "--message-id", message_id
        program.note(f"postgres/series/{topic} {message_id}", ("reply",), *send, "--wait", "4m", *SERVER)

    again = [json.dumps(event) for event in EVENTS.values()]
    kept = (HERE / "kept-events.jsonl").read_text().splitlines()
    for kind, events in (("again", again), ("kept", kept)):
        for workflow, event in zip(EVENTS, events):
            key = program.json("run", workflow, "--event", "-", "--detach", *SERVER, stdin=event).get("key")
            program.json("send", workflow, key, "go", "--value", 1, *SERVER)
            program.note_result(f"postgres/event {kind}/{workflow}", workflow, key)


def check(temp: Path, is_freezing: bool) -> None:
    if is_freezing:
        raise RuntimeError("the stores of 264f210 are final: this check only reads them")
    harness.copy_binaries(BINARIES, temp)

    with Postgres(temp, "freezer") as server:
        program = Program(temp, server)
        read(program)
        finish_on_disk(program)

        with running(*([temp / "coldbox-server", "--cloud", cloud] for cloud in ("AWS", "ALI")), **program.options):
            finish_on_postgres(program)


if __name__ == "__main__":
    harness.main(HERE, check)
