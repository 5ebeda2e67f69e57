"""Sends the records of Python's `logging` to the job whose step made them."""

import contextlib
import functools
import logging
import traceback

from ._steps_call import logging_channel

_LEVELS = ("debug", "debug", "info", "warning", "error")
_TRACEBACK_CHARACTERS_MAX = 6000


@functools.cache
def install_forwarding() -> None:
    """Wraps the dispatch of all loggers, once.

    A handler on the root logger would turn `basicConfig` into a no-op, silence the last resort,
    miss loggers that do not propagate, and be removed by `dictConfig`.
    """
    call_handlers = logging.Logger.callHandlers

    @functools.wraps(call_handlers)
    def call_handlers_and_forward(self: logging.Logger, record: logging.LogRecord) -> None:
        call_handlers(self, record)
        _forward(record)

    logging.Logger.callHandlers = call_handlers_and_forward  # type: ignore[assignment]


def enable_info_unless_configured() -> None:
    """Without handlers, Python still prints only warnings and errors."""
    root = logging.getLogger()
    if not root.handlers and root.level == logging.WARNING:
        root.setLevel(logging.INFO)


def traceback_of(error: BaseException) -> str:
    """A long one loses its beginning."""
    return "".join(traceback.format_exception(error))[-_TRACEBACK_CHARACTERS_MAX:]


def _forward(record: logging.LogRecord) -> None:
    # The worker's own callbacks inherit the context of whichever step has scheduled them.
    if (channel := logging_channel.get()) is None or record.name == "stepd.worker":
        return
    token = logging_channel.set(None)  # Formatting an argument may log.
    try:
        with contextlib.suppress(Exception):  # A mistake in a log line must not fail the step.
            fields = {"logger": record.name}
            if record.exc_info and record.exc_info[1]:
                fields["traceback"] = traceback_of(record.exc_info[1])
            level = _LEVELS[min(record.levelno // 10, len(_LEVELS) - 1)]
            channel.log(level, record.getMessage(), fields)
    finally:
        logging_channel.reset(token)
