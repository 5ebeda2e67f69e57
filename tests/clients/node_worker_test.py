"""What only the Node.js worker has. tests/workers checks that it follows the protocol."""

import contextlib
import shutil
import signal
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import NODE_MODULES, TREE, environment_of, require_node_modules  # noqa: E402
from case import (  # noqa: E402
    case, children_of, listen_on_port, lives, main, require, require_in, submit, wait_for,
    wait_for_state,
)
from daemon import UnixConnection  # noqa: E402
from supervised import Supervised  # noqa: E402

COMMAND = ["node", "node_modules/stepd/bin/stepd-node.js"]
SHOP = """
import { Worker } from "stepd/worker";
import { spawn } from "node:child_process";
import { existsSync, writeSync } from "node:fs";
import version from "./parts/version.mjs";
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
setInterval(() => {}, 1000); // This must not keep the process alive.
export const worker = new Worker({ concurrency: 4 })
  .step("shop.version", () => version)
  .step("shop.block", { timeoutMs: 600_000, execute({ ms = 0, beats, program }, call) {
    if (program) spawn("sleep", ["600"]);
    writeSync(1, "blocking\\n");
    for (block(ms); !existsSync("release"); block(20)) {
      if (beats) call.heartbeat({ note: `still blocking at ${Date.now()}` });
    }
  } });
"""
EMBEDDED = ["node", "--input-type=module", "-e", """
import { worker } from "./shop.mjs";
await worker.run({ stopLimitMs: Number(process.argv[1] ?? 60_000) });
"""]
# A suspension advances the uptime, but not the steady clock.
UPTIME = """
const os = require("node:os");
const { uptime } = os;
os.uptime = () => uptime() + (require("node:fs").existsSync("suspended") ? 3600 : 0);
"""
TOOLS = """
import { execSync, fork } from "node:child_process";
import { once } from "node:events";
import { Worker as Thread } from "node:worker_threads";
import { Worker } from "stepd/worker";
process.on("SIGTERM", () => console.log("closing pools"));
process.on("exit", () => console.log("flushing traces"));
export default new Worker().step("shop.version", async () => {
  execSync("echo from a program >/dev/stderr", { stdio: "inherit" });
  const helpers = [fork("helper.cjs"), new Thread("./helper.cjs")];
  const [[forked], [threaded]] = await Promise.all(helpers.map((each) => once(each, "message")));
  return [typeof gc, forked, threaded];
});
"""
PARENT = """
const child = require("node:child_process").fork(process.argv[2], process.argv.slice(3));
child.on("exit", (status) => process.exit(status ?? 1)).on("message", console.log).send("ping");
process.on("SIGTERM", () => child.disconnect());
"""
HELPER = """
process.send?.(process.pid);
require("node:worker_threads").parentPort?.postMessage("thread");
setInterval(() => {}, 1000);
"""


def make_project(daemon, with_ws=True):
    shutil.copytree(TREE / "sdk/node", daemon.place / "node_modules/stepd")
    if with_ws:
        require_node_modules()
        (daemon.place / "node_modules/ws").symlink_to(NODE_MODULES / "ws")
    (daemon.place / "shop.mjs").write_text(SHOP, "utf-8")
    (daemon.place / "parts").mkdir()
    write_version(daemon, "1")


def write_version(daemon, source):
    draft = daemon.place / "parts/draft"
    draft.write_text(f"export default {source};", "utf-8")
    draft.replace(daemon.place / "parts/version.mjs")


