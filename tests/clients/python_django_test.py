"""New Django projects that follow the guide on each database, and then meet its edges."""

import sys

sys.dont_write_bytecode = True
from applications import TREE  # noqa: E402, F401
from case import case, main, require, step, submit, wait_for, wait_for_state  # noqa: E402
from database_servers import PASSWORD as MARIADB_PASSWORD, Mariadb  # noqa: E402
from postgres import PASSWORD, Postgres  # noqa: E402
from python_projects import Project  # noqa: E402

GUIDE_DATABASE = 'driver = "postgres"\nurl = "postgresql://stepd@localhost/shop"'
PRELUDE = """
import contextlib, os, subprocess, django, stepd, stepd.django
os.environ["DJANGO_SETTINGS_MODULE"] = "mysite.settings"
django.setup()
from django.db import connection, transaction
from shop.models import Order
from shop.orders import fulfilment, place

client = stepd.Client()

@contextlib.contextmanager
def raises(kind, code=None):
    try:
        yield
    except kind as error:
        assert code is None or error.code == code, repr(error)
    else:
        raise AssertionError(f"no {kind.__name__}")

def job(key):
    return {"key": key, "transaction": {"check_after": "1h"},
            **fulfilment(stepd.ref("/steps/transaction/output"))}

def state(key):
    found, = client.search(key=key)
    return client.wait(found["id"], timeout=60).state
"""
EDGES = """
with transaction.atomic():
    place("outer")
    with raises(KeyError), transaction.atomic():
        place("savepoint")
        raise KeyError
    place("after")
with raises(KeyError), transaction.atomic():
    place("rolled back")
    raise KeyError
with raises(stepd.DatabaseFailed, "no_transaction"):
    stepd.Outbox(connection).submit(fulfilment(1))
stepd.django.enqueue(fulfilment(Order.objects.create(item="autocommit").id))

# get_or_create commits nothing by itself, and on_commit waits for the commit.
def order(item, then=lambda: None):
    def function(_):
        made = Order.objects.get_or_create(item=item)[0]
        then()
        return made.id
    return client.transaction(connection, "shop", job(item), function)

with raises(ZeroDivisionError):
    order("failed", lambda: 1 / 0)
with raises(stepd.DatabaseFailed):
    order("doomed", lambda: transaction.set_rollback(True))
with raises(ZeroDivisionError):
    order("callback", lambda: transaction.on_commit(lambda: 1 / 0))
assert state("callback") == "succeeded"
assert [order("twice").repeated for _ in range(2)] == [False, True]
with raises(stepd.DatabaseFailed, "transaction_open"), transaction.atomic():
    order("nested")

def run_sql(statement):
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.rowcount

for name, target in ("connection", connection), ("function", run_sql):
    start = client.prepare("shop", job(name))
    with transaction.atomic():
        start.write_row(target)
        start.write_output(target, Order.objects.create(item=name).id)
        transaction.on_commit(start.submit)
    assert state(name) == "succeeded"

    start = client.prepare("shop", job(name + " savepoint"))
    with transaction.atomic(), raises(KeyError), transaction.atomic():
        start.write_row(target, 0)
        raise KeyError
    assert start.check(60) == "discarded"
    with raises(stepd.RowTaken), transaction.atomic():
        start.write_row(target, 0)

with transaction.atomic():
    stepd.Outbox(run_sql).submit(fulfilment(Order.objects.create(item="outbox").id))
with transaction.atomic():
    stepd.django.publish("shop.odd", correlation=os.environ["CORRELATION"])
with raises(stepd.DatabaseFailed, "no_row_count"), transaction.atomic():
    stepd.Outbox(lambda statement: None).publish("shop.never")
with raises(stepd.Refused, "unsupported_connection"):
    client.transaction(run_sql, "shop", job("function"), print)

driver = {"postgresql": "postgres", "mysql": "mariadb"}.get(connection.vendor, "sqlite")
printed = subprocess.check_output(["stepctl", "database", "table", "shop"], text=True)
assert "".join(each + ";\\n" for each in stepd.table_statements(driver, "shop")) == printed, printed
"""
MORE_STEPS = """
from asgiref.sync import sync_to_async

@worker.step("shop.count")
def count() -> int:
    return Order.objects.count()

@worker.step("shop.count_async")
async def count_async() -> int:
    return await sync_to_async(Order.objects.count)()

"""
LAST_STEP = '@worker.step("shop.ship")'
PAID = ["after", "autocommit", "callback", "connection", "function", "lamp", "outbox", "outer",
        "twice"]


