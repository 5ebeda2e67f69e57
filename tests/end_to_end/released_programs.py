"""Runs the previous release's own tests, with its manual and packages, against today's daemon."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from case import OUT_OF_TIME, PYTHON, SKIPPED, Daemon, Skip, require, require_in_time
from released_flows import TREE, unpack_sources

COMMIT = "f56e7377"  # This is release 1.4.0.
CHECKOUT = TREE / "build/previous-release"  # tests/released/build_previous fills this folder.
BUILD = CHECKOUT / "build/quickstart"
STAMP = CHECKOUT / f"built-{COMMIT}"
RECIPE_PLUGINS = {"sign-up": "sign_up", "order-fulfilment recipe .* YAML": "fulfil",
                  "model-pipeline": "reviews"}
#: The release's tests take the changelog's step for reruns. Its clients cannot state `again`, so
#: their own rerun gets a job without effects.
RERUN_UPGRADE = {
    '"job", "rerun", job)': '"job", "rerun", "--again", job)',
    'again = app.ask("act", verb="rerun", id=job)\n    require(wait_for_state':
        'again = daemon.stepctl("job", "rerun", "--again", job).stdout.strip()\n'
        '    require(wait_for_state',
    '{**NOOP, "name": do}': '{"name": do, "steps": [{**NOOP["steps"][0], "if": "false"}]}'}
#: They also take its step to keep the limit of 1 MiB on arguments.
LIMIT_UPGRADE = {
    '"[quotas.tenants.small]': '"[limits]\\nargs_bytes_max = 1048576\\n[quotas.tenants.small]'}
RECIPES_IN_CI = "order-fulfilment recipe .* YAML|trip-booking"


def unpack_release(daemon: Daemon) -> Path:
    return unpack_sources(COMMIT, daemon.place)


class ReleasedTests:
    """The release's tree, beside a build folder with today's programs and bundled plugins."""

    def __init__(self, daemon: Daemon) -> None:
        self._tree = unpack_release(daemon)
        (self._tree / "tests/clients/node_modules").symlink_to(TREE / "tests/clients/node_modules")
        # The release looks for openai in a folder of its own, and skips a recipe without it.
        examples = self._tree / "tests/manual/examples.py"
        examples.write_text(re.sub("stepd/openai(/openai)?", "stepd/python",
                                   examples.read_text("utf-8")), "utf-8")
        requests = self._tree / "tests/clients/requests_test.py"
        for old, new in (RERUN_UPGRADE | LIMIT_UPGRADE).items():
            requests.write_text(requests.read_text("utf-8").replace(old, new), "utf-8")
        self._build = daemon.place / "build"
        (self._build / "tests/manual").mkdir(parents=True)
        for entry in daemon.build.iterdir():
            if entry.name != "tests":
                (self._build / entry.name).symlink_to(entry)

    def run(self, script: str, *arguments: str) -> None:
        ended = subprocess.run(
            [sys.executable, self._tree / "tests" / script, self._build, *arguments],
            env=os.environ | {"STEPD_TEST_PYTHON": PYTHON}, capture_output=True, text=True,
            check=False)
        said = ended.stdout + ended.stderr
        if ended.returncode == SKIPPED:
            raise Skip(said)
        require_in_time(OUT_OF_TIME not in said, said)
        require(ended.returncode == 0, said)

    def run_recipes(self, pattern: str) -> None:
        """Runs the release's recipe cases in whose names the pattern is found."""
        script = "manual/recipes_test.py"
        source = (self._tree / "tests" / script).read_text("utf-8")
        names = [name for name in re.findall(r'(?m)^@case\("([^"]+)"', source)
                 if re.search(pattern, name)]
        require(names, f"no recipe matches {pattern}")
        for recipe, plugin in RECIPE_PLUGINS.items():
            if any(re.search(recipe, name) for name in names):
                self._compile(plugin)
        for name in names:
            self.run(script, name)

    def _compile(self, plugin: str) -> None:
        """Builds a recipe's plugin with the release's SDK. Relative paths let ccache hit."""
        source, = self._tree.glob(f"docs/recipes/*/{plugin}.cpp")
        compiler = [*filter(None, [shutil.which("ccache")]), "g++"]
        objects = {"plugin.o": source.relative_to(self._tree), "json.o": "sdk/cmake/json.cpp"}
        for name, file in objects.items():
            subprocess.run([*compiler, "-std=c++20", "-fPIC", "-fvisibility=hidden",
                            "-Isdk/include", "-c", file, "-o", name], cwd=self._tree, check=True)
        subprocess.run(["g++", "-shared", "-Wl,--version-script=sdk/cmake/plugin.map", *objects,
                        "-o", self._build / f"tests/manual/{plugin}.so"],
                       cwd=self._tree, check=True)
