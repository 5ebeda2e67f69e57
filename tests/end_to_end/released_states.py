"""A wallet with a stored state and waiting requests, as the makers of the kept stores leave it."""

import contextlib
import json
from collections.abc import Iterator

from case import Daemon, require, wait_for
from released_instances import TREE, reply, worker


@contextlib.contextmanager
def wallet_worker(daemon: Daemon) -> Iterator[None]:
    with worker(daemon, TREE, "wallet_class.py"):
        wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
        yield


def top_up(daemon: Daemon, name: str, cents: int, tenant: str = "default") -> str:
    """Returns the request's job. The id of its send is NAME-CENTS."""
    body = {"instance": name, "key": "top_up", "data": {"cents": cents}, "id": f"{name}-{cents}"}
    status, text = daemon.ask("POST", "/v1/sagas/shop.wallet:send", json.dumps(body), tenant=tenant)
    require(status == 201, text)
    return str(json.loads(text)["job"])


def leave_wallet(daemon: Daemon) -> None:
    """One request waits for the worker, and another for the first."""
    with wallet_worker(daemon):
        top_up(daemon, "ada", 500)
        require(reply(daemon, "ada-500") == 500, "the wallet was not topped up")
    top_up(daemon, "ada", 10)
    top_up(daemon, "ada", 1)


def check_wallet(daemon: Daemon) -> None:
    """It also erases the wallet, which bars the way back."""
    stored = daemon.get("/v1/sagas/shop.wallet?correlation=ada")
    require((stored["saved"], stored["version"]) == ({"balance": 500}, 1), stored)
    with wallet_worker(daemon):
        replies = [reply(daemon, f"ada-{cents}") for cents in (500, 10, 1)]
    require(replies == [500, 510, 511], replies)
    daemon.stepctl("erase", "--correlation", "ada", "--yes")
