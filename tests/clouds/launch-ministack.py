"""Starts ministack with the changes that `cargo jointlambda dev` makes to it, and with two more that only tests need: no pause
before each run of a state machine, and a count of the events in flight."""

import os
import sys
import threading
import time
import types
from pathlib import Path

import ministack.services.lambda_svc as functions
import ministack.services.stepfunctions as machines

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).parent / "../../tools/dev/src/aws"))
import launcher  # noqa: E402, F401

PAUSE_BEFORE_A_MACHINE = 0.15


def sleep_unless_pause(seconds):
    if seconds != PAUSE_BEFORE_A_MACHINE:
        time.sleep(seconds)


machines.time = types.SimpleNamespace(**{**vars(time), "sleep": sleep_unless_pause})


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
