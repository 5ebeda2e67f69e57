#!/usr/bin/env python3
"""Programs get a job's large values whole, and people get their sizes and a part on request."""

import base64
import json
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

from case import (Skip, case, main, require, require_in, shown, step, submit, wait_for,
                  wait_for_state, wait_for_step)
from stores import remove_store

NAME = "n" * 1500
GREETING = ", ".join([f"hello {NAME}"] * 1000)  # It has 1.5 MB.
GREET = step("greet", "demo.greet", {"name": NAME, "times": 1000})
AGAIN = step("again", "demo.greet", {"name": {"$ref": "/steps/greet/output/text"}})
# The list is a part of 450 kB, and each long page in it is a part too.
PAGES = [f"{number} " + "p" * (40_000 if number % 100 == 3 else 1500) for number in range(300)]
IMITATION = '{"$part":0,"$part":"1 ' + "0" * 64 + ' 9 9 s 0"}'


def text_of(daemon, path, method="GET", body=None):
    status, text = daemon.ask(method, path, body, timeout=120)
    require(status in (200, 201), f"{path} answered {status}: {text[:500]}")
    return text


def events_of(daemon, path):
    lines = text_of(daemon, path).split("\n")
    return [json.loads(line[6:]) for line in lines if line.startswith("data: ")]


def outputs_in(rows):
    return [entry["output"] for row in rows for entry in row.get("entries", [])
            if entry["type"] == "call_ended"]


def apply_workflow(daemon, steps):
    document = {"kind": "workflow", "name": "w", "steps": steps}
    text_of(daemon, "/v1/definitions:apply", "POST", json.dumps({"documents": [document]}))


@case("Z5 D14: every answer about a job has its values whole and no stand-in")
def _(daemon):
    daemon.start()
    each = step("each", "demo.greet", {"name": {"$cel": "item"}}, for_each="args.pages")
    names = [f"{number} " + "é" * 20_000 for number in range(3)]
    answer = json.loads(text_of(daemon, "/v1/jobs?wait=60s", "POST", json.dumps(
        {"args": {"pages": names, "all": PAGES}, "expressions": True,
         "steps": [each, GREET, AGAIN]})))
    job, path = answer["id"], f"/v1/jobs/{answer['id']}"
    greetings = [{"text": f"hello {name}"} for name in names]

    events = events_of(daemon, f"{path}:watch")
    for found in answer, shown(daemon, job), events[-1]:
        require(found["args"] == {"pages": names, "all": PAGES}, "the arguments have changed")
        require(found["steps"][0]["output"] == greetings, "the loop's output has changed")
        require(found["steps"][2]["args"]["name"] == GREETING, "a step's arguments have changed")
        require(found["output"] == {"text": f"hello {GREETING}"}, "the output has changed")
    for rows in daemon.get(f"{path}/journal")["rows"], events:
        require({"text": GREETING} in outputs_in(rows), "a row lacks its output")
    children = daemon.get(f"{path}/children")["children"]
    require([child["output"] for child in children] == greetings, "a child's output has changed")

    paths = ["/v1/jobs?with_summary=true&with_tags=true", f"{path}/part?pointer=/steps",
             f"{path}/why", f"{path}/logs", f"{path}/message"]
    for view in "", "/journal", "/children", "/tree", ":watch":
        paths += [f"/v1/jobs/{each}{view}{query}" for each in (job, children[0]["id"])
                  for query in ("", "?summary=true")]
    for each in paths:
        require("$part" not in text_of(daemon, each), f"{each} has a stand-in")


