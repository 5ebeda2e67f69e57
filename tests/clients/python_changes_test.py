"""Python's tasks through deploys: their settings, their fan-out, and their unit tests."""

import sys

sys.dont_write_bytecode = True
from applications import HERE  # noqa: E402
from case import case, main, require, require_in, submit, wait_for, wait_for_state  # noqa: E402
from python_projects import Project  # noqa: E402

NEWS = """
import os, stepd

worker = stepd.Worker(retry={"initial_ms": 1})

@worker.step("news.send", delay="1d")
def send(reader: int): pass

@worker.step("news.expire")
def expire(): pass

@worker.step("news.digest")
def digest(call: stepd.Call):
    for first in range(call.checkpoint or 0, 9, 3):
        # The pages overlap, so some names repeat.
        call.save(first + 3, jobs={each: send.job(each) for each in range(first, first + 4)})
        if first == 0:
            os._exit(1)
        while not os.path.exists("go on"):
            call.sleep(0.02)
"""


@case("pytest runs Python tasks and what they enqueue without a daemon", ())
def _(daemon):
    with Project(daemon, PYTEST_PLUGINS="stepd.pytest_plugin") as project:
        project.shell(f"python3 -m pytest -q -p no:cacheprovider {HERE}/python_task_kit_checks.py")


@case("a Python task has its settings and its call through resumes and deploys", ())
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_changes_checks.py")


@case("a Python fan-out survives a crash and a restart, and replay checks its jobs", (),
      'stop_grace = "1s"\n')
def _(daemon):
    def mails():
        return len(daemon.get("/v1/jobs?name=news.send")["jobs"])

    daemon.start()
    with Project(daemon) as project:
        project.write("news.py", NEWS)
        project.serve("python3 -m stepd worker news")
        job = submit(daemon, {"steps": [{"id": "task", "step": "news.digest"}]})
        wait_for("the second page is saved", lambda: mails() == 7, interval=0.1)
        daemon.stop()
        project.write("go on", "")
        daemon.start()
        wait_for_state(daemon, job, "succeeded")
        require(mails() == 10, f"there are {mails()} mails")

        project.python("import stepd, news\n"
                       "stepd.Client().schedule('nightly', '0 3 * * *', news.expire.job())")
        project.shell("python3 -m stepd replay news")
        project.write("newer.py", NEWS.replace("reader:", "user:").replace(".expire", ".lapse"))
        listed = project.shell("python3 -m stepd replay newer", 1)
        require_in("schedule:nightly news.expire ", listed)
        require(len(listed.splitlines()) == 11, listed)


if __name__ == "__main__":
    sys.exit(main())
