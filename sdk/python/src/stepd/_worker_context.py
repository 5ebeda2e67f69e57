"""The context variables with which a worker's steps begin."""

import contextvars
import copy
import logging
from collections.abc import Hashable

#: Steps change these in place, as in `getcontext().prec = 6` or `sentry_sdk.set_user(...)`.
_COPIED = {("decimal", "Context"), ("sentry_sdk.scope", "Scope")}
_log = logging.getLogger("stepd.worker")


class StepContexts:
    """Gives each call the context variables of the constructor, or none if `is_isolated`.

    The calls share the objects in those variables, except for the types in `_COPIED`.
    """

    def __init__(self, *, is_isolated: bool) -> None:
        self._context = contextvars.Context() if is_isolated else contextvars.copy_context()
        self._copied = {variable: value for variable, value in self._context.items()
                        if (type(value).__module__, type(value).__name__) in _COPIED}
        shared = sorted({variable.name for variable, value in self._context.items()
                         if variable not in self._copied and not _is_value(value)})
        if shared:
            _log.info("all calls share the objects in these context variables, unless the worker "
                      "has isolate_context=True: %s", ", ".join(shared))

    def new(self) -> contextvars.Context:
        """Any thread may call it."""
        context = self._context.copy()
        for variable, value in self._copied.items():
            context.run(variable.set, copy.copy(value))
        return context


def _is_value(held: object) -> bool:
    """By Python's convention, only an immutable type hashes its contents."""
    return held is None or isinstance(held, Hashable) and type(held).__hash__ is not object.__hash__
