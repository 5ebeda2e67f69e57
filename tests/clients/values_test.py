"""A value arrives as the type that mypy or tsc infers for it, or is refused by name."""

import shutil
import sys

sys.dont_write_bytecode = True
from applications import HERE, NODE_MODULES, TREE, require_node_modules  # noqa: E402
from case import case, main, require, require_in, submit, wait_for_state  # noqa: E402
from python_projects import Project  # noqa: E402
from released_flows import unpack_sources  # noqa: E402

HISTORY = """
import dataclasses, datetime, json, sys, typing, unittest
from decimal import Decimal
import stepd.testing

worker = stepd.Worker()
Yes, No = (dataclasses.make_dataclass(name, [("by", str)]) for name in ("Yes", "No"))

@worker.step("shop.prices")
def prices() -> tuple[Decimal, dict[int, datetime.date], typing.SupportsFloat]:
    return Decimal("1.10"), {"10": datetime.date.min, "9": datetime.date.max}, Decimal(1)

@worker.step("shop.ask")
def ask(about) -> Yes | No:
    return Yes("Ann")

@worker.step("shop.totals")
def totals() -> tuple[Decimal, dict[int, datetime.date]]:
    return Decimal("1.10"), {"9": datetime.date.max}

USES = [lambda result: result, lambda result: Decimal(result[0]) * 2, lambda result: result + [1],
        lambda result: result[1].get("9"),
        lambda result: [*map(datetime.date.fromisoformat, result[1].values())]]

@worker.workflow("shop.order")
async def order(flow, uses):
    use = uses.pop()
    for _ in range(2):
        about = await flow.run(prices) if use is None else USES[use](await flow.run(totals))
        await flow.run(ask, await flow.run(ask, about))
    await flow.sleep(1)

kit = stepd.testing.WorkflowKit(worker)
if sys.argv[1:]:
    for history in json.load(open(sys.argv[1])):
        kit.replay(history)
        history["workflow"]["history"]["operations"][1]["digest"] = "other"
        errors = stepd.WorkflowChanged, stepd.WorkflowBug, TypeError
        with unittest.TestCase().assertRaises(errors):
            kit.replay(history)
else:
    print(json.dumps([kit.run(order, [use]).history for use in (None, *range(len(USES)))]))
"""

UPGRADED = """
import datetime, sys, threading, stepd
from decimal import Decimal

worker = stepd.Worker(exits=False)

@worker.step("shop.totals")
def totals() -> tuple[Decimal, datetime.date]:
    return Decimal("1.10"), datetime.date.max

@worker.step("shop.pay")
def pay(amount: Decimal, day: datetime.date) -> None:
    print("paid", amount, day, flush=True)

@worker.workflow("shop.order")
async def order(flow):
    amount, day = await flow.run(totals)
    await flow.run(pay, Decimal(amount), datetime.date.fromisoformat(day))
    paid.set()
    await flow.event("go")
    await flow.run(pay, Decimal(amount) * 2, datetime.date.fromisoformat(day))

client, job, paid = stepd.Client(), order.job() | {"key": "order"}, threading.Event()
with worker:
    if sys.argv[1] == "begin":
        client.submit(job)
        assert paid.wait(60)
    else:
        client.send_event("go")
        assert client.run(job, timeout=60).state == "succeeded"
"""

AMBIGUOUS = """
import dataclasses, stepd

worker = stepd.Worker()
Yes, No = (dataclasses.make_dataclass(name, [("by", str)]) for name in ("Yes", "No"))

@worker.step("shop.ask")
def ask(agrees: bool) -> Yes | No:
    return Yes("Ann") if agrees else No("Ann")

@worker.step("shop.name")
def name(answer: Yes | No) -> str:
    return type(answer).__name__

@worker.workflow("shop.order")
async def order(flow):
    return [await flow.run(name, await flow.run(ask, agrees)) for agrees in (True, False)]

@worker.workflow("shop.tell")
async def tell(flow, answer: Yes | No, passes_on: bool):
    return await flow.submit(tell.job(answer, False)) if passes_on else type(answer).__name__

if __name__ == "__main__":
    worker.run()
"""

LOOP = """
import shop, stepd

submitted = stepd.Client().run(shop.tell.job(shop.No("Ann"), True), timeout=60).output
assert stepd.Client().wait(submitted, timeout=60).output == "No"

ask = {"id": "ask", "step": "shop.ask", "args": {"agrees": False}}
job = stepd.Client().run({"steps": [{"id": "each", "for_each": "[1]", "steps": [ask]}]}, timeout=60)
assert "Ann" in str(job.output) and "__stepd__" not in str(job.output), job.output
"""

NODE_HISTORY = """
const [lib, history] = process.argv.slice(2);
const worker = new (require(`${lib}/worker.js`).Worker)();
class Cart { nanos = 2 ** 60; get total() { return 119; } }
const pay = worker.define("shop.pay", () => new Cart());
const order = worker.workflow("shop.order", async (flow) => {
  await flow.run(pay, await flow.run(pay, new Cart()));
  await flow.sleep(1);
});
const kit = new (require(`${lib}/testing.js`).WorkflowKit)(worker);
const { stringify } = require(`${lib}/json.js`);
if (history) kit.replay(history);
else kit.run(order).then((run) => console.log(stringify(run.history)));
"""