@contextlib.contextmanager
def worker(daemon, *flags, module="shop.mjs", command=None):
    command = command or [*COMMAND, "worker", module]
    with (daemon.place / "worker.log").open("wb") as log, subprocess.Popen(
            [*command, *flags], cwd=daemon.place, env=environment_of(daemon),
            stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process:
        try:
            yield process
        finally:
            process.kill()


def printed(daemon):
    return (daemon.place / "worker.log").read_text("utf-8")


def wait_for_line(daemon, text):
    wait_for(f'the worker prints "{text}"', lambda: text in printed(daemon))


def version(daemon):
    return wait_for_state(daemon, submit(daemon, ("shop.version", {})), "succeeded")["output"]


@case("U1: stepd-node runs a CommonJS module over TLS and checks the certificate", (),
      '[tls]\ncertificate = "PLACE/chain.pem"\nkey = "PLACE/key.pem"\n')
def _(daemon):
    make_project(daemon)
    (daemon.place / "old.cjs").write_text(
        'const { Steps } = require("stepd/steps");\n'
        'exports.mine = new Steps().step("shop.version", () => 7)')
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "
                   "/CN=test -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out chain.pem"
                   .split(), cwd=daemon.place, check=True, capture_output=True)
    flags = ["--server", f"tls:127.0.0.1:{listen_on_port(daemon, 'tls')}", "--token-file", "token"]
    token = daemon.stepctl("-q", "token", "add", "shop", "--role", "work", "--steps", "shop.")
    (daemon.place / "token").write_text(token.stdout, "utf-8")

    with worker(daemon, *flags):
        # Newer versions of Node.js put their own advice between these two.
        wait_for_line(daemon, "signed certificate")
        wait_for_line(daemon, "(check the host name")
    with worker(daemon, *flags, "--ca-file", "chain.pem", "--name", "till", "--concurrency", "3",
                module="old.cjs:mine") as process:
        require(version(daemon) == 7, "another function has run")
        listed = daemon.get("/v1/workers")["workers"]
        require([(one["name"], one["slots"]) for one in listed] == [("till", 3)], listed)
        process.terminate()
        require(process.wait(60) == 0, printed(daemon))


@case("stepd-node says what is wrong with its arguments or its project", ())
def _(daemon):
    make_project(daemon, with_ws=False)
    for words, status, message in (
            ("shop.mjs", 2, "usage: stepd-node worker"),
            ("worker absent.mjs", 2, "there is no file absent.mjs"),
            ("worker parts/version.mjs", 2, "exports no Worker or Steps"),
            ("worker shop.mjs --slots 3", 2, "--slots"),
            ("worker shop.mjs --grace soon", 2, "--grace takes a number"),
            ("worker shop.mjs --server nowhere", 1, "is not an address of stepd"),
            ("worker shop.mjs", 1, "npm install ws")):
        ran = subprocess.run(
            ["node", "--no-global-search-paths", COMMAND[1], *words.split()], cwd=daemon.place,
            env=environment_of(daemon), capture_output=True, text=True, check=False, timeout=60)
        require_in(message, ran.stderr)
        require(ran.returncode == status and "    at " not in ran.stderr, ran)


@case("stepd-node reloads an imported file and outlasts a syntax error", ())
def _(daemon):
    make_project(daemon)
    daemon.start()
    with worker(daemon, "--reload") as process:
        require(version(daemon) == 1, "the first version has not run")

        write_version(daemon, "(((")
        wait_for_line(daemon, "waiting for a change")
        require_in(["SyntaxError", "version.mjs"], printed(daemon))
        write_version(daemon, "22")
        require(version(daemon) == 22, "the old version has run")
        children = children_of(process.pid)
    wait_for("the worker follows its killed reloader", lambda: not any(map(lives, children)))


@case("U6: a blocked event loop keeps its Node worker's session", (), 'worker_lease = "12s"')
def _(daemon):
    make_project(daemon)
    (daemon.place / "release").touch()
    daemon.start()
    with worker(daemon):
        job = wait_for_state(daemon, submit(daemon, ("shop.block", {"ms": 12500})), "succeeded")

    require(printed(daemon).count("blocking") == 1 and "lease" not in printed(daemon),
            f"{job}\n{printed(daemon)}")


@case("U5: heartbeats and stops pass a blocked event loop", ())
def _(daemon):
    make_project(daemon)
    daemon.start()
    for command in None, EMBEDDED:
        with worker(daemon, command=command) as process:
            blocker = submit(daemon, ("shop.block", {"beats": True}))
            with contextlib.closing(UnixConnection(daemon.socket, 60)) as connection:
                connection.request("GET", f"/v1/jobs/{blocker}:watch")
                events = connection.getresponse()
                wait_for("the note arrives", lambda: b"still blocking" in events.readline())

            # A supervisor would soon run a second call in another process.
            behind = [submit(daemon, ("shop.block", {}))] if command else []
            for job in *behind, blocker:
                daemon.stepctl("job", "cancel", job)
                wait_for_state(daemon, job, "cancelled")

            require(version(daemon) == 1 and printed(daemon).count("blocking") == 1,
                    printed(daemon))
            process.terminate()
            require(process.wait(60) == 0, printed(daemon))


