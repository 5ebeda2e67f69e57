#!/usr/bin/env python3
"""The plugin `file_rows`: pages of CSV and JSON files as people save them, and written rows."""

import contextlib
import csv
import io
import json
import random
import sqlite3
import sys
from pathlib import Path
from typing import Any

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/manual"))
from case import case, main, require, require_in, wait_for, wait_for_state  # noqa: E402
from connector import begin, finish, output_of, require_refused, start_with  # noqa: E402
from daemon import Daemon  # noqa: E402
from examples import blocks_of  # noqa: E402
from recorder import Recorder  # noqa: E402

TABLE = [["name", "code", "note"], ["Côte d'Ivoire", "007", 'a "b"; c, d'],
         ["Norway", "1,5", "two\nlines"], ["€", "", "x"]]
ROWS = [dict(zip(TABLE[0], row)) for row in TABLE[1:]]


def as_csv(table: list[list[str]], **dialect: Any) -> str:
    text = io.StringIO()
    csv.writer(text, **dialect).writerows(table)
    return text.getvalue()


class Folder:
    """Starts the daemon, and reads the files that a case saves for the default tenant."""

    def __init__(self, daemon: Daemon, config: str = "") -> None:
        self.daemon = daemon
        self.path: Path = daemon.place / "files/default"
        self.path.mkdir(parents=True)
        start_with(daemon, f'files = "files"\n{config}')

    def save(self, content: str | bytes, name: str = "a.csv") -> dict[str, Any]:
        (self.path / name).write_bytes(content.encode() if isinstance(content, str) else content)
        return {"file": name}

    def page(self, args: dict[str, Any], **more: Any) -> dict[str, Any]:
        return dict(output_of(self.daemon, "file_rows.read", args | more))

    def gives(self, rows: list[Any], content: str | bytes, name: str = "a.csv",
              **options: Any) -> None:
        page = self.page(self.save(content, name), **options)
        require(page == {"rows": rows, "next": None, "total": len(rows)}, (content, page))

    def refuses(self, says: list[str], content: str | bytes, name: str = "a.csv",
                **options: Any) -> None:
        require_refused(self.daemon, "file_rows.read", self.save(content, name) | options,
                        "bad_file", name, *says)


@case("J21: each form in which people save CSV gives the rows of the clean file", ("file_rows",))
def _(daemon: Daemon) -> None:
    folder = Folder(daemon)
    clean = as_csv(TABLE)
    semicolons = as_csv(TABLE, delimiter=";")

    for form in (
            clean, clean.rstrip(), semicolons, "sep=;\r\n" + semicolons,
            as_csv(TABLE, delimiter="\t"), as_csv(TABLE, delimiter="|"),
            as_csv(TABLE, quoting=csv.QUOTE_ALL),
            *(clean.replace("\r\n", end) for end in ("\n", "\r", "\r\r\n", ",\r\n", "\n,,\n \n")),
            *(title + clean for title in ("\n\n", "Countries\n\n", "Countries,,\nof 2024,,\n")),
            "Countries, 2024\n\n" + clean, "Countries, 2024\n\n" + semicolons,
            *(clean.encode(name) for name in ("utf-8-sig", "utf-16")),
            ("\ufeffCountries\t\t\r\n" + as_csv(TABLE, delimiter="\t")).encode("utf-16-le")):
        folder.gives(ROWS, form)
    folder.gives([{"a": "1", "b": "x, y"}], 'a, b\n1, "x, y"\n')
    folder.gives([{"": "0", "a": " 1"}], ",a\n0, 1\n")
    folder.gives([{"mail": "a@b"}, {"mail": "c@d"}], "mail\na@b\nc@d\n")
    folder.gives([], "a,b\n")
    folder.gives([{"a": "1", "b": "x", "c": "y"}], "Title\na,b,c\n1,x,y\n")
    folder.gives([{"a": "1", "a_2": "2", "column_3": "3", "b": "4"}], "a,a,,b,\n1,2,3,4,\n")
    job = begin(daemon, "file_rows.read", folder.save("Title\n\na,b\n1,2\n,\n3,4\n"))
    wait_for_state(daemon, job, "succeeded")
    require_in(["a title was skipped", "empty rows were skipped"],
               daemon.stepctl("job", "logs", job).stdout)


