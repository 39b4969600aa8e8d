"""Functions that leave something running, by mistake or on purpose."""

import asyncio
import contextvars
import subprocess
import time
from pathlib import Path
from typing import Optional

events: list[str] = []
kept: dict[str, "asyncio.Future[None]"] = {}
server: Optional["subprocess.Popen[bytes]"] = None


class Timer:
    """Like that of an HTTP client, it knows the tasks that are inside of it."""

    def __enter__(self) -> None:
        self.task = asyncio.current_task()

    def __exit__(self, *_: object) -> None:
        self.task = None


timer = Timer()


async def charge() -> None:
    try:
        with timer:
            await asyncio.sleep(600)
    finally:
        events.append("the task has ended")


def charge_in_thread() -> None:
    time.sleep(0.2)
    events.append("the thread has ended")


async def check() -> None:
    await asyncio.sleep(0.05)
    raise ValueError("no stock")


async def order() -> None:
    await asyncio.gather(charge(), asyncio.to_thread(charge_in_thread), check())


def happened() -> list[str]:
    return events


async def ping(file: str) -> None:
    for count in range(10**9):
        await asyncio.wait_for(asyncio.sleep(0.01), 600)
        Path(file).write_text(str(count))


async def connect(file: str) -> None:
    kept["pings"] = asyncio.ensure_future(ping(file))
    await asyncio.sleep(0.005)


def close_loop() -> None:
    asyncio.get_event_loop().stop()
    asyncio.get_event_loop().close()


async def is_connected() -> bool:
    return not kept["pings"].done()


def pipeline(file: str) -> None:
    global server
    server = subprocess.Popen(["sleep", "600"])
    subprocess.run(f"sleep 600 | sh -c 'echo $$ > {file}.new; mv {file}.new {file}; exec cat'", shell=True, check=True)


def waiting_commands(file: str) -> None:
    """Each of many commands continues as soon as the one that feeds it has ended."""
    readers = " | ".join([f"(cat; echo > {file}.continued)"] * 30)
    begun = f"(echo $$ > {file}.new; mv {file}.new {file}; exec sleep 600)"
    subprocess.run(f"sleep 600 | {readers} | {begun}", shell=True, check=True)


tenant = contextvars.ContextVar[str]("tenant")
tenant.set("of the module")


def replace_tenant(name: str) -> str:
    before = tenant.get()
    tenant.set(name)
    return before


def has_server() -> bool:
    return server is not None and server.poll() is None


class Client:
    def refresh(self) -> None:
        events.append("a method of a kept object")


client = Client()
timers: list[asyncio.TimerHandle] = []


def set_timers() -> None:
    def note(event: str) -> None:
        events.append(event)

    loop = asyncio.get_event_loop()
    loop.call_soon(note, "soon")
    loop.call_later(0.2, note, "a forgotten timer")
    loop.call_later(0.2, events.append, "a method with the data of the call")
    loop.call_later(0.21, client.refresh)
    timers.append(loop.call_later(0.22, note, "a kept timer"))
