"""What every SQL driver must write when a query goes into a file, and load from one."""

import csv
import json
import sys
from pathlib import Path
from typing import Any

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/manual"))
from case import require, submit, wait_for_state  # noqa: E402
from connector import output_of, require_refused  # noqa: E402
from examples import blocks_of  # noqa: E402

TEXTS = ['a,"b"\r\nü', "", "=1+1", "+49 30", "-1+1", "@SUM(A1)", "\t=1", "x;=1", "-12.50", "a=b"]
GUARDED = {"=1+1", "+49 30", "-1+1", "@SUM(A1)", "\t=1"}
DAYS = [{"day": "2024-02-01"}, {"day": "2024-02-13"}]
KINDS = ("t text, n bigint, d decimal(12, 3), f double precision, b boolean, day date, "
         "at timestamp(6) NULL")
MANY = ("WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 100) "
        "SELECT a.i FROM c a, c b")


def check_query_into_file(shop: Any) -> None:
    kind = f"{shop.driver}.query"

    def written(sql: str, file: str, rows: int, **more: Any) -> str:
        output = output_of(shop.daemon, kind,
                           {"database": "shop", "sql": sql, "file": file, **more})
        content: bytes = (shop.files / "default" / file).read_bytes()
        require(output == {"file": {"path": file, "bytes": len(content), "rows": rows}}, output)
        return content.decode()

    marks = [f"${at + 1}" if shop.driver == "postgres" else "?" for at in range(len(TEXTS))]
    names = [f"c{at}" for at in range(len(TEXTS))] + ["n", "absent"]
    sql = "SELECT " + ", ".join(
        f"{value} AS {name}" for value, name in zip([*marks, "-7", "NULL"], names))
    for more, guarded in ({}, GUARDED), ({"format": "raw_csv"}, set()):
        text = written(sql, "out/a.csv", 1, params=TEXTS, **more)
        cells = ["'" * (each in guarded) + each for each in TEXTS] + ["-7", ""]
        require(list(csv.reader(text.splitlines(keepends=True))) == [names, cells], text)
        require(text.endswith(",-7,\r\n") and ',"",' in text, text)
    marked = written("SELECT 'ü' AS u", "excel.csv", 1, byte_order_mark=True)
    require(marked == "\ufeffu\r\nü\r\n", marked)
    require_refused(shop.daemon, kind, {"database": "shop", "sql": "SELECT 1", "file": "a.jsonl",
                                        "byte_order_mark": True}, "bad_field", "only to a CSV")
    line = written(sql, "a.jsonl", 1, params=TEXTS)
    require(json.loads(line) == dict(zip(names, [*TEXTS, -7, None])), line)
    require(written("SELECT id FROM people WHERE id = 9", "a.csv", 0) == "id\r\n", "no header")
    require(written(MANY, "a.csv", 10_000).count("\r\n") == 10_001, "rows are missing")

    require_refused(shop.daemon, kind, {"database": "shop", "sql": "SELECT no", "file": "a.csv"},
                    "statement_refused")
    require((shop.files / "default/a.csv").stat().st_size > 10_000, "the earlier file is lost")


def saved(shop: Any, name: str, content: str, encoding: str = "utf-8") -> str:
    (shop.files / "default" / name).write_bytes(content.encode(encoding))
    return name


def run_sql(shop: Any, *statements: dict[str, Any]) -> list[dict[str, Any]]:
    args = {"database": "shop", "statements": statements}
    return list(output_of(shop.daemon, f"{shop.driver}.sql", args)["results"])


def require_load_refused(shop: Any, statement: dict[str, Any], code: str, *says: str) -> None:
    """The step also deletes the table's rows first, and that must be rolled back."""
    args = {"database": "shop", "statements": [{"sql": "DELETE FROM goods"}, statement]}
    require_refused(shop.daemon, f"{shop.driver}.sql", args, code, "/statements/1", *says)