@case("Z5: job show has the small fields and the sizes and job part fetches the rest")
def _(daemon):
    daemon.start()
    loop = step("each", "demo.noop", for_each="args.some")
    job = submit(daemon, {"args": {"count": 7, "pages": PAGES, "some": ["s" * 30_000] * 40},
                          "steps": [loop, GREET]})
    wait_for_state(daemon, job, "succeeded")

    summary = daemon.get(f"/v1/jobs/{job}?summary=true")
    size = len(json.dumps(PAGES, separators=(",", ":")))
    require(summary["args"]["count"] == 7, summary["args"])
    require(summary["args"]["pages"] == {"$stored": {"kind": "list", "bytes": size, "count": 300}},
            summary["args"])
    require(summary["steps"][0]["iterations"]["total"] == 40, summary["steps"][0])
    ran = daemon.stepctl("job", "show", job, "--journal")
    require(len(ran.stdout) < 20_000, "job show prints a large value")
    require_in(['"count":7', "<list of 300, ", "/steps/greet/output/text"], ran.stdout)
    require_in(f"job part {job}", ran.stderr)
    whole = json.loads(daemon.stepctl("--output", "json", "job", "show", job).stdout)
    require(whole["args"]["pages"] == PAGES, "the JSON output is not whole")

    for pointer, value in (("/args/count", 7), ("/args/pages", PAGES),
                           ("/args/pages/103", PAGES[103]), ("/args/pages/299", PAGES[299]),
                           ("/steps/greet/output/text", GREETING)):
        part = json.loads(daemon.stepctl("job", "part", job, pointer).stdout)
        require(part == value, f"{pointer} has changed")
    for pointer, wanted in ("/args/pages/300", 404), ("/output/text/$part", 404), ("args", 400):
        status, text = daemon.ask("GET", f"/v1/jobs/{job}/part?pointer={pointer}")
        require(status == wanted, f"{pointer} answered {status}: {text[:300]}")
    status, _ = daemon.ask("GET", f"/v1/jobs/{job}/part?pointer=/args", tenant="other")
    require(status == 404, "another tenant reads the job")


@case("D14: a page of children or rows is bounded by the whole sizes")
def _(daemon):
    daemon.start()
    job = submit(daemon, {"steps": [{**GREET, "for_each": list(range(8))}]})
    wait_for_step(daemon, job, "greet", "succeeded")

    page = daemon.get(f"/v1/jobs/{job}/children")
    require(len(page["children"]) == 6 and page["more"], len(page["children"]))
    page = daemon.get(f"/v1/jobs/{job}/children?summary=true")
    require(len(page["children"]) == 8 and not page["more"], page)
    require(daemon.journal(job)[-1]["type"] == "settled", "the pages of the journal have a gap")


@case("R3 Z5: an export has whole values and an import stores them again")
def _(daemon):
    daemon.start()
    each = step("each", "demo.greet", {"name": {"$cel": "args.pages[3]"}}, for_each=[1, 2])
    job = submit(daemon, {"args": {"pages": PAGES}, "steps": [each, GREET, AGAIN]})
    before = wait_for_state(daemon, job, "succeeded")
    children = daemon.get(f"/v1/jobs/{job}/children")["children"]

    export = daemon.stepctl("job", "export").stdout
    lines = [json.loads(line) for line in export.splitlines()[:-1]]
    require(lines[0]["job"]["output"] == before["output"], "the export's output has changed")
    require("$part" not in export, "the export has a stand-in")
    require(not any(b"$part" in base64.b64decode(line["record"]) for line in lines),
            "a record has a stand-in")
    require_in("3 already there", daemon.stepctl("job", "import", "-", given=export).stderr)

    daemon.stop()
    remove_store(daemon)
    daemon.start()
    require_in("imported 3 jobs", daemon.stepctl("job", "import", "-", given=export).stderr)
    require_in("3 already there", daemon.stepctl("job", "import", "-", given=export).stderr)
    after = shown(daemon, job)
    require(all(after[field] == before[field] for field in ("args", "output")), "a value is lost")
    require(daemon.get(f"/v1/jobs/{job}/children")["children"] == children, "a child has changed")
    require("$stored" in daemon.get(f"/v1/jobs/{job}?summary=true")["output"]["text"],
            "the import has not stored the output in parts")


@case("J18 Z4: a resume with a new version keeps a large step and reads into its values")
def _(daemon):
    daemon.start()
    first = step("first", "demo.greet", {"name": "f" * 50_000})
    apply_workflow(daemon, [first, step("last", "demo.refuse", {"code": "no", "message": "no"})])
    job = submit(daemon, {"workflow": "w", "args": {"pages": PAGES}})
    wait_for_state(daemon, job, "failed", "compensated")

    sizes = "string(size(steps.first.output.text)) + ' ' + string(size(args.pages))"
    apply_workflow(daemon, [first, step("last", "demo.greet", {"name": {"$cel": sizes}})])
    again = daemon.stepctl("-q", "job", "rerun", job, "--failed", "--latest").stdout.strip()

    resumed = wait_for_state(daemon, again, "succeeded")
    require(resumed["output"] == {"text": "hello 50006 300"}, resumed["output"])
    require(resumed["steps"][0]["kept_from"] == job, "the first step has run again")
    require(resumed["args"] == {"pages": PAGES}, "the arguments have changed")


