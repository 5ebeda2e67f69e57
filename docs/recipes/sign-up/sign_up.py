"""The saga of sign_up.cpp as a workflow function, with one instance for each user."""

import os
from datetime import timedelta
from typing import Any

from stepd import Flow, Worker

VERIFY_WITHIN = timedelta(seconds=int(os.environ.get("VERIFY_WITHIN", 24 * 3600)))
worker = Worker()


async def failure_of(flow: Flow, token: str) -> str | None:
    """Returns why the address is not verified, or None once it is."""
    expires = flow.now() + VERIFY_WITHIN
    while True:
        # A second request is read and ignored, or it would start a successor.
        keys = "sign_up.link_opened", "fault:sign_up.send_mail", "sign_up.requested"
        waits: list[Any] = [*map(flow.event, keys), flow.sleep_until(expires)]
        winner = await flow.first(*waits)
        if winner.value is None:
            return "expired"
        data = winner.value.data
        if winner.index == 0 and data.get("token") == token:
            return None
        if winner.index == 1 and data["message"]["body"]["token"] == token:
            return str(data["error"]["code"])


@worker.workflow("sign_up.function")
async def sign_up(flow: Flow) -> None:
    request = (await flow.event("sign_up.requested")).data
    await flow.publish("sign_up.send_mail", {**request, "user": flow.instance})
    reason = await failure_of(flow, request["token"])
    if reason is None:
        await flow.publish("sign_up.verified", {"email": request["email"]})
    else:
        await flow.publish("sign_up.abandoned", {"email": request["email"], "reason": reason})
