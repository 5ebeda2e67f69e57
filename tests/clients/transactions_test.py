"""The same transactions through the C++, Python, Node.js and Go clients, on every database.

Each scenario orders carts and notes which of them must be committed. `audit` then demands one order
and one job for each of those, and neither for any other.
"""

import contextlib
import json
import sqlite3
import sys

sys.dont_write_bytecode = True
from applications import EXACT, Application, ForkingApplication, made  # noqa: E402
from case import SETTLED, case, main, require, shown, step, wait_for, wait_for_state  # noqa: E402
from database_servers import Mariadb, Mongodb, Mysql  # noqa: E402
from go_programs import toolchain  # noqa: E402
from mongodb_wire import MongoError  # noqa: E402
from postgres import PASSWORD, Postgres  # noqa: E402
from relay import Relay  # noqa: E402

ORDERS = "CREATE TABLE orders (cart VARCHAR(80));"
PREPARE = b"POST /v1/jobs?needs_stepd_1.5 "  # Each client checks the release in this way (A15).
# Where the application dies: the form, a pause of its own or a trap, and whether it has committed.
DEATHS = [
    ("simple", (PREPARE, "response"), False),  # prepared
    ("simple", "row", False),
    ("simple", "order", False),
    ("manual", "written", False),  # only COMMIT is missing
    ("simple", (b":submit", "request"), True),
    ("simple", (b":submit", "response"), True),
    ("outbox", "written", False),
    ("outbox", "committed", True),
]


class Shop:
    """stepd knows the database as `shop`, and by mistake as `misnamed`. `bare` has no tables."""

    def __init__(self, daemon, driver, urls, read_orders):
        self.daemon, self.driver, self.read_orders = daemon, driver, read_orders
        place = "file" if driver == "sqlite" else "url"
        (daemon.place / "stepd.toml").write_text("".join(
            f'[database.{name}]\ndriver = "{driver}"\n{place} = "{urls[name == "bare"]}"\n'
            f"outbox = {json.dumps(name == 'shop')}\n" for name in ("shop", "misnamed", "bare")),
            "utf-8")
        daemon.start()
        self.to_stepd = Relay(str(daemon.socket), str(daemon.place / "relay"))
        self.to_database = self.commit = None
        self.abort_abandoned = lambda: None  # SQL servers notice that a client is gone
        self.urls = urls
        self.carts = 0
        self.without_job = set()  # carts that a failing function has committed by itself
        self.committed, self.published, self.without_output = set(), set(), set()

    def tables(self):
        return self.daemon.stepctl("database", "table", "shop").stdout

    def relay(self, target, url_of, commit):
        """Applications reach the server through a relay. `commit` is part of their COMMIT."""
        self.to_database, self.commit = Relay(target), commit
        self.urls = [url_of(self.to_database.address[1], name) for name in ("shop", "bare")]

    def order(self, form="simple", **more):
        """The fields of a command that orders a new cart."""
        self.carts += 1
        cart = f"cart-{self.carts}"
        output = {"cart": cart, **EXACT}
        job = {"name": cart, "steps": [step("it", "demo.noop")]}
        if form == "outbox":
            job |= {"key": cart, "args": output, "output": made("ref", "/args")}
        else:
            job |= {"key": cart, "output": made("ref", "/steps/transaction/output"),
                    "transaction": {"check_after": "1h"}}
        return {"do": form, "name": "shop", "cart": cart, "job": job, "output": output, **more}

    def expect(self, order):
        self.committed.add(order["cart"])
        if order["do"] == "outbox":
            self.published.add(order["cart"])

    def check_back(self, order):
        """What stepd does by itself after `check_after`. Returns the job's id and state."""
        job = self.daemon.get(f"/v1/jobs?name={order['cart']}")["jobs"][0]["id"]
        self.daemon.ask("POST", f"/v1/jobs/{job}:check", '{"wait": "60s"}', timeout=90)
        return job, shown(self.daemon, job)["state"]

    def jobs(self):
        return [job for job in self.daemon.get("/v1/jobs?limit=1000")["jobs"]
                if job["name"].startswith("cart-") and job["state"] != "discarded"]

    def audit(self):
        wanted = sorted(self.committed)
        orders = sorted(cart for cart in self.read_orders() if cart not in self.without_job)
        require(orders == wanted, f"the orders are {orders}, not {wanted}")

        def messages():
            return self.daemon.get("/v1/messages?type=shop.ordered&limit=1000")["messages"]

        wait_for("every job has settled", lambda: len(messages()) >= len(self.published) and len(
            [job for job in self.jobs() if job["state"] in SETTLED]) >= len(wanted), interval=0.3)
        # A job that is still prepared would be decided after `check_after`.
        for job in self.jobs():
            if job["state"] == "prepared" and job["name"] not in self.without_output:
                self.check_back({"cart": job["name"]})
        jobs = [job for job in self.jobs() if job["name"] in wanted or job["state"] != "prepared"]
        require(sorted(job["name"] for job in jobs) == wanted, f"{jobs} for {wanted}")
        for job in jobs:
            found = shown(self.daemon, job["id"])
            require(found["output"] == {"cart": job["name"], **EXACT}
                    or job["name"] in self.without_output, found)
        require(sorted(one["correlation"] for one in messages()) == sorted(self.published),
                messages())
        body = self.daemon.get(f"/v1/messages/{messages()[0]['id']}")["body"]
        require(body == {"cart": body["cart"], **EXACT}, body)


