"""Functions that behave well, and badly."""

import asyncio
import dataclasses
import datetime
import decimal
import enum
import itertools
import os
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import AsyncIterator, Generator, Iterator
from pathlib import Path
from typing import Any

print("the import prints")
pid = os.getpid
seen: set[str] = set()


@dataclasses.dataclass
class Label:
    name: str
    scores: memoryview


def echo(*values: Any) -> Any:
    return values


def label() -> Label:
    return Label("cat", memoryview(b"\1\2"))


def evaluate(code: str) -> Any:
    return eval(code, {"asyncio": asyncio, "os": os, "sys": sys})


def refuse(text: str) -> None:
    raise ValueError(text)


def crash() -> None:
    # The child keeps the socket open.
    if os.fork() == 0:
        time.sleep(600)
    os.kill(os.getpid(), signal.SIGKILL)


def fork(code: int) -> int:
    child = os.fork()
    if child == 0:
        return sys.exit(code) if code else -1
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def hang(file: str) -> None:
    Path(file).touch()
    time.sleep(600)


def stop_slowly(file: str, seconds: float) -> None:
    try:
        time.sleep(600)
    finally:
        time.sleep(seconds)
        Path(file).touch()


async def hang_async(file: str) -> None:
    try:
        Path(file).touch()
        await asyncio.sleep(600)
    finally:
        await asyncio.sleep(0)
        seen.add("cleaned up")


async def loop_and_seen() -> tuple[int, list[str]]:
    await asyncio.sleep(0.001)
    return id(asyncio.get_running_loop()), list(seen)


def meet(folder: str, count: int) -> int:
    Path(folder, str(os.getpid())).touch()
    while len(os.listdir(folder)) < count:
        time.sleep(0.01)
    return os.getpid()


def words(text: str) -> Generator[str, None, int]:
    yield from text.split()
    return len(text)


async def words_async(text: str) -> AsyncIterator[str]:
    for word in text.split():
        yield word
    if not text:
        raise LookupError("no words")


def endless() -> Iterator[int]:
    yield from itertools.count()


async def endless_async() -> AsyncIterator[int]:
    for number in itertools.count():
        yield number


def flaky(attempt: int) -> int:
    if attempt == 1:
        raise ConnectionError("try again")
    if attempt == 2:
        crash()
    return attempt


def squares(numbers: list[int]) -> list[int]:
    return [number * number for number in numbers]


def gated(folder: str) -> list[str]:
    print("the call prints")
    if not Path(folder, "open").exists():
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        child = subprocess.Popen(["sleep", "600"])
        Path(folder, "pids").write_text(f"{os.getpid()} {os.getpgrp()} {child.pid}\n")
        # This never releases the interpreter's lock.
        sum(itertools.repeat(1))
    return [name for name in os.environ if name.startswith("JOINTLAMBDA")]


async def hang_in_thread(file: str) -> None:
    await asyncio.to_thread(hang, file)


def endless_large() -> Iterator[str]:
    yield from itertools.repeat("x" * 1_000_000)


class Colour(enum.Enum):
    RED = "red"


def usual() -> Any:
    day = datetime.date(2027, 1, 2)
    return [day, uuid.UUID(int=1), decimal.Decimal("0.10"), Path("/a"), {7}, {Colour.RED: {day: Colour.RED}}]


def take_turn(file: str, gate: str) -> None:
    with open(file, "a") as calls:
        calls.write(".")
    while not os.path.exists(gate):
        time.sleep(0.01)
