"""Serves a module over the socket on stdin. A reply is C (a chunk), R (a result) or E (an exception), and a line of JSON.

`process.rs` appends this file to `values.py` and `leftovers.py`, so all three are one script.
"""

import asyncio
import contextvars
import importlib
import inspect
import json
import os
import pkgutil
import select
import signal
import sys
import time
import traceback
from collections.abc import AsyncIterator, Callable
from types import FrameType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from leftovers import Leftovers, Variables  # noqa: TC004
    from values import to_json  # noqa: TC004

requests = os.fdopen(os.dup(0), "rb")
replies = os.fdopen(os.dup(0), "wb")
host = os.getpid()

# One loop serves all calls, so that the module can keep its clients.
loop = asyncio.new_event_loop()
loop_ran_at = 0.0

# How to stop the current call. It is taken out when it is used, so that a repeated signal cannot disturb the cleanup.
stop: list[Callable[[], object]] = []


def reply(kind: bytes, value: Any) -> None:
    if os.getpid() != host:  # A forked child has left the function. It must not reply, or take a request.
        raise value if kind == b"E" else SystemExit

    if kind == b"E":
        trace = traceback.TracebackException.from_exception(value)
        trace.stack[:] = [frame for frame in trace.stack if not frame.filename.startswith("<")]
        value = [f"{type(value).__name__}: {trace}"[:1000], "".join(trace.format()).rstrip()[-8000:]]

    replies.write(kind + to_json(value).encode(errors="replace" if kind == b"E" else "strict") + b"\n")
    replies.flush()


def interrupt(_signal: int, at: "FrameType | None") -> None:
    # Half a reply would garble the next one. The signal comes again.
    if stop and at and at.f_code is not reply.__code__:
        stop.pop()()


def run_until(future: "asyncio.Future[Any]") -> None:
    """Runs the loop, even if the module stops it."""
    global loop_ran_at
    # The callback may come in a later run of the loop.
    future.add_done_callback(lambda _: loop.stop() if is_awaited else None)

    is_awaited = True
    while not future.done():
        loop.run_forever()
    is_awaited = False
    loop_ran_at = time.monotonic()


def catch_up() -> None:
    """Lets clients see the connections that have closed while the loop stood still, before a call picks one."""
    if time.monotonic() - loop_ran_at > 0.005:
        run_until(loop.create_task(asyncio.sleep(0)))


async def drain(chunks: AsyncIterator[Any]) -> None:
    async for chunk in chunks:
        reply(b"C", chunk)
        await asyncio.sleep(0)  # A generator that never awaits can be cancelled here.


def finish(result: Any) -> Any:
    if inspect.isasyncgen(result):
        result = drain(result)

    if inspect.isawaitable(result):
        catch_up()
        task = asyncio.ensure_future(result, loop=loop)
        stop[:] = [lambda: loop.call_soon_threadsafe(task.cancel)]
        run_until(task)
        return task.result()

    while inspect.isgenerator(result):
        try:
            reply(b"C", next(result))
        except StopIteration as end:
            return end.value
    return result


def call(module: Any, request: bytes, leftovers: Leftovers) -> Any:
    leftovers.begin_call()
    try:
        stop[:] = [lambda: signal.default_int_handler(signal.SIGINT, None)]
        function, arguments = json.loads(request)
        asyncio.set_event_loop(loop)  # `asyncio.run` unsets it.
        return finish(getattr(module, function)(*arguments or ()))
    finally:
        was_interrupted = not stop
        stop.clear()
        if os.getpid() == host:
            leftovers.end_call(was_interrupted)


def run_loop_until_request() -> None:
    """A client that the module keeps must see its connections close, and send its pings."""
    # Under load the next request comes at once, and starting the loop would take longer than the call. Or a thread of the module runs it.
    if select.select([requests], [], [], 0.001)[0] or loop.is_running():
        return

    def wake() -> None:
        loop.remove_reader(requests)
        has_request.set_result(None)

    has_request = loop.create_future()
    loop.add_reader(requests, wake)
    run_until(has_request)


def outlive_termination() -> None:
    """A service manager sends SIGTERM to all processes of a worker, which then finishes its calls and ends Python."""

    def hold() -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])

    def release() -> None:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])

    def ignore(_signal: int, _at: object) -> None:
        pass

    def reset() -> None:
        if signal.getsignal(signal.SIGTERM) is ignore:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        release()

    signal.signal(signal.SIGTERM, ignore)
    # A forked child must end by it, however early it comes.
    os.register_at_fork(before=hold, after_in_parent=release, after_in_child=reset)


def prepare(name: str, folders: tuple[str, ...]) -> None:
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    sys.path[:0] = folders
    sys.argv[:] = [name]
    if taken := {own.name for own in pkgutil.iter_modules(folders)} & sys.modules.keys() - {"__main__"}:
        raise ImportError(f"rename the module `{min(taken)}`, because Python has one of that name")

    # This is what activating a virtual environment does.
    if sys.prefix != sys.base_prefix:
        os.environ["PATH"] = os.pathsep.join([os.path.dirname(sys.executable), os.environ.get("PATH", os.defpath)])

    outlive_termination()

    # Later calls need the loop.
    vars(loop)["close"] = lambda: None
    asyncio.set_event_loop(loop)


def serve(name: str, *folders: str) -> None:
    prepare(name, folders)
    leftovers = Leftovers(loop, run_until, Variables(name, folders))
    module = importlib.import_module(name)
    signal.signal(signal.SIGINT, interrupt)
    reply(b"R", None)

    while True:
        if leftovers.has_used_loop:
            run_loop_until_request()
        if not (request := requests.readline()):
            return

        try:
            # The next call may be another tenant's, and must not see the context variables that this one sets.
            reply(b"R", contextvars.copy_context().run(call, module, request, leftovers))
        except BaseException as error:  # noqa: BLE001
            reply(b"E", error)


try:
    serve(*sys.argv[1:])
except BaseException as failure:  # noqa: BLE001
    reply(b"E", failure)