class Seller:
    """An application with one driver."""

    def __init__(self, shop, language, driver):
        self.shop, self.language, self.driver = shop, language, driver
        self.is_pool = driver.endswith("pool")
        # Go's types allow no statement outside a transaction, and no transaction inside one.
        self.is_typed = language == "go"
        self.app = (ForkingApplication(shop.daemon, driver.split()[0]) if language == "python"
                    else Application(shop.daemon, language))
        self.connect()

    def kill_and_replace(self):
        if self.language == "python":
            self.app.kill_and_replace()
        else:
            self.app.kill()
            self.app = Application(self.shop.daemon, self.language)

    def connect(self):
        self.app.ask("connect", server=self.shop.to_stepd.address)
        self.open()

    def open(self, database=0, **more):
        self.app.ask("open", driver=self.driver, url=self.shop.urls[database], **more)

    def place(self, order, repeated=False):
        result = self.app.ask(**order)
        require(order["do"] == "outbox" or result["repeated"] == repeated, f"{self.app}: {result}")
        self.shop.expect(order)
        return result


def commits_and_rollbacks(shop, seller):
    app = seller.app
    for form, more in [("simple", {})] if seller.is_pool else [
            ("simple", {}), ("manual", {}), ("manual", {"row_first": True}), ("outbox", {})]:
        order = shop.order(form, **more)
        first = seller.place(order)
        if form != "outbox":
            require(first["confirmed"], first)
            wait_for("the submit has started the job",
                     lambda: shown(shop.daemon, first["job"])["state"] in SETTLED)
            require(seller.place(order, repeated=True)["job"] == first["job"], "another job")
        app.fails("Declined", None, **shop.order(form, then="fail", **more))

    order = shop.order()
    changed = {**order["job"], "args": {"changed": True}}
    app.fails("Declined", None, **order | {"then": "fail", "job": changed})
    seller.place(order)
    app.fails("KeyTaken", "key_taken", **order | {"job": changed})
    order = shop.order(output=None)
    seller.place(order)
    shop.without_output.add(order["cart"])


def bad_input(shop, seller):
    app = seller.app
    app.fails("Refused", "output_too_large", **shop.order(output="x" * 65536))
    # JSON that stepd would refuse after the commit
    if seller.language == "c++":
        app.fails("Refused", "not_json", **shop.order(output=json.loads("[" * 100 + "]" * 100)))
    else:
        for output in (2**64, "\ud800", json.loads("[" * 91 + "]" * 91)):
            app.fails("Refused", "not_json", **shop.order(output=output))
    app.fails("Refused", "unknown_database", **shop.order(name="unknown"))
    undecidable = [shop.order(name="misnamed"), shop.order(name="bare")]
    shop.without_output |= {order["cart"] for order in undecidable}
    app.fails("DatabaseFailed", "wrong_database", **undecidable[0], says="misnamed")
    if not seller.is_pool:
        if not seller.is_typed:
            app.fails("DatabaseFailed", "transaction_open", **shop.order("nested"))
        order = shop.order("outbox")
        app.fails("Refused", "not_in_outbox", **order | {"job": {
            **order["job"], "key": "k", "on_settled": "rerun_unsuccessful"}})
    if shop.driver == "mongodb" and seller.language != "c++":
        app.fails("DatabaseFailed", "not_majority", **shop.order("manual", w=[1]))
    elif shop.driver != "mongodb":
        order = shop.order(then="commit")
        app.fails("DatabaseFailed", "transaction_ended", **order)
        shop.check_back(order)
        shop.expect(order)

    if shop.driver == "postgres":  # COMMIT itself is refused
        app.fails("DatabaseFailed", "23P01", **shop.order(cart="taken"))
        app.fails("DatabaseFailed", "23505", **shop.order(cart="twice"))
    if seller.driver == "sqlite3":
        seller.open(sql="PRAGMA synchronous = OFF")
        app.fails("DatabaseFailed", "not_durable", **shop.order())
    if seller.driver == "go-sqlite3":
        app.ask("open", driver="go-sqlite3 unsafe", url=shop.urls[0])
        app.fails("DatabaseFailed", "not_durable", **shop.order())

    seller.open(database=1)
    app.fails("DatabaseFailed", None, **undecidable[1], says="stepctl database table bare")
    if not seller.is_pool:
        app.fails("DatabaseFailed", None, **shop.order("outbox"), says="stepd_outbox")

    seller.open(autocommit=True)
    for form in () if seller.is_typed else ("manual", "outbox"):
        app.fails("DatabaseFailed", "no_transaction", **shop.order(form, begin=False))
    if seller.driver.startswith("sqlalchemy"):
        seller.open(autocommit=True)
        app.fails("DatabaseFailed", "no_transaction", **shop.order(), says="autocommit")
    else:  # the client begins the transaction itself
        app.fails("Declined", None, **shop.order(then="fail"))
        seller.place(shop.order())
    seller.open()