@case("a Node step process has node's flags, threads, forks and its own signal handlers", ())
def _(daemon):
    make_project(daemon)
    (daemon.place / "tools.mjs").write_text(TOOLS, "utf-8")
    (daemon.place / "helper.cjs").write_text(HELPER, "utf-8")
    daemon.start()
    command = ["node", "--expose-gc", COMMAND[1], "worker", "tools.mjs"]
    with worker(daemon, command=command) as process:
        collector, forked, threaded = version(daemon)

        process.terminate()

        require(process.wait(60) == 0 and not lives(forked), printed(daemon))
    require((collector, threaded) == ("function", "thread"), (collector, threaded))
    for line in "from a program", "closing pools", "flushing traces":
        require(printed(daemon).count(line) == 1, printed(daemon))


@case("the Node command serves its parent's messages, and a preload that binds a port", ())
def _(daemon):
    daemon.start()
    with Supervised(daemon, "node") as test:
        words = test.command.removeprefix("node ")
        test.write("parent.cjs", PARENT)
        test.command = f"node parent.cjs {words}"
        test.start()
        wait_for("the module answers", lambda: "ping pong" in test.served())
        test.stop()

        listen = ("require('node:http').createServer((_, response) => response.end())"
                  f".listen({test.port}, '127.0.0.1').unref()")
        test.command = f"node --require ./preload.cjs {words}"
        test.write("preload.cjs", listen)
        require_in("a preloaded module listens",
                   test.shell(f"{test.command} --processes 2 2>&1", 1))
        test.start()
        require(test.run("early") == test.worker.pid and test.health("/") == 200, test.served())
        test.stop()

        test.write("preload.cjs", "setInterval(function () { if (require('node:fs').existsSync("
                   f"'go')) {{ clearInterval(this); {listen}; console.log('bound'); }} }}, 20)")
        test.start()
        process = test.run("before")
        test.write("go", "")
        wait_for("both copies have run", lambda: test.served().count("bound\n") == 2)
        require(test.run("late") == process != test.worker.pid and test.health("/") == 200,
                test.served())


@case("U10: the program of a Node step that has thrown ends before the compensation", ())
def _(daemon):
    daemon.start()
    with Supervised(daemon, "node") as test:
        test.start("--stop-limit 0.5")

        test.submit("bad", "throw")

        test.noted("bad", "undone")
        require(not lives(test.noted("bad", "child")), "the program has outlived its call")
        require_in("the program stays behind", str(test.ends("bad", "compensated")))


@case("U6: a Node worker with a blocked event loop dies with its lease", (),
      'worker_lease = "4s"\nworker_outage = "4s"')
def _(daemon):
    make_project(daemon)
    daemon.start()
    with worker(daemon, command=EMBEDDED) as process:
        submit(daemon, ("shop.block", {}))
        wait_for_line(daemon, "blocking")

        daemon.kill()

        require(process.wait(60) == -signal.SIGKILL, printed(daemon))
    require_in(["the lease has ended", "shop.block", "event loop is blocked"], printed(daemon))


@case("U15: the time for which a Node worker's machine was suspended counts against its lease", ())
def _(daemon):
    make_project(daemon)
    (daemon.place / "uptime.cjs").write_text(UPTIME, "utf-8")
    daemon.start()
    with worker(daemon, command=["node", "-r", "./uptime.cjs", *COMMAND[1:], "worker", "shop.mjs"]):
        submit(daemon, ("shop.block", {}))
        wait_for_line(daemon, "blocking")

        (daemon.place / "suspended").touch()

        wait_for_line(daemon, "because the lease has ended")
        require(version(daemon) == 1, printed(daemon))


@case("U5: a Node worker with a blocked event loop dies at its stop limit", ())
def _(daemon):
    make_project(daemon)
    daemon.start()
    with worker(daemon, "500", command=EMBEDDED) as process:
        job = submit(daemon, ("shop.block", {"program": True}))
        wait_for_line(daemon, "blocking")
        program, = children_of(process.pid)

        daemon.stepctl("job", "cancel", job)

        require(process.wait(60) == -signal.SIGKILL, printed(daemon))
    wait_for("its program has ended too", lambda: not lives(program))
    require_in("shop.block has ignored its stop for 500 ms", printed(daemon))


if __name__ == "__main__":
    sys.exit(main())
