"""Takes the place of stepd for clients and outboxes while a TaskKit is active."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from . import errors
from ._databases import Database
from ._ids import new_id

_Json = dict[str, Any]
#: An application under test may submit from any thread, so this is not a context variable.
active: list["Capture"] = []


def current() -> "Capture | None":
    return active[-1] if active else None


def refuse_request(method: str, path: str) -> None:
    """A test must not reach a real stepd by mistake."""
    if active:
        raise errors.Error(f"a TaskKit is active, and cannot answer {method} {path}: replace that "
                           "call in the test, or use stepd.testing.Daemon", "needs_daemon")


@dataclass
class Sent:
    """A job or message. One of an outbox counts only if `database` still has its row."""

    content: _Json
    database: Database | None = None


class Capture:
    """What the application has sent, by id and in order."""

    def __init__(self, run: Callable[[str], _Json | None] = lambda job_id: None,
                 check: Callable[[_Json], None] = lambda job: None) -> None:
        """`run` runs the job with this id and returns it as settled, or returns None.

        `check` raises an error for a job that stepd would refuse.
        """
        self._run, self._check = run, check
        self.jobs: dict[str, Sent] = {}
        self.messages: dict[str, Sent] = {}
        self.checkpoints: list[Any] = []
        self.chunks: list[Any] = []
        self._prepared: dict[str, _Json] = {}
        self._keys: dict[str, tuple[str, _Json]] = {}

    def add_job(self, job: _Json, job_id: str | None = None) -> _Json:
        """Returns stepd's response to a submit."""
        self._check(job)
        # A prepared job's id must begin with the time (RFC 9562, section 5.7).
        job_id = job_id or str(new_id())
        first_id, first = self._keys.get(job.get("key", ""), (job_id, job))
        beside_content = {"defaults": None, "idempotency": None}
        if first | beside_content != job | beside_content:
            raise errors.KeyTaken(f"the key {job['key']} names another job", "key_taken",
                                  job=first_id)
        answer = {"id": first_id, "state": "queued", "existing": first_id != job_id, "warnings": []}
        if answer["existing"]:
            return answer
        if "transaction" in job and job_id not in self._prepared:
            self._prepared[job_id] = job
            return answer | {"state": "prepared", "execute_key": job_id}
        self.jobs[job_id] = Sent(job)
        if job.get("key"):
            self._keys[job["key"]] = job_id, job
        return answer

    def takes_key(self, row_id: str, job: _Json) -> bool:
        """Says whether a committed row of an outbox is the first job with its key, if any."""
        return not job.get("key") or self._keys.setdefault(job["key"], (row_id, job))[0] == row_id

    def add_message(self, message: _Json) -> _Json:
        message_id = message.get("id") or str(new_id())
        is_repeated = message_id in self.messages
        self.messages.setdefault(message_id, Sent(message))
        return {"id": message_id, "repeated": is_repeated, "letters": 0}

    def add_row(self, database: Database, row_id: str, fields: _Json, content: _Json) -> None:
        if fields["kind"] == "job":
            self.jobs[row_id] = Sent(content, database)
        else:
            named = {name: fields[name] for name in ("type", "correlation") if fields[name]}
            self.messages[row_id] = Sent(named | {"body": content}, database)

    def answer(self, method: str, path: str, content: bytes | None) -> _Json:
        """Answers the requests that submit, run and publish, and refuses all others."""
        bodies = [json.loads(line) for line in (content or b"").splitlines()]
        job_id, _, verb = path.removeprefix("/v1/jobs/").partition(":")
        if (method, path) == ("POST", "/v1/jobs"):
            return self.add_job(bodies[0])
        if method == "POST" and path.startswith("/v1/jobs?wait="):
            answer = self.add_job(bodies[0])
            if settled := self._run(answer["id"]):
                return answer | settled
        if path == "/v1/jobs:batch":
            return {"lines": [self.add_job(job) for job in bodies]}
        if (method, path) == ("POST", "/v1/messages"):
            return self.add_message(bodies[0])
        if job_id not in self._prepared or verb not in ("submit", "check"):
            refuse_request(method, path)
        if verb == "submit":
            return self.add_job(self._prepared[job_id], job_id) | {"accepted": True}
        return {"state": "queued" if job_id in self.jobs else "discarded"}
