"""Jobs whose bodies, caught errors and undos must not show in figures (B3)."""

from case import step, submit, wait_for, wait_for_state

SMALL_OUTPUT = "[limits]\noutput_bytes_max = 150\n"


def place_orders(daemon):
    """Two orders succeed after a caught error, and one of them is undone. A third job fails, and
    the body of a fourth parks if the daemon has SMALL_OUTPUT. Returns the job that fails."""
    orders = [submit(daemon, {"name": "order", "steps": [
        step("reserve", "demo.undoable", {"note": "stock"}, for_each="[1, 2]"),
        step("pay", "demo.refuse", {"code": "declined"}, catch={"output": "by invoice"})]})
        for _ in range(2)]
    for job in orders:
        wait_for_state(daemon, job, "succeeded")
    daemon.stepctl("job", "undo", orders[0], "--wait")
    failed = submit(daemon, ("demo.refuse", {"code": "no_stock"}))
    wait_for_state(daemon, failed, "failed")
    submit(daemon, {"name": "invoices", "steps": [
        step("print", "demo.greet", {"name": "A" * 200}, for_each="[1]")]})
    wait_for("the body parks", lambda: daemon.get("/v1/status")["attention"] == 1)
    return failed
