"""Starts ministack for `cargo jointlambda dev`, with some changes to its internals. `requirements.txt` pins its version.

Importing this module removes waits that only an emulator has. `main` also adds outages, and ends with its input.
"""

import json
import os
import signal
import socketserver
import sys
import threading
from collections.abc import Iterator
from typing import Any

import h11
import ministack.core.lambda_runtime as runtimes
import ministack.services.lambda_svc as functions
from hypercorn.asyncio.tcp_server import TCPServer
from hypercorn.events import RawData

# The requests of a deployment pass during an outage, so that a release needs no cloud to be up.
DEPLOYER = "Signature=deployer"

original_teardown = runtimes.ProvidedWorker._teardown
original_invoke = runtimes.ProvidedWorker.invoke
original_send = TCPServer.protocol_send
original_mappings = functions._iter_all_esms


def drain_what_is_there(worker: Any, *_args: Any, **_kwargs: Any) -> Any:
    """Does not wait for the first line of a function's log."""
    return worker._drain_stderr()


def teardown(worker: Any) -> None:
    worker.was_killed = worker._proc is not None and worker._proc.poll() == -signal.SIGKILL
    original_teardown(worker)


def invoke(worker: Any, *args: Any, **kwargs: Any) -> Any:
    """Lambda reports a process that was killed as out of memory."""
    result = original_invoke(worker, *args, **kwargs)
    if result.get("error_payload", {}).get("errorType") == "Runtime.ExitError" and worker.was_killed:
        result["error_payload"]["errorType"] = "Runtime.OutOfMemory"
    return result


async def send_whole(server: Any, event: Any) -> None:
    """Sends a response in one write. If its head arrives very early, the SDK in Terraform's provider may close the
    connection before the body, and repeat a request that has taken effect."""
    if isinstance(event, RawData):
        event = RawData(vars(server).pop("held", b"") + event.data)
        if getattr(server.protocol.protocol.connection, "our_state", None) is h11.SEND_BODY:
            server.held = event.data
            return
    await original_send(server, event)


# Delayed acknowledgements hold up a response that is sent in two segments.
socketserver.StreamRequestHandler.wbufsize = -1
socketserver.StreamRequestHandler.disable_nagle_algorithm = True
runtimes.ProvidedWorker._drain_stderr_bounded = drain_what_is_there
runtimes.ProvidedWorker._teardown = teardown
runtimes.ProvidedWorker.invoke = invoke
TCPServer.protocol_send = send_whole


def outages() -> Any:
    """The regions that are down, each with whether its stores are down too, and the paths of their functions' URLs."""
    try:
        with open("outages.json", encoding="utf-8") as file:
            return json.load(file)
    except FileNotFoundError:
        return {"regions": {}, "paths": []}


def is_down(scope: Any) -> bool:
    down = outages()
    signature = dict(scope["headers"]).get(b"authorization", b"").decode("latin-1")
    refused = [f"/{region}/" if with_stores else f"/{region}/lambda/" for region, with_stores in down["regions"].items()]

    if DEPLOYER in signature:
        return False
    return any(part in signature for part in refused) or bool(scope["path"].startswith(tuple(down["paths"])))


def mappings_that_are_up() -> Iterator[Any]:
    """The messages of a queue wait while its function is down."""
    down = outages()["regions"]
    return (mapping for mapping in original_mappings() if mapping[1] not in down)


def stop_at_end_of_input() -> None:
    sys.stdin.buffer.read()
    os.kill(os.getpid(), signal.SIGTERM)


def main() -> None:
    import ministack.app as server

    serve = server.app

    async def serve_unless_down(scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] != "http" or not is_down(scope):
            await serve(scope, receive, send)
            return

        while (await receive()).get("more_body"):
            pass
        headers = [(b"content-type", b"application/json"), (b"x-amzn-errortype", b"ServiceException")]
        await send({"type": "http.response.start", "status": 503, "headers": headers})
        await send({"type": "http.response.body", "body": b'{"message": "the cloud was taken down"}'})

    server.app = serve_unless_down
    functions._iter_all_esms = mappings_that_are_up
    threading.Thread(target=stop_at_end_of_input, daemon=True).start()
    server.main()


if __name__ == "__main__":
    main()
