"""Client and step server for stepd, a durable job orchestrator."""

from .client import Client
from .errors import (
    CommitUnknown, DatabaseFailed, Error, KeyTaken, NotAllowed, NotFound, NotStored, Refused,
    RowTaken, Unreachable, Unsure, WaitTimeout, WrongState,
)
from .results import Job, Submitted, Transacted, Update
from .transactions import Outbox, PreparedJob

__all__ = [
    "Client", "Job", "Outbox", "PreparedJob", "Submitted", "Transacted", "Update",
    "CommitUnknown", "DatabaseFailed", "Error", "KeyTaken", "NotAllowed", "NotFound", "NotStored",
    "Refused", "RowTaken", "Unreachable", "Unsure", "WaitTimeout", "WrongState",
]
