"""Client and step server for stepd, a durable job orchestrator."""

from .errors import (
    CommitUnknown, DatabaseFailed, Error, KeyTaken, NotAllowed, NotFound, NotStored, Refused,
    RowTaken, Unreachable, Unsure, WaitTimeout, WrongState,
)

__all__ = [
    "CommitUnknown", "DatabaseFailed", "Error", "KeyTaken", "NotAllowed", "NotFound", "NotStored",
    "Refused", "RowTaken", "Unreachable", "Unsure", "WaitTimeout", "WrongState",
]
