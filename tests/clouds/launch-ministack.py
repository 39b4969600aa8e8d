"""Starts ministack without three waits that only an emulator has, so that measurements show the time of the requests
themselves. The waits are: answers in two segments, which delayed acknowledgements hold up; a wait for the first line of
a log; and a pause before each run of a state machine."""

import os
import signal
import socketserver
import threading
import time
import types

import h11
import ministack.core.lambda_runtime as runtimes
import ministack.services.lambda_svc as functions
import ministack.services.stepfunctions as machines
from hypercorn.asyncio.tcp_server import TCPServer
from hypercorn.events import RawData

PAUSE_BEFORE_A_MACHINE = 0.15

socketserver.StreamRequestHandler.wbufsize = -1
socketserver.StreamRequestHandler.disable_nagle_algorithm = True


def drain_what_is_there(worker, *_args, **_kwargs):
    return worker._drain_stderr()


runtimes.ProvidedWorker._drain_stderr_bounded = drain_what_is_there


def sleep_unless_pause(seconds):
    if seconds != PAUSE_BEFORE_A_MACHINE:
        time.sleep(seconds)


machines.time = types.SimpleNamespace(**{**vars(time), "sleep": sleep_unless_pause})


def teardown(worker, original=runtimes.ProvidedWorker._teardown):
    worker.was_killed = worker._proc is not None and worker._proc.poll() == -signal.SIGKILL
    original(worker)


def invoke(worker, *args, original=runtimes.ProvidedWorker.invoke, **kwargs):
    """Lambda reports a process that was killed as out of memory."""
    result = original(worker, *args, **kwargs)
    if result.get("error_payload", {}).get("errorType") == "Runtime.ExitError" and worker.was_killed:
        result["error_payload"]["errorType"] = "Runtime.OutOfMemory"
    return result


runtimes.ProvidedWorker._teardown = teardown
runtimes.ProvidedWorker.invoke = invoke


async def send_whole(server, event, original=TCPServer.protocol_send):
    """Sends a response in one write. If its head arrives very early, the SDK in Terraform's provider may close the
    connection before the body, and repeat a request that has taken effect."""
    if isinstance(event, RawData):
        event = RawData(vars(server).pop("held", b"") + event.data)
        if getattr(server.protocol.protocol.connection, "our_state", None) is h11.SEND_BODY:
            server.held = event.data
            return
    await original(server, event)


TCPServer.protocol_send = send_whole


class CountedThread(threading.Thread):
    """ministack delivers each asynchronous event in a thread. The file `events` says how many of these threads have
    begun and ended, so that a test can wait until no event is in flight."""

    lock, counts = threading.Lock(), [0, 0]

    def count(self, which):
        with self.lock:
            self.counts[which] += 1
            with open("events.new", "w") as file:
                file.write("%d %d" % tuple(self.counts))
            os.replace("events.new", "events")

    def start(self):
        names = (getattr(argument, "__qualname__", "") for argument in self._args)
        self.delivers = any(name.startswith("invoke_async_with_retry.") for name in names)
        if self.delivers:
            self.count(0)
        super().start()

    def run(self):
        try:
            super().run()
        finally:
            if self.delivers:
                self.count(1)


functions.threading = types.SimpleNamespace(**{**vars(threading), "Thread": CountedThread})

if __name__ == "__main__":
    from ministack.app import main

    main()
