"""SQL steps against real databases: exact values, error classes, and connection state."""

import contextlib
import ctypes
import json
import sqlite3
import subprocess
import sys
from pathlib import Path

import database_servers
from case import (
    SETTLED, Skip, case, main, require, require_in, step, submit, wait_for, wait_for_state,
)
from connector import begin, output_of, require_refused, start_with
from sql_file_checks import (KINDS, check_copy, check_dates, check_load, check_query_into_file,
                             check_round_trip)
from sql_value_checks import (check_mariadb_times, check_permanent_errors, check_postgres_formats,
                              check_postgres_nested_offsets, check_postgres_offsets)

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "sdk/example/shop"))
import servers  # noqa: E402

TABLES = """
CREATE TABLE people (id integer PRIMARY KEY, name varchar(40));
CREATE TABLE books (amount decimal(38, 18));
CREATE TABLE goods (id integer PRIMARY KEY, name text, price decimal(9, 2), sold boolean);
CREATE TABLE sale (at timestamp NULL);
INSERT INTO people VALUES (1, 'ada');
"""
DEFERRED = """
CREATE TABLE pets (owner integer REFERENCES people ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED);
"""
INSERT_BOB = "INSERT INTO people VALUES (2, 'bob')"


class Postgres(servers.Postgres):
    def execute(self, script):
        done = subprocess.run(
            [self.initdb.parent / "psql", "-X", "-v", "ON_ERROR_STOP=1", "-h", self.folder,
             "-U", "stepd", "shop"], input=script, capture_output=True, text=True, check=False)
        require(done.returncode == 0, done.stderr)

    @contextlib.contextmanager
    def session(self):
        """Yields a function that runs SQL, or None if the server accepts no connection."""
        library = ctypes.CDLL("libpq.so.5")
        library.PQconnectdb.restype = library.PQexec.restype = ctypes.c_void_p
        library.PQresultErrorMessage.restype = ctypes.c_char_p
        connection = ctypes.c_void_p(
            library.PQconnectdb(f"host={self.folder} user=stepd dbname=shop".encode()))

        def run(sql):
            result = ctypes.c_void_p(library.PQexec(connection, sql.encode()))
            error = library.PQresultErrorMessage(result)
            library.PQclear(result)
            require(not error, f"{sql}: {error}")

        try:
            yield run if library.PQstatus(connection) == 0 else None
        finally:
            library.PQfinish(connection)


class Mariadb(servers.Mariadb):
    def launch(self, *command, given=subprocess.DEVNULL):
        """Every connection starts in latin1, as MySQL's does after a reset on such a server."""
        return super().launch(*command, "--character-set-server=latin1",
                              "--skip-character-set-client-handshake", given=given)

    @contextlib.contextmanager
    def session(self):
        """Uses the client library, because the server's package has no command-line client."""
        library = ctypes.CDLL("libmariadb.so.3")
        library.mysql_init.restype = ctypes.c_void_p
        library.mysql_real_connect.restype = ctypes.c_void_p
        library.mysql_error.restype = ctypes.c_char_p
        connection = ctypes.c_void_p(library.mysql_init(None))

        def run(sql):
            require(library.mysql_query(connection, sql.encode()) == 0,
                    f"{sql}: {library.mysql_error(connection)}")

        try:
            is_open = library.mysql_real_connect(connection, None, b"root", None, b"shop", 0,
                                                 bytes(self.folder / "socket"), ctypes.c_ulong(0))
            yield run if is_open else None
        finally:
            library.mysql_close(connection)

    def execute(self, script):
        with self.session() as run:
            require(run, "MariaDB accepts no connection")
            for sql in filter(str.strip, script.split(";\n")):
                run(sql)


def restart(server):
    """Starts a stopped server again, with room for only a few connections."""
    def answers():
        with server.session() as run:
            return run

    server.process = server.launch(*server.process.args, "--max_connections=10")
    wait_for("the server is back", answers)


@contextlib.contextmanager
def running(daemon, kind, name):
    if not kind.is_installed():
        raise Skip(f"{kind.package} is not installed")
    daemon.place.chmod(0o755)
    server = kind(daemon.place / name)
    try:
        server.start("shop")
        yield server
    finally:
        server.stop()


