"""Judges arguments that differ from their records, by docs/reference/workflow-protocol.md (H3)."""

import hashlib
import itertools
import os
from collections.abc import Container, Iterator
from typing import Any, NamedTuple

from ._flow_arguments import EVENT_WAITS, WAITS, canonical, target_of
from ._flow_errors import WorkflowChanged
from ._transport import Json

_SHOWN_MAX = 5


class Change(NamedTuple):
    """An operation that the code starts with other arguments than the recorded ones."""

    name: str
    recorded_digest: str
    digest: str
    is_retimed: bool
    differences: str


def change_of(request: Json, args: Json, record: Json | None, recorded_digest: str) -> Change:
    is_retimed = target_of(request) in WAITS
    if target_of(request) in EVENT_WAITS:
        # Code without a timeout would take the recorded one for its event.
        is_retimed = (record is not None and ("timeout" in args or "timeout" not in record)
                      and all(record.get(name) == args.get(name)
                              for name in ("key", "keys", "on_timeout"))
                      and record.get("limit", 1) <= args.get("limit", 1))
    found = list(itertools.islice(_differences("args", record, args), _SHOWN_MAX + 1))
    if len(found) > _SHOWN_MAX:
        found[-1] = "..."
    return Change(request["name"], recorded_digest, request["digest"], is_retimed, "; ".join(found))


def require_accepted(changes: list[Change], accepted: Container[str]) -> None:
    """Raises WorkflowChanged, unless all changes are harmless or an operator has accepted them."""
    recorded = {each.recorded_digest for each in changes}
    changes = [each for each in changes if not each.is_retimed or each.digest in recorded]
    if not changes:
        return
    digests = "".join(each.name + each.digest for each in changes)
    name = f"{changes[0].name} {hashlib.sha256(digests.encode()).hexdigest()[:16]}"
    if name in accepted:
        return
    parts = [f"{each.name} with other arguments ({each.differences})" for each in changes]
    if len(parts) > _SHOWN_MAX:
        parts[_SHOWN_MAX:] = [f"{len(parts) - _SHOWN_MAX} more"]
    error = WorkflowChanged("the function starts " + ", and ".join(parts))
    error._details = {"change": name}
    raise error


def _differences(path: str, recorded: Any, present: Any) -> Iterator[str]:
    """An Ellipsis stands for an absent field."""
    if isinstance(recorded, dict) and isinstance(present, dict):
        for name in present | recorded:
            yield from _differences(f"{path}.{name}", recorded.get(name, ...),
                                    present.get(name, ...))
        return
    texts = ["absent" if each is ... else canonical(each).decode() for each in (recorded, present)]
    if texts[0] != texts[1]:
        start = max(len(os.path.commonprefix(texts)) - 40, 0)
        end = start + 160
        old, new = (f"{'...' if start else ''}{text[start:end]}{'...' if text[end:] else ''}"
                    for text in texts)
        yield f"{path} was {old}, now {new}"