@case("J21: an ambiguous or ragged file is refused with its line and the option", ("file_rows",))
def _(daemon: Daemon) -> None:
    folder = Folder(daemon)
    one = [{"a": "1", "b": "2"}]
    number, day = {"types": {"a": "number"}}, {"types": {"a": "date"}}

    for content, given, line, option, rows in (
            ('a,b\n"1\n",2\n3\n', {}, 4, {"ragged": "pad"},
             [{"a": "1\n", "b": "2"}, {"a": "3", "b": ""}]),
            ("a,b\n1,2\n3,4,5\n", {"ragged": "pad"}, 3, {"ragged": "skip"}, one),
            ("a;b,c\n1;2,3\n", {}, 1, {"delimiter": ";"}, [{"a": "1", "b,c": "2,3"}]),
            ("Title\na,b\nx,y\n", {}, 2, {"skip_lines": 1}, [{"a": "x", "b": "y"}]),
            ("a\nb|c|d\ne|f|g\nh|i|j\n", {}, 2, {"delimiter": ","},
             [{"a": "b|c|d"}, {"a": "e|f|g"}, {"a": "h|i|j"}]),
            ("a,\n1,x\n2,y\n", {}, 2, {"skip_lines": 0},
             [{"a": "1", "column_2": "x"}, {"a": "2", "column_2": "y"}]),
            ("a\nLi, An\nNg, Bo\n", {}, 2, {"delimiter": ";"}, [{"a": "Li, An"}, {"a": "Ng, Bo"}]),
            ("x,y,z,w\nv,u\na,b\n1,2\n", {}, 2, {"skip_lines": 2}, one),
            ("a\nŁódź\n".encode("cp1250"), {}, 2, {"encoding": "windows-1250"}, [{"a": "Łódź"}]),
            ("a,b\n1,2\n".encode("utf-16-be"), {}, 1, {"encoding": "utf-16be"}, one),
            ("a\n01/02/2024\n", day, 2, {"date_order": "day_first"}, [{"a": "2024-02-01"}]),
            ("a\n13.02.24\n", day, 2, {"date_order": "day_first"}, [{"a": "2024-02-13"}]),
            ('a\tb\n"1\t2\n', {}, 2, {"quote": ""}, [{"a": '"1', "b": "2"}]),
            ('a,b\n"1"x,2\n', {}, 2, {"quote": ""}, [{"a": '"1"x', "b": "2"}]),
            ("a,b\n1,Москва\n".encode("cp1251"), {}, 2, {"encoding": "windows-1251"},
             [{"a": "1", "b": "Москва"}]),
            ("a;b\n1.234;2\n", number, 2, {"decimal_mark": ","}, [{"a": 1234, "b": "2"}]),
            ("a,b\nNA,2\n", number, 2, {"nulls": ["NA"]}, [{"a": None, "b": "2"}])):
        folder.refuses([f"line {line}:", *option], content, **given)
        folder.gives(rows, content, **given | option)
    folder.refuses(["line 3:", "UTF-8"], "a\né\n".encode() + "é\n".encode("cp1252"))
    for doubtful in ("name;\nann;\nbob;x\ncy;1\ndi;2\n",
                     "Address\nElm Road, Ely, UK\nOak Lane, 1, 2\n"):
        folder.refuses(["the header may be", "skip_lines"], doubtful)
    folder.refuses(["HTML"], "<html><body>Please log in</body></html>")
    folder.refuses(["line 1003:", "decimal mark"], "a,b\n" + "1,x\n" * 1000 + '"1,5",x\n1.200,x\n',
                   **number)
    folder.refuses(["line 3:", "decimal mark"], "a;b\n1,5;x\n1.5;y\n", **number)
    folder.refuses(["line 3:", "day and month"], "a\n13/02/2024\n02/13/2024\n", **day)
    folder.refuses(["line 2:", "not a date"], "a\n30.02.2024\n", **day)
    ragged = folder.save("a,b\n1,2\n3\n") | {"ragged": "skip"}
    for _ in range(2):  # The second job finds the file's index.
        job = begin(daemon, "file_rows.read", ragged)
        wait_for_state(daemon, job, "succeeded")
        require_in("ragged rows were skipped", daemon.stepctl("job", "logs", job).stdout)
    folder.refuses(["line 1002:", "no name"], "a,,b\n" + "1,,3\n" * 1000 + "1,2,3\n")
    folder.refuses(["line 2:", "4 MiB"], 'a,b\n1,"' + "x" * 5_000_000)
    folder.refuses(["header"], "")
    folder.refuses(["save it as CSV"], b"PK\x03\x04", "a.xlsx")
    folder.refuses(["line 20002:"], "a,b\n" + "1,2\n" * 20_000 + "3\n", rows=1)