@case("Z2: an operator's large output is stored in parts and reaches the next step")
def _(daemon):
    daemon.start()
    job = submit(daemon, {"steps": [step("greet", "missing.greet"), AGAIN]})

    text_of(daemon, f"/v1/jobs/{job}:skip", "POST",
            json.dumps({"step": "greet", "reason": "by hand", "output": {"text": GREETING}}))

    ended = wait_for_state(daemon, job, "succeeded")
    require(ended["output"] == {"text": f"hello {GREETING}"}, "the output has changed")
    summary = daemon.get(f"/v1/jobs/{job}?summary=true")["steps"][0]["output"]
    require(summary == {"text": {"$stored": {"kind": "string", "bytes": len(GREETING) + 2}}},
            str(summary)[:300])


@case("Z1: an imitation of a stand-in is refused as JSON and stays a string as a string")
def _(daemon):
    daemon.start()
    job = '{"args": {"a": %s}, "steps": [{"id": "it", "step": "demo.noop"}]}'

    status, text = daemon.ask("POST", "/v1/jobs", job % IMITATION)
    require(status in (400, 422), f"{status}: {text}")
    for value in IMITATION, IMITATION * 1000, {"$part": 0}:
        answer = text_of(daemon, "/v1/jobs?wait=60s", "POST", job % json.dumps(value))
        require(json.loads(answer)["args"] == {"a": value}, "a string has changed")


def begin_upload(daemon, length):
    client = socket.socket(socket.AF_UNIX)
    client.settimeout(30)
    client.connect(str(daemon.socket))
    client.sendall(b"POST /v1/jobs HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n"
                   b"Content-Length: %d\r\n\r\n" % length)
    return client


@case("Z6: a large submit waits for memory while small ones go on")
def _(daemon):
    daemon.start()
    job = json.dumps({"args": {"text": GREETING}, "steps": [step("it", "demo.noop")]})
    with begin_upload(daemon, 200 << 20) as client:
        require_in([" 413 ", "pass a reference"], client.makefile().read())

    with ThreadPoolExecutor() as pool:
        with begin_upload(daemon, 64 << 20) as one, begin_upload(daemon, 64 << 20) as other:
            for client in one, other:
                require_in(" 100 ", client.recv(100).decode())
            large = [pool.submit(text_of, daemon, path, "POST", job)
                     for path in ("/v1/jobs", "/v1/jobs:batch")]
            wait_for("both large submits are under way",
                     lambda: "http_waiting_requests 4\n" in text_of(daemon, "/metrics"))
            wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")
            require(len(daemon.get("/v1/jobs")["jobs"]) == 1, "a large submit has not waited")
        for each in large:
            ended = wait_for_state(daemon, json.loads(each.result())["id"], "succeeded")
            require(ended["args"] == {"text": GREETING}, "the arguments have changed")


@case("Z7: stepctl submits arguments of 64 MiB and no more")
def _(daemon):
    if "-fsanitize=" in (daemon.build / "CMakeCache.txt").read_text(encoding="utf-8"):
        raise Skip("a sanitizer takes too long for 64 MiB")
    daemon.start()
    text = "t" * ((64 << 20) - len('{"text": ""}'))

    job = submit(daemon, {"args": {"text": text}, "steps": [step("it", "demo.noop")]})
    part = daemon.stepctl("job", "part", job, "/args/text").stdout
    require(part == f'"{text}"\n', "the arguments have changed")

    status, answer = daemon.ask("POST", "/v1/jobs", json.dumps(
        {"args": {"text": text + "more"}, "steps": [step("it", "demo.noop")]}))
    require(status == 422, status)
    require_in("args_bytes_max", answer)


if __name__ == "__main__":
    sys.exit(main())
