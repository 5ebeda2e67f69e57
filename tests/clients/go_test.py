"""What only the Go module has: its own tests and examples, and its linters."""

import json
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import TREE  # noqa: E402
from case import Skip, case, main, require  # noqa: E402
from go_programs import STATICCHECK, go_environment  # noqa: E402

MODULES = ("sdk/go", "sdk/go/stepdpgx", "tests/go")


def go_tool(module: str, *command: str, **variables: str) -> str:
    ran = subprocess.run(command, cwd=TREE / module, env=go_environment() | variables, text=True,
                         stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    require(ran.returncode == 0, f"{' '.join(command)} has failed in {module}:\n{ran.stdout}")
    return ran.stdout


@case("T2: the Go module passes its tests and examples under the race detector", ("wait",))
def _(daemon):
    go_tool("sdk/go", "go", "test", "-count=1", "-vet=off", "-timeout=200s", "./...",
            STEPD_PROGRAM=str(daemon.build / "bin/stepd"),
            STEPD_CONFIG_PLUGINS=json.dumps([str(daemon.place / "plugins")]))


@case("the Go sources pass gofmt and go vet and staticcheck", ())
def _(daemon):
    unformatted = go_tool(".", "gofmt", "-l", "sdk", "tests", "tools", "docs")
    require(not unformatted, f"run gofmt -w on:\n{unformatted}")
    for module in MODULES:
        go_tool(module, "go", "vet", "./...")
    if not STATICCHECK.exists():
        raise Skip("staticcheck is missing; run tools/setup tests")
    for module in MODULES:
        go_tool(module, str(STATICCHECK), "-checks=all", "./...")


if __name__ == "__main__":
    sys.exit(main())
