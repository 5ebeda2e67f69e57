"""A web service that honours idempotency keys, and fails the requests that a test chooses."""

from __future__ import annotations

import threading
from typing import Any

from case import require
from ordinary_partner import Customer, OrdinaryPartner, Request

REFUSES = 401
FAILS_AFTER_EFFECT = 500


class KeyedService(Customer):
    """`POST url/NAME` has the effect NAME once for each key, and answers `statuses[NAME]`."""

    def __init__(self, partner: OrdinaryPartner) -> None:
        super().__init__(partner)
        self.statuses: dict[str, int] = {}
        self.requests: list[Request] = []
        self.effects: dict[str, str] = {}
        self._answering = threading.Lock()

    def answer(self, request: Request) -> tuple[int, object]:
        name = request.path[0]
        status = self.statuses.get(name, 200)
        with self._answering:
            self.requests.append(request)
            if status != REFUSES:
                self.effects.setdefault(request.key, name)
        return status, name

    def call(self, name: str) -> dict[str, Any]:
        """Returns a step without an id. The name may have placeholders."""
        return {"step": "http.request", "retry": {"attempts_max": 1}, "args": {
            "method": "POST", "url": {"$text": f"{self.url}/{name}"},
            "json": {"at": {"$cel": "now"}}}}

    def post(self, step_id: str, name: str = "", **more: object) -> dict[str, Any]:
        return {"id": step_id, **self.call(name or step_id), **more}

    def sent(self, name: str) -> list[tuple[str, object]]:
        """Returns the key and the body of each request."""
        return [(each.key, each.body) for each in self.requests if each.path[0] == name]

    def require_effects(self, names: str) -> None:
        found = sorted(self.effects.values())
        require(found == sorted(names.split()), f"the effects are {found}")
