"""Checks of times, floats and error classes that sql_steps_test.py runs on each of its servers."""

import json
import re
from typing import Any

from case import require, wait_for, wait_for_state

AT = "2026-07-01T02:30:00+02:00"
AT_SECONDS = 1782865800


def check_postgres_formats(shop, server):
    """The server's defaults do not change a result, but still decide how input is read."""
    server.execute("ALTER ROLE stepd SET datestyle = 'SQL, DMY';"
                   "ALTER ROLE stepd SET extra_float_digits = -3;"
                   "ALTER ROLE stepd SET timezone = 'Asia/Kolkata';"
                   "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity"
                   " WHERE application_name = 'stepd'")
    shop.gives(["2026-07-01 06:00:00+05:30", "2026-02-01", 0.1 + 0.2], (
        "SELECT $1::timestamptz AS at, '01/02/2026'::date AS day, 0.1::float8 + 0.2 AS sum",
        f'["{AT}"]'))
    shop.fails("55P02", "SET shared_buffers = 1000")
    shop.fails("55P04", "CREATE TYPE mood AS ENUM ('a')", "ALTER TYPE mood ADD VALUE 'b'",
               "SELECT 'b'::mood")


def check_postgres_offsets(shop: Any) -> None:
    """Only a parameter that would lose its offset is refused."""
    at = f'["{AT}"]'
    job = shop.submit(
        ("SELECT $1::timestamptz AS a, $2::timestamp AS b", f'["{AT}", "2026-07-01T00:30:00Z"]'),
        ("SELECT $1::text::timestamp AS at", at),
        ("SELECT set_config('search_path', '', true), $1::text FROM sale", at))
    results = wait_for_state(shop.daemon, job, "succeeded")["steps"][0]["output"]["results"]
    require(results[1]["rows"] == [{"at": "2026-07-01 02:30:00"}], results)
    shop.fails(["ignores the offset", "::timestamptz"], ("INSERT INTO sale VALUES ($1)", at))
    shop.fails("::timetz", ("SELECT $1::time", '["02:30+02"]'))
    shop.fails("42P01", ("INSERT INTO missing VALUES ($1)", at))
    shop.fails("08P01", ("SELECT $1::text, $2::timestamp", at))


def check_postgres_nested_offsets(shop: Any, server: Any) -> None:
    """A type that contains a timestamp gets the warning, and its twin with a zone gets none."""
    span = f"[{AT},)"
    values = {"timestamp#[]": f"{{2026-01-01T00:00Z,{AT}}}", "ts#range": span,
              "ts#range[]": f'{{"{span}"}}', "ts#multirange": f"{{{span}}}",
              "ts#multirange[]": f'{{"{{{span}}}"}}', "moment#": "2026-7-1 2:30 -0:30",
              "time#[]": "{02:30+02}",
              "stay#_range": span, "stay#_multirange": f"{{{span}}}",
              "visit#[]": f'{{"(1,{{{AT}}})"}}'}
    statements = [("SELECT $1::moment[]", '["{2026-07-01T00:30:00+00:00}"]')]
    for zone in ("tz", ""):
        server.execute("CREATE DOMAIN moment# AS timestamp#;"
                       "CREATE TYPE stay#_range AS RANGE (subtype = moment#);"
                       "CREATE TYPE visit# AS (id int, times moment#[])".replace("#", zone))
        statements += [(f"SELECT $1::{name.replace('#', zone)}", json.dumps([value]))
                       for name, value in values.items()]
    warned = list(range(1 + len(values), len(statements)))
    server.execute("CREATE ROLE restricted; REVOKE SELECT ON pg_range FROM PUBLIC")
    statements += [("SET LOCAL ROLE restricted", "[]"), ("SELECT $1::moment", f'["{AT}"]')]
    warned.append(len(statements) - 1)

    job = shop.submit(*statements)
    wait_for_state(shop.daemon, job, "succeeded")

    def logged() -> list[int]:
        log = shop.daemon.stepctl("job", "logs", job).stdout
        return [int(at) for at in re.findall(r"ignores the offset.*/statements/(\d+)", log)]

    wait_for("the last warning is logged", lambda: warned[-1] in logged())
    require(logged() == warned, logged())


