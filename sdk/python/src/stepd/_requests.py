"""What the synchronous and the asynchronous client have in common."""

import os
from abc import abstractmethod
from collections.abc import Mapping
from datetime import UTC, date, datetime, timedelta
from typing import Any, Generic, Literal, TypeVar
from urllib.parse import quote, urlencode

from . import errors
from ._credential_file import open_token_file
from ._defaults import Defaults, require_known_defaults
from ._flow_requests import Send, name_of
from ._ids import new_id
from ._instance_state import state_form_of
from ._round_trip import RoundTrip
from ._search import JobSearch, Summaries
from ._step_job import as_sent
from ._transport import Json, Transport, default_server, duration, job_path

Answer = TypeVar("Answer")  # the response, or a coroutine that returns it
_R = TypeVar("_R", covariant=True)

#: Without the option `wait`, `call` waits this long.
NO_LIMIT = timedelta(days=36_500)
HOLD_SECONDS = 1.0  # short, because the job's warnings arrive only with the response


class Sent(dict[str, Any], Generic[_R]):
    """The answer to `send`, with `id`, `instance`, `job` and `repeated`. `reply` takes it."""

    _trip: RoundTrip | None = None


def sent_for(send: Send, answer: Json) -> Sent[Any]:
    sent: Sent[Any] = Sent(answer)
    sent._trip = send.step._output_trip if send.step else None
    return sent


def typed_reply(sent: Sent[Any] | str, value: Any) -> Any:
    if isinstance(sent, str) or not sent._trip:
        return value
    return _loaded(sent._trip, value, f"the reply to {sent['id']}", "bad_reply")


def typed_instance(function: object, found: Json) -> Any:
    if not isinstance(function, type):
        return found
    return _loaded(state_form_of(function).client_trip, found["saved"],
                   f"the state of {found['correlation']}", "state_unreadable", function)


def _loaded(trip: RoundTrip, data: Any, what: str, code: str, kind: type | None = None) -> Any:
    try:
        return trip.load(kind.migrate(data) if kind and hasattr(kind, "migrate") else data)
    except ValueError as error:
        raise errors.Error(f"{what} does not fit its type ({error}): use the worker's version of "
                           "the class, or ask by name to get the JSON", code) from None


def _present(fields: Mapping[str, Any]) -> Json:
    return {name: value for name, value in fields.items() if value is not None}


def _time_text(moment: str | date | timedelta | None) -> str | None:
    if isinstance(moment, datetime):
        return moment.astimezone(UTC).isoformat().replace("+00:00", "Z")
    if isinstance(moment, timedelta):
        return duration(moment.total_seconds())
    return None if moment is None else str(moment)


def _query_value(value: object) -> object:
    if isinstance(value, bool):
        return str(value).lower()
    return _time_text(value) if isinstance(value, date | timedelta) else value


def hold_of_run(job: Mapping[str, Any], timeout: float | None) -> float:
    """How long the submit of `run` waits for the job."""
    if job.get("on_settled") == "rerun_unsuccessful":
        return 0  # repeating an interrupted wait could start another rerun
    return HOLD_SECONDS if timeout is None else min(max(timeout, 0), HOLD_SECONDS)


def search_path(query: Mapping[str, Any]) -> str:
    return "/v1/jobs?" + urlencode(query, doseq=True, quote_via=quote)


def schedule_path(name: str) -> str:
    return "/v1/schedules/" + quote(name, safe="")


def _instances_path(function: object) -> str:
    return "/v1/sagas/" + quote(name_of(function), safe="")


def transport_for(server: str | None, *, token: str | None, ca_file: str | None,
                  token_file: str | os.PathLike[str] | None, tenant: str | None = None,
                  timeout: float = 30) -> Transport:
    """Takes what is not given from the environment, as stepctl does."""
    transport = Transport(server or default_server(),
                          ca_file or os.environ.get("STEPD_CA_FILE") or None, timeout)
    token_file = token_file or os.environ.get("STEPD_TOKEN_FILE")
    if not token and token_file and not transport.socket_path:
        transport.token_file = open_token_file(token_file)
    for name, value in (("tenant", tenant), ("token", token)):
        if value and not (value.isascii() and value.isprintable()):
            raise errors.Refused(f"the {name} may contain only printable ASCII characters",
                                 "bad_" + name)
    if tenant:
        transport.headers["X-Stepd-Tenant"] = tenant
    if token:
        transport.headers["Authorization"] = "Bearer " + token
    return transport


