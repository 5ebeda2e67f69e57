"""Sends the records of Python's `logging` to the job whose step made them."""

import contextlib
import functools
import logging
import sys
import traceback
from collections.abc import Collection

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


def enable_info_unless_configured(modules: Collection[str]) -> None:
    """Enables INFO for the application, whose steps these modules define.

    That concerns `logging.info`, the loggers of their packages, and those in their globals that are
    not named after another package. Libraries keep WARNING, since some log URLs with keys at INFO.
    """
    root = logging.getLogger()
    if root.handlers or root.level != logging.WARNING:
        return
    # The root's level itself must stay, since every other logger inherits it.
    root.getEffectiveLevel = lambda: (  # type: ignore[method-assign]
        logging.INFO if root.level == logging.WARNING else root.level)
    root.setLevel(root.level)  # This clears the cache of enabled levels.
    packages = {name.partition(".")[0] for name in modules}
    foreign = sys.modules.keys() - packages
    # isinstance would evaluate lazy objects, such as Django's settings.
    held = [each for name in modules
            for each in getattr(sys.modules.get(name), "__dict__", {}).values()
            if issubclass(type(each), logging.Logger)
            and each.name.partition(".")[0] not in foreign]
    for logger in (*map(logging.getLogger, packages), *held):
        if logger.level == logging.NOTSET and not _inherits_stated_level(logger):
            logger.setLevel(logging.INFO)


def _inherits_stated_level(logger: logging.Logger) -> bool:
    parent = logger.parent
    return bool(parent and parent.parent and (parent.level or _inherits_stated_level(parent)))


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
