#!/usr/bin/env python3
"""The Python, Node and Go packages keep the last release's public names and valid calls."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from case import case, main, require, require_in
from released_programs import unpack_release

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/clients"))
from applications import NODE_MODULES, require_node_modules  # noqa: E402
from go_programs import go_environment  # noqa: E402

# These reports are expected, and each is named by its first word. The daemon no longer returns
# `defaults`, nor the optional `warnings` of verbs and backfills. The release's manual does not show
# `with_key`, which has lost a parameter.
REMOVED = {
    "python_signatures.py": {
        *(f"stepd.api.{name}.defaults"
          for name in ("Job", "StepType", "StepTypes_step_types", "Submitted")),
        *(f"stepd.api.{name}.warnings" for name in ("Backfilled", "RerunPlan", "VerbAnswer")),
        "stepd.steps.Steps.wsgi",  # It is a property now, whose value is called in the same way.
        "stepd.transactions.with_key"},
    "node_names.mjs": set(),
    "node_types.mjs": {
        f"{client}.{field}"
        for client in ("stepd.Client()", "stepd/testing.startDaemon().client")
        for field in (
            *(f"{answer}.defaults" for answer in ("run()", "job()", "wait()", "follow().data")),
            *(f"{verb}().warnings" for verb in (
                "cancel", "pause", "resume", "retry", "abandon", "skip", "resolve", "setPriority",
                "reschedule", "rerun", "undo")))},
}
# Each break is a released file, a text in it, its replacement, and what the check must report.
PYTHON_BREAKS = (
    ("__init__.py", "import from_json", "import from_json as to_json", "stepd.from_json is gone"),
    ("steps.py", "def wsgi(", "def as_wsgi(", "Steps.wsgi is gone"),
    ("steps.py", "*, token:", "*, secret:", "Steps.__init__ no longer"),
    ("steps.py", "start(self, port", "start(self, backlog=5, port", "Steps.start no longer"),
    ("steps.py", "serve(self, port: int = 7070", "serve(self, port=80", "Steps.serve no longer"),
    ("_flow.py", "sleep(self, ", "sleep(self, *, ", "Flow.sleep no longer"),
    ("_flow.py", "def now(self", "def now(self, zone", "Flow.now no longer"),
    ("_flow.py", "def random(", "async def random(", "Flow.random no longer"),
    ("_flow.py", "@property\n    def job", "def job", "Flow.job has become a function"),
    ("_steps_call.py", "def info(", "def inform(", "Flow.log().info is gone"),
    ("errors.py", "self.code =", "self.kind =", "Error.code is gone"),
    ("errors.py", "RowTaken(DatabaseFailed", "RowTaken(Error", "subclass of DatabaseFailed"),
    ("django.py", "def enqueue(", "def submit(", "stepd.django.enqueue is gone"),
)
NAME_BREAKS = (
    ("package.json", '"./testing"', '"./kit"', "stepd/testing.WorkflowKit is gone"),
    ("lib/index.js", "Client, Outbox,", "Client,", "stepd.Outbox is gone"),
    ("lib/worker.js", " connected(", " ready(", "Worker.connected is gone"),
    ("lib/errors.js", "extends DatabaseFailed", "extends Error", "subclass of DatabaseFailed"),
)
TYPE_BREAKS = (
    ("worker.d.ts", "Duration, Event,", "Event,", "stepd/worker.Duration is gone"),
    ("worker.d.ts", "workflowCache?", "cache?", ".workflowCache is gone"),
    ("worker.d.ts", "concurrency?", "concurrency", ".concurrency is now required"),
    ("worker.d.ts", "ended()", "ended(limit: number)", ".ended needs more arguments"),
    ("worker.d.ts", "start(overrides?: WorkerOptions)", "start()", ".start(overrides) is gone"),
    ("workflow.d.ts", "(duration: Duration", "(duration: number", "no longer takes string"),
    ("workflow.d.ts", "uuid(): string", "uuid(): string | null", ".uuid() may now be null"),
    ("workflow.d.ts", "heartbeat?", "pulse?", ".heartbeat is gone"),
    ("steps.d.ts", "readonly executeKey:", "readonly key:", ".executeKey is gone"),
    ("steps.d.ts", "close(): Promise<void>", "close(): void", ".close() may now be void"),
)


def breaks_of(check, released, today):
    program, package = (sys.executable, "python") if check.endswith(".py") else ("node", "node")
    ended = subprocess.run(
        [program, TREE / "tests/released/signatures" / check, released / "sdk" / package,
         today / "sdk" / package], env=os.environ | {"NODE_PATH": str(NODE_MODULES)},
        capture_output=True, text=True, check=False)
    require(ended.returncode == 0, ended.stderr)
    return ended.stdout


def require_no_break(daemon, check):
    breaks = breaks_of(check, unpack_release(daemon), TREE)
    names = {line.split()[0] for line in breaks.splitlines()}
    require(names == REMOVED[check], f"only {sorted(REMOVED[check])} may differ from the last "
                                     f"release, but the changes are:\n{breaks}")


def require_reported(daemon, check, folder, planted):
    released = unpack_release(daemon)
    broken = daemon.place / "broken"
    shutil.copytree(released / "sdk", broken / "sdk")
    for name, old, new, _ in planted:
        file = broken / folder / name
        text = file.read_text("utf-8")
        require(old in text, f'"{old}" is not in {name}')
        file.write_text(text.replace(old, new), "utf-8")

    require_in([report for *_, report in planted], breaks_of(check, released, broken))


def require_go_programs_compile(released: Path) -> None:
    """Compiles the release's test programs and examples with today's module and dependencies."""
    programs = released / "tests/go"
    (programs / "examples").mkdir()
    for file in released.glob("sdk/go/*example_test.go"):
        shutil.copy(file, programs / "examples" / file.name.replace("_test", ""))
    shutil.copy(TREE / "tests/go/go.sum", programs)
    module = (TREE / "tests/go/go.mod").read_text("utf-8")
    (programs / "go.mod").write_text(module.replace("../..", str(TREE)), "utf-8")
    # Unlike `go build`, this compiles the programs without linking them.
    ended = subprocess.run(["go", "list", "-export", "./..."], cwd=programs, env=go_environment(),
                           capture_output=True, text=True, check=False)
    require(ended.returncode == 0, f"the programs of {released.name} are broken:\n{ended.stderr}")


@case("the Go programs of the last release compile with today's module", ())
def _(daemon):
    require_go_programs_compile(unpack_release(daemon))


@case("the Python package keeps the signatures of the last release", ())
def _(daemon):
    require_no_break(daemon, "python_signatures.py")


@case("the check of Python signatures reports planted breaks", ())
def _(daemon):
    require_reported(daemon, "python_signatures.py", "sdk/python/src/stepd", PYTHON_BREAKS)


@case("the Node package keeps the names of the last release", ())
def _(daemon):
    require_no_break(daemon, "node_names.mjs")


@case("the check of Node names reports planted breaks", ())
def _(daemon):
    require_reported(daemon, "node_names.mjs", "sdk/node", NAME_BREAKS)


@case("TypeScript: the Node package keeps the signatures of the last release", ())
def _(daemon):
    require_node_modules()
    require_no_break(daemon, "node_types.mjs")


@case("TypeScript: the check of Node signatures reports planted breaks", ())
def _(daemon):
    require_node_modules()
    require_reported(daemon, "node_types.mjs", "sdk/node/types", TYPE_BREAKS)


if __name__ == "__main__":
    sys.exit(main())
