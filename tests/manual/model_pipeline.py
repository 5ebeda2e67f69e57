"""Starts the model-pipeline recipe, for the tests of the manual and of the routine."""

import contextlib
import subprocess
from collections.abc import Iterator

from case import require, wait_for
from examples import start_shell
from recipe import Recipe


@contextlib.contextmanager
def two_workers(recipe: Recipe) -> Iterator[list[subprocess.Popen[str]]]:
    def are_connected() -> bool:
        require(all(each.poll() is None for each in workers), log.read_text("utf-8"))
        return len(recipe.daemon.get("/v1/workers")["pools"]) == 2

    (recipe.place / "build").symlink_to(recipe.daemon.build / "tests/manual")
    recipe.edit("worker.toml", "15s", "300ms")
    recipe.run("Build the plugin", 1)
    recipe.start_stepd(1)
    log = recipe.place / "workers.log"
    with log.open("wb") as output:
        workers = [start_shell(recipe.daemon, "exec " + recipe.block("Start", number)[0], output)
                   for number in (2, 3)]
    try:
        wait_for("both workers are connected", are_connected)
        recipe.run("Rate a review")
        yield workers
    finally:
        for each in workers:
            each.kill()
            each.wait()