class Shop:
    """Starts the daemon with one database, and runs SQL steps on it."""

    def __init__(self, daemon, driver, address):
        self.daemon = daemon
        self.driver = driver
        self.mark = "$1" if driver == "postgres" else "?"
        self.files = daemon.place / "files"
        self.files.mkdir(exist_ok=True)
        (daemon.place / "stepd.toml").write_text(
            f'files = "files"\n[database.shop]\ndriver = "{driver}"\nsql_steps = true\n{address}\n',
            encoding="utf-8")
        daemon.start()
        self.tables = daemon.stepctl("database", "table", "shop").stdout + TABLES
        self.tables += f"CREATE TABLE kinds ({KINDS});\n"

    def submit(self, *statements, attempts=2, **more):
        """A statement is SQL, or a pair of SQL and its parameters as JSON text."""
        pairs = [(one, "[]") if isinstance(one, str) else one for one in statements]
        listed = ",".join(f'{{"sql":{json.dumps(sql)},"params":{params}}}' for sql, params in pairs)
        one = step("it", f"{self.driver}.sql", {"database": "shop", "statements": "LIST", **more},
                   retry={"attempts_max": attempts, "initial": "10ms", "max": "200ms"})
        job = json.dumps({"name": "sql", "steps": [one]}).replace('"LIST"', f"[{listed}]")
        status, text = self.daemon.ask("POST", "/v1/jobs", job.encode())
        require(status == 201, text)
        return json.loads(text)["id"]

    def errors(self, job):
        return [entry["error"] for entry in self.daemon.journal(job)
                if entry["type"] == "call_ended" and entry["error"]]

    def gives(self, expected, *statements):
        """Requires success, and these values in the rows of the last statement."""
        job = wait_for_state(self.daemon, self.submit(*statements), *SETTLED, "parked")
        require(job["state"] == "succeeded", f"{statements}: {self.errors(job['id'])}")
        rows = job["steps"][0]["output"]["results"][-1]["rows"]
        values = [value for row in rows for value in row.values()]
        require(values == expected, f"{statements} gave {values}, not {expected}")

    def fails(self, words, *statements, code="statement_refused", attempts=1):
        """Requires so many failed attempts, the last with this code and these words."""
        job = wait_for_state(self.daemon, self.submit(*statements), *SETTLED, "parked")
        errors = self.errors(job["id"])
        require(len(errors) == attempts and errors[-1]["code"] == code,
                f"{statements}: {errors}")
        require_in(words, errors[-1]["message"])

    @contextlib.contextmanager
    def recovers_from(self, code):
        """A step fails with this code until the block ends the outage, and then runs once."""
        job = self.submit("UPDATE people SET id = id + 1", attempts=1000)
        first = wait_for("an attempt fails", lambda: self.errors(job))[0]
        require(first["code"] == code, first)
        yield
        done = wait_for_state(self.daemon, job, *SETTLED, "parked")
        require(done["state"] == "succeeded", self.errors(job))
        self.gives([1], "UPDATE people SET id = id - 1", "SELECT id FROM people")


def check_query(shop):
    kind = f"{shop.driver}.query"
    among = {"postgres": "= ANY($1)", "sqlite": "IN (SELECT value FROM json_each(?))",
             "mariadb": "IN (SELECT v FROM JSON_TABLE(?, '$[*]' COLUMNS (v bigint PATH '$')) AS t)"}
    require_refused(shop.daemon, kind, {"database": "shop", "sql": "DELETE FROM people"},
                    "statement_refused", f"use {shop.driver}.sql")
    for ids, rows in ([1, 7], [{"name": "ada"}]), ([], []):
        output = output_of(shop.daemon, kind, {
            "database": "shop", "sql": f"SELECT name FROM people WHERE id {among[shop.driver]}",
            "params": [ids]})
        require(output == {"rows": rows}, output)