def false_commits(shop, seller):
    """P3: the row is gone when the application submits. P17: the function commits, then fails."""
    if not seller.is_pool:
        job = seller.app.ask(**shop.order("manual", lost=True))["job"]
        wait_for_state(shop.daemon, job, "discarded")
    order = shop.order(then="commit and fail")
    seller.app.fails("Declined", None, **order)
    require(shop.check_back(order)[1] == "discarded", f"{seller.app}: the job is not discarded")
    shop.without_job.add(order["cart"])


def early_check_back(shop, seller):
    """P6: the row cannot be written any more. The simple form then prepares a new job."""
    if not seller.is_pool:
        order = shop.order("manual", pause="prepared")
        seller.app.send(**order)
        seller.app.paused()
        require(shop.check_back(order)[1] == "discarded", "the job is not discarded")
        seller.app.go_on()
        seller.app.failure("RowTaken")
    order = shop.order()
    trap = shop.to_stepd.trap(PREPARE, "response")
    seller.app.send(**order)
    trap.wait()
    discarded, _ = shop.check_back(order)
    trap.release(forward=True)
    require(seller.app.result()["job"] != discarded, "it kept the discarded job")
    shop.expect(order)


def lost_commit(shop, seller):
    commit = b"commit\0" if seller.driver.startswith("pgx") else shop.commit
    for lost in ("response", "request"):
        order = shop.order()
        trap = shop.to_database.trap(commit, lost).release(forward=False)
        # MongoDB's drivers repeat a commit by themselves.
        if lost == "response" or shop.driver == "mongodb":
            seller.place(order)
        else:
            seller.app.send(**order)
            reply = seller.app.reply()
            # On a loaded machine the check-back may take longer than the client waits.
            require(reply.get("code") in ("commit_lost", "commit_unknown"), reply)
        trap.wait()
        if not seller.is_pool:
            seller.open()


def same_key_at_once(shop, first, second):
    """P11: the second run meets the row of the first, whose transaction is still open."""
    order = shop.order()
    first.app.send(**order, pause="order")
    first.app.paused()
    trap = shop.to_stepd.trap(PREPARE, "response").release(forward=True)
    second.app.send(**order)
    trap.wait()
    first.app.go_on()
    job = first.app.result()["job"]
    reply = second.app.reply()
    require(reply.get("error") == "RowTaken"
            or reply.get("result") == {"job": job, "repeated": True, "confirmed": True}, reply)
    shop.expect(order)


def deaths(shop, seller, turn):
    """After every other death the application orders the cart again; otherwise stepd decides."""
    for number, (form, point, committed) in enumerate(DEATHS):
        order = shop.order(form)
        if isinstance(point, str):
            seller.app.send(**order, pause=point)
            seller.app.paused()
            seller.kill_and_replace()
        else:
            trap = shop.to_stepd.trap(*point)
            seller.app.send(**order)
            trap.wait()
            seller.kill_and_replace()
            trap.release(forward=False)
        shop.abort_abandoned()
        seller.connect()
        if committed:
            shop.expect(order)
        if form == "outbox":
            continue
        if (number + turn) % 2:
            seller.place(order | {"do": "simple"}, repeated=committed)
        else:
            state = shop.check_back(order)[1]
            require(state != "prepared" and (state != "discarded") == committed,
                    f"{seller.driver}: the job is {state} after a death at {point}")


