"""The exceptions of workflow functions."""

from collections.abc import Mapping
from typing import Any


class OperationError(Exception):
    """The base of StepFailed and StepInDoubt. `operation` is a name, such as "shop.charge#1"."""

    _number: int | None = None

    def __init__(self, code: str, message: str = "", details: Mapping[str, Any] | None = None,
                 operation: str = "") -> None:
        super().__init__(code, message, details, operation)
        self.code = code
        self.message = message or code
        self.details = dict(details or {})
        self.operation = operation

    def __str__(self) -> str:
        return f"{self.operation}: {self.code}: {self.message}"


class StepFailed(OperationError):
    """An operation has failed and rolled itself back. Uncaught, it rolls the function back."""


class StepInDoubt(OperationError):
    """An operation has failed, but a step without compensation may have taken effect."""


class WorkflowBug(Exception):
    """The function breaks a rule. Catching this has no effect; stepd retries the turn."""

    _code = "workflow_bug"
    _details: Mapping[str, Any] | None = None


class MistypedEvent(WorkflowBug):
    """An event misses the type of its wait. An operator's retry sets it aside (H14)."""

    _code = "bad_result"


class WorkflowChanged(WorkflowBug):
    """The function does not fit its history: it has changed, or it is not deterministic."""

    def __init__(self, difference: str,
                 remedy: str = "restore the code, or put the change behind flow.patched") -> None:
        super().__init__(difference, remedy)
        self.difference = difference

    def __str__(self) -> str:
        return "; ".join(self.args)


class BlockTimedOut(WorkflowChanged):
    """The function needs an operation that has failed after the timeout of an enclosing block."""
