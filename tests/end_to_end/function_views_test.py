#!/usr/bin/env python3
"""How stepctl shows a workflow function and its operations."""

import json
import re
import subprocess
import sys

from case import case, main, require, require_in, step, submit
from function_pictures import MAILS, answer_after, changed_order, roll_back
from functions_test import FLOW, FUNCTION, PLUGINS, operation
from raw_worker_support import join


def require_lines(text, *patterns):
    for pattern in patterns:
        require(re.search(pattern, text, re.MULTILINE), f"no line matches {pattern}:\n{text}")
    require(not re.search(r"iteration|loop|stepd\.flow|suspended itself;|--from", text), text)


def watch_function_of_later_worker(shop):
    """Watches a job from before its type is known."""
    daemon = shop.daemon
    job = submit(daemon, {"steps": [step("late", "late.order")]})
    command = [daemon.build / "bin/stepctl", "--server", daemon.server, "job", "watch", job]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                          text=True) as watch:
        try:
            require_in("submitted", watch.stdout.readline())
            shop.flow = join(daemon, {"late.order": FLOW[FUNCTION]})
            shop.go_on(shop.turn(), operation("only", "demo.noop", args={}))
            answer_after(shop, 1, shop.flow.answer)
            return watch.communicate(timeout=60)[0]
        finally:
            watch.kill()


@case("H1 B4: stepctl shows a function's operations as steps", PLUGINS)
def _(daemon):
    shop = changed_order(daemon)

    def printed(*words):
        answer = daemon.stepctl(*words, check=False)
        return answer.stdout + answer.stderr

    require_lines(printed("job", "show", shop.job, "--journal"),
                  r"^order +shop.order +parked +possible +workflow_changed",
                  r"^  charge name=charge \(order\[0\].mail\) +shop.mail +succeeded",
                  r"^not shown: 1 wait that lost a race",
                  r"^  shop.hold name=shop.hold#1 \(order\[2\]\) +shop.hold +compensated",
                  r"^    box#4 \(order\[3\].order\[3\]\) +demo.noop +succeeded",
                  rf"^  mail#{MAILS} \(order\[14\]\)",
                  r"must decide: the function's code no longer fits its history")
    require_lines(printed("job", "why", shop.job), "workflow_changed")
    roll_back(shop)
    watched = printed("job", "watch", shop.job)
    require_lines(watched, r"order +call \d+ failed.*KeyError: no such sku; tries again",
                  r"box#4 \(order\[3\].order\[3\]\) +call 1 succeeded",
                  r"order\[0\].mail.refund +compensation: call 1 succeeded")
    require(len(re.findall(r" order +call ", watched)) == 2, f"turns are listed:\n{watched}")
    require(len(re.findall(r"\[0\].mail\) +call \d+ started", watched)) == 1, watched)

    body = printed("-q", "job", "children", shop.job).split()[2]
    require_lines(printed("job", "show", body), "runs +operation 2 of step order")
    require_lines(printed("step", "show", FUNCTION), "^kind +workflow function")
    require_lines(printed("step", "list"), "^shop.order +1 +workflow function")
    inner = json.loads(printed("job", "operations", shop.job, "--step", "order[3].order"))
    require(len(inner["workflow"]["history"]["operations"]) == 4, inner)
    require_in("has 0 steps that are workflow functions", printed("job", "operations", body))

    watched = watch_function_of_later_worker(shop)
    require_lines(watched, r"only \(late\[0\]\) +call 1 succeeded")
    require(not re.search(r" late +call ", watched), f"turns are listed:\n{watched}")


if __name__ == "__main__":
    sys.exit(main())
