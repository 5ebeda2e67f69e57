"""Plays the hosts of an embedded worker, for what real ones do only by chance (U18).

python_worker_test.py runs it.
"""

import json
import socket
import tempfile
import threading
from collections import deque

import stepd
from stepd.steps import Call
from websockets import server

PATIENCE = 60


class Host:
    """Accepts the worker's next connection, and reads its hello."""

    def __init__(self, listener):
        self._socket = listener.accept()[0]
        self._socket.settimeout(PATIENCE)
        self._framing = (getattr(server, "ServerProtocol", None) or server.ServerConnection)()
        self._messages = deque()
        self._received = 0
        self.hello = self.next()

    def send(self, *messages):
        self._framing.send_text("\n".join(map(json.dumps, messages)).encode())
        self._write()

    def welcome(self, session, **fields):
        self.send({"type": "welcome", "session": session, "lease_ms": 600_000,
                   "features": ["1.5"], "frame_bytes_max": 1 << 24, "output_bytes_max": 1 << 20,
                   "message_bytes_max": 1 << 24, "checkpoint_bytes_max": 1 << 20} | fields)

    def next(self):
        """Answers pings, and returns the next other message."""
        while True:
            while not self._messages:
                self._read()
            message = self._messages.popleft()
            if message["type"] != "ping":
                self._received += message["type"] != "hello"
                return message
            if self._framing.state.name == "OPEN":
                self.send({"type": "pong", "ping": message["ping"], "received": self._received})

    def expect(self, kind, **fields):
        message = self.next()
        assert message == message | fields | {"type": kind}, message
        if kind == "bye":
            self.close()

    def close(self):
        self._socket.close()

    def _read(self):
        data = self._socket.recv(65536)
        assert data, "the worker has closed the connection"
        self._framing.receive_data(data)
        for event in self._framing.events_received():
            if not hasattr(event, "opcode"):
                self._framing.send_response(self._framing.accept(event))
                self._write()
            elif event.opcode == 1:
                self._messages += map(json.loads, event.data.splitlines())

    def _write(self):
        self._socket.sendall(b"".join(self._framing.data_to_send()))


def call(number):
    return {"type": "call", "call": number, "step_type": "held.wait", "phase": "execute",
            "args": {"number": number}, "tenant": "default", "job": "j", "step": "s", "attempt": 1,
            "idempotency_key": str(number), "execute_key": str(number), "outcome_unknown": False,
            "fencing_token": 1, "ticket": f"t{number}"}


def check_sessions_keep_their_calls_apart(listener):
    worker = stepd.Worker(f"unix:{listener.getsockname()}", concurrency=2)
    begun, may_end = threading.Semaphore(0), {1: threading.Event(), 2: threading.Event()}

    @worker.step("held.wait")
    def wait(number: int, call: Call):
        begun.release()
        assert may_end[number].wait(PATIENCE)
        call.heartbeat()  # It raises if the call has been stopped.

    def expect_success(host, number):
        may_end[number].set()
        host.expect("beat", call=number)
        host.expect("result", call=number, outcome="succeeded")

    worker.start()
    old = Host(listener)
    old.welcome("old")
    old.send(call(1))
    assert begun.acquire(timeout=PATIENCE)
    old.send({"type": "drain"})

    new = Host(listener)
    assert new.hello["last_call"] == 1 and not new.hello["draining"], new.hello
    new.welcome("new")
    new.expect("capacity", slots=1)
    new.send(call(2))
    assert begun.acquire(timeout=PATIENCE)

    old.send(call(2), {"type": "stop", "call": 2, "reason": "cancel"})
    old.expect("result", call=2, outcome="not_started")
    old.close()
    old = Host(listener)
    assert old.hello["session"] == "old" and old.hello["draining"], old.hello
    old.welcome("adopter", adopted=[1])
    old.send(call(3))  # Its answer shows that the worker has read the welcome.
    old.expect("result", call=3, outcome="not_started")

    leaving = threading.Thread(target=worker.stop, args=(PATIENCE,))
    leaving.start()
    for host, number in (new, 2), (old, 1):
        host.expect("drain")
        expect_success(host, number)
        host.expect("bye")
    leaving.join()


with tempfile.TemporaryDirectory(dir="/tmp") as folder, socket.socket(socket.AF_UNIX) as listening:
    listening.settimeout(PATIENCE)
    listening.bind(f"{folder}/socket")
    listening.listen()
    check_sessions_keep_their_calls_apart(listening)
