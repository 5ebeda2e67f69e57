#!/usr/bin/env python3
"""Lists, figures and metrics without bodies and successful undos."""

import json
import sys

from case import case, main, require, require_in
from orders_with_bodies import SMALL_OUTPUT, place_orders


def answer_of(daemon, *words):
    return json.loads(daemon.stepctl("--output", "json", "job", *words).stdout)


@case("B3: figures leave out bodies and successful undos on request", config=SMALL_OUTPUT)
def _(daemon):
    daemon.start()
    place_orders(daemon)
    both = ("--no-bodies", "--no-successful-undos")

    for flags, total in (((), 5), (("--with-bodies",), 14), (both[:1], 5), (both[1:], 4),
                         (("--with-bodies", both[1]), 11), (both, 4)):
        figures = [len(answer_of(daemon, "list", *flags)["jobs"]),
                   answer_of(daemon, "count", *flags)["total"],
                   answer_of(daemon, "history", *flags)["totals"]["submitted"]]
        require(figures == [total] * 3, f"with {flags} the figures are {figures}")
    require(answer_of(daemon, "count", "--name", "reserve", *both)["total"] == 0, "by name")
    require(answer_of(daemon, "history", *both)["totals"]["failed"] == 1, "not one failure")
    codes = [group["error"] for group in answer_of(daemon, "failures", *both)["failures"]]
    require(codes == ["no_stock", "output_too_large"], codes)  # A parked body's error rises (B2).
    require(answer_of(daemon, "failures") == answer_of(daemon, "failures", *both), "bodies count")
    require_in("declined", daemon.stepctl("job", "failures", "--only-bodies").stdout)
    require_in("declined", json.dumps(daemon.get("/v1/jobs:failures")))
    exported = daemon.stepctl("job", "export", "--error", "declined", "--no-bodies").stdout
    require(json.loads(exported)["end"]["jobs"] == 0, exported)
    require(daemon.ask("GET", "/v1/jobs:count?body=maybe")[0] == 400, "a bad value is taken")

    parked, flagged = answer_of(daemon, "list", "--attention", "--with-bodies")["jobs"]
    require(parked["body"] and flagged["name"] == "invoices", (parked, flagged))
    require_in([f'stepd_jobs_without_bodies{{state="{state}"}} {jobs}\n' for state, jobs in (
        ("succeeded", 2), ("failed", 1), ("compensated", 0), ("active", 1), ("parked", 0))] +
        ['stepd_jobs{state="succeeded"} 6\n', "stepd_jobs_attention 1\n"],
        daemon.ask("GET", "/metrics")[1])


if __name__ == "__main__":
    sys.exit(main())
