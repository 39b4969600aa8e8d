"""The check of the release 419de30: imported functions, events, held series, bookmarks and early removal, on disk and in one database."""

from __future__ import annotations

import contextlib
import json
import lzma
import re
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import harness
from harness import ENV, Json, Postgres, call, must, running, seen, together, until

HERE = Path(__file__).resolve().parent / "419de30"
PROGRAM = HERE / "program"
STORES = HERE / "stores"
BINARIES = "icebox", "icebox-server", "icebox-api", "icebox-first"
WORKFLOWS = "order", "thumbnail", "invoice", "account", "survey", "forms", "parcel", "payout"
EVENTS = json.loads((PROGRAM / "events.json").read_text())
OF_THE_HOUR = *harness.OF_THE_HOUR, "ran"
TIMES = "at", "started_at", "ended_at", "continued_at"


class Place:
    """The commands of the application, for one kind of store."""

    def __init__(self, name: str, temp: Path, server: Postgres) -> None:
        self.name = name
        self.temp = temp
        self.server = server
        self.is_disk = name == "disk"
        self.folder = temp / "stores"
        self.port = harness.free_port()
        self.metrics = harness.free_port()
        self.at = ["--store", self.folder] if self.is_disk else ["--target", "server"]

        variables = {"ICEBOX_STAGE": "after", "JOINTLAMBDA_PYTHON": sys.executable, "PYTHONDONTWRITEBYTECODE": "1"}
        self.options: dict[str, Any] = {"cwd": PROGRAM, "env": ENV | variables | {"ICEBOX_DATABASE": server.create("box")}}

    def must(self, *words: object) -> str:
        return must(self.temp / "icebox", *words, **self.options).decode().strip()

    def ask(self, *words: object, stdin: bytes = b"") -> Json:
        """The exit code of a command, and each JSON document that the command prints."""
        done = call(self.temp / "icebox", *words, *self.at, input=stdin, **self.options)
        documents = harness.parse_lines(done.stdout) if "--json" in words else []
        return {"exit": done.returncode, "json": documents, "stderr": done.stderr.decode().strip()[:300]}

    def json(self, *words: object) -> Json:
        return next(iter(self.ask(*words, "--json")["json"]), {})

    def keys(self, workflow: str) -> list[str]:
        return sorted(run["key"] for run in self.json("list", workflow, "--all").get("runs", []))

    def note(self, name: str, got: Json, *without: str) -> None:
        harness.note(f"{self.name}/{name}", got, *without)

    def api(self, action: str, given: Json) -> Iterator[tuple[str, Json]]:
        command = self.temp / "icebox-api", action, *[self.folder] * self.is_disk
        return harness.named_outputs(self.name, *command, input=json.dumps(given).encode(), **self.options)

    @contextlib.contextmanager
    def workers(self) -> Iterator[None]:
        if self.is_disk:
            yield
            return

        command = self.temp / "icebox-server", f"127.0.0.1:{self.port}", f"127.0.0.1:{self.metrics}"
        with running(command, **self.options) as are_alive:
            until("workers", lambda: are_alive() and harness.request(self.port, "GET", "/health"))
            yield


def load(place: Place) -> None:
    """Copies the stores as they are. They were written with a clock that was 30 days behind, so no date needs a correction."""
    if not place.is_disk:
        place.server.sql("box", lzma.decompress((STORES / "postgres.sql.xz").read_bytes()).decode())
        return

    for workflow in WORKFLOWS:
        (place.folder / workflow).mkdir(parents=True)
        (place.folder / workflow / "store.redb").write_bytes(lzma.decompress((STORES / f"{workflow}.redb.xz").read_bytes()))


def promised(got: Json) -> Json:
    """An output without what may change in a release: cursors, the text of a bookmark, and the reason why a value is missing."""

    def may_change(value: Json) -> bool:
        return isinstance(value, dict) and ("missing" in value or (isinstance(value.get("value"), dict) and "topic" in value["value"]))

    def kept(one: dict[str, Json]) -> Json:
        return {key: bool(value) if key == "bookmark" else value for key, value in one.items() if not may_change(value)}

    return json.loads(json.dumps(harness.never_late(got)), object_hook=kept)