@case("J21: the cells of a column show how its numbers or dates are spelled", ("file_rows",))
def _(daemon: Daemon) -> None:
    folder = Folder(daemon)

    for kind, cells, values in (
            ("number", ["1.200", "-0,50", "1 000"], [1200, -0.5, 1000]),
            ("number", ["1.200", "1,234.5"], [1.2, 1234.5]),
            ("date", ["01/02/2024", "13/02/2024 9:30"], ["2024-02-01", "2024-02-13 9:30"]),
            ("date", ["01/02/2024", "02/13/2024"], ["2024-01-02", "2024-02-13"]),
            ("date", ["02.01.2024", "02.13.2024"], ["2024-02-01", "2024-02-13"]),
            ("date", ["01.02.2024", "2024/2/1", "1 Feb 2024", "February 1, 2024", "2024-02-01"],
             ["2024-02-01"] * 5)):
        content = "a;b\n" + "".join(f"{cell};x\n" for cell in cells)
        folder.gives([{"a": value, "b": "x"} for value in values], content, types={"a": kind})
    for first, value in ('"1,5"', 1200), ("1", 1.2):
        file = folder.save(f"a,b\n{first},x\n" + "1.200,x\n" * 3000) | {"types": {"a": "number"}}
        page = folder.page(file | {"from": 2900}, rows=1)
        require(page["rows"] == [{"a": value, "b": "x"}], page)


@case("J21: written rows are read back as they were, and no cell is a formula", ("file_rows",))
def _(daemon: Daemon) -> None:
    folder = Folder(daemon)
    texts = ["=1+1", "'=1", "''-x", "'", "'a", "+49", "-1.5", "@a", "\tb", " ", "a|b", 'é,"\r\n']
    rows = [{"=a": text} for text in texts] + [{"=a": None}, {}]

    def written(name: str, rows: list[Any], **more: Any) -> str:
        output = output_of(daemon, "file_rows.write", {"file": name, "rows": rows, **more})
        content = (folder.path / name).read_bytes()
        require(output == {"file": {"path": name, "bytes": len(content), "rows": len(rows)}},
                output)
        return content.decode()

    cells = [row[0] for row in csv.reader(io.StringIO(written("a.csv", rows), newline=""))]
    require([cell for cell in cells if cell[0] in "=+-@\t"] == ["-1.5"], cells)
    read = folder.page({"file": "a.csv"})["rows"]
    require(read == [{"=a": text} for text in [*texts, "", ""]], read)
    written("a.jsonl", rows)
    require(folder.page({"file": "a.jsonl"})["rows"] == rows, "JSON lines differ")
    mixed = [{"b": True, "unused": 1}, [2**63 - 1, {"c": [1]}]]
    require(written("a.csv", mixed, columns=["a", "b"]) ==
            f'a,b\r\n,true\r\n{2**63 - 1},"{{""c"":[1]}}"\r\n', "lists or fields differ")
    written("a.csv", [])
    require(folder.page({"file": "a.csv"})["total"] == 0, "a file without rows cannot be read")
    require(written("a.csv", [], columns=["a"]) == "a\r\n", "no header")
    for more, says in (({"rows": [[1]]}, "/rows/0"),
                       ({"rows": [[1]], "columns": ["a", "b"]}, "/rows/0"),
                       ({"rows": [], "columns": ["a", "a"]}, "twice"),
                       ({"rows": [], "file": "a.xlsx"}, "format")):
        require_refused(daemon, "file_rows.write", {"file": "a.csv"} | more, "bad_field", says)


@case("J21: random CSV files give the pages that Python's reader gives", ("file_rows",))
def _(daemon: Daemon) -> None:
    folder = Folder(daemon)
    for seed in range(24):
        chance = random.Random(seed)
        encoding = ("utf-8", "utf-16", "cp1252")[seed % 3]
        delimiter = chance.choice(",;\t")
        pieces = [*'ab ,;\t"\r\n\\', '""', "\r\n", "éa", "€a", *"😀" * (encoding != "cp1252")]
        names = [f"c{at}" for at in range(chance.randint(2, 5))]
        table = [[str(row), *("".join(chance.choices(pieces, k=chance.randrange(30)))
                              for _ in names[1:])] for row in range(5000 if seed < 6 else 40)]
        text = as_csv([names, *table], delimiter=delimiter,
                      quoting=chance.choice([csv.QUOTE_MINIMAL, csv.QUOTE_ALL]))
        expected = list(csv.DictReader(io.StringIO(text, newline=""), delimiter=delimiter))
        file = folder.save(text.encode(encoding)) | {"encoding": encoding}

        rows, start = [], 0
        while start is not None:
            page = folder.page(file | {"from": start})
            rows, start = rows + page["rows"], page["next"]

        require(rows == expected and page["total"] == len(table), f"seed {seed} gives other rows")