def check_load(shop: Any) -> None:
    def loaded(name: str, content: str, encoding: str = "utf-8", **more: Any) -> list[list[Any]]:
        load = {"table": "goods", "file": saved(shop, name, content, encoding), **more}
        _, done, read = run_sql(shop, {"sql": "DELETE FROM goods"}, load,
                                {"sql": "SELECT * FROM goods ORDER BY id"})
        require(done["changed"] == len(read["rows"]), done)
        return [[row["id"], row["name"], row["price"] and float(row["price"]), row["sold"]]
                for row in read["rows"]]

    text = 'é\t"\\N\r\n\\.'
    goods = [[1, text, 1234.5, True], [2, "", None, False], [3, None, None, None]]
    sheet = ('Goods\r\n\r\nID;Name;Price;Sold\r\n'
             '1;"é\t""\\N\r\n\\.";1.234,50;yes\r\n2;"";;no\r\n3;;;\r\n')
    found = loaded("a.csv", sheet, "utf-16")
    require(found == goods, found)
    objects = [{"id": 1, "name": text, "price": 1234.5, "sold": True},
               {"sold": False, "id": 2, "name": "", "price": None}, {"id": 3}]
    lines = "\n".join(json.dumps(one) for one in objects)
    for name, content in ("a.json", json.dumps(objects)), ("a.jsonl", lines):
        require(loaded(name, content) == goods, name)
    require(loaded("a.json", "[]") == [], "an empty list loads rows")
    found = loaded("a.csv", "no,unused\n7,x\n", columns={"id": "no"})
    require(found == [[7, None, None, None]], found)

    found = loaded("a.json", '[{"no": 7}]', columns={"id": "no", "name": "optional"})
    require(found == [[7, None, None, None]], found)
    found = loaded("a.csv", "a;b\n7;1,50\n", columns={"id": "a", "name": "b", "price": "b"})
    require(found == [[7, "1,50", 1.5, None]], found)
    for doubtful in "id;price\n1;1.200", "id,name\n1.200,a":
        require_load_refused(shop, {"table": "goods", "file": saved(shop, "b.csv", doubtful)},
                             "bad_file", "line 2", "decimal_mark")
    require_load_refused(shop, {"table": "goods", "file": saved(shop, "b.csv", "id,price\n1,n/a")},
                         "bad_file" if shop.driver == "sqlite" else "statement_refused", "line 2")
    loaded("a.csv", "id\n7\n")

    many = "id,name\n" + "".join(f'{number},"two\nlines"\n' for number in range(5000))
    for tail, code, says in (("17,again\n", "statement_refused", "line 10002:"),
                             ("5000,a,b\n", "bad_file", "line 10002: the row has 3 cells")):
        require_load_refused(shop, {"table": "goods", "file": saved(shop, "b.csv", many + tail)},
                             code, "b.csv", says)
    odd = saved(shop, "b.csv", 'id,"x`""); DROP TABLE goods; --"\n1,2\n')
    for statement, code, says in (
            ({"table": "goods", "file": odd}, "statement_refused", "DROP TABLE goods"),
            ({"table": "absent", "file": odd}, "statement_refused", "absent"),
            ({"table": "goods", "file": odd, "columns": {"id": "no"}}, "bad_file", '"no"'),
            ({"table": "goods", "file": "absent.csv"}, "file_not_found", "absent.csv"),
            ({"table": "goods", "file": "../../stepd.toml"}, "bad_path", "tenant's folder"),
            ({"table": "goods"}, "bad_field", "add file"),
            ({"sql": "SELECT 1", "file": odd}, "bad_field", "give table"),
            ({"sql": "SELECT 1", "table": "goods"}, "bad_field", "either sql")):
        require_load_refused(shop, statement, code, says)
    for statement in {}, {"sql": None}, {"params": [1]}, {"file": odd}:
        args = {"database": "shop", "statements": [statement]}
        job = {"steps": [{"id": "it", "step": f"{shop.driver}.sql", "args": args}]}
        status, text = shop.daemon.ask("POST", "/v1/jobs", json.dumps(job))
        require(status == 422 and "/statements/0/sql" in text, (status, text))
    shop.gives([7], "SELECT id FROM goods")

    load = {"table": "goods", "file": saved(shop, "b.csv", many)}
    require(run_sql(shop, {"sql": "DELETE FROM goods"}, load)[1]["changed"] == 5000, "too few")


