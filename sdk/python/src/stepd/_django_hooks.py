"""The hooks that close Django's database connections around the calls of steps."""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager

from asgiref.sync import ThreadSensitiveContext, sync_to_async
from django.db import connections  # type: ignore[import-untyped]


def _close_old_connections() -> None:
    for connection in connections.all():
        # A test, or a request that calls the steps, owns a transaction that is open here.
        if not connection.in_atomic_block:
            connection.close_if_unusable_or_obsolete()


@contextmanager
def recycled_connections(call: object) -> Iterator[None]:
    """The hook around a plain function. It does what Django does around a request."""
    _close_old_connections()
    try:
        yield
    finally:
        _close_old_connections()


@asynccontextmanager
async def own_connections(call: object) -> AsyncIterator[None]:
    """The hook around an `async` function. Its queries get a thread, as an ASGI request's do."""
    async with ThreadSensitiveContext():
        try:
            yield
        finally:
            await sync_to_async(connections.close_all, thread_sensitive=True)()