def check_mariadb_times(shop, reads_offsets):
    """A time with an offset means that instant, or is refused."""
    zone = "SET time_zone = '+05:30'"
    shop.gives([], f"INSERT INTO sale VALUES (from_unixtime({AT_SECONDS}))")
    compare = "SELECT count(*) AS n FROM sale WHERE at = "
    until = "SELECT count(*) AS n FROM sale WHERE at <= ?"
    for statement in ((compare + "?", f'["{AT}"]'), f"{compare}'{AT}'", (until, f'["{AT}"]')):
        if reads_offsets:
            shop.gives([1], zone, statement)
        else:
            shop.fails([AT, "CONVERT_TZ"], zone, statement)
    if reads_offsets:
        check_compared_z(shop, zone)
    else:
        in_utc = "2026-07-01T00:30:00.000Z"
        utc = (compare + "?", f'["{in_utc}"]')
        shop.fails(in_utc, zone, utc)
        shop.gives([1], "SET time_zone = '+00:00'", utc)
        shop.gives([1], "SET time_zone = '-03:30'",
                   (compare + "?", '["2026-06-30T21:00:00-03:30"]'))
        shop.fails(AT, zone, ("INSERT IGNORE INTO sale VALUES (?)", f'["{AT}"]'))
    # Another warning refuses nothing.
    shop.gives([AT, 12], zone, ("SELECT ? AS said, CAST('12x' AS SIGNED) AS n", f'["{AT}"]'))


def check_compared_z(shop, zone):
    """MySQL gives no warning of its own when it compares such a parameter as a local time."""
    def warnings():
        return [line for line in shop.daemon.log.read_text().splitlines()
                if "ignores the Z" in line]

    time = '"2026-07-01T00:30:00.000Z"'
    count = "SELECT count(*) AS n FROM sale WHERE "
    shop.gives([1], "SET time_zone = '+00:00'", (count + "at <= ?", f"[{time}]"))
    shop.gives([1], zone, (count + "'?' <> ? /* ? */ AND at = ?", f"[{time}, {time}]"))
    shop.fails("CONVERT_TZ", zone, (count + "at BETWEEN ? AND ?", f"[{time}, {time}]"))
    shop.gives([1], zone, ("SELECT count(*) AS row_count FROM sale WHERE at = ?", f"[{time}]"))
    shop.gives([1], zone, (count + "at = ?", '["2026-07-01T00:30Z"]'))
    shop.gives([1], zone, "INSERT INTO utc_sale VALUES ('2026-07-01 00:30')",
               ("SELECT count(*) AS n FROM sale, utc_sale WHERE utc_sale.at = ? AND sale.at = ?",
                f"[{time}, {time}]"))
    shop.gives([1], zone, ("DELETE FROM sale WHERE at = ?", f"[{time}]"), "SELECT ROW_COUNT() AS n")
    wait_for("the comparison with a DATETIME is logged", warnings)
    require(len(warnings()) == 1 and "/statements/2" in warnings()[0], warnings())


def check_permanent_errors(shop, is_mysql):
    """These have the SQLSTATE HY000, as most temporary errors do."""
    for in_mysql, in_mariadb, sql in (
            (1096, 1096, "SELECT *"),
            (1221, 1221, "SELECT ALL DISTINCT 1"),
            (1273, 1273, "SELECT 'a' COLLATE nonsense"),
            (1298, 1298, "SET time_zone = 'Nowhere'"),
            (3065, None, "SELECT DISTINCT name FROM people ORDER BY id + rand()"),
            (3579, 4009, "SELECT sum(id) OVER w FROM people"),
            (3593, 4015, "SELECT id FROM people WHERE row_number() OVER () = 1"),
            (3691, 1139, "SELECT 'a' REGEXP '('"),
            (None, 4078, "SELECT ROW(1, 2) + 1")):
        if number := in_mysql if is_mysql else in_mariadb:
            shop.fails(f"({number})", sql)
