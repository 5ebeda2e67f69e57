"""The steps of supervisor_test.py in Python. Files in the current folder direct them."""

import asyncio
import contextlib
import ctypes
import logging
import os
import resource
import signal
import socket
import subprocess
import sys
import threading
from pathlib import Path

import stepd


def note(name, event, process=None):
    with open("notes", "a", encoding="utf-8") as notes:
        notes.write(f"{name} {event} {process or os.getpid()}\n")


note("module", "imported")
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
if Path("broken").exists():
    raise RuntimeError("the module is broken")
if Path("port").exists():
    listener = socket.create_server(("127.0.0.1", int(Path("port").read_text("utf-8"))))
if Path("custom").exists():
    logging.basicConfig(level=logging.INFO, format="custom: %(message)s")
    signal.signal(signal.SIGHUP, lambda *_: note("module", "signalled"))
worker, leaked = stepd.Worker(build=str(os.getpid()) if Path("custom").exists() else None), []
if Path("closes").exists():
    note("module", "numbered", os.environ.get("STEPD_PROCESS_NUMBER"))
    signal.signal(signal.SIGTERM, lambda *_: (
        note("module", "closing"), worker.stop(), note("module", "closed")))
if Path("extra").exists():
    worker.step("test.extra")(lambda: None)


@worker.step("test.act")
def act(call: stepd.Call, name: str, then: str) -> int:
    """Waits while the file NAME.hold exists, and obeys a stop only during that time."""
    note(name, "began")
    while Path(f"{name}.hold").exists():
        call.sleep(0.02)
    if then == "crash":
        print("last words", file=sys.stderr)
        ctypes.string_at(0)
    elif then == "throw":
        note(name, "child", subprocess.Popen(["sleep", "600"]).pid)
        raise RuntimeError("the program stays behind")
    elif then == "run_program":
        subprocess.run(f"echo {name} child $$ >>notes; exec sleep 600", shell=True, check=True)
    elif then == "throw_odd":
        raise type("Declined", (Exception,), {"__str__": lambda _: None})
    elif then == "leak":
        leaked.append(b"x" * (200 << 20))
    elif then == "block":
        # PyDLL keeps the GIL, so the process is already blocked when its program writes the note.
        libc = ctypes.PyDLL(None)
        libc.system(f"echo {name} child $$ >>notes; exec sleep 600".encode())
        libc.sleep(600)
    elif then == "hang":
        note(name, "child", subprocess.Popen(["sleep", "600"]).pid)
        threading.Event().wait()
    assert worker.connected or then != "check_connected"
    return os.getpid()


@worker.step("test.spawn")
async def spawn(name: str, then: str) -> None:
    """It obeys its stop, but its program goes on."""
    child = await asyncio.create_subprocess_exec("sleep", "600")
    note(name, "child", child.pid)
    await child.wait()


@worker.step("test.request")
async def request(call: stepd.Call, name: str, then: str) -> None:
    """It sends a request to the test. With "leave", it sleeps instead of awaiting the response."""
    async def post() -> None:
        reader, writer = await asyncio.open_unix_connection("partner")
        with contextlib.closing(writer):
            writer.write(b"POST / HTTP/1.1\r\n\r\n")
            await reader.readuntil(b"\r\n\r\n")
            note(name, "answered")

    async def note_stop() -> None:
        while not call.cancelled:
            await asyncio.sleep(0.02)
        note(name, "stopped")

    note(name, "began")
    leaked.append(asyncio.create_task(note_stop()))
    answer = asyncio.create_task(post())
    await (asyncio.sleep(600) if then == "leave" else answer)


def undo(name: str, then: str) -> None:
    note(name, "undone")


worker.step("test.plain")(act.__wrapped__)
act.compensate(undo)
spawn.compensate(undo)
request.compensate(undo)


@worker.workflow("test.limited")
async def limited(flow: stepd.Flow, name: str, then: str) -> None:
    await flow.first(flow.run(act, name=name, then=then), flow.event(name))
