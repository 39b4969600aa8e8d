"""The loads on Temporal: `temporal.py ADDRESS`. The steps are activities, and the worker is in this process.

The program answers the lines of its standard input as `load.rs` describes.
"""

import asyncio
import json
import sys
import time
import uuid
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

QUEUE = "peers"


@activity.defn
async def add(x: int) -> int:
    return x + 1


def step(x):
    return workflow.execute_activity(add, x, start_to_close_timeout=timedelta(minutes=1))


@workflow.defn
class Steps:
    @workflow.run
    async def run(self, shape: str, steps: int) -> int:
        if shape == "map":
            return sum(await asyncio.gather(*map(step, range(steps))))
        x = 0
        for _ in range(steps):
            x = await step(x)
        return x


async def timed(client, shape, steps, end):
    """Does one run after another until `end`. Returns how long each took, in milliseconds."""
    each_ms = []
    while (begin := time.monotonic()) < end:
        result = await client.execute_workflow(Steps.run, args=[shape, steps], id=uuid.uuid4().hex, task_queue=QUEUE)
        assert result == (steps if shape == "chain" else steps * (steps + 1) // 2)
        each_ms.append((time.monotonic() - begin) * 1e3)
    return each_ms


async def main():
    client = await Client.connect(sys.argv[1])
    runner = UnsandboxedWorkflowRunner()
    async with Worker(client, task_queue=QUEUE, workflows=[Steps], activities=[add], workflow_runner=runner):
        print("ready", flush=True)
        while line := await asyncio.to_thread(sys.stdin.readline):
            shape, steps, at_once, seconds = line.split()
            begin = time.monotonic()
            clients = (timed(client, shape, int(steps), begin + int(seconds)) for _ in range(int(at_once)))
            all_ms = sum(await asyncio.gather(*clients), [])
            print(json.dumps({"seconds": time.monotonic() - begin, "ms": all_ms}), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