def check_common_refusals(shop):
    check_query(shop)
    check_query_into_file(shop)
    check_load(shop)
    check_dates(shop)
    check_round_trip(shop)
    shop.fails(["/statements/1", "zero byte"], INSERT_BOB, "DELETE FROM people\0 WHERE id = 9")
    twice = "SELECT a.id, b.id FROM people a, people b"
    shop.fails(['"id"', "AS"], INSERT_BOB, twice)
    shop.fails(['"id"', "AS"], INSERT_BOB, twice + " WHERE a.id = 9")
    shop.fails("/statements/1", INSERT_BOB, INSERT_BOB)
    shop.fails("/statements/1", INSERT_BOB, "")
    shop.fails("1000 rows", INSERT_BOB, "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 "
               "FROM c WHERE i < 50) SELECT a.i FROM c a, c b")
    shop.gives([1, "ada"], "SELECT * FROM people")
    shop.gives(['{"a":[1.234567890123456789]}'],
               (f"SELECT {shop.mark} AS x", '[{"a": [1.234567890123456789]}]'))


def check_zero_byte_is_kept(shop):
    shop.gives(["ada"], ("DELETE FROM people WHERE name = ?", r'["ada\u0000m"]'),
               "SELECT name FROM people")
    shop.gives(["ada\0m"], ("SELECT ? AS x", r'["ada\u0000m"]'))


def check_decimals(shop):
    insert = f"INSERT INTO books VALUES ({shop.mark})"
    amounts = ["-0.100000000000000000", "1.234567890123456789",
               "90071992547409.930000000000000000", "18446744073709551615.000000000000000000"]
    written = [(insert, f"[{amount.rstrip('0').rstrip('.')}]") for amount in amounts]
    shop.gives(amounts, *written, "SELECT amount FROM books ORDER BY amount")
    shop.gives([1], (f"SELECT 1 AS x WHERE 0.30 - {shop.mark} >= 0.2", "[0.1]"))


def check_tidy(shop, execute):
    """12,000 old rows are more than two batches; one in ten belongs to a step, and stays."""
    key = "'k' || n || {}" if shop.driver == "sqlite" else "concat('k', n, {})"
    key = key.format("CASE WHEN n % 10 = 0 THEN '/it/execute' ELSE '/transaction/execute' END")
    execute(f"""INSERT INTO stepd_once
        WITH RECURSIVE c(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM c WHERE i < 119)
        SELECT {key}, '', 'void', NULL, 'old', 0, 1000
        FROM (SELECT a.i * 100 + b.i AS n FROM c a, c b WHERE b.i < 100) AS numbers""")
    tidied = shop.daemon.stepctl("--output", "json", "database", "tidy", "shop").stdout
    require(json.loads(tidied)["removed"] == 10800, tidied)
    shop.gives([1200], "SELECT count(*) AS n FROM stepd_once WHERE job = 'old'")


def check_failover(shop, switch_over):
    """The retry reaches the new primary although the old one keeps its connections open."""
    shop.gives([], "UPDATE people SET name = 'old primary'")
    switch_over()
    shop.gives(["ada"], "SELECT name FROM people")


def check_lock(shop, run):
    run("BEGIN")
    run("UPDATE people SET name = 'held'")
    with shop.recovers_from("database_locked"):
        run("ROLLBACK")


def check_restart_and_overload(shop, server):
    server.stop()
    with shop.recovers_from("cannot_connect"):
        restart(server)
    with server.session() as run:
        check_lock(shop, run)

    server.stop()  # closes the connections that stepd keeps
    restart(server)
    with contextlib.ExitStack() as crowd:
        wait_for("all connections are taken", lambda: not crowd.enter_context(server.session()))
        job = shop.submit("SELECT 1", attempts=1)
        wait_for("the step waits", lambda: "a connection to the database"
                 in shop.daemon.stepctl("job", "why", job).stdout)
    wait_for_state(shop.daemon, job, "succeeded")


@case("A5: a timeout beside an SQL step applies to its statements alone", ("postgres",))
def statement_timeout(daemon):
    with running(daemon, Postgres, "postgres") as server:
        shop = Shop(daemon, "postgres", f'url = "postgresql://stepd@/shop?host={server.folder}"')
        server.execute(shop.tables)
        args = {"database": "shop", "statements": [{"sql": "SHOW statement_timeout"}]}

        for more, limit in ({}, "30s"), ({"timeout": "10m"}, "601s"), ({}, "30s"):
            job = submit(daemon, {"steps": [step("it", "postgres.sql", args, **more)]})
            rows = wait_for_state(daemon, job, "succeeded")["output"]["results"][0]["rows"]
            require(rows == [{"statement_timeout": limit}], rows)


