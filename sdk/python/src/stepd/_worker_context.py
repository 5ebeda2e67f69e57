"""The context variables with which a worker's steps begin."""

import contextvars
import copy

#: Steps change these in place, as in `getcontext().prec = 6` or `sentry_sdk.set_user(...)`.
_COPIED = {("decimal", "Context"), ("sentry_sdk.scope", "Scope")}


class StepContexts:
    """Gives each call its own copies of the constructor's values of the types in `_COPIED`.

    Unless `is_isolated`, the calls also share all other context variables of the constructor.
    Even a plain value is not safe to share, because it may be the key of a scoped connection.
    """

    def __init__(self, *, is_isolated: bool) -> None:
        imported = contextvars.copy_context()
        self._context = contextvars.Context() if is_isolated else imported
        self._copied = {variable: value for variable, value in imported.items()
                        if (type(value).__module__, type(value).__name__) in _COPIED}

    def new(self) -> contextvars.Context:
        """Any thread may call it."""
        context = self._context.copy()
        for variable, value in self._copied.items():
            context.run(variable.set, copy.copy(value))
        return context
