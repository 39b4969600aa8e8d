"""Ends what a call has left running: its tasks, their threads, its timers, and after an interrupt its processes.

What a variable of the module leads to is kept on purpose, and stays.
"""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import gc
import inspect
import itertools
import os
import signal
import sys
import threading
import time
import types
import weakref
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

# How many objects are searched for what the module keeps. The nearest come first.
MOST_SEARCHED = 200_000
# A larger collection is data. Only this many of its items are searched.
MOST_ITEMS = 5_000
# These lead to everything.
NOT_SEARCHED = (types.ModuleType, types.FrameType, types.TracebackType, type, asyncio.AbstractEventLoop, asyncio.Future)

Work = asyncio.Future[Any]


class Call:
    """What one call has started. Each task and job comes with the tasks that have led to it."""

    def __init__(self) -> None:
        self.tasks: dict[Work, tuple[Work, ...]] = {}
        # A lock is held while its job runs in a thread, which no cancellation reaches.
        self.jobs: dict[Work, tuple[tuple[Work, ...], threading.Lock]] = {}
        # The loop forgets a timer that has run, and then so does this.
        self.timers: dict[int, tuple[weakref.ref[asyncio.TimerHandle], tuple[Work, ...]]] = {}

    def origin(self, loop: asyncio.AbstractEventLoop) -> tuple[Work, ...]:
        task = asyncio.current_task(loop)
        return (*self.tasks.get(task, ()), task) if task else ()


# A task inherits this, so one that a kept task starts does not count for a later call.
owner: "contextvars.ContextVar[Call | None]" = contextvars.ContextVar("owner", default=None)


class Leftovers:
    def __init__(self, loop: asyncio.AbstractEventLoop, run_until: Callable[[Work], None], variables: "Variables") -> None:
        self.loop = loop
        self.run_until = run_until
        self.variables = variables
        self.has_used_loop = False
        self.call = Call()
        self.processes = NewProcesses()

        loop.set_task_factory(self.new_task)
        self.run_in_executor = loop.run_in_executor
        vars(loop)["run_in_executor"] = self.new_job
        self.call_at = loop.call_at
        vars(loop)["call_at"] = self.new_timer

    def new_task(self, loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> Work:
        self.has_used_loop = True
        task = asyncio.Task(coroutine, loop=loop, **options)
        if call := owner.get():
            call.tasks[task] = call.origin(loop)
            task.add_done_callback(call.tasks.pop)
        return task

    def new_job(self, executor: Any, func: Callable[..., Any], *arguments: Any) -> Work:
        call = owner.get()
        if not call or not (executor is None or isinstance(executor, concurrent.futures.ThreadPoolExecutor)):
            return self.run_in_executor(executor, func, *arguments)

        def job() -> Any:
            with runs:
                return func(*arguments)

        runs = threading.Lock()
        future = self.run_in_executor(executor, job)
        call.jobs[future] = (call.origin(self.loop), runs)
        future.add_done_callback(lambda done: done.cancelled() or call.jobs.pop(done))
        return future

    def new_timer(self, *arguments: Any, **options: Any) -> asyncio.TimerHandle:
        self.has_used_loop = True
        timer = self.call_at(*arguments, **options)
        if call := owner.get():
            key = id(timer)
            call.timers[key] = (weakref.ref(timer, lambda _: call.timers.pop(key, None)), call.origin(self.loop))
        return timer

    def begin_call(self) -> None:
        self.call = Call()
        owner.set(self.call)
        self.processes.count_from_now()

    def end_call(self, was_interrupted: bool) -> None:
        """If this takes too long, the call's timeout kills the whole process."""
        if was_interrupted:
            self.processes.kill(lambda: {vars(one).get("pid") for one in self.variables.objects() if type(one).__name__ == "Popen"})

        # A module that runs the loop in a thread of its own looks after its tasks.
        if not self.loop.is_running():
            self.end_tasks()
        owner.set(None)

    def end_tasks(self) -> None:
        call = self.call
        is_kept = self.find_kept()

        # Otherwise the callbacks of `call_soon` would run in the next call.
        if vars(self.loop).get("_ready"):
            self.run_until(self.loop.create_task(asyncio.sleep(0)))

        # A task may start another one while it cleans up.
        while left := [task for task, origin in call.tasks.items() if not task.done() and not is_kept(task, *origin)]:
            for task in left:
                task.cancel()
            self.run_until(asyncio.gather(*left, return_exceptions=True))

        if jobs := {future: runs for future, (origin, runs) in call.jobs.items() if not is_kept(future, *origin)}:
            for future in jobs:
                future.cancel()
            # A thread may need the loop.
            self.run_until(self.loop.create_task(until_free(jobs.values())))

        for reference, origin in list(call.timers.values()):
            timer: Any = reference()
            if timer and not timer.cancelled() and timer._scheduled:
                # A client may set a timer for one of its methods, and not keep it. Arguments would be those of this call.
                client = timer if timer._args else getattr(timer._callback, "__self__", timer)
                if not is_kept(timer, client, *origin):
                    name = getattr(timer._callback, "__qualname__", "a callback")
                    print(f"warning: cancelled the timer for {name}, because its call has ended: keep it in a variable", file=sys.stderr)
                    timer.cancel()

    def find_kept(self) -> Callable[..., bool]:
        """Returns whether any of some objects is kept. Most calls leave nothing, so the search waits for the first question."""

        @functools.cache
        def kept() -> dict[int, Any]:
            # A library's timeout, or its lock, knows the task that is inside of it.
            entered = [manager for task in self.call.tasks for manager in entered_by(task)]
            found = list(self.variables.objects(entered))
            futures = [one for one in found if issubclass(type(one), asyncio.Future)]
            found += [child for one in futures for child in getattr(one, "_children", ())]
            return {id(one): one for one in found}

        return lambda *objects: any(id(one) in kept() for one in objects)


async def until_free(locks: Iterable[threading.Lock]) -> None:
    await asyncio.sleep(0)
    while any(lock.locked() for lock in locks):
        await asyncio.sleep(0.005)


def entered_by(task: Any) -> Iterator[Any]:
    """The objects of the `with` statements that a task is in. Its coroutines have their exit methods, or their frames have."""
    coroutine = task.get_coro()
    while inspect.iscoroutine(coroutine):
        parts = gc.get_referents(coroutine)
        parts += gc.get_referents(*filter(inspect.isframe, parts))
        yield from (part.__self__ for part in parts if inspect.ismethod(part) and part.__name__ in ("__exit__", "__aexit__"))
        coroutine = coroutine.cr_await


class Variables:
    """The variables of the module, and of the others in its folder."""

    def __init__(self, module: str, folders: tuple[str, ...]) -> None:
        self.package = module.partition(".")[0]
        self.folders = folders

    def objects(self, left_out: Iterable[Any] = ()) -> Iterator[Any]:
        """The objects that they lead to."""
        queue: list[Any] = [vars(module) for name, module in sys.modules.copy().items() if self.is_own(name, module)]
        seen = {*map(id, queue), *map(id, left_out)}

        for one in itertools.islice(queue, MOST_SEARCHED):
            yield one
            if len(queue) < MOST_SEARCHED:
                new = [part for part in self.parts(one)[-MOST_ITEMS:] if gc.is_tracked(part) and id(part) not in seen]
                seen.update(map(id, new))
                queue += new

    def parts(self, one: Any) -> list[Any]:
        if type(one) is types.FunctionType:
            return [one.__closure__, one.__dict__, one.__defaults__]

        is_own_class = issubclass(type(one), type) and self.is_own(one.__module__, sys.modules.get(one.__module__))
        return gc.get_referents(one) if is_own_class or not issubclass(type(one), NOT_SEARCHED) else []

    def is_own(self, name: str, module: Any) -> bool:
        file = vars(module).get("__file__") if type(module) is types.ModuleType else None
        return name.partition(".")[0] == self.package or (isinstance(file, str) and file.startswith(self.folders))


def send_signal(processes: Iterable[int], number: int) -> None:
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, number)