@case("slow queries leave other steps their connections, and why names a wait", ("postgres",))
def slow_queries(daemon):
    with running(daemon, Postgres, "postgres") as server:
        shop = Shop(daemon, "postgres", f'url = "postgresql://stepd@/shop?host={server.folder}"\n'
                    "[plugin.postgres]\nqueries_max = 3")
        server.execute(shop.tables)
        sleep = {"database": "shop", "sql": "SELECT pg_sleep(3600)"}
        slow = [begin(daemon, "postgres.query", sleep, timeout="1h") for _ in range(3)]
        count = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        work = {"database": "shop", "statements": [{"sql": count}]}
        wait_for("the queries run", lambda: [{"count": 3}]
                 == output_of(daemon, "postgres.sql", work)["results"][0]["rows"])

        quick = begin(daemon, "postgres.query", {"database": "shop", "sql": "SELECT 1"})
        wait_for("why names the wait", lambda: 'a connection to the database "shop"'
                 in daemon.stepctl("job", "why", quick).stdout)
        for job in slow:
            daemon.stepctl("job", "cancel", job)
        require(wait_for_state(daemon, quick, "succeeded")["steps"][0]["attempts"] == 1, quick)


@case("a role's only connection serves each timeout, and queries can share the two places",
      ("postgres",))
def few_connections(daemon):
    with running(daemon, Postgres, "postgres") as server:
        server.execute("CREATE ROLE one LOGIN CONNECTION LIMIT 1")
        Shop(daemon, "postgres", f'url = "postgresql://one@/shop?host={server.folder}"\n'
             "[plugin.postgres]\nqueries_max = 0")
        for timeout in "1m", "2m":
            job = begin(daemon, "postgres.query", {"database": "shop", "sql": "SELECT 1"},
                        timeout=timeout)
            require(wait_for_state(daemon, job, "succeeded")["steps"][0]["attempts"] == 1, job)


@case("a read-only user queries PostgreSQL with lists and can be cancelled", ("postgres",))
def read_only_user(daemon):
    def rows(sql, *params):
        args = {"database": "reports", "sql": sql, "params": params}
        return output_of(daemon, "postgres.query", args)["rows"]

    with running(daemon, Postgres, "postgres") as server:
        server.execute("CREATE ROLE reader LOGIN")
        start_with(daemon, '[database.reports]\ndriver = "postgres"\nsql_steps = true\n'
                   f'read_only = true\nurl = "postgresql://reader@/shop?host={server.folder}"')
        require_in("read-only", daemon.stepctl("doctor").stdout)
        daemon.stepctl("database", "test", "reports")
        require_refused(daemon, "postgres.sql", {"database": "reports", "statements": []},
                        "read_only", "postgres.query")

        for kind, value in (("text[]", ['a,"b"\\', "NULL", None, "", " {ü} "]), ("jsonb", [1, "a"]),
                            ("bigint[]", [[2**63 - 1], [0]]), ("jsonb[]", ["a", [1], {"b": True}])):
            row, = rows(f"SELECT to_json($1::{kind}) AS x", value)
            require(json.loads(row["x"]) == value, row)
        require(rows("SELECT $1::text AS x", [1]) == [{"x": "[1]"}], "a list is no JSON text")

        sleepers = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        job = begin(daemon, "postgres.query",
                    {"database": "reports", "sql": "SELECT pg_sleep(3600)"}, timeout="1h")
        wait_for("the query runs", lambda: rows(sleepers))
        daemon.stepctl("job", "cancel", job)
        wait_for_state(daemon, job, "cancelled")
        wait_for("the server has ended the query", lambda: not rows(sleepers))


