#!/usr/bin/env python3
"""Step servers that are busy: bursts, long calls and slow descriptions."""

import contextlib
import json
import sys
import threading
import time

from case import case, main, require, require_in, require_in_time, step, wait_for
from step_server_support import (
    PLUGINS, Call, Steps, configure, first_step, output_of, post, reserved_port, running, start,
    tables, url_of, wait_for_types, web_server,
)

# Each of these servers runs one call at a time, and has a wrong clock.
PYTHON = '''
import sys, time, wsgiref.simple_server
from stepd.steps import Call, Steps
name, port, steps, real_time = sys.argv[0][:-3], int(sys.argv[1]), Steps(token=False), time.time
time.time = lambda: real_time() + (3600 if name == "wsgi" else -3600)

def work(call: Call):
    with open("calls", "a") as calls:
        print(call.job, file=calls)
    call.sleep(0.4)

async def block_the_loop(call: Call):
    work(call)

steps.step(f"{name}.work", timeout=4)(block_the_loop if name == "threads" else work)
if name == "threads":
    steps.serve(port)
elif name == "pool":
    import concurrent.futures, uvicorn
    steps._threads = concurrent.futures.ThreadPoolExecutor(1)
    uvicorn.run(steps.asgi, port=port)
else:
    wsgiref.simple_server.WSGIServer.request_queue_size = 100
    wsgiref.simple_server.make_server("127.0.0.1", port, steps.wsgi).serve_forever()
'''
NODE = '''
const { Steps } = require("stepd/steps");
const realNow = Date.now;
Date.now = () => realNow() + 3_600_000;
new Steps().step("node.work", {
  timeoutMs: 4000,
  execute(_, call) {
    require("node:fs").appendFileSync("calls", `${call.job}\\n`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
  },
}).listen(Number(process.argv[2]));
'''


@case("J11: a burst that exceeds the timeout runs each step once", plugins=("remote",))
def _(daemon):
    programs = {"wsgi.py": PYTHON, "threads.py": PYTHON, "pool.py": PYTHON, "node.js": NODE}
    with contextlib.ExitStack() as stack:
        urls = {}
        for file, source in programs.items():
            port = stack.enter_context(reserved_port())
            stack.enter_context(running(daemon, file, source, port))
            urls[file[:-3]] = url_of(port)
        configure(daemon, tables(**urls))
        daemon.start()
        wait_for_types(daemon, *(f"{name}.work" for name in urls))

        jobs = [start(daemon, step("it", f"{name}.work", retry={"attempts_max": 1}))
                for name in urls for _ in range(15)]

        calls = daemon.place / "application/calls"
        wait_for("all have run", lambda: calls.exists() and len(
            calls.read_text("utf-8").split()) >= len(jobs), interval=0.2)
        returned = {it["step"] for it in (first_step(daemon, job) for job in jobs)
                    if it["calls"] > 1}
        require(sorted(calls.read_text("utf-8").split()) == sorted(jobs), "a step ran twice")
        require(len(returned) == len(urls), f"only {returned} were overloaded")


@case("J11: a call that expires behind a long one does not run", plugins=("remote",))
def _(daemon):
    steps, ran, began, released = Steps(token=False), [], threading.Event(), threading.Event()

    @steps.step("shop.long", timeout=120)
    def long():
        began.set()
        released.wait(60)

    @steps.step("shop.note")
    def note(word: str):
        ran.append(word)

    with web_server(steps.wsgi) as url:
        configure(daemon, tables(shop=url))
        daemon.start()
        wait_for_types(daemon, "shop.long", "shop.note")
        once = {"retry": {"attempts_max": 1}}
        blocker = start(daemon, step("it", "shop.long"))
        require_in_time(began.wait(60), "the long call does not begin")
        expired = start(daemon, step("it", "shop.note", {"word": "late"}, timeout="300ms", **once))
        first_step(daemon, expired, "failed")
        released.set()
        first_step(daemon, blocker)

        # The server's clock is then set forward and back, which costs no attempt.
        real_time = time.time
        try:
            for word, shift in ("ahead", 86400), ("behind", -86400):
                time.time = lambda shift=shift: real_time() + shift
                first_step(daemon, start(daemon, step("it", "shop.note", {"word": word}, **once)))
        finally:
            time.time = real_time
    require(ran == ["ahead", "behind"], ran)


@case("J10: a server keeps its types while it answers calls but no description", plugins=PLUGINS)
def _(daemon):
    steps, held, released = Steps(), [], threading.Event()
    steps.step("shop.ping")(lambda: "pong")

    with steps.start(0) as server:
        configure(daemon, tables(shop=server.url))
        daemon.start()
        wait_for_types(daemon, "shop.ping")

        def hold_descriptions(body):
            if json.loads(body)["phase"] == "describe":
                held.append(body)
                released.wait(120)
            return steps._answer(body)

        server._listener.answer = hold_descriptions
        wait_for("two descriptions have timed out",
                 lambda: output_of(daemon, "shop.ping") == "pong" and len(held) > 2, interval=0.5)
        wait_for_types(daemon, "shop.ping")
        released.set()


@case("A5: a heartbeat on a remote step is refused", plugins=PLUGINS)
def _(daemon):
    steps = Steps(token=False)

    @steps.step("shop.export")
    @steps.step("manual.export")
    def _(call: Call):
        call.sleep(0.5)

    with web_server(steps.wsgi) as url:
        configure(daemon, tables(shop=url)
                  + f'[plugin.remote.steps."manual.export"]\nurl = "{url}"\n')
        daemon.start()
        wait_for_types(daemon, "shop.export", "manual.export")
        for name in "shop.export", "manual.export":
            export = step("it", name, heartbeat="50ms", retry={"attempts_max": 1})
            answer = json.loads(post(daemon, export, step("no", "demo.noop", heartbeat="1m"))[1])
            require([(each["code"], each["pointer"]) for each in answer["errors"]]
                    == [("setting_ignored", "/steps/0/heartbeat")], answer)

        workflow = {"kind": "workflow", "name": "export", "steps": [export]}
        applied = daemon.stepctl("apply", "-", given=json.dumps(workflow), check=False)
        require_in("cannot send heartbeats", applied.stderr)


if __name__ == "__main__":
    sys.exit(main())
