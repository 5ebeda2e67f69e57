#!/usr/bin/env python3
"""What programs written against a release use: its packages, settings and names."""

import lzma
import subprocess
import sys
from pathlib import Path

from case import Skip, case, main, require, require_sqlite

TREE = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TREE / "tests/clients"), str(TREE / "tests/released")]
from applications import NODE_MODULES, install_node_modules  # noqa: E402
from names import names_of  # noqa: E402

RELEASE = "16cae557"


def run_released_cases(daemon, script, *names):
    """Runs cases of the release's own tests, which use its packages and manual, on this build."""
    if not (TREE / ".git").exists():
        raise Skip("the release is taken from git, and this tree is an archive")
    archive = subprocess.run(["git", "-C", TREE, "archive", RELEASE], capture_output=True,
                             check=False)
    require(archive.returncode == 0,
            f"{archive.stderr.decode()}in a shallow clone, run: git fetch --unshallow")
    tree = daemon.place / RELEASE
    tree.mkdir()
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
    (tree / "tests/clients/node_modules").symlink_to(NODE_MODULES)
    for name in names:
        ended = subprocess.run([sys.executable, tree / "tests" / script, daemon.build, name],
                               capture_output=True, text=True, check=False)
        require(ended.returncode == 0, ended.stdout + ended.stderr)


@case("the Python and Node clients of release 16cae557 work", ())
def _(daemon):
    install_node_modules()
    run_released_cases(daemon, "clients/requests_test.py", *(
        f"the {language} client runs jobs and acts on them and repeats lost requests"
        for language in ("Python", "Node")))


@case("the Python and Node step servers of release 16cae557 work", ())
def _(daemon):
    run_released_cases(daemon, "end_to_end/step_servers_test.py", *(
        f"J10: functions of a {language} server are steps with every outcome"
        for language in ("Python", "Node")))


@case("the configuration keys in the manual of release 16cae557 are accepted", ())
def _(daemon):
    run_released_cases(daemon, "manual/blocks_test.py",
                       "stepd accepts every TOML block of the manual")


@case("the routes and fields and commands and metrics of every release exist")
def _(daemon):
    require_sqlite("names that were recorded on SQLite, such as the metric of backups")
    daemon.start()
    names = names_of(daemon)

    for release in (RELEASE, "1.0.0"):
        released = lzma.decompress((TREE / f"tests/released/names/{release}.txt.xz").read_bytes())
        missing = set(released.decode().splitlines()) - names
        require(not missing, f"these names of {release} are gone:\n" + "\n".join(sorted(missing)))


if __name__ == "__main__":
    sys.exit(main())
