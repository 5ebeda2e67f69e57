#!/usr/bin/env python3
"""What stepctl shows to a person at a terminal, and to a script in a pipe."""

import json
import sys

from case import (
    Daemon, case, main, require, require_in, run_stepd, shown, step, submit, wait_for_state,
)
from shop_day import PLUGINS, at_terminal, fill_cart, open_shop, outage, start


def require_absent(parts: list[str], text: str) -> None:
    require(not any(part in text for part in parts), f"one of {parts} is in: {text}")


@case("B3 R13 R16: a job is what was submitted and reads as written also in a pipe", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    with open_shop(daemon):
        order = start(daemon, "shop.order", "--key", "auto~" + "5" * 32, order="A-1", cents=13)
        wait_for_state(daemon, order, "failed")
        cart = fill_cart(daemon, range(2))

        listed = at_terminal(daemon, "job", "list")
        require_in(["shop.cart customer-7", "order=A-1 cents=13", "shop.charge: card_declined",
                    "--with-bodies"], listed)
        require_absent(["succeeded", "cancelled", "auto~"], listed)
        require_in("jobs        1 active  1 failed\n", at_terminal(daemon, "status"))
        require_in(["total   2\n", "--with-bodies"], at_terminal(daemon, "job", "count"))
        require_in("total      13\n", at_terminal(daemon, "job", "count", "--with-bodies"))
        require_in("order (body)", at_terminal(daemon, "job", "list", "--with-bodies"))

        for flags, count in (((), 2), (("--with-bodies",), 13)):
            def piped(*words: str) -> str:
                return daemon.stepctl(*words, *flags).stdout

            counts = [len(piped("job", "list").splitlines()) - 1,
                      len(piped("-q", "job", "list").splitlines()),
                      len(json.loads(piped("--output", "json", "job", "list"))["jobs"]),
                      int(piped("job", "count").split("total")[1].split()[0]),
                      json.loads(piped("--output", "json", "job", "count"))["total"],
                      len(at_terminal(daemon, "-q", "job", "list", *flags).splitlines())]
            require(set(counts) == {count}, f"with {flags}, the counts are {counts}")
        require_in("order=A-1 cents=13", daemon.stepctl("job", "list").stdout)
        require_in("jobs        1 active  1 failed\n", daemon.stepctl("status").stdout)
        require_in(["event add sku=S-1 (cart[3])"], daemon.stepctl("job", "show", cart).stdout)
        require_absent(["cart[1]"], daemon.stepctl("job", "show", cart).stdout)

        steps = at_terminal(daemon, "job", "show", cart)
        require_in(["event add sku=S-1 (cart[3])", "sleep 7d (cart[8])", "4 waits that lost a race",
                    'operation "event checkout"', 'operation "sleep 7d"'], steps)
        require_absent(["cart[1]", "cancelled", "unsuccessful"], steps)
        operation = daemon.get(f"/v1/jobs/{order}/children")["children"][0]["id"]
        require_in(f"-> stepctl job why {order}", at_terminal(daemon, "job", "why", operation))


@case("R13: a summary has no secret and no URL and nothing large", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    hidden = {"hint": "write-only", "newPassword": "p", "API-KEY": "k", "reset_token": "t",
              "link": "https://a.example", "header": "Bearer b", "text": "x" * 41, "list": [1]}
    with open_shop(daemon):
        start(daemon, "shop.mail", **hidden, to="ann", author="Zoë", id=2**63 - 1, fourth=4)
        start(daemon, "shop.mail", to="ann", attachment="x" * 70_000)
        submit(daemon, {"steps": [step("it", "shop.unknown", {"to": "ann"})]})
        summaries = [job["summary"] for job in daemon.get("/v1/jobs?with_summary=true")["jobs"]]
    require(summaries == [{}, {}, {"to": "ann", "author": "Zoë", "id": 2**63 - 1}], summaries)
    require("summary" not in daemon.get("/v1/jobs")["jobs"][0], "it comes unasked")


@case("R14 R15 R17: causes have their class and no advice repeats an effect by surprise", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    with open_shop(daemon):
        [declined] = outage(daemon, declined=1, waiting=3)
        for to in ("bob", "cy", ""):
            wait_for_state(daemon, start(daemon, "shop.mail", to=to), "failed")

        require_in(["2     shop.charge  exception:ConnectionError", "exception:KeyError"],
                   at_terminal(daemon, "job", "failures", "--retrying"))
        require_in(["2     shop.mail    exception:ValueError", "exception:LookupError"],
                   at_terminal(daemon, "job", "failures"))
        require_in("2     shop.mail    exception:ValueError",
                   daemon.stepctl("job", "failures").stdout)
        for count, flags in ((2, ["--error", "exception:ValueError"]),
                             (0, ["--error", "ValueError"]),
                             (1, ["--retrying", "--error", "exception:KeyError"]),
                             (3, ["--retrying", "--step", "shop.charge"])):
            found = daemon.stepctl("-q", "job", "count", *flags).stdout
            require(int(found) == count, f"{flags} counts {found}")
        require_in(["2     waiting  shop.charge  exception:ConnectionError", "nothing was done"],
                   at_terminal(daemon, "job", "retry", "--retrying"))

        require_in(f"(stepctl job rerun {declined} --failed)",
                   daemon.stepctl("job", "resume", declined, check=False).stderr)
        require_in(["repeat their effects", ": shop.reserve (order[0])\n"],
                   daemon.stepctl("job", "rerun", "--again", declined).stderr)
        wait_for_state(daemon, shown(daemon, declined)["derived"][-1]["job"], "failed")
        require_absent(["repeat"], daemon.stepctl("job", "rerun", declined, "--from",
                                                  "order[1]").stderr)


@case("U19: a step type is started by its name and help lists the everyday commands first", PLUGINS,
      "call_slots = 3")
def _(daemon: Daemon) -> None:
    require_in("workers = 3", run_stepd(daemon, "--check-config").stdout)
    require_in("workers = 5", run_stepd(daemon, "--check-config", "--call-slots", 5).stdout)
    daemon.start()
    with open_shop(daemon):
        job = wait_for_state(daemon, start(daemon, "shop.mail", to="ann"), "succeeded")
        require((job["name"], job["queue"]) == ("shop.mail", "shop.mail"), json.dumps(job))
        typo = daemon.stepctl("job", "submit", "--step", "shop.mial", check=False)
        require(typo.returncode == 1 and "shop.mial" in typo.stderr, typo.stderr)
    for words, everyday in (([], "init dev apply job status dashboard"),
                            (["job"], "submit list show why logs cancel")):
        heading, *lines = daemon.stepctl(*words, "--help").stdout.split("\n\n")[1].splitlines()
        require((heading, [line.split()[0] for line in lines]) == ("Everyday:", everyday.split()),
                lines)
    (daemon.place / "stepd.toml").write_text("call_slots = 3\nworkers = 4\n", encoding="utf-8")
    require_in("another name for call_slots", run_stepd(daemon, "--check-config").stderr)


@case("A5: a function is submitted with a deadline and without a warning", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    with open_shop(daemon):
        said = daemon.stepctl("job", "submit", "--workflow", "shop.album", "--args",
                              '{"images": 1}', "--deadline", "1s")

        require("warning" not in said.stderr, said.stderr)
        job = wait_for_state(daemon, said.stdout.split()[0], "compensated", "failed")
        require_in("deadline", job["reason"])


if __name__ == "__main__":
    sys.exit(main())
