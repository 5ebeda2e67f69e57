"""An agent that asks a model what to do next, and asks a person before it sends mail."""

from typing import Any

from stepd import Flow, Worker
from stepd.steps import Refused

HARMLESS_TOOLS = {"search"}
TOOLS = HARMLESS_TOOLS | {"send_mail"}
ROUNDS_MAX = 20
worker = Worker()


async def post(flow: Flow, id: str, url: str, body: Any) -> Any:
    """The id lets a deploy reword a prompt that running jobs have already sent."""
    response = await flow.options(id=id).run("http.request", method="POST", url=url, json=body)
    return response["json"]


async def is_approved(flow: Flow, name: str, action: Any) -> bool:
    flow.set(name, action)
    decision = await flow.event(f"{flow.first_job}/{name}", timeout="3d")
    return decision is not None and decision.data == {"approved": True}


@worker.workflow("support.agent")
async def agent(flow: Flow, api: str, task: str) -> str:
    messages = [task]
    approvals = 0
    for number in range(1, ROUNDS_MAX + 1):
        flow.set("progress", {"round": number, "doing": "model"})
        action = await post(flow, f"model-{number}", f"{api}/model", {"messages": messages})
        if "answer" in action:
            flow.set("progress", {"round": number, "doing": "done"})
            return str(action["answer"])
        tool = action.get("tool")
        flow.set("progress", {"round": number, "doing": tool})
        may_run = tool in TOOLS
        if may_run and tool not in HARMLESS_TOOLS:
            approvals += 1
            may_run = await is_approved(flow, f"approval-{approvals}", action)
        result = "not allowed"
        if may_run:
            result = await post(flow, f"tool-{number}", f"{api}/{tool}", action)
        messages = [*messages, f"{tool}: {result}"]
    raise Refused("too_many_rounds")