def follow_guide(project, database, settings):
    project.shell("python3 -m django startproject mysite .; python3 manage.py startapp shop")
    project.write("mysite/settings.py", f"""
        SECRET_KEY = "test"
        INSTALLED_APPS = ["shop", "stepd"]
        DATABASES = {{"default": {settings | {"CONN_MAX_AGE": None}!r}}}
        """)
    project.follow("django.md", {GUIDE_DATABASE: database, LAST_STEP: MORE_STEPS + LAST_STEP})


def check_edges(daemon, project):
    project.environment["CORRELATION"] = correlation = "O'Neil \\' \\\\ %s :a ? \t Zoë\\"
    project.python(PRELUDE + EDGES)
    odd = wait_for("the message", lambda: daemon.get("/v1/messages?type=shop.odd")["messages"],
                   interval=0.2)
    require(odd[0]["correlation"] == correlation, odd)

    def jobs(states):
        return daemon.get(f"/v1/jobs?name=fulfil&state={states}")["jobs"]

    wait_for("the jobs have run", lambda: len(jobs("succeeded")) >= len(PAID), interval=0.2)
    daemon.stop()
    orders = project.python(PRELUDE + 'print(*sorted(Order.objects.values_list("item", "paid")))\n'
                            'place("stepd is down")')
    expected = sorted([(item, True) for item in PAID] + [("unicorn", False)])
    require(orders.strip() == " ".join(map(str, expected)), orders)
    daemon.start()
    wait_for("the last job has run", lambda: len(jobs("succeeded")) > len(PAID), interval=0.2)
    require(len(jobs("succeeded")) == len(PAID) + 1 and not jobs("running&state=waiting"), "jobs")
    messages = daemon.get("/v1/messages?type=shop.ordered")["messages"]
    require(len(messages) == 4, messages)


@case("a Django project on SQLite commits orders and jobs together", ("sqlite",))
def _(daemon):
    file = str(daemon.place / "shop.db")
    with Project(daemon) as project:
        follow_guide(project, f'driver = "sqlite"\nfile = "{file}"', {
            "ENGINE": "django.db.backends.sqlite3", "NAME": file, "OPTIONS": {"timeout": 60}})
        check_edges(daemon, project)


@case("a Django project on PostgreSQL commits them together and its steps reconnect",
      ("postgres",))
def _(daemon):
    with Postgres(daemon.build, fsync="off") as server, Project(daemon) as project:
        follow_guide(project, f'driver = "postgres"\nurl = "{server.new_database("shop")}"', {
            "ENGINE": "django.db.backends.postgresql", "NAME": "shop", "USER": "stepd",
            "PASSWORD": PASSWORD, "HOST": str(server.folder), "PORT": 5432,
            "OPTIONS": {"application_name": "django"}})
        check_edges(daemon, project)
        retry = {"attempts_max": 20, "initial": "10ms", "max": "10ms"}
        for kind in ("shop.count", "shop.count_async") * 2:
            server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                       "WHERE application_name = 'django'")
            job = submit(daemon, {"steps": [step("it", kind, retry=retry)]})
            orders = wait_for_state(daemon, job, "succeeded", "failed")["output"]
            require(orders == len(PAID) + 2, f"{kind} has counted {orders} orders")


@case("a Django project on MariaDB commits orders and jobs together", ("mariadb",))
def _(daemon):
    with Mariadb() as server, Project(daemon) as project:
        follow_guide(project, f'driver = "mariadb"\nurl = "{server.new_database("shop")}"', {
            "ENGINE": "django.db.backends.mysql", "NAME": "shop", "USER": "stepd",
            "PASSWORD": MARIADB_PASSWORD, "HOST": "127.0.0.1", "PORT": server.port})
        check_edges(daemon, project)


if __name__ == "__main__":
    sys.exit(main())