class NewProcesses:
    """The processes of this group that have started during a call. Only Linux tells them: see `proc(5)`."""

    def __init__(self) -> None:
        self.load = os.open("/proc/loadavg", os.O_RDONLY) if sys.platform == "linux" and os.access("/proc/loadavg", os.R_OK) else None
        self.ticks_per_second = os.sysconf("SC_CLK_TCK")
        self.since = (0, 0)

    def count_from_now(self) -> None:
        if self.load is not None:
            # Within one tick, the ids tell the order.
            tick = int(time.clock_gettime(time.CLOCK_BOOTTIME) * self.ticks_per_second)
            self.since = (tick, int(os.pread(self.load, 128, 0).split()[-1]))

    def kill(self, kept: Callable[[], set[Any]]) -> None:
        """Kills them, except for the kept ones, and those that a kept or an earlier process has started."""
        if self.load is None:
            return

        # All are stopped before any is killed. Otherwise a shell would see one command end, and begin the next.
        stopped: set[int] = set()
        while new := [process for process in self.doomed(kept) if process not in stopped]:
            send_signal(new, signal.SIGSTOP)
            stopped.update(new)
        send_signal(stopped, signal.SIGKILL)

    def doomed(self, kept: Callable[[], set[Any]]) -> Iterator[int]:
        """The processes to kill, each after its parent."""
        group = dict(self.of_group())
        spared = {process for process, (_, start) in group.items() if (start, process) <= self.since}
        if len(spared) < len(group):
            spared = (spared | kept()) - {os.getpid()}
            for process, (parent, _) in sorted(group.items(), key=lambda item: (item[1][1], item[0])):
                if parent in spared:
                    spared.add(process)
                elif process not in spared and process != os.getpid():
                    yield process

    def of_group(self) -> Iterator[tuple[int, tuple[int, int]]]:
        """The id of each process, with that of its parent and the tick of its start."""
        for file in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                fields = file.read_bytes().rpartition(b")")[2].split()
                if int(fields[2]) == os.getpgrp():
                    yield int(file.parent.name), (int(fields[1]), int(fields[19]))
