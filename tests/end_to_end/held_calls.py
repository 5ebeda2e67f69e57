"""A server of remote steps that records each call and holds it until the test releases it.

Tests of queues and limits judge from here what ran at the same time, and in which order.
"""

import collections
import contextlib
import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from case import Trouble, require, step, wait_for, wait_for_state

PLUGINS = ("demo", "remote", "wait")
STEP_TYPES = ("api.call", "api.other", "free.call")

# `active` has the names of all calls in progress when this one began, including its own.
Call = collections.namedtuple("Call", "name at active")


class Service:
    """A call is named by its argument `name`, and its compensation "undo NAME"."""

    def __init__(self):
        self.calls = []
        self.outcome = lambda name: "succeeded"
        self._held = set()
        self._active = {}
        self._changed = threading.Condition()
        service = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                call = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                prefix = "undo " if call["phase"] == "compensate" else ""
                text = json.dumps({"outcome": service.serve(prefix + call["args"]["name"])})
                with contextlib.suppress(OSError):  # the daemon was killed
                    self.send_response(200)
                    self.send_header("Content-Length", str(len(text)))
                    self.end_headers()
                    self.wfile.write(text.encode())

            def log_message(self, *_):
                pass

        class Server(ThreadingHTTPServer):
            request_queue_size = 128

        server = Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{server.server_port}/"
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def serve(self, name):
        """A call ends before its response is sent, so it never overlaps one that waited for it."""
        ticket = object()
        with self._changed:
            self._active[ticket] = name
            self.calls.append(Call(name, time.monotonic(), sorted(self._active.values())))
            self._changed.wait_for(lambda: name not in self._held)
            self._active.pop(ticket, None)
            return self.outcome(name)

    def hold(self, *names):
        with self._changed:
            self._held.update(names)

    def release(self, *names):
        """Without names, releases all."""
        with self._changed:
            self._held.difference_update(names or set(self._held))
            self._changed.notify_all()

    def active(self):
        with self._changed:
            return sorted(self._active.values())

    def wait_for_active(self, *names):
        wait_for(f"exactly {names} are in progress", lambda: self.active() == sorted(names))

    def names(self, prefix=""):
        return [call.name for call in self.calls if call.name.startswith(prefix)]

    def peak(self, prefix=""):
        """The most calls with this prefix that were in progress at once."""
        return max(sum(name.startswith(prefix) for name in call.active) for call in self.calls)

    def kill(self, daemon):
        """kill -9, which also ends the daemon's calls in progress."""
        daemon.kill()
        with self._changed:
            self._active.clear()


def add_service(daemon):
    """Returns a Service for the daemon, and for the hosts that a cluster adds afterwards."""
    service = Service()
    with (daemon.place / "stepd.toml").open("a", encoding="utf-8") as config:
        for name in STEP_TYPES:
            config.write(f'\n[plugin.remote.steps."{name}"]\nurl = "{service.url}"\n'
                         'compensate = true\ntimeout = "1h"\n'
                         'retry = {initial = "1ms", max = "1ms"}\n')
    return service


def start_with_service(daemon):
    service = add_service(daemon)
    daemon.start()
    return service


def call(name, kind="api.call", step_id="it", **args):
    return step(step_id, kind, {"name": name, **args})


def apply(daemon, *documents, flags=()):
    return daemon.stepctl("apply", "-", *flags, given=json.dumps(documents)).stdout


def submit_all(daemon, jobs, *flags):
    """Submits the values of `jobs` in order, and returns their ids under the same keys."""
    lines = "".join(json.dumps(job) + "\n" for job in jobs.values())
    ids = daemon.stepctl("-q", "job", "submit", "-", *flags, given=lines).stdout.split()
    return dict(zip(jobs, ids, strict=True))


def wait_for_all(daemon, jobs, state="succeeded"):
    return [wait_for_state(daemon, job, state) for job in jobs]


def wait_for_counts(daemon, path, running, waiting, tenant=None):
    """The queue or limit at `path`, once these are its counts and no grant is on its way."""
    seen = {}

    def matches():
        seen.update(json.loads(daemon.ask("GET", f"/v1/{path}", tenant=tenant)[1]))
        return [seen.get(count) for count in ("running", "granted", "waiting")] == [
            running, 0, waiting]

    try:
        wait_for(f"{path} has {running} running and {waiting} waiting", matches)
    except Trouble as trouble:
        raise type(trouble)(f"{trouble}; it is {seen}") from None
    return seen


def reason(daemon, job, code):
    """The reason of `why` with this code, once there is one."""
    return wait_for(f"why {job} says {code}", lambda: next(
        (each for each in daemon.get(f"/v1/jobs/{job}/why")["reasons"] if each["code"] == code),
        None))


def end_waits(daemon, *jobs, flags=()):
    """Each job waits out a call of its step `it` that a restart has left unanswered (C8)."""
    for job in jobs:
        wait_for(f"{job} waits out its request", lambda job=job: "got no answer" in daemon.stepctl(
            *flags, "job", "why", job).stdout, interval=0.2)
        daemon.stepctl(*flags, "job", "retry", job, "it")


def require_rate(calls, since, per_second, burst):
    """No call came earlier after `since` than the rate allows. A slow machine only adds time."""
    for count, one in enumerate(calls, start=1):
        allowed = burst + per_second * (one.at - since)
        require(count <= allowed + 0.01, f"call {count} came after {one.at - since:.3f} s")
