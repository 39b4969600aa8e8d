"""A rollout from the last release to this checkout, and a rollback: workers and clients of both serve the same runs.

    rollout.py RELEASE

It builds the release from the history of git, and uses the checkout's binaries, which `cargo xtask test rollout` builds first.
The last line has the counts.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import harness
import old_build
import release_a99bd8b
import release_a21105e
from harness import PATIENCE, Json, Postgres, call_for_json, running, together, until
from release_a99bd8b import Place

PROGRAMS: dict[Path, Sequence[str]] = {
    release_a99bd8b.PROGRAM: ["freezer", "freezer-server", "freezer-first", "freezer-first-server"],
    release_a21105e.PROGRAM: ["freezebox", "freezebox-server"],
    Path(__file__).parent / "wide" / "program": ["tidy", "tidy-server"],
}
OLD, NEW = "old", "new"
OTHER = {OLD: NEW, NEW: OLD}
# The workers of each phase. They are killed at its end.
PHASES = [OLD], [OLD, NEW], [NEW], [OLD, NEW], [OLD]
# The priorities of calls that wait for a permit, in the order in which their runs start.
PRIORITIES = 0, 9, 5


class Rollout:
    """The runs of `freezer` in one kind of store, with the results that they must have."""

    def __init__(self, place: Place) -> None:
        self.place = place
        self.carts: dict[str, list[str]] = {}
        self.months: list[str] = []
        self.checks: dict[str, bool] = {}

    def ask(self, release: str, *words: object, binary: str = "freezer") -> Json:
        return call_for_json(self.place.temp / release / binary, *words, "--json", *self.place.at, env=self.place.env)

    def must(self, release: str, *words: object, binary: str = "freezer") -> Json:
        got = self.ask(release, *words, binary=binary)
        if got["exit"]:
            raise RuntimeError(f"{self.place.name}: {release} {words}: {got}")
        return got["json"]

    def twice(self, first: str, *words: object) -> None:
        """Makes a request, and repeats it from the other release."""
        for release in (first, OTHER[first]):
            self.must(release, *words)

    def workers(self, releases: list[str], binary: str = "freezer-server") -> contextlib.AbstractContextManager[Callable[[], bool]]:
        options = "--settings", self.place.settings, "--lease", "5s", "--cloud"
        clouds = ["A", "B"] if self.place.name == "quorum" else ["A"]
        return running(*([self.place.temp / one / binary, *options, cloud] for one in releases for cloud in clouds), env=self.place.env)

    def start_plan(self) -> str:
        """Starts a run on the first definition with the release, and returns its ticket."""

        def ticket() -> str | None:
            steps = self.ask(OLD, "status", "plan", "--show-values", binary="freezer-first")["json"].get("instances", [])
            is_waiting = any(harness.state_of(step) == "waiting" for step in steps)
            return str(steps[0]["values"]["arguments"]["value"][1]) if is_waiting else None

        with self.workers([OLD], "freezer-first-server") as are_alive:
            start = "run", "--id", "plan", "--input", 100, "--detach"
            until("the tables", lambda: are_alive() and self.ask(OLD, *start, binary="freezer-first")["exit"] == 0)
            return until("the ticket", ticket)

    def load(self, phase: int) -> None:
        """Starts runs from both releases, and gives each cart an item. The new carts are cancelled and redriven."""
        for release in (OLD, NEW):
            key = f"{release} {phase}"
            cart = json.dumps({"customer": key, "gifts": ["spoon" * 300]})
            self.twice(release, "run", "cart", "--id", key, "--input", cart, "--detach")
            self.twice(release, "run", "month", "--id", key, "--input", json.dumps([key, ["a", "b"]]), "--detach")
            self.carts[key] = []
            self.months.append(key)
            self.cancel_and_redrive(release, key)

        for (key, items), release in zip(self.carts.items(), itertools.cycle([OLD, NEW, NEW])):
            items.append(f"item{phase}")
            self.twice(release, "send", "cart", key, "items", "--value", json.dumps({"add": items[-1]}), "--message-id", phase)

    def cancel_and_redrive(self, release: str, key: str) -> None:
        """Cancels a cart with one release, and redrives it with the other."""
        self.must(release, "cancel", "cart", key)
        until(f"the cancellation of {key}", lambda: self.ask(release, "status", "cart", key)["json"].get("status") == "cancelled")
        self.must(OTHER[release], "redrive", "cart", "--status", "cancelled", "--prefix", key, "--yes")

    def expect(self, workflow: str, key: str, is_right: Callable[[Json], bool]) -> None:
        until(f"the end of {workflow} {key}", lambda: self.ask(NEW, "status", workflow, key)["json"].get("status") != "running")
        for release in (OLD, NEW):
            got = self.ask(release, "result", workflow, key)
            name = f"{self.place.name}: {release} reads {workflow} `{key}`: {got}"
            self.checks[name] = got["exit"] == 0 and is_right(got["json"]["result"])

    def finish(self, ticket: str) -> None:
        self.must(OLD, "signal", "plan", ticket, "--value", 3)
        self.expect("plan", "plan", lambda result: "old tax 20" in result and result.endswith("3, None"))
        for key, items in self.carts.items():
            self.must(NEW, "send", "cart", key, "items", "--value", '"pay"')
            lines = [f"{item} after" for item in items]
            lines.append(f"{key} pays {500 * len(items)}, Some(300), nothing: no name, cart after")
            self.expect("cart", key, lines.__eq__)
        for key in self.months:
            self.expect("month", key, ["a after", "b after", "last after"].__eq__)

    def run(self) -> dict[str, bool]:
        if self.place.name == "quorum":
            self.place.must(f"{OLD}/freezer", "quorum", "init", "--settings", self.place.settings)
        ticket = self.start_plan()
        for phase, releases in enumerate(PHASES):
            with self.workers(releases) as are_alive:
                until("workers", lambda: are_alive() and self.ask(NEW, "upgrade", "plan", "none")["stderr"].count("no worker") == 0)
                self.load(phase)
                if releases == [NEW]:
                    self.must(NEW, "upgrade", "--wait")
                if phase == len(PHASES) - 1:
                    self.finish(ticket)
                are_alive()
        return self.checks


class Handover:
    """The series, limits, streams and cleanups of `freezebox` in one kind of store. One release leaves them open for the other.

    Results name the stage of the workers that ran each call: `before` until the handover, and then the release that took over.
    They also name the tenant of the context, which only the series has.
    """

    def __init__(self, name: str, temp: Path, servers: list[Postgres]) -> None:
        self.name = name
        self.temp = temp
        self.replies: list[str] = []
        self.series_runs: list[str] = []
        self.checks: dict[str, bool] = {}

        urls = [server.create("box") for server in servers]
        settings = (release_a21105e.PROGRAM / "jointlambda.toml").read_text()
        self.settings = temp / f"freezebox-{name}.toml"
        self.settings.write_text(settings.replace('"$FREEZEBOX_DATABASE"', json.dumps(urls if len(urls) > 1 else urls[0])))

    def run(self) -> dict[str, bool]:
        self.hand_over("rollout", OLD, NEW)
        self.hand_over("rollback", NEW, OLD)
        return self.checks

    def hand_over(self, key: str, leaving: str, coming: str) -> None:
        """Replaces the workers of one release with those of the other. The keys of its runs begin with `key`."""
        # Only one run of a store can pause in its cleanup. The check of a21105e hands that over in the other direction.
        pauses_cleanup = coming == OLD

        with self.workers(leaving, "before"):
            self.extend_series(leaving, "before")
            self.queue_reports(key, leaving)
            self.start_poem(key, coming)
            self.start_trips(key, leaving)
            if pauses_cleanup:
                self.pause_cleanup(leaving)

            with self.workers(coming, "before"):
                self.extend_series(coming, "before")
                self.queue_poem(key, leaving)

        self.must(leaving, "cancel", "trip", f"{key} due")
        self.must(leaving, "cancel", "trip", f"{key} skipped", "--skip-cleanup")

        with self.workers(coming, coming):
            self.extend_series(leaving, coming)
            self.check_series(key)
            self.finish_reports(key, coming)
            self.finish_poems(key, coming)
            self.finish_trips(key, coming)
            if pauses_cleanup:
                self.finish_cleanup(coming)

    def earn(self, release: str, number: int) -> Json:
        """Sends the message with this number to the series, which adds that many points, and waits for the reply."""
        start = "--series", "--input", 100, "--context", "tenant=acme"
        message = "--value", number, "--message-id", number, "--wait", f"{PATIENCE}s"
        return self.must(release, "send", "account", "ada", "earn", *start, *message)

    def extend_series(self, release: str, stage: str) -> None:
        number = len(self.replies) + 1
        self.replies.append(f"{100 + sum(range(number + 1))} {stage} (announce for acme)")

        sent = self.earn(release, number)
        self.expect(f"the reply to message {number}", self.replies[-1], sent["reply"])

        # A run has a successor after two messages. Until then, it would take a third without a reply.
        if number % 2 == 0:
            self.series_runs.append(sent["key"])
            self.wait_for("account", "ada", "a successor", lambda run: run["key"].endswith(f".{number // 2}"))

    def check_series(self, key: str) -> None:
        """Checks that repeated messages get their first replies, and that the last run that has ended keeps its result and stream."""
        for release in (OLD, NEW):
            replies = [self.earn(release, index + 1)["reply"] for index in range(len(self.replies))]
            self.expect(f"{key}: {release} repeats all messages", self.replies, replies)

        points = [reply.split()[0] for reply in self.replies]
        index = len(self.series_runs) - 1
        first, second = points[2 * index : 2 * index + 2]
        self.expect_result("account", self.series_runs[index], int(second))
        self.expect_stream("account", self.series_runs[index], "words", [[first], [second]])

    def queue_reports(self, key: str, release: str) -> None:
        self.must(release, "limit", "set", "tenant", key, "--at-once", 1)
        self.must(release, "limit", "pause", "tenant", key)

        for priority, client in zip(PRIORITIES, itertools.cycle([OLD, NEW])):
            self.start(client, "report", f"{key} {priority}", [{"tenant": key, "priority": priority}, None])
        self.wait_for_queue(release, "tenant", key, permits=0, waiting=len(PRIORITIES))

    def finish_reports(self, key: str, coming: str) -> None:
        """Checks that the rule and the queue are intact, and that the calls then run by priority."""
        queue = {"key": key, "running": 0, "waiting": len(PRIORITIES)}
        limit = {"keys": [queue], "rules": [{"is_paused": True, "numbers": {"at_once": 1}}]}
        for release in (OLD, NEW):
            self.expect(f"{key}: {release} reads the limit", [limit], self.must(release, "limit", "list", "tenant", key)["limits"])

        self.must(coming, "limit", "resume", "tenant", key)
        turns = {}
        for priority in PRIORITIES:
            self.wait_for_end("report", f"{key} {priority}")
            result = self.must(OTHER[coming], "result", "report", f"{key} {priority}")["result"]
            self.expect(f"{key}: the worker of priority {priority}", coming, result.split(" (export")[0].split()[-1])
            turns[priority] = int(result.split("turn ")[1].split(",")[0])
        self.expect(f"{key}: the order of the permits", sorted(PRIORITIES, reverse=True), sorted(turns, key=turns.__getitem__))

    def start_poem(self, key: str, release: str) -> None:
        """Starts a call that hangs after two pages, with an unfinished text and the only permit of a limit."""
        self.start(release, "poem", key, "tea")

        output = self.temp / f"{self.name}-{key}-pages"
        with running(self.command(release, "follow", "poem", key, "pages"), output=output) as is_alive:
            until(f"two pages in {self.name}", lambda: is_alive() and '[1,"before"]' in output.read_text())

    def queue_poem(self, key: str, release: str) -> None:
        """Starts a second poem, and waits until the two contend for the permit."""
        self.start(release, "poem", f"{key} next", "ice")
        self.wait_for_queue(release, "model", permits=1, waiting=1)

    def finish_poems(self, key: str, coming: str) -> None:
        """Checks that the pages resume at their checkpoint, that the unfinished text is replaced, and that the permit comes back."""
        self.expect_result("poem", key, 'An ode to tea before, from Some((1, "before")), Metre { feet: 5 }, ValueError: too long')
        self.expect_stream("poem", key, "pages", [[[0, "before"], [1, "before"], [2, coming], [3, coming]]])
        self.expect_stream("poem", key, "words", [["An ode to ", "tea", " ", "before"], [f"draft {coming}"]])
        self.expect_stream("poem", f"{key} next", "words", [["An ode to ", "ice", " ", "before"], [f"draft {coming}"]])

    def start_trips(self, key: str, release: str) -> None:
        for fate in ("due", "skipped", "open", "unpaid"):
            self.start(release, "trip", f"{key} {fate}", "Rome")
            self.wait_for("trip", f"{key} {fate}", "the booking", waits_for_message)

    def finish_trips(self, key: str, coming: str) -> None:
        """Checks that each cleanup gets the compensations that the other release stored."""
        self.must(coming, "cancel", "trip", f"{key} open")
        self.must(OTHER[coming], "send", "trip", f"{key} unpaid", "paid", "--value", "false")

        for run in (f"{key} due", f"{key} open"):
            self.expect_result("untrip", self.cleanup_of(run), [f"trip {run}: cancelled", f'no Flight("Rome") {coming} (book for )'])
        self.expect_unpaid(f"{key} unpaid", hotel_stage=coming, flight_stage=coming)

        for release in (OLD, NEW):
            cleanup = self.must(release, "status", "trip", f"{key} skipped")["cleanup"]
            self.expect(f"{key}: {release} reads a skipped cleanup", "skipped", cleanup["state"])

    def pause_cleanup(self, release: str) -> None:
        self.start(release, "trip", "undoing", "Rome")
        self.must(release, "send", "trip", "undoing", "paid", "--value", "false")
        self.wait_for("untrip", self.cleanup_of("undoing"), "the first undo", waits_for_message)

    def finish_cleanup(self, coming: str) -> None:
        self.must(coming, "send", "untrip", self.cleanup_of("undoing"), "paid", "--value", "true")
        self.expect_unpaid("undoing", hotel_stage="before", flight_stage=coming)

    def expect_unpaid(self, key: str, hotel_stage: str, flight_stage: str) -> None:
        lines = f"trip {key}: unpaid: Rome before", f"no Hotel {{ nights: 2 }} {hotel_stage}", f'no Flight("Rome") {flight_stage}'
        self.expect_result("untrip", self.cleanup_of(key), [f"{line} (book for )" for line in lines])

    def cleanup_of(self, key: str) -> str:
        trip = self.wait_for("trip", key, "the cleanup", lambda run: run.get("cleanup", {}).get("state") == "started")
        return str(trip["cleanup"]["key"])

    @contextlib.contextmanager
    def workers(self, release: str, stage: str) -> Iterator[None]:
        port = harness.free_port()
        command = self.temp / release / "freezebox-server", "--settings", self.settings, "--lease", "10s", "--listen", f"127.0.0.1:{port}"

        with running(command, env=release_a21105e.environment(stage), cwd=release_a21105e.PROGRAM) as are_alive:
            until("workers", lambda: are_alive() and harness.request(port, "GET", "/health"))
            yield
            are_alive()

    def command(self, release: str, *words: object) -> list[object]:
        return [self.temp / release / "freezebox", *words, "--json", "--target", "server", "--settings", self.settings]

    def must(self, release: str, *words: object) -> Json:
        return json.loads(harness.must(*self.command(release, *words)))

    def start(self, release: str, workflow: str, key: str, value: Json) -> None:
        """Starts a run, and repeats the request from the other release."""
        for client in (release, OTHER[release]):
            self.must(client, "run", workflow, "--id", key, "--input", json.dumps(value), "--detach")

    def wait_for(self, workflow: str, key: str, what: str, is_reached: Callable[[Json], bool]) -> Json:
        def report() -> Json:
            run = call_for_json(*self.command(NEW, "status", workflow, key))["json"]
            return "status" in run and is_reached(run) and run

        return until(f"{what} of {workflow} `{key}` in {self.name}", report)

    def wait_for_queue(self, release: str, *limit: str, permits: int, waiting: int) -> None:
        def is_reached() -> bool:
            keys = self.must(release, "limit", "list", *limit)["limits"][0]["keys"]
            return [(key["running"], key["waiting"]) for key in keys] == [(permits, waiting)]

        until(f"the queue of {limit} in {self.name}", is_reached)

    def wait_for_end(self, workflow: str, key: str) -> None:
        self.wait_for(workflow, key, "the end", lambda run: run["status"] != "running")

    def expect(self, what: str, expected: Json, got: Json) -> None:
        difference = harness.difference(expected, got)
        self.checks[f"{self.name}: {what} {difference}"] = difference is None

    def expect_result(self, workflow: str, key: str, result: Json) -> None:
        self.wait_for_end(workflow, key)

        for release in (OLD, NEW):
            got = call_for_json(*self.command(release, "result", workflow, key))
            self.expect(f"{release} reads {workflow} `{key}`", {"exit": 0, "json": {"result": result}}, got)

    def expect_stream(self, workflow: str, key: str, stream: str, chunks: list[list[Json]]) -> None:
        """Compares the chunks that a follower shows for each call, once the run has ended."""
        for release in (OLD, NEW):
            shown: dict[str, list[Json]] = {}
            for part in harness.parse_lines(harness.must(*self.command(release, "follow", workflow, key, stream))):
                earlier = [] if part["replaces"] else shown.get(part["call"], [])
                shown[part["call"]] = earlier + part["chunks"]
            self.expect(f"{release} follows {stream} of {workflow} `{key}`", chunks, [*shown.values()])


def fail_fast(temp: Path, server: Postgres) -> dict[str, bool]:
    """Runs a `try_join_all` of 129 branches on the workers of each phase."""
    settings = temp / "tidy.toml"
    settings.write_text(f"clouds.HOME.database = {json.dumps(server.create('tidy'))}")
    cases: list[tuple[list[int | None], Json]] = [
        ([None, None], {"result": 129}),
        ([77, None], {"error": "77 is refused"}),
        ([None, 128], {"error": "128 is invalid"}),
    ]

    def ask(release: str, *words: object) -> Json:
        return call_for_json(temp / release / "tidy", *words, "--json", "--target", "server", "--settings", settings)

    def run(client: str, key: str, files: list[int | None]) -> Json:
        until("the tables", lambda: ask(client, "run", "--id", key, "--input", json.dumps(files), "--detach")["exit"] == 0)
        until(f"the end of tidy {key}", lambda: ask(NEW, "status", key)["json"].get("status") != "running")
        return ask(OTHER[client], "result", key)["json"]

    checks = {}
    for releases in ([OLD], [OLD, NEW], [NEW]):
        with running(*([temp / release / "tidy-server", "--settings", settings] for release in releases)) as are_alive:
            for client, (files, expected) in zip(itertools.cycle([OLD, NEW]), cases):
                key = f"{releases} {files}"
                difference = harness.difference(expected, run(client, key, files))
                checks[f"tidy {key} {difference}"] = difference is None
            are_alive()
    return checks


def waits_for_message(run: Json) -> bool:
    return any(step.get("waits_for") == "message" and harness.state_of(step) != "committed" for step in run["instances"])


def main(last_release: str) -> None:
    with tempfile.TemporaryDirectory(prefix="rollout-") as name, contextlib.ExitStack() as stack:
        temp = Path(name)
        for release in (OLD, NEW):
            (temp / release).mkdir()
        for binaries in PROGRAMS.values():
            harness.copy_binaries(binaries, temp / NEW, "rollout")
        print(f"building the release {last_release}, which takes some minutes", flush=True)
        old_build.build(last_release, PROGRAMS, temp / OLD)

        # A quorum needs two clouds, and `freezebox` declares one.
        servers = [stack.enter_context(Postgres(temp, "freezer")) for _ in range(3)]
        found = together(Handover.run, [Handover("postgres", temp, servers[:1]), Handover("shards", temp, servers[1:])])
        found += together(Rollout.run, [Rollout(Place(kind, temp, servers, "after")) for kind in ("postgres", "shards", "quorum")])
        found.append(fail_fast(temp, servers[0]))

    checks = {name: holds for some in found for name, holds in some.items()}
    failed = [name for name, holds in checks.items() if not holds]
    print(*failed, f"{len(checks) - len(failed)} passed, {len(failed)} failed", sep="\n")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main(sys.argv[1])
