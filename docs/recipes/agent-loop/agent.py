"""A chat agent with one instance for each conversation. It asks before it sends mail."""

import json
import os
from typing import Any

import openai  # type: ignore[import]
from stepd import Call, Flow, StepFailed, StepInDoubt, Worker
from stepd.steps import Refused

PROMPT = "You help the customers of a shop."
TOOLS: Any = [{"type": "function", "function": {"name": "send_mail", "parameters": {
    "type": "object", "properties": {"text": {"type": "string"}}}}}]
MAIL_URL = os.environ["OPENAI_BASE_URL"] + "/mail"  # The example's server also stands in for mail.
LINES_SHOWN, ROUNDS_MAX, HISTORY_BYTES_MAX = 30, 5, 200_000

worker = Worker()
model = openai.AsyncOpenAI(max_retries=0)  # stepd does the retries.


@worker.step("support.answer", timeout=120, retry={"attempts_max": 20})
async def answer(call: Call, messages: list[Any], line: int) -> dict[str, Any]:
    try:
        async with model.chat.completions.stream(
                model="gpt-4o-mini", tools=TOOLS, max_completion_tokens=1000,
                messages=[{"role": "system", "content": PROMPT}, *messages]) as events:
            async for event in events:
                if event.type == "content.delta":
                    call.stream({"line": line, "text": event.delta})
            choice = (await events.get_final_completion()).choices[0]
    except openai.APIStatusError as error:
        if error.status_code == 429 or error.status_code >= 500:
            raise
        raise Refused(f"model_{error.status_code}", error.message) from error
    if choice.finish_reason is None:
        raise ConnectionError("the model's answer was cut off")
    calls = [{"id": each.id, "type": "function", "function": {
        "name": each.function.name, "arguments": each.function.arguments}}
        for each in choice.message.tool_calls or ()]
    return {"role": "assistant", "content": choice.message.content,
            **({"tool_calls": calls} if calls else {})}


class Conversation:
    """`messages` is the model's history. The page shows the job's values `line-1` and so on."""

    def __init__(self, flow: Flow) -> None:
        self.flow, self.lines = flow, 0
        self.messages: list[Any] = []

    def show(self, who: str, text: str, **more: str) -> None:
        self.lines += 1
        self.flow.set(f"line-{self.lines}", {"who": who, "text": text, **more})
        self.flow.unset(f"line-{self.lines - LINES_SHOWN}")

    async def send_mail(self, request: Any) -> str:
        """Each question has its own key, so an old approval never counts for a new mail."""
        mail = json.loads(request["function"]["arguments"])
        key = f"approve-{self.flow.first_job}-{self.lines}"
        self.show("question", f"Send this mail? {mail['text']}", key=key)
        decision = await self.flow.event(key, timeout="3d")
        if decision is None or decision.data is not True:
            self.show("note", "The mail was not sent.")
            return "not allowed"
        await self.flow.run("http.request", method="POST", url=MAIL_URL, json=mail)
        self.show("note", "The mail was sent.")
        return "sent"

    async def respond(self, text: str) -> None:
        self.messages.append({"role": "user", "content": text})
        self.show("user", text)
        for _ in range(ROUNDS_MAX):
            # The id lets a deploy reword what running conversations have already sent.
            message = await self.flow.options(id=f"answer-{len(self.messages)}").run(
                answer, messages=self.messages, line=self.lines + 1)
            self.messages.append(message)
            self.show("assistant", message["content"] or "")
            if "tool_calls" not in message:
                return
            for request in message["tool_calls"]:
                self.messages.append({"role": "tool", "tool_call_id": request["id"],
                                      "content": await self.send_mail(request)})


@worker.workflow("support.chat")
async def chat(flow: Flow) -> None:
    conversation = Conversation(flow)
    while len(json.dumps(conversation.messages)) < HISTORY_BYTES_MAX:
        event = await flow.event("say", timeout="1d")
        if event is None:
            return
        try:
            await conversation.respond(event.data)
        except (StepFailed, StepInDoubt) as error:
            if conversation.messages[-1].get("tool_calls"):
                raise  # The mail has failed, so an operator should look at the job.
            conversation.show("note", f"The model has failed ({error.code}). Please try again.")
