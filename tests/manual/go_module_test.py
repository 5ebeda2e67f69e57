#!/usr/bin/env python3
"""The Go modules of tools/package install outside the checkout, as the manual says."""

import re
import shutil
import sys
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TREE / name) for name in ("tests/end_to_end", "tools/portable")]
from case import case, main, require, require_in  # noqa: E402
from examples import blocks_of, shell, use_go  # noqa: E402
from go_modules import SOURCE, write_go_modules  # noqa: E402

PROGRAM = """package main

import (
    "context"
    "fmt"

    "stepd.invalid/stepd"
)

func main() {
    client, _ := stepd.NewClient(stepd.ClientConfig{})
    job, _ := client.Run(context.Background(), stepd.NewJob(stepd.JobStep{Type: "demo.noop"}))
    fmt.Println(job.State)
}
"""
# Go resolves this import and checks its sums, but only with the tag would it compile pgx again.
ADAPTER = '//go:build pgx\n\npackage main\n\nimport _ "stepd.invalid/stepd/stepdpgx"\n'


def install(daemon, way):
    """Runs one of the manual's two blocks in a new project, and returns its versions of stepd."""
    project = daemon.place / "project"
    shutil.rmtree(project, ignore_errors=True)
    project.mkdir()
    (project / "main.go").write_text(PROGRAM, "utf-8")
    (project / "adapter.go").write_text(ADAPTER, "utf-8")
    block, = (each.text for each in blocks_of(TREE / "docs/operating/installing.md")
              if each.heading == "The Go module" and way in each.text)
    commands = block.replace("/opt/stepd", str(daemon.place)).replace(
        "https://proxy.golang.org,direct", "$GOPROXY")
    # The modules that pgx needs for its own tests are not here.
    commands = commands.replace("go mod tidy", "go mod tidy -e")
    # The private module cache keeps these versions out of the developer's own.
    printed = shell(daemon, f"export GOMODCACHE={daemon.place}/modules\ncd project\n"
                            f"go mod init example.com/project\n{commands}\n"
                            "go list -tags pgx -deps && go run .", timeout=600)
    require_in(["github.com/jackc/pgx/v5\n", "succeeded"], printed)
    return re.findall(r"stepd\.invalid/\S+ (v\S+)", (project / "go.mod").read_text("utf-8"))


@case("the Go modules install from the packages by replace and from the proxy", ("demo",))
def _(daemon):
    use_go()
    daemon.start()
    write_go_modules(daemon.place)

    install(daemon, "-replace")
    first, second = install(daemon, "GOPROXY")

    require(first == second, f"the modules have the versions {first} and {second}")
    changed = shutil.copytree(SOURCE, daemon.place / "changed")
    (changed / "README.md").write_text("changed", "utf-8")
    versions = write_go_modules(daemon.place, changed) / "proxy/stepd.invalid/stepd/@v"
    require(first not in (versions / "list").read_text("utf-8"), "other bytes have the old version")
    require((versions / f"{first}.zip").exists(), "the old version is gone")


if __name__ == "__main__":
    sys.exit(main())