def concurrent_calls(shop, seller):
    """Two calls must not share the transaction of one connection."""
    orders = [shop.order(), shop.order()]
    take_turns = seller.is_pool or seller.language == "go"
    results = seller.app.ask("together", orders=orders)
    require(results == ["fulfilled", "fulfilled" if take_turns else "transaction_open"], results)
    for order in orders[:1 + take_turns]:
        shop.expect(order)


def effects_once(shop: Shop, seller: Seller) -> None:
    """Each row is a step's calls in order: the phase, a failure if any, and whether it is due."""
    for calls in (
            [("execute", "fail", True), ("execute", "", True), ("execute", "", False),
             ("compensate", "fail", True), ("compensate", "", True), ("compensate", "", False),
             ("execute", "", False)],
            [("compensate", "", False), ("execute", "", False), ("compensate", "", False)]):
        cart = shop.order()["cart"]
        shop.without_job.add(cart)
        for phase, then, is_due in calls:
            seller.app.send("once", key=cart, cart=cart, type=phase, then=then)
            if then:
                seller.app.failure("Declined")
            else:
                require(seller.app.result() is is_due, f"{seller.app}: it is not {is_due}")
        written = sum(is_due and not then for _, then, is_due in calls)
        require(shop.read_orders().count(cart) == written, f"{cart} is not there {written} times")

    # A compensation that meets the step's open transaction must undo what that commits.
    shop.without_job.add(cart := shop.order()["cart"])
    with Seller(shop, seller.language, seller.driver).app as other:
        seller.app.send("once", key=cart, cart=cart, type="execute", pause="order")
        seller.app.paused()
        other.send("once", key=cart, cart=cart, type="compensate")
        seller.app.go_on()
        require(seller.app.result() and other.result(), f"{seller.driver}: nothing was undone")


def daemon_down(shop, sellers):
    """P15: the outbox works. The simple form commits nothing, unless stepd had prepared the job."""
    order = shop.order()
    last = sellers[-1]
    last.app.send(**order, pause="order")
    last.app.paused()
    shop.daemon.kill()
    last.app.go_on()
    require(not last.app.result()["confirmed"], "a daemon that is down has confirmed")
    shop.expect(order)
    for seller in sellers:
        seller.app.ask("connect", timeout_ms=50)
        seller.app.fails("Unreachable", "unreachable", **shop.order())
        if not seller.is_pool:
            seller.place(shop.order("outbox"))
    shop.daemon.start()
    shop.check_back(order)


def scenarios(shop, drivers, more_drivers=()):
    """`more_drivers` differ too little from `drivers` to repeat the deaths."""
    sellers = []
    if not toolchain():
        drivers, more_drivers = ([each for each in some if each[0] != "go"]
                                 for some in (drivers, more_drivers))
    try:
        for turn, (language, driver) in enumerate([*drivers, *more_drivers]):
            sellers.append(seller := Seller(shop, language, driver))
            commits_and_rollbacks(shop, seller)
            bad_input(shop, seller)
            false_commits(shop, seller)
            early_check_back(shop, seller)
            if shop.to_database:
                lost_commit(shop, seller)
            if language in ("node", "go"):
                concurrent_calls(shop, seller)
            if language == "go":
                effects_once(shop, seller)
            if turn < len(drivers):
                deaths(shop, seller, turn)
            if turn:
                same_key_at_once(shop, sellers[-2], seller)
        daemon_down(shop, sellers)
        shop.audit()
    finally:
        for seller in sellers:
            seller.app.kill()


@case("P2: every client keeps orders and jobs together on SQLite", ("demo", "sqlite"))
def _(daemon):
    files = [str(daemon.place / f"{name}.db") for name in ("shop", "bare")]
    with (contextlib.closing(sqlite3.connect(files[0], timeout=60)) as database,
          contextlib.closing(sqlite3.connect(files[1])) as bare):
        bare.executescript(ORDERS)
        database.executescript(ORDERS)
        shop = Shop(daemon, "sqlite", files,
                    lambda: [cart for cart, in database.execute("SELECT cart FROM orders")])
        database.executescript(shop.tables())
        scenarios(shop, [("c++", "sqlite"), ("python", "sqlite3")],
                  [("python", "sqlalchemy core"), ("python", "sqlalchemy orm"),
                   ("go", "go-sqlite3")])


