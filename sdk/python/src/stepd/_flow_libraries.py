"""The libraries whose asynchronous code runs in a workflow function, and what they may do there.

They stamp their records with times and ids, but take the same path in a replay. They also use more
of the event loop than the user's own code may.
"""

import sys
from collections.abc import Iterator
from types import FrameType

_PACKAGES = frozenset({
    "anyio", "pydantic_ai", "pydantic_graph", "genai_prices", "langgraph", "langchain_core",
    "langsmith", "agents"})
#: These send plain functions, such as a graph's conditions or an agent's instructions, to threads.
_RUN_INLINE = frozenset({"pydantic_ai", "langgraph", "langchain_core"})
#: Tools and models have effects, which each replay would repeat.
_NEVER_INLINE = ("langchain_core.tools", "langchain_core.language_models")


def _modules(frame: FrameType | None) -> Iterator[str]:
    """The modules of a frame and its callers, as far as they belong to the function."""
    while frame and not (name := frame.f_globals.get("__name__", "")).startswith("stepd._"):
        yield name
        frame = frame.f_back


def library_of(frame: FrameType | None) -> str | None:
    """The library that has made a call, by itself or through Python's modules and pydantic."""
    for module in _modules(frame):
        package = module.partition(".")[0]
        if package == "agents" and not hasattr(sys.modules[package], "set_tracing_disabled"):
            return None  # This is the application's own package, not OpenAI's.
        if package != "pydantic" and package not in sys.stdlib_module_names:
            return package if package in _PACKAGES else None
    return None


def runs_inline(frame: FrameType | None) -> bool:
    """Whether a function that this frame gives to an executor is part of the workflow function."""
    return library_of(frame) in _RUN_INLINE and not any(
        module.startswith(_NEVER_INLINE) for module in _modules(frame))


def is_agent_error(error: BaseException) -> bool:
    """Whether Pydantic AI has ended a run for good, as for a usage limit."""
    exceptions = sys.modules.get("pydantic_ai.exceptions")
    return exceptions is not None and isinstance(error, exceptions.AgentRunError)
