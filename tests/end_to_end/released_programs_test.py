#!/usr/bin/env python3
"""What programs written against the previous release use: its packages, recipes and names."""

import lzma
import sys

from case import Daemon, case, main, require, require_sqlite
from released_flows import TREE
from released_programs import RECIPES_IN_CI, ReleasedTests

sys.path.insert(0, str(TREE / "tests/released"))
from names import names_of  # noqa: E402

REMOVED_NAMES = {
    *(f"api components schemas {name} properties warnings"
      for name in ("Backfilled", "RerunPlan", "VerbAnswer")),
    "api components schemas Job properties defaults",
    "api components schemas StepType properties defaults",
    "api components schemas StepTypes properties step_types items properties defaults",
    "api components schemas Submitted properties defaults",
}
WORKER_SCENARIOS = ("every outcome of execute", "compensations and probes", "orderly restart")


def run_client_and_worker(tests: ReleasedTests, language: str) -> None:
    tests.run("clients/requests_test.py",
              f"the {language} client runs jobs and acts on them and repeats lost requests")
    for scenario in WORKER_SCENARIOS:
        tests.run("workers/check_worker.py", language.lower(), scenario)


def run_package(daemon: Daemon, language: str) -> None:
    tests = ReleasedTests(daemon)
    run_client_and_worker(tests, language)
    tests.run("end_to_end/step_servers_test.py",
              f"J10: functions of a {language} server are steps with every outcome")


@case("the Python client and worker and step server of release 1.4.0 work", ())
def _(daemon):
    run_package(daemon, "Python")


@case("the Node client and worker and step server of release 1.4.0 work", ())
def _(daemon):
    run_package(daemon, "Node")


@case("the Go client and worker of release 1.4.0 work", ())
def _(daemon):
    run_client_and_worker(ReleasedTests(daemon), "Go")


@case("the configuration keys in the manual of release 1.4.0 are accepted", ())
def _(daemon):
    ReleasedTests(daemon).run("manual/blocks_test.py",
                              "stepd accepts every TOML block of the manual")


@case("recipes of release 1.4.0 run in YAML and Python and Node and C++", ())
def _(daemon):
    ReleasedTests(daemon).run_recipes(RECIPES_IN_CI)


@case("the routes and fields and commands and metrics of release 1.4.0 exist")
def _(daemon):
    require_sqlite("names that were recorded on SQLite, such as the metric of backups")
    daemon.start()
    released = lzma.decompress((TREE / "tests/released/names/1.4.0.txt.xz").read_bytes())

    gone = set(released.decode().splitlines()) - names_of(daemon)

    require(gone == REMOVED_NAMES, f"these names are gone: {sorted(gone - REMOVED_NAMES)}\n"
                                   f"these are not: {sorted(REMOVED_NAMES - gone)}")


if __name__ == "__main__":
    sys.exit(main())
