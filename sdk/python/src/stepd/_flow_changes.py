"""Judges arguments that differ from their records, by docs/reference/workflow-protocol.md (H3)."""

import hashlib
import itertools
import os
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

from ._flow_arguments import EVENT_WAITS, WAITS, canonical, event_keys, target_of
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


def covers(args: Json, record: Json | None) -> bool:
    """Whether a wait for events with these arguments can take the result of the recorded one."""
    # Code without a timeout would take the recorded one for its event.
    return (record is not None and ("timeout" in args or "timeout" not in record)
            and all(key in event_keys(args) for key in event_keys(record))
            and ("keys" in args or record.get("on_timeout") == args.get("on_timeout"))
            and record.get("limit", 1) <= args.get("limit", 1))


def change_of(request: Json, args: Json, record: Json | None, recorded_digest: str) -> Change:
    target = target_of(request)
    is_retimed = covers(args, record) if target in EVENT_WAITS else target in WAITS
    found = list(itertools.islice(_differences("args", record, args), _SHOWN_MAX + 1))
    if len(found) > _SHOWN_MAX:
        found[-1] = "..."
    return Change(request["name"], recorded_digest, request["digest"], is_retimed, "; ".join(found))


def require_accepted(changes: list[Change], accepted: Collection[str],
                     replies: str | None = None) -> None:
    """Raises WorkflowChanged, unless all changes are harmless or an operator has accepted them.

    `replies` names the recorded replies, if they have changed too. The next replay has only the
    changed arguments, so a name with `replies` also accepts those alone.
    """
    recorded = {each.recorded_digest for each in changes}
    changes = [each for each in changes if not each.is_retimed or each.digest in recorded]
    if not changes and not replies:
        return
    digest = hashlib.sha256("".join(each.name + each.digest for each in changes).encode())
    name = f"{changes[0].name} {digest.hexdigest()[:16]}" if changes else "replies"
    name += f" {replies}" if replies else ""
    if any(each.startswith(name) for each in accepted):
        return
    parts = [f"{each.name} with other arguments ({each.differences})" for each in changes]
    if len(parts) > _SHOWN_MAX:
        parts[_SHOWN_MAX:] = [f"{len(parts) - _SHOWN_MAX} more"]
    facts = ["starts " + ", and ".join(parts)] if parts else []
    if replies:
        facts.append("gives other replies than its callers have got, so its state may differ too "
                     "(a reply must not depend on a real clock, chance or the order of a set)")
    error = WorkflowChanged("the function " + ", and ".join(facts))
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
