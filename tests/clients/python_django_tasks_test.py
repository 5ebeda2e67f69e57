"""The backend for Django's tasks: its guide and its edges, and an unchanged Wagtail."""

import sys

sys.dont_write_bytecode = True
from applications import HERE, TREE  # noqa: E402
from case import case, main, require, require_in, wait_for  # noqa: E402
from python_projects import Project  # noqa: E402

CONFIG = """
[database.shop]
driver = "sqlite"
file = "PLACE/shop.db"
outbox = true
"""
BACKEND = 'TASKS = {"default": {"BACKEND": "stepd.django_tasks.StepdBackend"}}\n'
MIGRATION = """
    from django.db import migrations
    from stepd.django import CreateTables

    class Migration(migrations.Migration):
        operations = [CreateTables("shop")]
    """
PUBLISH = """
from wagtail.models import Page
from home.models import HomePage
home = HomePage.objects.get()
for title in "Narwhal sightings", "Walrus diet":
    home.add_child(instance=HomePage(title=title)).save_revision().publish()
"""
SEARCH = 'from wagtail.models import Page; print(*Page.objects.search("narwhal"))'


def database_setting(daemon):
    return "DATABASES = " + repr({"default": {
        "ENGINE": "django.db.backends.sqlite3", "NAME": str(daemon.place / "shop.db"),
        "OPTIONS": {"timeout": 60, "transaction_mode": "IMMEDIATE"}}}) + "\n"


def new_project(project):
    project.shell("python3 -m django startproject mysite .; python3 manage.py startapp shop")
    settings = 'SECRET_KEY = "test"\nINSTALLED_APPS = ["shop", "stepd"]\n'
    settings += database_setting(project.daemon)
    project.write("mysite/settings.py", settings)
    project.write("shop/migrations/0001_stepd.py", MIGRATION)
    project.shell("python3 manage.py migrate")
    return settings


@case("P15 P16 U12: Django's tasks follow their guide and interface and run once",
      ("sqlite",), 'stop_grace = "2s"' + CONFIG)
def _(daemon):
    with Project(daemon) as project:
        settings = new_project(project)
        require_in("set the BACKEND", project.shell("python3 manage.py stepd_worker 2>&1", 1))
        daemon.start()
        project.follow("django-tasks.md", {BACKEND: settings + BACKEND})
    with Project(daemon, folder="edges") as project:
        project.write("shop/jobs.py", (HERE / "python_django_task_checks.py").read_text("utf-8"))
        project.environment["PYTHONPATH"] += f":{TREE}/tests/end_to_end"
        project.write("manage.py", (daemon.place / "shop/manage.py").read_text("utf-8"))
        project.write("mysite/settings.py", settings + """
USE_TZ, TIME_ZONE = False, "Asia/Tokyo"
TASKS = {alias: {"BACKEND": "stepd.django_tasks.StepdBackend", "QUEUES": queues,
                 "OPTIONS": {"MODULES": ["library"], "ATTEMPTS": attempts}}
         for alias, attempts, queues in (("default", 1, ["default", "mail"]), ("patient", 2, []))}
""")
        project.write("library.py", "from django.tasks import task\n@task\ndef listed(): pass\n")
        project.write("shop/script.py", "raise SystemExit('a module without tasks was imported')\n")
        project.write("shop/__init__.py", "")
        worker = project.launch("python3 manage.py stepd_worker --label default")
        project.shell("python3 manage.py shell -c 'import shop.jobs; shop.jobs.check()'")
        worker.terminate()
        wait_for("the worker is leaving", lambda: "leaving once the running" in project.served())
        wait_for("stepd knows that", lambda: "draining" in str(daemon.get("/v1/workers")))
        daemon.stop()
        daemon.start()
        successor = project.launch("python3 manage.py stepd_worker")
        project.shell("python3 manage.py shell -c 'import shop.jobs as j; j.check_after_deploy()'")
        successor.terminate()
        require(worker.wait() == successor.wait() == 0, project.served())
    require("private" not in daemon.log.read_text("utf-8"), daemon.last_words())


@case("P15: an unchanged Wagtail indexes its pages through stepd", ("sqlite",), CONFIG)
def _(daemon):
    with Project(daemon) as project:
        project.shell("python3 -m wagtail.bin.wagtail start mysite .")
        project.write("mysite/settings/local.py", 'from .base import INSTALLED_APPS\n'
                      'INSTALLED_APPS += ["stepd"]\n' + database_setting(daemon) + BACKEND
                      + 'TASKS["default"]["OPTIONS"] = {"ATTEMPTS": 3}\n')
        project.write("search/migrations/__init__.py", "")
        project.write("search/migrations/0001_stepd.py", MIGRATION)
        project.shell("python3 manage.py migrate")

        def shell(code):
            return project.shell(f"python3 manage.py shell -v 0 <<'END'\n{code}\nEND").strip()

        require(shell(PUBLISH + SEARCH) == "", "the page was indexed without a worker")
        daemon.start()
        project.serve("python3 manage.py stepd_worker")

        def has_indexed():
            jobs = [job for job in daemon.get("/v1/jobs?limit=1000")["jobs"]
                    if ".tasks." in job["name"]]
            return jobs and all(job["settled_at"] for job in jobs) and jobs

        jobs = wait_for("the tasks have run", has_indexed, interval=0.2)
        require({job["state"] for job in jobs} == {"succeeded"}, jobs)
        require(shell(SEARCH) == "Narwhal sightings", project.served())


if __name__ == "__main__":
    sys.exit(main())
