"""Sends requests over HTTP to the classes and loops of ../clients/instance_classes.py."""

import json
import re
from typing import Any

from case import OutOfTime, require, require_in, wait_for
from served_functions import Stories


class Instances(Stories):
    """An address such as `wallet/ada` stands for the instance `ada` of `shop.wallet`."""

    tenant: str | None = None

    def exchange(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        text = None if body is None else json.dumps(body)
        status, answer = self.daemon.ask(method, path, text, timeout=90, tenant=self.tenant)
        return status, json.loads(answer)

    def offer(self, address: str, key: str, data: Any, **fields: Any) -> tuple[int, Any]:
        name, instance = address.split("/")
        return self.exchange("POST", f"/v1/sagas/shop.{name}:send",
                             {"instance": instance, "key": key, "data": data, **fields})

    def request(self, address: str, key: str, **data: Any) -> Any:
        """Returns the `id` and the `job` of a request that stepd has accepted."""
        status, sent = self.offer(address, key, data)
        require(status == 201, f"{key} for {address} was answered {status}: {sent}")
        return sent

    def reply(self, sent: Any, wait: str = "1m") -> tuple[int, Any]:
        return self.exchange("GET", f"/v1/messages/{sent['id']}/reply?wait={wait}")

    def outcome(self, sent: Any) -> tuple[int, Any]:
        status, reply = self.reply(sent)
        if status == 404 and reply["code"] == "value_not_set":
            raise OutOfTime(f"{sent} has no reply:\n{self.why(sent['job'])}")
        return status, reply

    def value(self, sent: Any) -> Any:
        status, reply = self.outcome(sent)
        require(status == 200, f"the reply to {sent} is {status}: {reply}")
        return reply["value"]

    def replies(self, sent: Any, expected: Any) -> None:
        value = self.value(sent)
        require(value == expected, f"the reply to {sent} is {value}, and not {expected}")

    def refuses(self, sent: Any, code: str, *words: str) -> None:
        status, reply = self.outcome(sent)
        require(status == 422 and reply["code"] == code,
                f"{sent} is not refused with {code}, but answered {status}: {reply}")
        require_in(words, reply["detail"])

    def shown(self, address: str) -> Any:
        """Returns an empty object if stepd does not know the instance."""
        name, instance = address.split("/")
        status, found = self.exchange("GET", f"/v1/sagas/shop.{name}?correlation={instance}")
        require(status in (200, 404), f"{address} was answered {status}: {found}")
        return found if status == 200 else {}

    def holds(self, address: str, expected: Any) -> None:
        saved = self.shown(address).get("saved")
        require(saved == expected, f"{address} has the state {saved}, and not {expected}")

    def reaches(self, address: str, balance: int) -> None:
        wait_for(f"{address} has a balance of {balance}",
                 lambda: (self.shown(address).get("saved") or {}).get("balance") == balance)

    def has_called(self, calls: str) -> None:
        """Requires exactly these calls since the last check, and resets the service."""
        require(self.calls() == calls, f"the calls are {self.calls()}, and not {calls}")
        self.service.calls.clear()
        self.refuse()

    def dead_letters(self) -> Any:
        return self.exchange("GET", "/v1/dead-letters")[1]["letters"]

    def is_quiet(self) -> None:
        """Requires that nothing in the run has asked for an operator or left a warning."""
        require(not (letters := self.dead_letters()), letters)
        logged = re.findall(r"(?m)^\S+ (?:warning|error) .*", self.daemon.log.read_text())
        require(not logged, "\n".join(logged))
        for line in self.daemon.get("/v1/jobs?limit=1000")["jobs"]:
            job = self.daemon.get(f"/v1/jobs/{line['id']}")
            require(not job["attention"] and not self.daemon.notices(job["id"]), job)
            lines = self.daemon.get(f"/v1/jobs/{line['id']}/logs")["lines"]
            require(not [each for each in lines if each["level"] not in ("debug", "info")], lines)