@case("J21: JSON lists and lines are read in pages with their numbers unchanged", ("file_rows",))
def _(daemon: Daemon) -> None:
    folder = Folder(daemon)
    rows = [{"n": n, "text": 'é]}\\",' * 10, "more": [{"a": None}]} for n in range(3000)]
    lines = "\r\n\r\n".join(json.dumps(row) for row in rows)
    document = json.dumps({"skip": [{"a/b": "]"}], "a/b": [{"rows": rows}], "z": 1}, indent=1)

    for file in (folder.save(json.dumps(rows).encode("utf-16"), "a.json"),
                 folder.save(lines, "a.jsonl"),
                 folder.save(document, "download") | {"list": "/a~1b/0/rows"}):
        for start, following in (2500, 2510), (0, 10), (2990, None), (3000, None):
            page = folder.page(file | {"from": start}, rows=10)
            expected = {"rows": rows[start:start + 10], "next": following, "total": 3000}
            require(page == expected, page)
    folder.gives([], " [ ]\n", "a.json")
    folder.gives([2**63 - 1, str(2**64), "a"], f'[{2**63 - 1},{2**64},"a"]', "a.json")
    folder.gives([{"a": 7, "b": True}, {"a": None, "b": False}], "A,b\n+007,YES\n,0\n",
                 header=["a", "b"], skip_lines=1, types={"a": "number", "b": "boolean"})
    for name, content, *says in (("a.json", '{"n": 1, "data": []}', "set list to /data"),
                                 ("a.json", "[1,\n2", "line 2:", "ends inside"),
                                 ("a.json", "[1,\n]", "line 2:", "comma"),
                                 ("a.json", "[1]\n[2]", "line 2:", "jsonl"),
                                 ("a.jsonl", '{}\n{"a": NaN}\n', "line 2:", "not valid JSON"),
                                 ("a.jsonl", "[{}]", "set format"), ("a.txt", "{}", "set format")):
        folder.refuses(says, content, name)


@case("J21: a page stays in the tenant's folder and in the size of an output", ("file_rows",))
def _(daemon: Daemon) -> None:
    folder = Folder(daemon, "limits.output_bytes_max = 1048576")
    (folder.path.parent / "other").mkdir()
    (folder.path.parent / "other/a.csv").write_text("a\n1\n", encoding="utf-8")
    (folder.path / "link.csv").symlink_to("../other/a.csv")
    wide = folder.save("a,b\n" + f"1,{'x' * 100_000}\n" * 12)

    for args, code in (({"file": "../other/a.csv"}, "bad_path"), ({"file": "link.csv"}, "bad_path"),
                       ({"file": str(folder.path / "a.csv")}, "bad_path"),
                       ({"file": "absent.csv"}, "file_not_found"),
                       (wide | {"rows": 12}, "output_refused"),
                       (wide | {"delimiter": "\\t"}, "bad_field"),
                       (wide | {"encoding": "none"}, "bad_field")):
        require_refused(daemon, "file_rows.read", args, code)
    require(folder.page(wide)["next"] == 2, "the page does not end at its size")
    require(folder.page(wide, rows=0) == {"rows": [], "next": 0, "total": 12}, "no total")


@case("the guide's jobs load a download and loop over one through a crash",
      ("file_rows", "http", "sqlite"))
def _(daemon: Daemon) -> None:
    Folder(daemon, '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\nsql_steps = true\n'
                   '[plugin.http]\nbody_bytes_max = 524288')
    _, load, loop = (block.text for block in blocks_of(TREE / "docs/guides/files.md"))
    server = Recorder()
    events = [{"n": n, "text": "x" * 10_000} for n in range(120)]
    listed = json.dumps(events)
    server.script = [(200, {}, text.encode()) for text in (as_csv(TABLE), listed, listed)]

    def submit(example: str) -> str:
        given = example.replace("https://example.org", server.url)
        done = daemon.stepctl("-q", "job", "submit", "-", "--strict", given=given)
        return str(done.stdout.strip())

    with contextlib.closing(sqlite3.connect(daemon.place / "shop.db")) as database:
        database.executescript(daemon.stepctl("database", "table", "shop").stdout +
                               "CREATE TABLE countries (name, code, note)")
        wait_for_state(daemon, submit(load), "succeeded")
        found = database.execute("SELECT * FROM countries").fetchall()
    require(found == [tuple(cell or None for cell in row) for row in TABLE[1:]], found)

    too_large = finish(daemon, begin(daemon, "http.request", {"url": server.url}))
    require_in(["download", "file_rows.read"], too_large["error"]["message"])
    job = submit(loop)
    wait_for("the second page is being sent", lambda: len(server.requests) > 6)
    daemon.kill()
    daemon.start()
    wait_for_state(daemon, job, "succeeded")
    batches = {one.fields["Idempotency-Key"]: json.loads(one.body) for one in server.requests[3:]}
    require(sorted(row["n"] for batch in batches.values() for row in batch) == list(range(120)),
            "a row is lost or doubled")


if __name__ == "__main__":
    sys.exit(main())