@case("SQLite steps enforce foreign keys, pass values exactly and survive a busy file", ("sqlite",))
def sqlite_steps(daemon):
    shop = Shop(daemon, "sqlite", 'file = "shop.db"')
    with contextlib.closing(sqlite3.connect(daemon.place / "shop.db")) as database:
        database.executescript(shop.tables + DEFERRED)
        check_tidy(shop, database.executescript)
        check_lock(shop, database.execute)
    check_common_refusals(shop)
    check_zero_byte_is_kept(shop)

    shop.fails(["COMMIT", "FOREIGN KEY"], INSERT_BOB, "INSERT INTO pets VALUES (9)")
    shop.fails("defer_foreign_keys", "pragma foreign_keys=off")
    shop.gives([0], "PRAGMA foreign_keys = ON", INSERT_BOB, "INSERT INTO pets VALUES (2)",
               "DELETE FROM people WHERE id = 2", "SELECT count(*) AS n FROM pets")

    for number in ("19.990", "0.10000000000000001", "-1e-7", "0.0", "0.30000000000000004"):
        shop.gives([float(number)], ("SELECT ? AS x", f"[{number}]"))
    for number in ("1.234567890123456789", "90071992547409.93", "18446744073709551615"):
        shop.fails([number, "as a string"], ("INSERT INTO books VALUES (?)", f"[{number}]"))


def check_postgres_settings(shop, server):
    server.execute("""
        CREATE SCHEMA acme; CREATE TABLE acme.notes (said text); CREATE TABLE acme.seen (who text);
        CREATE ROLE clerk; GRANT USAGE ON SCHEMA acme TO clerk;
        GRANT INSERT ON acme.notes, acme.seen TO clerk;
        CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql
          AS 'BEGIN INSERT INTO seen VALUES (current_user); RETURN NULL; END';
        CREATE CONSTRAINT TRIGGER see AFTER INSERT ON acme.notes INITIALLY DEFERRED
          FOR EACH ROW EXECUTE FUNCTION see();""")
    for switch in ("SET LOCAL ROLE clerk", "SET SESSION AUTHORIZATION clerk"):
        shop.gives([], switch, "SET LOCAL search_path TO acme", "INSERT INTO notes VALUES ('x')")
    shop.gives(["clerk", "stepd"] * 2, "SELECT who, current_user FROM acme.seen")


def check_serializable(server):
    """Three overlapping transactions write their rows as the manual says, and all commit."""
    with server.session() as one, server.session() as two, server.session() as three:
        for number, run in enumerate((one, two, three)):
            run("BEGIN ISOLATION LEVEL SERIALIZABLE")
            run(f"INSERT INTO stepd_once SELECT '0{number}', '', 'done', NULL, 'job', 0, 0 "
                "FROM stepd_once AS b WHERE b.execute_key = 'database' AND b.part = 'shop'")
        for run in (three, two, one):
            run("COMMIT")


@case("PostgreSQL steps pass values exactly and survive failover, restart and overload",
      ("postgres",))
def postgres_steps(daemon):
    with running(daemon, Postgres, "old") as old, running(daemon, Postgres, "new") as new:
        shop = Shop(daemon, "postgres", f'url = "postgresql://stepd@/shop?host={old.folder},'
                    f'{new.folder}&target_session_attrs=read-write"')
        for server in (old, new):
            server.execute(shop.tables + DEFERRED)
        check_serializable(old)
        require_in("PostgreSQL", daemon.stepctl("doctor").stdout)
        check_common_refusals(shop)
        check_copy(shop)
        check_decimals(shop)
        check_tidy(shop, old.execute)
        check_postgres_settings(shop, old)
        check_postgres_formats(shop, old)
        check_postgres_offsets(shop)
        check_postgres_nested_offsets(shop, old)

        shop.fails(["$1", "zero byte"], ("DELETE FROM people WHERE name = $1", r'["ada\u0000m"]'))
        shop.fails("23503", INSERT_BOB, "INSERT INTO pets VALUES (9)")
        shop.fails("2D000", INSERT_BOB, "DO 'BEGIN COMMIT; END'")
        shop.fails("08P01", "SELECT $1::text AS x")
        for sql in ("/* a /* b */ c */ COMMIT AND CHAIN", "PREPARE TRANSACTION 'x'"):
            shop.fails("/statements/1", INSERT_BOB, sql, code="ends_transaction")
        shop.fails("53300", "DO 'BEGIN RAISE too_many_connections; END'",
                   code="database_failed", attempts=2)
        shop.fails("", INSERT_BOB, "SELECT pg_terminate_backend(pg_backend_pid())",
                   code="connection_lost", attempts=2)
        shop.gives([1, "ada"], "SELECT * FROM people")

        def switch_over():
            old.execute("ALTER SYSTEM SET default_transaction_read_only = on;"
                        "SELECT pg_reload_conf();")
            wait_for("the old primary is read-only",
                     lambda: "read_only\" changed" in old.log.read_text(encoding="utf-8"))

        check_failover(shop, switch_over)
        check_restart_and_overload(shop, new)


