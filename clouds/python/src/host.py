"""Serves a module over the socket on stdin. A reply is C (a chunk), R (a result) or E (an exception), and a line of JSON."""

import asyncio
import dataclasses
import importlib
import inspect
import json
import os
import pkgutil
import signal
import sys
import traceback
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

requests, replies, host = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(0), "wb"), os.getpid()
# One loop serves all calls, so that the module can keep its clients.
loop, threads = asyncio.new_event_loop(), [ThreadPoolExecutor()]
loop.set_default_executor(threads[0])
# How to stop the current call. It is taken out when it is used, so that a repeated signal cannot disturb the cleanup.
stop: list[Callable[[], object]] = []


def plain(value: Any) -> Any:
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if hasattr(value, "tolist"):
        return value.tolist()
    raise TypeError(f"a value of the type {type(value).__name__} cannot be sent as JSON")


def reply(kind: bytes, value: Any) -> None:
    if os.getpid() != host:  # A forked child has left the function. It must not reply, or take a request.
        raise value if kind == b"E" else SystemExit
    if kind == b"E":
        trace = traceback.TracebackException.from_exception(value)
        trace.stack[:] = [frame for frame in trace.stack if not frame.filename.startswith("<")]
        value = [f"{type(value).__name__}: {trace}"[:1000], "".join(trace.format()).rstrip()[-8000:]]
    text = json.dumps(value, allow_nan=False, ensure_ascii=False, default=plain)
    replies.write(kind + text.encode(errors="replace" if kind == b"E" else "strict") + b"\n")
    replies.flush()


async def drain(chunks: AsyncIterator[Any]) -> None:
    async for chunk in chunks:
        reply(b"C", chunk)
        await asyncio.sleep(0)  # A generator that never awaits can be cancelled here.


def finish(result: Any) -> Any:
    if inspect.isasyncgen(result):
        result = drain(result)
    if inspect.isawaitable(result):
        task = asyncio.ensure_future(result, loop=loop)
        stop[:] = [lambda: loop.call_soon_threadsafe(task.cancel)]
        loop.run_until_complete(asyncio.wait([task]))
        if not stop:  # No cancellation reaches `to_thread`, whose work must not overlap with the next call.
            threads.append(ThreadPoolExecutor())
            loop.set_default_executor(threads[1])
            threads.pop(0).shutdown()
        return task.result()
    while inspect.isgenerator(result):
        try:
            reply(b"C", next(result))
        except StopIteration as end:
            return end.value
    return result


def serve(name: str, *folders: str) -> None:
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    sys.path[:0], sys.argv[:] = folders, [name]
    if taken := {own.name for own in pkgutil.iter_modules(folders)} & sys.modules.keys() - {"__main__"}:
        raise ImportError(f"rename the module `{min(taken)}`, because Python has one of that name")
    asyncio.set_event_loop(loop)
    module = importlib.import_module(name)
    # Half a reply would garble the next one. The signal comes again.
    signal.signal(signal.SIGINT, lambda _, at: stop and at and at.f_code is not reply.__code__ and stop.pop()())
    reply(b"R", None)
    for line in requests:
        try:
            try:
                stop[:] = [lambda: signal.default_int_handler(signal.SIGINT, None)]
                function, arguments = json.loads(line)
                asyncio.set_event_loop(loop)  # `asyncio.run` unsets it.
                result = finish(getattr(module, function)(*arguments or ()))
            finally:
                stop.clear()
            reply(b"R", result)
        except BaseException as error:  # noqa: BLE001
            reply(b"E", error)


try:
    serve(*sys.argv[1:])
except BaseException as failure:  # noqa: BLE001
    reply(b"E", failure)
