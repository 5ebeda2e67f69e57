"""What the Python step server does around a call, and the values that the package converts."""

import contextvars
import sys

sys.dont_write_bytecode = True
from applications import TREE  # noqa: E402
from case import case, main, require, require_in, step, wait_for_state  # noqa: E402
from python_projects import Project  # noqa: E402
from step_server_support import (  # noqa: E402
    PLUGINS, Steps, configure, first_step, output_of, start, tables, wait_for_types,
)

from stepd import Call, Worker  # noqa: E402
from stepd.steps import Refused  # noqa: E402


def steps_with_hooks(seen):
    steps, tenant = Steps(), contextvars.ContextVar("tenant")

    @steps.around
    def outer(call):
        seen.append(f"{call.phase} {call.step}")
        tenant.set(call.tenant)
        try:
            yield
        except ZeroDivisionError:
            raise Refused("translated") from None
        except Refused:
            pass
        finally:
            seen.append("end")

    @steps.around
    async def inner(call):
        seen.append("async")
        yield

    @steps.step("shop.plain")
    def plain(divisor: int = 1) -> str:
        if divisor < 0:
            raise Refused("negative")
        return tenant.get() * (1 // divisor)

    @steps.step("shop.waiting")
    async def waiting(divisor: int = 1) -> str:
        return plain(divisor)

    @steps.step("shop.decorated")
    def decorated(divisor: int = 1):
        return waiting(divisor)

    plain.compensate(lambda: None)
    return steps


@case("hooks surround each call of a Python step", PLUGINS)
def _(daemon):
    seen = []
    steps = steps_with_hooks(seen)
    with steps.start(0) as server:
        configure(daemon, tables(shop=server.url))
        daemon.start()
        wait_for_types(daemon, "shop.plain", "shop.waiting", "shop.decorated")
        for kind, inner in ("shop.plain", []), ("shop.waiting", ["async"]), ("shop.decorated", []):
            seen.clear()
            require(output_of(daemon, kind) == "default", "the function lacks the hook's context")
            require(seen == ["execute it", *inner, "end"], seen)
            for divisor, code in (0, "translated"), (-1, "negative"):
                job = start(daemon, step("it", kind, {"divisor": divisor}))
                require(first_step(daemon, job, "failed")["error"]["code"] == code, kind)
        job = start(daemon, step("it", "shop.plain"), step("no", "demo.refuse"))
        wait_for_state(daemon, job, "compensated")
        require(seen[-2:] == ["compensate it", "end"], seen)
    try:
        steps.around(print)
    except TypeError as error:
        return require_in("not a generator function", str(error))
    raise AssertionError("a plain function is taken as a hook")


@case("a step server runs a worker's functions and retries the arguments of another build", PLUGINS)
def _(daemon):
    worker, steps = Worker(), Steps()

    @worker.step("shop.export", heartbeat=0.001)
    def export(call: Call, then: str = "") -> bool:
        call.heartbeat(progress=0.5, checkpoint=1)
        call.log.info("page %d", 1, of=2)
        return getattr(call, then)("shop.done") if then else call.cancelled

    steps.include(worker)
    with steps.start(0) as server:
        configure(daemon, tables(shop=server.url))
        daemon.start()
        wait_for_types(daemon, "shop.export")
        require(output_of(daemon, "shop.export") is False, "the call is cancelled")
        for then in "save", "publish":
            job = start(daemon, step("it", "shop.export", {"then": then}))
            error = first_step(daemon, job, "failed")["error"]
            require(error["code"] == "needs_worker" and then in error["message"], error)
    answer = steps._answer(b'{"phase": "execute", "step_type": "shop.export", "args": {"new": 1}}')
    require_in(['"retry"', "new: unknown", '"no_effect": true'], answer.decode())


VALUES = r'''
import dataclasses, datetime as dt, http.client, sqlite3, sys
from decimal import Decimal
import pydantic, stepd
from daemon import wait_for
from stepd.steps import Steps

class Line(pydantic.BaseModel):
    price: Decimal
    count: int = pydantic.Field(1, ge=1)
    note: str | None = None
    after: dt.timedelta = dt.timedelta(seconds=1.5)
    sku: str = pydantic.Field("a", alias="SKU")

@dataclasses.dataclass
class Bill:
    lines: list[Line]
    at: dt.datetime
    opens: dt.time
    due: dt.timedelta

steps, client = Steps(), stepd.Client()

@steps.step("shop.echo")
def echo(bill: Bill) -> Bill:
    assert isinstance(bill.lines[0], Line)
    return bill

@steps.step("shop.no")
def no(own: bool) -> None:
    if own:
        raise stepd.Refused("sold_out")
    client.submit({"steps": "none"})

no.compensate(lambda: None)
server = steps.start(int(sys.argv[1]))
wait_for("stepd knows the steps", lambda: "shop.no" in str(client.request("GET", "/v1/step-types")))

def job(kind, **args):
    return {"steps": [{"id": "it", "step": kind, "args": args}], "deadline": dt.timedelta(hours=1)}

line = Line(price=Decimal("0.000000010000000000000000001"), SKU="b")
bill = Bill([line], dt.datetime.now(dt.UTC), dt.time(9, 30), dt.timedelta(days=-1, microseconds=1))
assert stepd.from_json(Bill, client.run(job("shop.echo", bill=bill)).output) == bill
wrong = dataclasses.replace(bill, lines=[{"price": "1", "count": 0}])
error = client.run(job("shop.echo", bill=wrong)).step("it")["error"]
assert error["code"] == "bad_arguments" and "count" in error["message"], error
try:
    client.submit(job("shop.echo", bill=dataclasses.replace(bill, lines=[{}])))
    sys.exit("a line without a price is accepted")
except stepd.Refused as refused:
    assert "price" in str(refused), refused

own, request = (client.run(job("shop.no", own=own)) for own in (True, False))
assert (own.state, own.step("it")["error"]["code"]) == ("failed", "sold_out"), own
assert (request.state, own.step("it")["calls"]) == ("compensated", 1), request

db = sqlite3.connect(sys.argv[2], timeout=60)
db.executescript(";".join(stepd.table_statements("sqlite", "shop")))
output = stepd.ref("/steps/transaction/output")
placed = client.transaction(db, "shop", job("shop.echo", bill=output), lambda _: bill)
assert stepd.from_json(Bill, client.wait(placed.job).output) == bill
with db:
    stepd.Outbox(db).publish("shop.billed", line)

def health():
    connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]))
    connection.request("GET", "/health")
    return connection.getresponse().status

assert health() == 200
server._listener.closing = True
assert health() == 503
assert Steps(token="t").wsgi({"REQUEST_METHOD": "GET", "PATH_INFO": "/steps/health"},
                             lambda *_: None) == [b'{"status":"ok"}']
'''


@case("Python models and times pass through the client and steps and Refused is final",
      ("remote", "sqlite"))
def _(daemon):
    with Project(daemon) as project:
        file = daemon.place / "shop.db"
        configure(daemon, tables(shop=f"http://127.0.0.1:{project.port}/")
                  + f'[database.shop]\ndriver = "sqlite"\nfile = "{file}"\n')
        daemon.start()
        project.write("program.py", VALUES)
        project.environment["PYTHONPATH"] += f":{TREE}/tools"
        project.shell(f"python3 program.py {project.port} {file}")


if __name__ == "__main__":
    sys.exit(main())