MARIADB = """
CREATE USER app@localhost IDENTIFIED BY 'secret';
GRANT ALL ON shop.* TO app@localhost;
CREATE DATABASE other;
GRANT ALL ON other.* TO app@localhost;
CREATE ROLE clerk;
GRANT clerk TO app@localhost;
CREATE TABLE shirts (size ENUM('S', 'M'), stock integer, price float);
CREATE TABLE loose (id integer) ENGINE=MyISAM;
CREATE TABLE accounts (id integer PRIMARY KEY, cents integer CHECK (cents <= 120));
INSERT INTO accounts VALUES (1, 100), (2, 100);
CREATE PROCEDURE transfer(amount integer) BEGIN SELECT cents FROM accounts WHERE id = 1; \
  UPDATE accounts SET cents = cents - amount WHERE id = 1; SELECT 'debited' AS state, 7 AS n; \
  UPDATE accounts SET cents = cents + amount WHERE id = 2; END;
CREATE PROCEDURE restart(state integer) BEGIN START TRANSACTION; \
  IF state = 1 THEN SIGNAL SQLSTATE '45000'; END IF; \
  IF state = 2 THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205; END IF; END;
"""


def check_mariadb_transactions(shop, check_violated="4025"):
    shop.fails(check_violated, ("CALL transfer(?)", "[50]"))
    shop.gives([100, 100], "SELECT cents FROM accounts ORDER BY id")
    shop.gives([100, "debited", 7], ("CALL transfer(?)", "[10]"))
    shop.gives([90, 110], "SELECT cents FROM accounts ORDER BY id")

    shop.fails("1242", "SELECT (SELECT id FROM accounts WHERE id <= a.id) FROM accounts a")
    shop.fails("may be committed", "CALL restart(0)", code="transaction_ended")
    shop.fails("may remain", "CALL restart(1)", code="not_rolled_back")
    shop.fails("may be committed", "CALL restart(2)", code="transaction_ended", attempts=2)
    shop.fails("may be committed", "/*! COMMIT */", code="transaction_ended")
    partly = shop.submit("CALL restart(1)", undo=[{"sql": "DELETE FROM people"}])
    wait_for_state(shop.daemon, partly, "parked")
    require(shop.errors(partly)[-1]["code"] == "partly_committed", shop.errors(partly))
    shop.fails("may remain", "INSERT INTO loose VALUES (1)", "SELEKT", code="not_rolled_back")

    for sql in ("ANALYZE TABLE people", "# why\ncheck table people", "OPTIMIZE TABLE people",
                "REPAIR TABLE people", "FLUSH TABLES", "SET PASSWORD = PASSWORD('x')"):
        shop.fails("/statements/1", INSERT_BOB, sql, code="ends_transaction")
    shop.gives([1, "ada"], "SELECT * FROM people")


