"""The loads on DBOS in Python: `dbos_python.py DATABASE`. The steps are checkpoints of one workflow, in this process.

The program answers the lines of its standard input as `load.rs` describes. Chains are plain functions, which run in
threads. The steps of a map are coroutines: with a thread and a workflow for each, a map takes five times as long.
"""

import asyncio
import functools
import json
import os
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from dbos import DBOS

# How often a queue and its clients poll. The default of a second would bound a queue by its polls alone.
POLL_S = 0.05


@DBOS.step()
def add(x):
    return x + 1


@DBOS.step()
async def add_beside(x):
    return x + 1


@DBOS.workflow()
def chain(steps):
    x = 0
    for _ in range(steps):
        x = add(x)
    return x


@DBOS.step()
def reply(_history: list[str]) -> str:
    return os.urandom(1_000).hex()


@DBOS.step()
def length(document: str) -> int:
    return len(document)


@DBOS.workflow()
def history(steps: int) -> int:
    replies: list[str] = []
    for _ in range(steps):
        replies.append(reply(replies))
    return len(replies)


@DBOS.workflow()
def carried(steps: int) -> int:
    document, x = "x" * 1_000_000, 0
    for _ in range(steps):
        x = add(x)
    return x + len(document) - length(document)


@DBOS.step()
def edit(document: str | bytes, first: str | bytes) -> str | bytes:
    return first + document[1:]


@DBOS.workflow()
def text(steps: int) -> int:
    document = os.urandom(500_000).hex()
    for step in range(1, steps + 1):
        document = edit(document, chr(step))
    return ord(document[0])


@DBOS.workflow()
def binary(steps: int) -> int:
    document = os.urandom(1_000_000)
    for step in range(1, steps + 1):
        document = edit(document, bytes([step]))
    return document[0]


@DBOS.workflow()
async def map_of(steps):
    return sum(await asyncio.gather(*(add_beside(x) for x in range(steps))))


@DBOS.workflow()
def echo() -> None:
    while True:
        DBOS.set_event(DBOS.recv(timeout_seconds=3600), 1)


@functools.cache
def open_echo() -> str:
    return DBOS.start_workflow(echo).workflow_id


def ask(_steps: int) -> int:
    request = os.urandom(8).hex()
    DBOS.send(open_echo(), request)
    return DBOS.get_event(open_echo(), request)


def enqueued(name: str, **limits: object) -> Callable[[int], int]:
    """Runs a chain through a queue. The queue is made on first use, so that other loads do not pay for its polls."""
    register = functools.cache(lambda: DBOS.register_queue(name, polling_interval_sec=POLL_S, **limits))
    lock = threading.Lock()

    def run(steps: int) -> int:
        with lock:
            queue = register()
        return queue.enqueue(chain, steps).get_result(polling_interval_sec=POLL_S)

    return run


def timed(run, steps, expected, end):
    """Does one run after another until `end`. Returns how long each took, in milliseconds."""
    each_ms = []
    while time.monotonic() < end:
        begin = time.monotonic()
        result = run(steps)
        assert result == expected, f"{result} for {expected}"
        each_ms.append((time.monotonic() - begin) * 1e3)
    return each_ms


def main():
    DBOS(
        config={
            "name": "peers",
            "system_database_url": sys.argv[1],
            "application_version": "1",
            "sys_db_pool_size": 32,
            "log_level": "ERROR",
        }
    )
    DBOS.launch()
    # Workflows that start in several threads share one event loop for their coroutines, as in a server.
    loop = asyncio.new_event_loop()
    clients = ThreadPoolExecutor(64)
    clients.submit(loop.run_forever)

    def run_map(steps):
        return asyncio.run_coroutine_threadsafe(map_of(steps), loop).result()

    runs = {"chain": chain, "map": run_map, "history": history, "carried": carried, "text": text, "bytes": binary}
    runs["ask"] = ask
    runs["free"] = enqueued("free", global_concurrency=1_000, limiter={"limit": 1_000_000, "period": 1})
    runs["queued"] = enqueued("eight", global_concurrency=8)
    print("ready", flush=True)
    for line in sys.stdin:
        shape, steps, at_once, seconds = line.split()
        steps = int(steps)
        run = runs[shape]
        expected = steps * (steps + 1) // 2 if shape == "map" else steps
        begin = time.monotonic()
        end = begin + int(seconds)
        each = [clients.submit(timed, run, steps, expected, end) for _ in range(int(at_once))]
        all_ms = [ms for one in each for ms in one.result()]
        print(json.dumps({"seconds": time.monotonic() - begin, "ms": all_ms}), flush=True)
    # DBOS's threads would otherwise wait for work for ever.
    os._exit(0)


if __name__ == "__main__":
    main()
