#!/usr/bin/env python3
"""What programs written against a release use: its packages, settings and names."""

import lzma
import subprocess
import sys
from pathlib import Path

from case import case, main, require, require_sqlite
from released_flows import unpack_sources

TREE = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TREE / "tests/released"), str(TREE / "tests/clients")]
from go_programs import go_environment  # noqa: E402
from names import names_of  # noqa: E402

CLIENTS = ("clients/requests_test.py", *(
    f"the {language} client runs jobs and acts on them and repeats lost requests"
    for language in ("Python", "Node")))
GO_CLIENT = (CLIENTS[0], "the Go client runs jobs and acts on them and repeats lost requests")
STEP_SERVERS = ("end_to_end/step_servers_test.py", *(
    f"J10: functions of a {language} server are steps with every outcome"
    for language in ("Python", "Node")))
CONFIGURATIONS = ("manual/blocks_test.py", "stepd accepts every TOML block of the manual")


def run_released_cases(daemon, commit, *groups):
    """Runs cases of the release's own tests, which use its packages and manual, on this build."""
    tree = unpack_sources(commit, daemon.place)
    # These cases use no npm package, but run `npm ci` unless this file is as new as the lock file.
    installed = tree / "tests/clients/node_modules/.package-lock.json"
    installed.parent.mkdir()
    installed.symlink_to("../package-lock.json")
    # The archive of 1.1.0 lacks this module, which its tests import.
    if not (recorder := tree / "tests/end_to_end/recorder.py").exists():
        recorder.symlink_to(TREE / "tests/end_to_end/recorder.py")
    for script, *names in groups:
        for name in names:
            ended = subprocess.run([sys.executable, tree / "tests" / script, daemon.build, name],
                                   capture_output=True, text=True, check=False)
            require(ended.returncode == 0, ended.stdout + ended.stderr)


@case("the Python and Node clients of release 16cae557 work", ())
def _(daemon):
    run_released_cases(daemon, "16cae557", CLIENTS)


@case("the Python and Node clients of release 4543852f work", ())
def _(daemon):
    run_released_cases(daemon, "4543852f", CLIENTS)


@case("the Python and Node step servers of release 16cae557 work", ())
def _(daemon):
    run_released_cases(daemon, "16cae557", STEP_SERVERS)


@case("the Python and Node step servers of release 4543852f work", ())
def _(daemon):
    run_released_cases(daemon, "4543852f", STEP_SERVERS)


@case("the configuration keys in the manual of release 16cae557 are accepted", ())
def _(daemon):
    run_released_cases(daemon, "16cae557", CONFIGURATIONS)


@case("the configuration keys in the manual of release 4543852f are accepted", ())
def _(daemon):
    run_released_cases(daemon, "4543852f", CONFIGURATIONS)


@case("the clients and step servers and configuration keys of release 1.1.0 work", ())
def _(daemon):
    run_released_cases(daemon, "55901eba", CLIENTS, STEP_SERVERS, CONFIGURATIONS)


@case("the clients and step servers and configuration keys of release 1.2.0 work", ())
def _(daemon):
    run_released_cases(daemon, "26200009", CLIENTS, STEP_SERVERS, CONFIGURATIONS)


@case("the clients and step servers and configuration keys of release 1.3.0 work", ())
def _(daemon):
    run_released_cases(daemon, "ab4c4858", CLIENTS, STEP_SERVERS, CONFIGURATIONS)


@case("the clients and step servers and configuration keys of release 1.4.0 work", ())
def _(daemon):
    run_released_cases(daemon, "0cf3ae95", CLIENTS, STEP_SERVERS, CONFIGURATIONS)


@case("the Go client of release 1.4.0 works", ())
def _(daemon):
    go_environment()  # This skips the case if there is no Go.
    run_released_cases(daemon, "0cf3ae95", GO_CLIENT)


@case("the routes and fields and commands and metrics of every release exist")
def _(daemon):
    require_sqlite("names that were recorded on SQLite, such as the metric of backups")
    daemon.start()
    names = names_of(daemon)

    for file in sorted((TREE / "tests/released/names").iterdir()):
        release = file.name.removesuffix(".txt.xz")
        missing = set(lzma.decompress(file.read_bytes()).decode().splitlines()) - names
        require(not missing, f"these names of {release} are gone:\n" + "\n".join(sorted(missing)))


if __name__ == "__main__":
    sys.exit(main())