def without_store(place: Place) -> None:
    definitions = {workflow: json.loads(place.must("definition", workflow, "--json"))["definition"] for workflow in WORKFLOWS}
    seen["program/hashes"] = {workflow: definition["hash"] for workflow, definition in definitions.items()}
    others = ["icebox", "tail"], ["icebox", "unpay"], ["icebox-first"]
    seen["program/tests/hashes"] = [harness.hash_of(place.temp / binary, *workflow, **place.options) for binary, *workflow in others]

    clouds = [cloud["name"] for cloud in definitions["order"]["clouds"]]
    functions = definitions["order"]["functions"]
    seen["program/order"] = [[one["name"], clouds[one["on"]], one["memory_mb"], one["timeout_ms"]] for one in functions]

    seen["program/lock"] = call(place.temp / "icebox", "lock", "--check", **place.options).returncode
    for name, value in place.api("tests", EVENTS):
        seen[f"program/tests/{name}"] = value


def read(place: Place, saved: Json) -> None:
    """Records what the commands say of the store before any worker has run."""

    def note(name: str, *words: object, without: Sequence[str] = ()) -> None:
        place.note(f"stored/{name}", promised(place.ask(*words, "--json")), *OF_THE_HOUR, *without)

    # A store on disk forgets which calls wait for a limit, until its clouds run again.
    note("status order paused", "status", "order", "paused", "--show-values", without=["instances", "waits_for"] * place.is_disk)
    note("limit list", "limit", "list", "bank", "ada", without=["keys"] * place.is_disk)

    for workflow, key in [("account", "ada"), ("forms", "loop"), ("forms", "buffer"), ("parcel", "back"), ("payout", "moved")]:
        note(f"status {workflow} {key}", "status", workflow, key, "--show-values")
    note("status survey stopped", "status", "survey", "stopped", without=["instances"])

    note("follow --after", "follow", "account", saved["oldest"], "words", "--after", saved["bookmark"], "--exit-status")
    note("follow --exit-status", "follow", "account", saved["held"], "words", "--exit-status")


def metrics(place: Place) -> Json:
    """The type and the labels of the metrics about held series, once the workers have counted those."""

    def scrape() -> str | None:
        text = str((harness.request(place.metrics, "GET", "/metrics") or {}).get("body"))
        return text if re.search(r"(?m)^jointlambda_held_series\S*account\S* [1-9]", text) else None

    text = until("the metric held_series", scrape)
    return [
        dict(re.findall(r"(?m)^# TYPE jointlambda_(held_series|series_held)(?:_total)? (\w+)", text)),
        re.findall(r"(?m)^jointlambda_(held_series\S*account\S* \d+)", text),
        re.findall(r"(?m)^jointlambda_(series_held_total\S*account\S*) ", text),
    ]


def web(place: Place, saved: Json) -> None:
    """Tries a held series and the bookmarks of a stream over HTTP."""
    scope = "token", "account", "--allow", "start,send,result", "--expires", "1d"
    token = place.must(*scope)
    token_of_run = place.must(*scope, "--key", saved["oldest"])

    def ask(method: str, path: str, body: Json, headers: dict[str, str]) -> Json:
        authorization = {} if "token=" in path else {"authorization": f"Bearer {token}"}

        def answer() -> Json:
            got = harness.request(place.port, method, f"/v1/account/{path}", body, headers | authorization)
            return got if got and got["code"] != 202 else None

        return until(path, answer)

    def follow(query: str, headers: dict[str, str]) -> Json:
        """The events of the oldest run, each with the kind of its id."""
        got = ask("GET", f"runs/{saved['oldest']}/streams/words?{query}", None, headers)

        found = []
        for block in str(got["body"]).split("\n\n"):
            if fields := dict(re.findall(r"(?m)^(id|event|data): ?(.*)$", block)):
                kind = None if "id" not in fields else "index" if fields["id"].isdigit() else "bookmark"
                found.append({"id": kind, "event": fields.get("event"), "data": json.loads(fields.get("data") or "null")})
        return promised([got["code"], found])

    browser = {"accept": "text/event-stream"}
    place.note("http/held", ask("PUT", "series/kim/messages/earn/2?input=0", 2, {})["code"])
    place.note("http/bookmarks", follow("ids=bookmarks", browser))
    place.note("http/indexes", follow("ids=indexes", browser))
    place.note("http/after", follow(f"ids=bookmarks&after={saved['bookmark']}", {}))
    place.note("http/Last-Event-ID", follow("", browser | {"last-event-id": saved["bookmark"]}))
    place.note("http/browser", follow(f"token={token_of_run}", browser | {"pragma": "no-cache"}))


