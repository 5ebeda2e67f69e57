"""Streams a model's text to a job's followers, and notices a stream that has ended early."""

from collections.abc import AsyncIterable
from typing import Any

from pydantic_ai import (  # type: ignore[import]
    PartDeltaEvent, PartStartEvent, TextPart, TextPartDelta,
)
from pydantic_ai.models import Model  # type: ignore[import]
from pydantic_ai.models.function import FunctionModel  # type: ignore[import]

from . import current_call
from .steps import Suspend

#: The checkpoint of a model request whose stream has ended early.
UNSTREAMED = "unstreamed"
#: If a model's first streams lack a finish reason so often, its provider is taken to send none.
UNFINISHED_STREAMS_MAX = 2


async def stream_text(ctx: object, events: AsyncIterable[Any]) -> None:
    call = current_call()
    async for event in events:
        if call and isinstance(event, PartStartEvent) and isinstance(event.part, TextPart):
            if event.part.content:
                call.stream(event.part.content)
        elif call and isinstance(event, PartDeltaEvent) and isinstance(event.delta, TextPartDelta):
            call.stream(event.delta.content_delta)


def can_stream(model: Any) -> bool:
    if isinstance(model, FunctionModel):
        return model.stream_function is not None
    return not isinstance(model, Model) or type(model).request_stream is not Model.request_stream


def is_cut_short(response: Any, stream: Any) -> bool:
    """Pydantic AI accepts a stream without its last event. For OpenAI's chat it says "stop"."""
    if "finish_reason" in (response.provider_details or ()) or response.state == "suspended":
        return False
    if response.finish_reason is None and response.provider_response_id:
        return True
    return bool(response.state == "incomplete" or response.finish_reason in ("stop", "tool_call")
                and not getattr(stream, "_has_finish_reason", True))


def ask_again_unstreamed() -> Suspend:
    """An answer without a stream cannot be cut short unnoticed."""
    if call := current_call():
        call.log.warning("the model's stream has ended without a finish reason, so the request is "
                         "repeated without a stream")
    return Suspend(after=0, checkpoint=UNSTREAMED)
