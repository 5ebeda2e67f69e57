"""Runs a step's function inside the hooks of `around`."""

import asyncio
import inspect
import sys
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager, suppress
from typing import Any

from ._steps_call import Call, call_in_context

Hook = Callable[[Any], Any]  # returns a context manager for a call


def _framework_hooks(is_async: bool) -> list[tuple[Hook, bool]]:
    """Django recycles connections around its own requests only, which calls of steps are not."""
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    if settings is None or not settings.configured:
        return []
    from ._django_hooks import own_connections, recycled_connections  # Django is optional.
    return [(own_connections if is_async else recycled_connections, is_async)]


@contextmanager
def _noting(errors: list[BaseException]) -> Iterator[None]:
    try:
        yield
    except BaseException as error:
        errors.append(error)
        raise


def _awaited(result: Any, loop: Callable[[], asyncio.AbstractEventLoop]) -> Any:
    if result is not None and asyncio.iscoroutine(result):
        return asyncio.run_coroutine_threadsafe(result, loop()).result()
    return result


class Hooks:
    """Thread-safe. A hook can replace an exception with another, but cannot suppress it."""

    def __init__(self, *outer: "Hooks") -> None:
        self._outer = outer
        self._hooks: list[tuple[Hook, bool]] = []  # each with whether it is async

    def add(self, hook: Callable[..., Any]) -> None:
        is_async = inspect.isasyncgenfunction(hook)
        if not is_async and not inspect.isgeneratorfunction(hook):
            raise TypeError(f"{getattr(hook, '__name__', hook)} is not a generator function: a "
                            "hook takes the call, and has one `yield` where the call runs")
        manager: Hook = asynccontextmanager(hook) if is_async else contextmanager(hook)
        self._hooks = [*self._hooks, (manager, is_async)]

    def _all(self) -> list[tuple[Hook, bool]]:
        hooks: list[tuple[Hook, bool]] = []
        for outer in self._outer:
            hooks += outer._all()
        return hooks + self._hooks

    def run(self, call: Call, function: Callable[[], Any],
            loop: Callable[[], asyncio.AbstractEventLoop]) -> Any:
        """Blocks. A coroutine, such as a decorated `async` function returns, runs in `loop()`."""
        token = call_in_context.set(call)
        try:
            return self._run(call, function, loop)
        finally:
            call_in_context.reset(token)

    async def run_async(self, call: Call, function: Callable[[], Any]) -> Any:
        token = call_in_context.set(call)
        try:
            return await self._run_async(call, function)
        finally:
            with suppress(ValueError):  # The collector closes a dropped task in another context.
                call_in_context.reset(token)

    def _run(self, call: Call, function: Callable[[], Any],
             loop: Callable[[], asyncio.AbstractEventLoop]) -> Any:
        if not (hooks := _framework_hooks(is_async=False) + self._all()):
            return _awaited(function(), loop)
        errors: list[BaseException] = []
        with ExitStack() as stack:
            for hook, is_async in hooks:
                if not is_async:
                    stack.enter_context(hook(call))
                    stack.enter_context(_noting(errors))
            result = _awaited(function(), loop)
        if errors:
            raise errors[-1]
        return result

    async def _run_async(self, call: Call, function: Callable[[], Any]) -> Any:
        if not (hooks := _framework_hooks(is_async=True) + self._all()):
            return await function()
        errors: list[BaseException] = []
        async with AsyncExitStack() as stack:
            for hook, is_async in hooks:
                if is_async:
                    await stack.enter_async_context(hook(call))
                else:
                    stack.enter_context(hook(call))
                stack.enter_context(_noting(errors))
            result = await function()
        if errors:
            raise errors[-1]
        return result
