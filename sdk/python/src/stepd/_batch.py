"""Submits many jobs through `POST /v1/jobs:batch`."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from . import errors
from ._step_job import encode_job
from ._transport import Caller, CheckedJob, CheckedLines, Json, JsonLines, encode, error_in
from .results import Submitted
from .transactions import with_key

_JOBS_MAX = 1000
_BYTES_MAX = 512 << 10  # By default, nginx refuses a request of more than 1 MiB.
_REFUSALS = errors.Refused, errors.KeyTaken
#: It has the key and the JSON of each job.
_Portion = list[tuple[str, bytes]]


def submit_many(transport: Caller, jobs: Iterable[Mapping[str, Any]]) -> list[Submitted]:
    results: list[Submitted | errors.Error] = []
    try:
        for portion in _portions(map(with_key, jobs)):
            _submit_portion(transport, portion, results)
        for result in results:
            if isinstance(result, errors.Error):
                raise result
    except errors.Error as error:
        error.results = results
        error.add_note(f"{sum(isinstance(each, Submitted) for each in results)} jobs were "
                       "submitted; see the error's `results`")
        raise
    return [each for each in results if isinstance(each, Submitted)]


def _portions(jobs: Iterable[Mapping[str, Any]]) -> Iterator[_Portion]:
    portion: _Portion = []
    size = 0
    for job in jobs:
        line = encode_job(job)
        if portion and (len(portion) == _JOBS_MAX or size + len(line) > _BYTES_MAX):
            yield portion
            portion, size = [], 0
        portion.append((job["key"], line))
        size += len(line)
    if portion:
        yield portion


def _submit_portion(transport: Caller, portion: _Portion,
                    results: list[Submitted | errors.Error]) -> None:
    """Appends a result for each job. Raises an error that further jobs would meet as well."""
    is_checked = all(isinstance(line, CheckedJob) for _, line in portion)
    body = (CheckedLines if is_checked else JsonLines)(b"\n".join(line for _, line in portion))
    try:
        answers = transport.call("POST", "/v1/jobs:batch", body, key=portion[0][0])["lines"]
    except errors.Error as error:
        results += [_error_of_job(error, key) for key, _ in portion]
        raise
    failure = None
    # If stepd stops reading a batch, its last answer stands for all further jobs.
    for (key, line), answer in zip(portion, answers + answers[-1:] * len(portion)):
        result = _result_of(answer, key)
        # A checked job in a mixed batch may have been refused only for an older worker's schema.
        may_pass = (isinstance(result, errors.Refused) and isinstance(line, CheckedJob)
                    and not is_checked)
        if not failure and (may_pass or not isinstance(result, (Submitted, *_REFUSALS))):
            try:  # A single submit outlasts a restart or a full quota.
                result = _result_of(transport.call("POST", "/v1/jobs", line, key=key), key)
            except errors.Error as error:
                result = result if isinstance(result, errors.Unsure) else error
                failure = None if isinstance(result, _REFUSALS) else result
        results.append(result)
    if failure:
        raise failure


def _result_of(answer: Json, key: str) -> Submitted | errors.Error:
    if "existing" in answer:
        return Submitted(answer["id"], key, answer["existing"], answer["warnings"])
    return _error_of_job(error_in(answer["status"], encode(answer)), key)


def _error_of_job(error: errors.Error, key: str) -> errors.Error:
    if error.code != "unsure":
        return error
    unsure = errors.Unsure(f"the job may have been recorded: repeat it with the key {key} to find "
                           "out", "unsure", status=error.status)
    unsure.key = key
    return unsure