def check_dates(shop: Any) -> None:
    def load(content: str, **more: Any) -> list[dict[str, Any]]:
        return [{"sql": "CREATE TEMPORARY TABLE days (day date)"},
                {"table": "days", "file": saved(shop, "d.csv", "day\n" + content), **more},
                {"sql": "SELECT day FROM days ORDER BY day"}, {"sql": f"{drop} days"}]

    drop = "DROP TEMPORARY TABLE" if shop.driver == "mariadb" else "DROP TABLE"
    for content in "01.02.2024\n13.02.2024", "01/02/2024\n13/02/2024", "2/1/2024\n2/13/2024":
        require(run_sql(shop, *load(content))[2]["rows"] == DAYS, content)
    require_refused(shop.daemon, f"{shop.driver}.sql",
                    {"database": "shop", "statements": load("01/02/2024")},
                    "bad_file", "line 2", "date_order")
    stated = run_sql(shop, *load("01/02/2024", date_order="day_first"))
    require(stated[2]["rows"] == DAYS[:1], stated)
    if shop.driver == "sqlite":
        require(run_sql(shop, *load("1706745600"))[2]["rows"] == [{"day": 1706745600}], "a time")
        require_refused(shop.daemon, "sqlite.sql",
                        {"database": "shop", "statements": load("45352")}, "bad_file", "not a date")
    if shop.driver == "postgres":
        styled = run_sql(shop, {"sql": "SET LOCAL DateStyle = DMY"}, *load("01/02/2024"))
        require(styled[3]["rows"] == DAYS[:1], styled)


def check_round_trip(shop: Any) -> None:
    """A table is exported and loaded again, with several columns and with one."""
    rows = [[text, -2**63, "1.200", 0.1 + 0.2, True, "2024-02-01", "2024-02-01 09:30:00.123456"]
            for text in [*TEXTS, "'", "'=1", " ", " a ", "a|b", "\\N", "NULL", "1.200",
                         "01.02.2024"]]
    rows += [[None] * 7, [None, 0, "-1.500", -1e300, False, None, None], [None] * 7]
    marks = ", ".join(f"${at + 1}" if shop.driver == "postgres" else "?" for at in range(7))
    drop = "DROP TEMPORARY TABLE" if shop.driver == "mariadb" else "DROP TABLE"
    run_sql(shop, *({"sql": f"INSERT INTO kinds VALUES ({marks})", "params": row} for row in rows))

    for listed in ["*"], ["t"], ["d"]:
        select = f"SELECT {', '.join(listed)} FROM"
        for file in "kinds.csv", "kinds.jsonl":
            output_of(shop.daemon, f"{shop.driver}.query",
                      {"database": "shop", "sql": f"{select} kinds", "file": file})
            results = run_sql(
                shop, {"sql": f"CREATE TEMPORARY TABLE copied ({KINDS})"},
                {"table": "copied", "file": file}, {"sql": f"{select} copied"},
                {"sql": f"{select} kinds"}, {"sql": f"{drop} copied"})
            require(len(results[2]["rows"]) == len(rows), (file, listed, results))
            require(results[2]["rows"] == results[3]["rows"], (file, results))


def check_copy(shop: Any) -> None:
    """Checks what only PostgreSQL does with a file."""
    copy = {"sql": "COPY goods (id, name) FROM STDIN CSV", "file": saved(shop, "c.csv", "-1,a\n")}
    require(run_sql(shop, copy)[0]["changed"] == 1, "COPY has loaded nothing")
    require_load_refused(shop, copy | {"file": saved(shop, "c.csv", "1,a\nx,b\n")},
                         "statement_refused", "line 2")
    require_load_refused(shop, copy | {"sql": "COPY goods TO STDOUT"}, "statement_refused", "STDIN")
    require_load_refused(shop, {"sql": copy["sql"]}, "statement_refused", "needs a file")
    require_load_refused(shop, {"table": "goods", "file": saved(shop, "c.csv", "id\n\n1\nx\n")},
                         "statement_refused", "c.csv, line 4, column id:")

    run_sql(shop, {"sql": "CREATE VIEW named AS SELECT id, name FROM goods"},
            {"table": "public.named", "file": saved(shop, "c.csv", "id,name\n-2,b\n-3,c\n")})
    shop.gives(["c", "b", "a"], "SELECT name FROM goods WHERE id < 0 ORDER BY id")

    saved(shop, "prices.csv", "Item no.;Name;Price\n-1;a;1,50\n-4;d;1.000\n")
    example, = (block for block in blocks_of(TREE / "docs/reference/steps/databases.md")
                if '"name": "prices"' in block.text)
    wait_for_state(shop.daemon, submit(shop.daemon, json.loads(example.text)), "succeeded")
    shop.gives(["1000.00", "1.50"], "SELECT price FROM goods WHERE price > 0 ORDER BY id")