@case("P2: every client keeps orders and jobs together on PostgreSQL", ("demo", "postgres"))
def _(daemon):
    with Postgres(daemon.build, fsync="off") as server:
        shop = Shop(daemon, "postgres", [server.new_database(name) for name in ("shop", "bare")],
                    lambda: server.sql("SELECT cart FROM orders WHERE cart <> 'taken'",
                                       "shop").split())
        server.sql(ORDERS + shop.tables() + """
            ALTER TABLE orders ADD EXCLUDE (cart WITH =) WHERE (cart = 'taken') INITIALLY DEFERRED;
            CREATE TABLE coupons (code int UNIQUE INITIALLY DEFERRED);
            CREATE FUNCTION redeem() RETURNS trigger LANGUAGE plpgsql
                AS 'BEGIN INSERT INTO coupons VALUES (1), (1); RETURN NEW; END';
            CREATE TRIGGER redeem AFTER INSERT ON orders FOR EACH ROW WHEN (NEW.cart = 'twice')
                EXECUTE FUNCTION redeem();
            INSERT INTO orders VALUES ('taken')""", "shop", role="stepd")
        shop.relay(str(server.socket), lambda port, name:
                   f"postgresql://stepd:{PASSWORD}@127.0.0.1:{port}/{name}", b"COMMIT")
        scenarios(shop, [("c++", "postgres"), ("python", "psycopg"), ("node", "pg"), ("go", "pgx")],
                  [("python", "psycopg2"), ("python", "sqlalchemy orm"), ("node", "pg pool"),
                   ("go", "pgx stdlib")])


def through(server):
    return lambda port, name: server.new_database(name).replace(f":{server.port}/", f":{port}/")


def mysql_scenarios(daemon, server, *drivers):
    shop = Shop(daemon, "mariadb", [server.new_database(name) for name in ("shop", "bare")],
                lambda: server.sql("SELECT cart FROM orders", "shop").split())
    server.sql(ORDERS + shop.tables(), "shop")
    shop.relay(("127.0.0.1", server.port), through(server), b"COMMIT")
    scenarios(shop, *drivers)


@case("P2: every client keeps orders and jobs together on MariaDB", ("demo", "mariadb"))
def _(daemon):
    with Mariadb() as server:
        mysql_scenarios(daemon, server, [], [
            ("c++", "mariadb"), ("python", "pymysql"), ("python", "sqlalchemy core"),
            ("node", "mysql2"), ("node", "mysql2 pool"), ("go", "mysql")])


@case("P2: every client keeps orders and jobs together on MySQL", ("demo", "mariadb"))
def _(daemon):
    with Mysql(daemon.build) as server:
        mysql_scenarios(daemon, server, [
            ("c++", "mariadb"), ("python", "pymysql"), ("node", "mysql2"), ("go", "mysql")])


MONGODB_DRIVERS = [("c++", "mongodb"), ("python", "pymongo"), ("node", "mongodb")]


def mongodb_shop(daemon, server):
    shop = Shop(daemon, "mongodb", [server.new_database(name) for name in ("shop", "bare")],
                lambda: [order["cart"] for order in server.find("shop", "orders")])

    def abort_abandoned():
        """MongoDB would do so after a minute."""
        with contextlib.suppress(MongoError):  # the command may interrupt itself
            server.command("admin", {"killAllSessions": []})

    shop.abort_abandoned = abort_abandoned
    server.create_tables("shop", "shop")
    server.command("shop", {"create": "orders"})
    shop.relay(("127.0.0.1", server.port), lambda port, name:
               f"mongodb://127.0.0.1:{port}/{name}?directConnection=true", b"commitTransaction")
    return shop


@case("P2: every client keeps orders and jobs together on MongoDB", ("demo", "mongodb"))
def _(daemon):
    with Mongodb() as server:
        scenarios(mongodb_shop(daemon, server), MONGODB_DRIVERS)


def misshapen_sessions(app):
    for shape, given in {"alone": "ClientSession", "swapped": "tuple of Database, ClientSession",
                         "named": "tuple of ClientSession, str",
                         "list": "list of ClientSession, Database"}.items():
        app.fails("Refused", "unsupported_connection", "misshapen", shape=shape,
                  says=["the tuple (session, database)", f"not a {given}"])


@case("every client refuses a standalone MongoDB before it writes", ("demo", "mongodb"))
def _(daemon):
    with Mongodb(standalone=True) as server:
        shop = mongodb_shop(daemon, server)
        for language, driver in MONGODB_DRIVERS:
            with Seller(shop, language, driver).app as app:
                for form in ("simple", "outbox"):
                    app.fails("DatabaseFailed", "no_transactions", **shop.order(form),
                              says="replica set")
                if driver == "pymongo":
                    misshapen_sessions(app)
        require(not shop.read_orders(), "an order was written")


if __name__ == "__main__":
    sys.exit(main())
