"""A small Python shop on a bad day, for the tests of what people see of their jobs."""

import contextlib
import json
import os
import pty
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from case import Daemon, wait_for

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "clients"))
from applications import PYTHON, TREE, environment_of  # noqa: E402

PLUGINS = ("demo", "wait")

SHOP = """
import asyncio, logging, pathlib
import stepd
from stepd.steps import Refused

worker = stepd.Worker()

@worker.step("shop.reserve")
def reserve(order: str) -> None:
    logging.warning("reserved the goods of order %s in the warehouse", order)

@worker.step("shop.charge", retry={"initial_ms": 3600000, "max_ms": 3600000})
def charge(order: str, cents: int) -> None:
    if cents == 13:
        raise Refused("card_declined", "the bank has declined the card")
    if cents == 7:
        raise KeyError("currency")
    if pathlib.Path("outage").exists():
        raise ConnectionError("pay.example is not reachable")

@worker.workflow("shop.order")
async def order(flow: stepd.Flow, order: str, cents: int) -> None:
    await flow.run(reserve, order=order)
    await flow.run(charge, order=order, cents=cents)

@worker.step("shop.mail", retry={"attempts_max": 1}, queue={"concurrency": 1}, args_schema={
    "type": "object", "required": ["to"], "properties": {"hint": {"writeOnly": True}}})
def mail(**args) -> None:
    "Sends the receipt of an order."
    if args["to"] != "ann":
        raise (ValueError if args["to"] else LookupError)("no such mailbox")

@worker.workflow("shop.cart")
async def cart(flow: stepd.Flow) -> None:
    while True:
        winner = await flow.first(flow.event("add"), flow.event("checkout"), flow.sleep("7d"))
        if winner.index != 0:
            return
        flow.reply(winner.value, True)

@worker.step("shop.resize")
def resize(image: str) -> None:
    if image == "5.png":
        raise Refused("not_an_image")

@worker.workflow("shop.album")
async def album(flow: stepd.Flow, images: int) -> None:
    await flow.run(reserve, order="album")
    await asyncio.gather(*(flow.run(resize, image=f"{n}.png") for n in range(images)),
                         return_exceptions=True)
    await flow.event("approve")
"""


@contextlib.contextmanager
def open_shop(daemon: Daemon, more_code: str = "") -> Iterator[None]:
    (daemon.place / "shop.py").write_text(SHOP + more_code, encoding="utf-8")
    variables = environment_of(daemon) | {"PYTHONPATH": str(TREE / "sdk/python/src")}
    with (daemon.place / "worker.log").open("ab") as log, subprocess.Popen(
            [PYTHON, "-B", "-m", "stepd", "worker", "shop"], cwd=daemon.place, env=variables,
            stdout=log, stderr=log) as worker:
        try:
            wait_for("the worker has defined its queue and functions", lambda: all(
                daemon.ask("GET", path)[0] == 200
                for path in ("/v1/queues/shop.mail", "/v1/workflows/shop.cart")))
            yield
        finally:
            worker.kill()


def start(daemon: Daemon, step_type: str, *flags: str, **args: object) -> str:
    return daemon.stepctl("-q", "job", "submit", "--step", step_type, "--args", json.dumps(args),
                          *flags).stdout.strip()


def outage(daemon: Daemon, declined: int, waiting: int) -> list[str]:
    """Returns the declined orders. Of the waiting ones, one has a bug and the others the outage."""
    (daemon.place / "outage").touch()
    amounts = [13] * declined + [7] + [4900 + n for n in range(waiting - 1)]
    jobs = [start(daemon, "shop.order", order=f"A-{n}", cents=cents)
            for n, cents in enumerate(amounts)]
    for query, count in (("retrying=true", waiting), ("state=failed&name=shop.order", declined)):
        path = f"/v1/jobs?body=false&limit=500&{query}"
        wait_for(query, lambda path=path, count=count: len(daemon.get(path)["jobs"]) == count)
    return jobs[:declined]


def fill_cart(daemon: Daemon, numbers: range) -> str:
    """Returns the cart's job once it waits again."""
    for n in numbers:
        daemon.stepctl("instance", "send", "shop.cart", "customer-7", "add", "--id", f"add-{n}",
                       "--data", json.dumps({"sku": f"S-{n}"}))
        daemon.stepctl("message", "reply", f"add-{n}", "--wait", "50s")
    job = daemon.get("/v1/jobs?tag=instance=customer-7")["jobs"][0]["id"]
    wait_for("the cart has three waits", lambda: [
        reason["code"] for reason in daemon.get(f"/v1/jobs/{job}/why")["reasons"][1:]
    ] == ["waiting_for_event", "waiting_for_event", "suspended"])
    return job


def at_terminal(daemon: Daemon, *arguments: str) -> str:
    """Returns what a person sees of stepctl's stdout and stderr, without colours."""
    terminal, device = pty.openpty()
    with subprocess.Popen([daemon.build / "bin/stepctl", "--server", daemon.server, *arguments],
                          stdin=subprocess.DEVNULL, stdout=device, stderr=device,
                          env={**os.environ, "COLUMNS": "250"}):
        os.close(device)
        seen = b""
        with contextlib.suppress(OSError):  # Linux reports the end of a terminal as an error.
            while part := os.read(terminal, 65536):
                seen += part
    os.close(terminal)
    return re.sub(r"\x1b\[[0-9;]*m|\r", "", seen.decode())
