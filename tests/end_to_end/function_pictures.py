"""A job whose workflow function has done a bit of everything, for the tests of its views."""

from case import step, wait_for, wait_for_state
from functions_test import FUNCTION, Shop, operation

MAILS = 10  # With the others, there are more operations than a loop's page has iterations.


def changed_order(daemon):
    """Returns the shop once its function has hit a bug and then parked with `workflow_changed`.

    Operation 0 has a `compensate`, 1 is cancelled, 2 is undone, 3 is a function, and 4 has failed.
    """
    shop = Shop(daemon)
    refund = {"step": "shop.refund", "args": {"name": "refund"}}
    shop.begin(operation("charge", "shop.mail", compensate=refund),
               operation("sleep#1", "wait.sleep", args={"time": "1h"}),
               job={"name": "order", "steps": [step("order", FUNCTION)]})
    wait_for("the sleep's first call is over", lambda: daemon.get(
        "/v1/jobs?step=wait.sleep&state=waiting")["jobs"])
    shop.serve("charge")
    shop.go_on(shop.turn((0, "succeeded")), discard=[1])
    shop.go_on(shop.turn((1, "cancelled")), operation("shop.hold#1"))
    shop.serve("shop.hold#1")
    shop.go_on(shop.turn((2, "succeeded")), discard=[2])
    shop.serve("shop.hold#1", phase="compensate")
    shop.go_on(shop.turn((2, "undone")), operation("pack", FUNCTION))
    shop.go_on(shop.turn(), *[operation(f"box#{n}", "demo.noop", args={}) for n in range(1, 5)])
    answer_after(shop, 4, lambda call: shop.flow.answer(call, output="packed"))
    shop.go_on(shop.turn((3, "succeeded")), operation("shop.hold#2"))
    shop.serve("shop.hold#2", "refused", code="no_stock")
    shop.flow.answer(shop.turn((4, "failed")), "retry", code="KeyError", message="no such sku")
    shop.go_on(shop.turn((4, "failed")),
               *[operation(f"mail#{n + 1}", "demo.noop", args={}) for n in range(MAILS)])
    answer_after(shop, MAILS, lambda call: shop.flow.answer(
        call, "retry", code="workflow_changed", message="it starts x in place of y"))
    wait_for_state(daemon, shop.job, "parked")
    return shop


def answer_after(shop, count, answer):
    """Takes turns until they have brought this many results, and answers the last."""
    while True:
        call = shop.flow.take("call")
        count -= len(call["workflow"]["results"])
        if count == 0:
            return answer(call)
        shop.go_on(call)


def roll_back(shop):
    shop.daemon.stepctl("job", "cancel", shop.job)
    shop.serve("refund")
    wait_for_state(shop.daemon, shop.job, "cancelled")
