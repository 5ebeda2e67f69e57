#!/usr/bin/env python3
"""The quickstart's story, run whole against the build under test."""

import shutil
import signal
import subprocess
import sys
from pathlib import Path

from case import case, main, processes_of, require, require_in
from daemon import wait_for

STORY = Path(__file__).resolve().parents[2] / "tools/quickstart_story.py"


def start_story(daemon):
    """The running story, and the folder that it makes."""
    story = subprocess.Popen([sys.executable, str(STORY), str(daemon.build)], text=True,
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    first = story.stdout.readline().strip()
    require(first.startswith("starting stepd in /tmp/stepd-quickstart-"), f"it begins: {first}")
    return story, first.removeprefix("starting stepd in ")


@case("the quickstart proves that the money is conserved and leaves no process behind")
def _(daemon):
    story, place = start_story(daemon)
    said = story.stdout.read()
    require(story.wait() == 0, f"it ended with {story.returncode}:\n{said}")
    require_in(["kill -9         3", "conserved to the cent, and no transfer was applied twice",
                "found its account closed, and was compensated", "What to try next"], said)
    require(said.count("The journal of one that") == 2, f"two journals are not in:\n{said}")
    require(not processes_of(place), f"it left behind: {processes_of(place)}")
    shutil.rmtree(place)


@case("a quickstart that is interrupted leaves no process behind")
def _(daemon):
    story, place = start_story(daemon)
    wait_for("the story's daemon runs", lambda: processes_of(f"{place}/state"))
    story.send_signal(signal.SIGINT)
    story.stdout.read()
    require(story.wait() == 130, f"it ended with {story.returncode}, not 130")
    require(not processes_of(place), f"it left behind: {processes_of(place)}")
    shutil.rmtree(place)


if __name__ == "__main__":
    sys.exit(main())