@case("MariaDB steps pass values exactly and survive failover, restart and overload", ("mariadb",))
def mariadb_steps(daemon):
    primary = daemon.place / "primary"
    (daemon.place / "password").write_text("secret\r\n", encoding="utf-8-sig")
    with running(daemon, Mariadb, "old") as old, running(daemon, Mariadb, "new") as new:
        primary.symlink_to(old.folder)
        shop = Shop(daemon, "mariadb", 'password_file = "password"\n'
                    f'url = "mysql://app@localhost/shop?socket={primary}/socket"')
        for server in (old, new):
            server.execute(shop.tables + MARIADB)
        check_common_refusals(shop)
        check_zero_byte_is_kept(shop)
        check_decimals(shop)
        check_tidy(shop, old.execute)
        check_mariadb_transactions(shop)
        check_mariadb_times(shop, reads_offsets=False)
        check_permanent_errors(shop, is_mysql=False)
        shop.gives([1, "ada"], "ANALYZE SELECT * FROM people", "SELECT * FROM people")

        shop.fails("1265", ("INSERT INTO shirts (size) VALUES (?)", '["XL"]'))
        shop.fails("1265", ("INSERT INTO shirts (stock) VALUES (?)", '["12x"]'))
        shop.fails("1226", "SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1226",
                   code="database_failed", attempts=2)
        shop.fails("as a string", ("SELECT ? AS x", "[1.234567890123456789e3]"))
        shop.gives([514.14], ("INSERT INTO shirts (price) VALUES (?)", "[514.14]"),
                   "SELECT price FROM shirts")

        shop.gives([], "SET NAMES latin1")
        shop.gives([6], ("SELECT char_length(?) AS n", '["Müller"]'))
        shop.gives(["other", "clerk"], "USE other", "SET ROLE clerk",
                   "SELECT database() AS name, current_role() AS role")
        shop.fails("/statements/2", "USE other", "SET ROLE clerk", "SELEKT")
        shop.gives(["shop", None], "SELECT database() AS name, current_role() AS role")

        def switch_over():
            old.execute("SET GLOBAL read_only = ON")
            primary.unlink()
            primary.symlink_to(new.folder)

        check_failover(shop, switch_over)
        check_restart_and_overload(shop, new)


def check_mysql_logins(daemon, server):
    """Each login is a full one, which needs TLS or the server's RSA key."""
    for name, words in (("shop", "ready: MySQL 8."), ("sha256", "it is shop"),
                        ("tls", "it is shop"), ("no_tls", "Access denied")):
        server.sql("FLUSH PRIVILEGES")
        tested = daemon.stepctl("database", "test", name, check=False)
        require_in(words, tested.stdout + tested.stderr)


@case("MySQL 8 accepts each login and its steps pass values exactly", ("mariadb",))
def mysql_steps(daemon):
    server = database_servers.Mysql(daemon.build)
    certificate = server.use_tls(daemon.place)
    with server:
        server.sql("CREATE USER old@localhost IDENTIFIED WITH sha256_password BY 'secret';"
                   "CREATE USER safe@localhost IDENTIFIED BY 'secret' REQUIRE SSL;"
                   "GRANT ALL ON shop.* TO old@localhost, safe@localhost")
        others = {"sha256": server.new_database("shop", "old:secret"),
                  "no_tls": server.new_database("shop", "safe:secret"),
                  "tls": server.new_database("shop", "safe:secret") + f"?ssl_ca={certificate}"}
        shop = Shop(daemon, "mariadb", f'url = "{server.new_database("shop", "app:secret")}"\n'
                    + "".join(f'[database.{name}]\ndriver = "mariadb"\nurl = "{url}"\n'
                              for name, url in others.items()))
        server.sql("DELIMITER //\n" + (shop.tables + MARIADB).replace(";\n", "//\n"), "shop")
        check_mysql_logins(daemon, server)
        check_common_refusals(shop)
        check_zero_byte_is_kept(shop)
        check_decimals(shop)
        check_tidy(shop, lambda sql: server.sql(sql, "shop"))
        check_mariadb_transactions(shop, check_violated="3819")
        server.sql("CREATE TABLE utc_sale (at datetime)", "shop")
        check_mariadb_times(shop, reads_offsets=True)
        check_permanent_errors(shop, is_mysql=True)

        shop.fails("1265", ("INSERT INTO shirts (size) VALUES (?)", '["XL"]'))
        shop.fails("3636", "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c) "
                   "SELECT count(*) FROM c")
        shop.fails("3530", "SET ROLE nobody")
        shop.gives([30_000], "SELECT @@max_execution_time")
        shop.gives([], "SET NAMES latin1")
        shop.gives([6], ("SELECT char_length(?) AS n", '["Müller"]'))
        shop.gives(["`clerk`@`%`"], "SET ROLE clerk", "SELECT current_role()")
        shop.gives(["NONE"], "SELECT current_role()")

        server.sql("SET GLOBAL super_read_only = ON")
        with shop.recovers_from("read_only"):
            server.sql("SET GLOBAL read_only = OFF")


if __name__ == "__main__":
    sys.exit(main())
