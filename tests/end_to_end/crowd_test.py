#!/usr/bin/env python3
"""One message to very many subscribers."""

import contextlib
import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from case import case, main, require, step, wait_for
from daemon import Unreachable
from stores import count_in_store

CROWD = 1000


def subscribe(daemon, number):
    workflow = {"name": f"reader{number}", "steps": [
        step("it", "demo.greet", {"name": {"$ref": "/args/body/name"}})]}
    status, text = daemon.ask("POST", "/v1/subscriptions",
                              json.dumps({"type": "site.news", "workflow": workflow}))
    require(status == 201, text)


def publish(daemon, name):
    status, text = daemon.ask("POST", "/v1/messages", json.dumps(
        {"type": "site.news", "id": name, "body": {"name": name}}))
    require(status in (200, 201) and json.loads(text)["letters"] == CROWD, text)


def die_publishing(daemon, name):
    """Whether it has left bundles behind."""
    def try_to_publish():
        with contextlib.suppress(Unreachable):
            publish(daemon, name)

    publisher = threading.Thread(target=try_to_publish)
    publisher.start()
    while publisher.is_alive() and not count_in_store(daemon, "bundle"):
        publisher.join(0.002)
    daemon.kill()
    publisher.join()
    return count_in_store(daemon, "bundle") > 0


@case("M1: a thousand subscribers get a message once though the daemon is killed amid them")
def _(daemon):
    daemon.start()
    with ThreadPoolExecutor(16) as threads:
        list(threads.map(lambda number: subscribe(daemon, number), range(CROWD)))
    publish(daemon, "news-1")
    require(len(daemon.get("/v1/messages/news-1")["letters"]) == CROWD, "not all are listed")

    messages, was_amid = 1, False
    while not was_amid:
        messages += 1
        require(messages < 20, "it was never killed amid them")
        was_amid = die_publishing(daemon, f"news-{messages}")
        daemon.start()
        publish(daemon, f"news-{messages}")
        wait_for("each has read each once", lambda: {
            state: jobs for state, jobs in daemon.get("/v1/status")["jobs"].items() if jobs
        } == {"succeeded": messages * CROWD})

    last = daemon.get(f"/v1/messages/news-{messages}")["letters"][-1]["job"]
    said = daemon.get(f"/v1/jobs/{last}")["output"]
    require(said == {"text": f"hello news-{messages}"}, said)


if __name__ == "__main__":
    sys.exit(main())