class Requests(JobSearch[Summaries], Generic[Answer, Summaries]):
    def __init__(self, server: str | None = None, *, tenant: str | None = None,
                 token: str | None = None, token_file: str | os.PathLike[str] | None = None,
                 ca_file: str | None = None, timeout: float = 30,
                 defaults: Defaults | None = None) -> None:
        require_known_defaults(defaults)
        self._transport = transport_for(server, tenant=tenant, token=token, token_file=token_file,
                                        ca_file=ca_file, timeout=timeout)

    @abstractmethod
    def _call(self, method: str, path: str, body: Any, key: str | None) -> Answer: ...

    @abstractmethod
    def _pages(self, query: Json) -> Summaries: ...

    def _search(self, filters: Json) -> Summaries:
        tags = [f"{tag}={value}" for tag, value in (filters.pop("tags") or {}).items()]
        filters |= {"tag": tags, "retrying": True if filters["retrying"] else None, "limit": 200}
        if not filters["body"]:
            filters |= {"body": False, "successful_undo": bool(filters["successful_undo"])}
        return self._pages({name: _query_value(value) for name, value in _present(filters).items()})

    def send_event(self, key: str, data: Any = None, *, job: str | None = None,
                   id: str | None = None) -> Answer:
        """Sends an event to the step that waits for `key`, now or later.

        With `job`, only that job can take it. Returns `id`, `given_to` and `repeated`.
        """
        return self._post("/v1/events", "id", {"id": id, "key": key, "data": data, "job": job})

    def _send(self, send: Send) -> Answer:
        return self._post(f"{_instances_path(send.fields['function'])}:send", "id", {
            name: send.fields.get(name) for name in ("id", "instance", "key", "data")})

    def _instance(self, function: object, instance: str) -> Answer:
        query = urlencode({"correlation": instance}, quote_via=quote)
        return self.request("GET", f"{_instances_path(function)}?{query}")

    def publish(self, type: str, body: Any = None, *,
                correlation: str | None = None, to: str | None = None,
                headers: Mapping[str, str] | None = None, id: str | None = None) -> Answer:
        """Publishes a message. Returns `id`, `repeated` and `letters`, the number of deliveries."""
        return self._post("/v1/messages", "id", {"id": id, "type": type, "body": body, "to": to,
                                                 "correlation": correlation, "headers": headers})

    def schedule(self, name: str, when: str | timedelta, job: Mapping[str, Any], *,
                 zone: str | None = None, **fields: Any) -> Answer:
        """Creates or updates a schedule. It needs the role `operate`.

        `when` is a cron expression or a period. `fields` are the schedule's others, such as
        `overlap`.
        """
        job = as_sent(job, is_scheduled=True)
        document = _present({"kind": "schedule", "name": name, "job": job, "zone": zone, **fields,
                             "every" if isinstance(when, timedelta) else "cron": when})
        return self._call("POST", "/v1/definitions:apply", {"documents": [document]}, name)

    def cancel(self, job_id: str, *, force: bool = False, **request: str) -> Answer:
        """Stops the job and compensates what it did. `force` skips its functions' clean-up."""
        return self._act(job_id, "cancel", {"force": force or None, **request})

    def pause(self, job_id: str, **request: str) -> Answer:
        """Starts no more steps of the job."""
        return self._act(job_id, "pause", request)

    def resume(self, job_id: str, **request: str) -> Answer:
        return self._act(job_id, "resume", request)

    def retry(self, job_id: str, step: str | None = None, *, accept_arguments: bool = False,
              **request: str) -> Answer:
        """Retries waiting or parked steps now.

        With `accept_arguments`, a function that has parked over changed arguments goes on.
        """
        return self._act(job_id, "retry",
                         {"step": step, "accept_arguments": accept_arguments or None, **request})

    def abandon(self, job_id: str, step: str, *, reason: str, **request: str) -> Answer:
        """Fails the step permanently, so that the job rolls back."""
        return self._act(job_id, "abandon", {"step": step, "reason": reason, **request})

    def skip(self, job_id: str, step: str, *, reason: str, output: Any = None,
             **request: str) -> Answer:
        """Skips the step or its compensation. Later steps see `output`."""
        return self._act(job_id, "skip",
                         {"step": step, "reason": reason, "output": output, **request})

    def resolve(self, job_id: str, step: str, truth: Literal["done", "none", "undone"], *,
                reason: str, output: Any = None, **request: str) -> Answer:
        """States the effect of a step whose outcome stepd does not know."""
        return self._act(job_id, "resolve", {"step": step, "truth": truth, "reason": reason,
                                             "output": output, **request})

    def set_priority(self, job_id: str, priority: int, **request: str) -> Answer:
        """From -100 to 100."""
        return self._act(job_id, "priority", {"priority": priority, **request})

    def reschedule(self, job_id: str, *, run_at: str | datetime | None = None,
                   delay: str | timedelta | None = None, **request: str) -> Answer:
        """Moves a delayed job to `run_at` (local time if naive), or to `delay` from now."""
        return self._act(job_id, "reschedule",
                         {"run_at": _time_text(run_at), "delay": _time_text(delay), **request})

    def rerun(self, job_id: str, *, from_step: str | None = None, latest: bool | None = None,
              failed: bool | None = None, repeat_cleanups: bool | None = None,
              again: bool | None = None, **request: str) -> Answer:
        """Runs a settled job again. `job` in the result is the new job's id.

        Where effects stand, a failed job is resumed and any other refused. `again` repeats them.
        `from_step` is a step's id, or an operation of a function, such as "order[7]".
        `failed` continues the job where it failed, and with `latest` by its workflow's newest
        version. If its `finally` or a deferred step has run, that also needs `repeat_cleanups`.
        """
        return self._act(job_id, "rerun", {"from": from_step, "latest": latest, "failed": failed,
                                           "repeat_cleanups": repeat_cleanups, "again": again,
                                           **request})

    def undo(self, job_id: str, **request: str) -> Answer:
        """Compensates a job that succeeded. `job` in the result is the new job's id."""
        return self._act(job_id, "undo", request)

    def request(self, method: str, path: str, body: Any = None) -> Answer:
        """Calls any route of the HTTP API that answers with a JSON object.

        If the response to a change is lost, this raises Unsure and does not repeat the request.
        """
        return self._call(method, path, body, None)

    def _act(self, job_id: str, verb: str, fields: Mapping[str, Any]) -> Answer:
        return self._post(f"{job_path(job_id)}:{verb}", "request_id", fields)

    def _post(self, path: str, id_field: str, fields: Mapping[str, Any]) -> Answer:
        body = {id_field: new_id().hex} | _present(fields)
        return self._call("POST", path, body, body[id_field])