LAZY = """
import django.conf, stepd
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import gettext_lazy

django.conf.settings.configure(USE_I18N=False)
worker, word = stepd.Worker(exits=False), gettext_lazy("Hello")

@worker.step("shop.greet", title=word)
def greet(text: str) -> dict[str, SafeString]:
    return {word: mark_safe(text), "lazy": word}

@worker.workflow("shop.visit")
async def visit(flow, text: str):
    return [text, await flow.run(greet, word), word]

with worker:
    job = stepd.Client().run(visit.job(word) | {"tags": {"word": word}}, timeout=60)
assert job.output == ["Hello", {"Hello": "Hello", "lazy": "Hello"}, "Hello"], job
"""

VALIDATED = """
import datetime, os, pydantic, stepd

class Line(pydantic.BaseModel):
    count: int = pydantic.Field(ge=int(os.environ["STEPD_BUILD"]))

worker = stepd.Worker()

@worker.step("shop.add")
def add(line: Line, day: datetime.date | None = None) -> None:
    pass

@worker.workflow("shop.order")
async def order(flow, line: Line) -> None:
    pass

worker.run()
"""


@case("U4: input that fails a Python model's validation parks until a build accepts it", ())
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.write("shop.py", VALIDATED)
        project.launch("env STEPD_BUILD=1 python3 shop.py")
        jobs = [submit(daemon, (kind, {"line": {"count": 0}}))
                for kind in ("shop.add", "shop.order")]
        undated = submit(daemon, ("shop.add", {"line": {"count": 1}, "day": "2026-02-30"}))

        for job, field in zip([*jobs, undated], ("line: count", "line: count", "day:")):
            require(wait_for_state(daemon, job, "parked")["attention"], "it asks for no attention")
            require_in(field, daemon.stepctl("job", "why", job, check=False).stdout)
        project.launch("env STEPD_BUILD=0 python3 shop.py")
        for job in jobs:
            wait_for_state(daemon, job, "succeeded")


@case("Python values arrive as their annotations in every position", ("wait",))
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_values_checks.py")


@case("Python values also arrive in the models of pydantic.v1", ("wait",))
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.python(f"""
            import runpy, sys, pydantic.v1
            sys.modules["pydantic"] = pydantic.v1
            runpy.run_path("{HERE}/python_values_checks.py", run_name="__main__")
            """)


@case("Django's lazy strings arrive as strings", ())
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.python(LAZY)


@case("H3: a history of release 4543852f replays although its results now have their types", ())
def _(daemon):
    released = unpack_sources("4543852f", daemon.place)
    with Project(daemon) as project:
        project.write("shop.py", HISTORY)
        project.shell(f"PYTHONPATH={released}/sdk/python/src python3 shop.py >history.json")
        project.shell("python3 shop.py history.json")
        project.write("shop.cjs", NODE_HISTORY)
        project.shell(f"history=$(node shop.cjs {released}/sdk/node/lib)\n"
                      f'node shop.cjs {TREE}/sdk/node/lib "$history"')


@case("H3: a function that converts plain results itself finishes after an upgrade", ("wait",))
def _(daemon):
    released = unpack_sources("4543852f", daemon.place)
    daemon.start()
    with Project(daemon) as project:
        project.write("shop.py", UPGRADED)
        output = project.shell(f"PYTHONPATH={released}/sdk/python/src python3 shop.py begin")
        output += project.shell("python3 shop.py finish")
        require([output.count(f"paid {amount}") for amount in ("1.10", "2.20")] == [1, 1], output)


@case("the class of a union passes between a Python function and its steps", ())
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.write("shop.py", AMBIGUOUS)
        project.launch("python3 shop.py")
        plain = submit(daemon, ("shop.ask", {"agrees": False}))
        project.python(LOOP)
        for job, output in ((submit(daemon, ("shop.order", {})), ["Yes", "No"]),
                            (plain, {"by": "Ann"})):
            require(wait_for_state(daemon, job, "succeeded")["output"] == output, output)


@case("TypeScript values arrive as their inferred types in every position", ("wait",))
def _(daemon):
    require_node_modules()
    daemon.start()
    with Project(daemon) as project:
        (daemon.place / "node_modules").symlink_to(NODE_MODULES)
        shutil.copytree(TREE / "sdk/node", project.folder / "node_modules/stepd")
        shutil.copy(HERE / "node_values.mts", project.folder)
        project.shell(
            "../node_modules/.bin/tsc --strict --skipLibCheck --target es2022 "
            "--lib es2022 --module node16 --types node node_values.mts")
        project.shell("node node_values.mjs")


@case("Node keeps large numbers and guards lost getters in any process", ("wait",))
def _(daemon):
    require_node_modules()
    daemon.start()
    with Project(daemon) as project:
        (daemon.place / "node_modules").symlink_to(NODE_MODULES)
        shutil.copytree(TREE / "sdk/node", project.folder / "node_modules/stepd")
        shutil.copy(HERE / "node_values_apart.mjs", project.folder / "shop.mjs")
        project.shell("node shop.mjs kit")
        project.launch("node shop.mjs steps")
        first = project.launch("node shop.mjs functions")
        job = project.shell("node shop.mjs client").strip()
        first.terminate()
        first.wait()
        project.launch("node shop.mjs functions")
        project.shell("node shop.mjs wake")
        wait_for_state(daemon, job, "succeeded")


if __name__ == "__main__":
    sys.exit(main())
