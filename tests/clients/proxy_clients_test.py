"""The clients and workers behind nginx, with TLS and a path prefix."""

import asyncio
import contextlib
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "workers"))
from applications import TREE, Application  # noqa: E402
from case import case, main, require, step, wait_for, wait_for_state  # noqa: E402
from harness import Fleet, listed_workers, submit  # noqa: E402
from nginx import behind_nginx, token_file  # noqa: E402
from relay import Relay  # noqa: E402

sys.path.insert(0, str(TREE / "sdk/python/src"))
from stepd import AsyncClient, Client, WaitTimeout  # noqa: E402

LANGUAGES = ("c++", "python", "node")
NOOP = {"steps": [step("it", "demo.noop")]}


def waiting_for(key):
    return {"steps": [step("it", "wait.event", {"key": key})]}


async def use_async_client(settings):
    async with AsyncClient(**settings) as client:
        job = await client.submit(waiting_for("asyncio"))
        async for update in client.follow(job.id):
            await client.send_event("asyncio", id="once")
    require(update.kind == "settled" and update.data.state == "succeeded", update)


@case("X50: the clients follow jobs behind nginx while stepd restarts", ("demo", "wait"))
def _(daemon):
    with behind_nginx(daemon) as front, contextlib.ExitStack() as stack:
        settings = {"server": front.url + "/", "ca_file": str(front.ca_file),
                    "token_file": str(token_file(daemon, "app", "--role", "operate"))}
        asyncio.run(use_async_client(settings))
        apps = [stack.enter_context(Application(daemon, language)) for language in LANGUAGES]
        for app in apps:
            app.fails("Refused", "bad_address", "connect", server=front.url + "?a", says="/PREFIX")
            app.ask("connect", server=front.url)
            app.fails("NotAllowed", "cannot_connect", "submit", job=NOOP, says="STEPD_CA_FILE")
            app.ask("connect", **settings)
            job = app.ask("submit", job=waiting_for(app.language))["id"]
            app.send("follow", id=job, pause="row")
            app.paused()  # A row has passed nginx although the stream goes on.
            app.go_on()

        daemon.kill()
        daemon.start()
        for app in apps:
            daemon.stepctl("event", "send", app.language)
            require(app.result()["state"] == "succeeded", f"{app} has lost its job")

        daemon.kill()
        for app in apps:
            app.ask("connect", **settings, timeout_ms=5000)
            app.send("submit", job=NOOP)
        keys = [app.failure("Unsure", "unsure")["key"] for app in apps]
        for app, key in zip(apps, keys):
            app.ask("connect", **settings)
            app.send("run", job={**NOOP, "key": key})
        daemon.start()
        for app in apps:
            require(app.result()["state"] == "succeeded", f"{app} has not waited for stepd")


@case("X50: a wait for a value outlasts a proxy that ends held requests", ())
def _(daemon):
    async def wait_async():
        async with AsyncClient(relay.address) as client:
            await client.value(job, "it", wait=0.2)

    daemon.start()
    job = submit(daemon, {"steps": [step("it", "shop.order")]})
    relay = Relay(str(daemon.socket), str(daemon.place / "relay"))
    relay.trap(b"&wait=", "request", every_time=True).release(forward=False)

    with contextlib.suppress(WaitTimeout):
        Client(relay.address).value(job, "it", wait=0.2)
    with contextlib.suppress(WaitTimeout):
        asyncio.run(wait_async())
    script = """const [, library, server, job] = process.argv;
        new (require(library).Client)(server).value(job, "it", { wait: 200 })
          .catch((error) => console.log(error.name));"""
    said = subprocess.check_output(
        ["node", "-e", script, TREE / "sdk/node/lib/index.js", relay.address, job], text=True)
    require(said == "WaitTimeout\n", said)

    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled")
    trap = relay.trap(b"&wait=", "request").release(forward=False)
    said = subprocess.run(
        [daemon.build / "bin/stepctl", "--server", f"unix:{relay.address}", "job", "value", job,
         "it", "--wait", "5m"], capture_output=True, text=True, check=False).stderr
    trap.wait()
    require("has settled as cancelled" in said, said)


@case("X50: workers run steps behind nginx and return after a restart of stepd", ())
def _(daemon):
    calls = []
    with behind_nginx(daemon) as front, Fleet(daemon, calls.append) as fleet:
        token = token_file(daemon, "worker", "--role", "work", "--steps", "check.")
        for language in ("python", "node"):
            fleet.launch(language, environment=front.environment(token), slots=1)
        wait_for("both workers connect", lambda: len(listed_workers(daemon)) == 2)
        daemon.kill()
        daemon.start()
        wait_for("both workers return", lambda: len(listed_workers(daemon)) == 2)

        jobs = [submit(daemon, {"steps": [step("it", "check.plain")]}) for _ in range(2)]
        wait_for("each worker has a call", lambda: len({call["worker"] for call in calls}) == 2)
        for call in calls:
            call.end()
        for job in jobs:
            wait_for_state(daemon, job, "succeeded")


if __name__ == "__main__":
    sys.exit(main())
