"""Drives workflow functions whose steps are calls of held_calls.Service, and judges by those calls.

Stories run one after another. Each ends with `ends`, which resets the service.
"""

import json
from typing import Any

from case import SETTLED, Daemon, OutOfTime, require, shown, step, wait_for, wait_for_state
from held_calls import Service

PLUGINS = ("remote", "wait")


class Stories:
    def __init__(self, daemon: Daemon, service: Service) -> None:
        self.daemon = daemon
        self.service = service

    def post(self, path: str, body: Any) -> Any:
        status, text = self.daemon.ask("POST", path, json.dumps(body))
        require(status < 300, f"POST {path} answered {status}: {text}")
        return json.loads(text)

    def start(self, function: str, args: Any = None, **fields: Any) -> str:
        return str(self.post("/v1/jobs", {"steps": [step("it", function, args)], **fields})["id"])

    def send(self, job: str, key: str, data: Any = None) -> None:
        self.post("/v1/events", {"job": job, "key": key, "data": data})

    def cancel(self, job: str, **fields: Any) -> None:
        self.post(f"/v1/jobs/{job}:cancel", fields)

    def refuse(self, *names: str) -> None:
        self.service.outcome = lambda name: "refused" if name in names else "succeeded"

    def has_begun(self, job: str, operation: str) -> bool:
        return operation in self.daemon.ask("GET", f"/v1/jobs/{job}/tree")[1]

    def why(self, job: str) -> str:
        """Returns the reasons as lines of `code: message`."""
        reasons = self.daemon.get(f"/v1/jobs/{job}/why")["reasons"]
        return "\n".join(f"{each['code']}: {each['message']}" for each in reasons)

    def until(self, job: str, words: str = 'waiting for event "go"') -> str:
        """Waits until `why` has these words, and returns the job."""
        def has_words() -> bool:
            is_settled = shown(self.daemon, job)["state"] in SETTLED
            why = self.why(job)
            require(words in why or not is_settled, f"the job has ended without {words}: {why}")
            return words in why

        try:
            wait_for(f"why of job {job} says {words}", has_words)
        except OutOfTime as trouble:
            raise OutOfTime(f"{trouble}; it says:\n{self.why(job)}") from None
        return job

    def release_once_stopped(self, job: str) -> None:
        """A step server cannot be interrupted, so its held call has to return."""
        self.until(job, "waiting_for_answer")
        self.service.release()

    def calls(self) -> str:
        """Returns the calls so far as words, with -NAME for the compensation of NAME."""
        return " ".join(name.replace("undo ", "-") for name in self.service.names())

    def ends(self, job: str, state: str, calls: str | None, attention: bool = False) -> Any:
        """Returns the job, which must have ended with exactly these calls, if they are given."""
        ended = wait_for_state(self.daemon, job, *SETTLED, "parked")
        found = (ended["state"], self.calls(), ended["attention"])
        expected = (state, self.calls() if calls is None else calls, attention)
        require(found == expected, f"job {job} has {found}, and not {expected}:\n{self.why(job)}")
        self.service.release()
        self.service.wait_for_active()
        self.service.calls.clear()
        self.refuse()
        return ended