def events(place: Place) -> None:
    """An event that has a stored run finds that run. A kept event starts one run, if its input fits."""

    def deliver(workflow: str, event: Json) -> Json:
        text = event if isinstance(event, bytes) else json.dumps(event).encode()
        got = place.ask("run", workflow, "--event", "-", "--json", stdin=text)
        return got | {"json": [{name: run.get(name) for name in ("key", "result")} for run in got["json"] if got["exit"] == 0]}

    for workflow, named in EVENTS.items():
        for name, event in named.items():
            place.note(f"event/{workflow} {name}", deliver(workflow, event))

    fits, bad = (HERE / "kept-events.jsonl").read_bytes().splitlines()
    place.note("event/kept", [deliver("invoice", event) for event in (fits, fits, bad)])
    place.note("event/another input", deliver("invoice", {"key": "own", "input": {"number": 7}}))
    place.note("event/runs", place.keys("invoice"))


def commands(place: Place) -> None:
    """Tries the commands and flags that this release has added."""

    def note(name: str, *words: object, without: Sequence[str] = ()) -> None:
        place.note(f"command/{name}", promised(place.ask(*words)), *OF_THE_HOUR, *TIMES, *without)

    def account(key: str, *names: str) -> Json:
        status = place.json("status", "account", key)
        return {name: status.get(name) for name in names}

    def earn(key: str) -> Sequence[object]:
        return "send", "account", key, "earn", "--series", "--value", 2, "--message-id", 2, "--json"

    note("send to a held series", *earn("kim"), "--input", 0, without=["message"])
    note("reset", "reset", "account", "kim", "--input", 40, "--tag", "tier=new", "--context", "tenant=shell")
    note("reset again", "reset", "account", "kim")
    place.note("command/after reset", account("kim", "tags", "context", "status"))

    note("purge --series", "purge", "account", "joe", "--series")
    note("send with a tag", *earn("joe"), "--input", 3, "--tag", "tier=low", without=["key", "run"])
    place.note("command/after send", account("joe", "tags"))

    note("purge --dry-run", "purge", "parcel", "--tag", "customer=42", "--dry-run", "--json", without=["changed"])
    note("purge KEY --dry-run", "purge", "parcel", "tagged", "--dry-run")
    note("purge by a filter", "purge", "parcel", "--tag", "customer=42", "--yes", "--json")
    place.note("command/purged", place.ask("status", "parcel", "tagged")["exit"])

    repair = "repair", "parcel", "shell", "--back-to", "ship", "--why", "a try", "--by", "ada"
    note("repair --back-to", *repair, "--dry-run", "--json", without=["warnings"])

    if not place.is_disk:
        note("send after reset", *earn("kim"), "--wait", "4m", without=["key", "run"])
        note("schedule", "schedule", "list", "hourly", "--json")


def check_place(place: Place) -> None:
    saved = json.loads((STORES / "saved.json").read_text())[place.name]
    load(place)

    if place.is_disk:
        without_store(place)
    else:
        place.note("retention/before", place.json("status", "parcel", "brief").get("status"))
    read(place, saved)

    with place.workers():
        if not place.is_disk:
            place.note("metrics", metrics(place))
            web(place, saved)
            until("the removal of a run after its retention", lambda: place.ask("status", "parcel", "brief")["exit"])
            place.note("retention/after", place.keys("parcel"))

        events(place)
        commands(place)

        for name, value in place.api("finish", saved):
            if not (place.is_disk and name == "order/wait"):
                place.note(f"finished/{name}", value, *TIMES, "warnings")


def check(temp: Path, is_freezing: bool) -> None:
    if is_freezing:
        raise RuntimeError("the stores of 419de30 are final: this check only reads them")
    harness.copy_binaries(BINARIES, temp)

    with Postgres(temp, "freezer") as server:
        together(check_place, [Place(name, temp, server) for name in ("disk", "postgres")])


if __name__ == "__main__":
    harness.main(HERE, check)
