"""Worker, client and step server for stepd, a durable job orchestrator."""

from ._flow import Compensation, Flow, Operations, Winner, Workflow, current_flow, from_json
from ._flow_errors import StepFailed, StepInDoubt, WorkflowBug, WorkflowChanged
from ._flow_events import Event, KeyedEvent, TypedEvent
from ._flow_operation import Operation
from ._flow_requests import Method
from ._instance_class import request
from ._references import cel, literal, ref, secret, text
from ._requests import Sent
from ._steps_call import Call, Cancelled, current_call
from ._steps_outcomes import CallRefused
from ._tables import table_statements
from ._values import Reference
from .async_client import AsyncClient, AsyncOutbox, AsyncPreparedJob
from .client import Client
from .errors import (
    CommitUnknown, DatabaseFailed, Error, KeyTaken, NotAllowed, NotFound, NotStored, Refused,
    RequestRefused, RowTaken, Unreachable, Unsure, WaitTimeout, WrongState,
)
from .results import Job, JobError, StreamUpdate, Submitted, Transacted, Update
from .transactions import Outbox, PreparedJob
from .worker import Worker

__all__ = [
    "AsyncClient", "AsyncOutbox", "AsyncPreparedJob", "Call", "CallRefused", "Cancelled", "Worker",
    "Client", "Job", "JobError", "Outbox", "PreparedJob", "Submitted", "Transacted", "Update",
    "CommitUnknown", "DatabaseFailed", "Error", "KeyTaken", "NotAllowed", "NotFound", "NotStored",
    "Refused", "RequestRefused", "RowTaken", "Unreachable", "Unsure", "WaitTimeout", "WrongState",
    "Compensation", "Event", "Flow", "Operation", "Operations", "StepFailed", "StepInDoubt",
    "KeyedEvent", "StreamUpdate", "Winner", "Workflow", "WorkflowBug", "WorkflowChanged",
    "Method", "Sent", "TypedEvent", "request",
    "current_call", "current_flow", "from_json", "table_statements",
    "Reference", "cel", "literal", "ref", "secret", "text",
]
