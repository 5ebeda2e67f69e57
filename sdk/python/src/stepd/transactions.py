"""Jobs that start if and only if the application's transaction commits (rules P1 to P17)."""

import json
import logging
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, Literal

from . import _capture, errors
from ._databases import PENDING, Database, SqlFunction
from ._frameworks import database_of
from ._ids import new_id
from ._start import job_of, typed_start
from ._step_job import as_sent, encode_job, without_unset
from ._transport import Caller, duration, encode, job_path
from .results import Transacted

Decision = Literal["committed", "discarded", "open"]

ATTEMPTS_MAX = 3
DEPTH_MAX = 90  # stepd's default limit is 100, and it adds levels around the value
OUTPUT_BYTES_MAX = 64 * 1024
OUTBOX_BYTES_MAX = 512 * 1024
PREPARED_SECONDS_MAX = 24 * 3600
_DUPLICATE_KEY_CODES = ("23505", "1062", "1555", "2067")  # PostgreSQL, MySQL and two of SQLite


def with_key(job: Mapping[str, Any]) -> dict[str, Any]:
    """The job with a key, so that a repeated request makes no second job.

    A generated key has a mark that lets stepd forget it together with the job.
    """
    sent = without_unset(job)
    if sent.get("key") is not None:
        return sent
    if "idempotency" in sent:
        raise errors.Refused("a job with idempotency needs a key of your own", "key_needed")
    return sent | {"key": "auto~" + new_id().hex}


def warn_of_unknown_types(answer: Mapping[str, Any]) -> None:
    """stepd accepts such a job, and a caller that waits for it would not learn why it hangs."""
    for warning in answer.get("warnings", ()):
        if warning["code"] == "unknown_step_type":
            logging.getLogger("stepd").warning(
                "job %s: %s; check the spelling, and for a step server: stepctl status",
                answer["id"], warning["message"])


def _require_acceptable(value: Any, depth_max: int = DEPTH_MAX, depth: int = 0) -> None:
    """Finds valid JSON that stepd would refuse only after the commit."""
    problem = None
    if not isinstance(value, (str, int, float, dict, list, tuple, type(None))):
        value = json.loads(encode(value))
    if isinstance(value, int) and not -2**63 <= value < 2**64:
        problem = f"the integer {value} exceeds 64 bits: send it as a string"
    elif isinstance(value, (dict, list, tuple)) and depth == depth_max:
        problem = f"the value nests deeper than {depth_max} levels"
    elif isinstance(value, dict) and len(json.loads(encode(dict.fromkeys(value)))) < len(value):
        problem = "two keys of a dict are the same in JSON: use only strings as keys"
    elif isinstance(value, (dict, list, tuple)):
        for item in value.values() if isinstance(value, dict) else value:
            _require_acceptable(item, depth_max, depth + 1)
    if problem:
        raise errors.Refused(problem, "not_json")


def _output_text(output: Any, depth_max: int) -> bytes | None:
    _require_acceptable(output, depth_max)
    text = None if output is None else encode(output)
    if text and len(text) > OUTPUT_BYTES_MAX:
        raise errors.Refused(f"the output of the transaction has {len(text)} bytes: at most "
                             f"{OUTPUT_BYTES_MAX} are allowed", "output_too_large")
    return text


def _check(transport: Caller, job_id: str, wait: float) -> Decision:
    wait = min(max(wait, 0), 60)
    try:
        state = transport.call("POST", job_path(job_id) + ":check", {"wait": duration(wait)},
                               key=job_id, timeout=min(transport.timeout, 2), hold=wait)["state"]
    except errors.Error:
        return "open"
    return "open" if state == "prepared" else "discarded" if state == "discarded" else "committed"


class PreparedJob:
    """A stored job that waits for a transaction that you manage. See `Client.prepare`.

    `id` is the job's id. If `committed` is true, an earlier run with the same key has committed,
    and there is nothing left to do.
    """

    def __init__(self, transport: Caller, database: str, job: Mapping[str, Any]) -> None:
        body = with_key(job)
        body["transaction"] = {**body.get("transaction", {}), "database": database}
        # A job left by an earlier run may be discarded while stepd answers, which frees its key.
        for _ in range(ATTEMPTS_MAX):
            answer = transport.call("POST", "/v1/jobs", encode_job(body), key=body["key"])
            if answer["state"] != "discarded":
                break
        self.id: str = answer["id"]
        self.committed: bool = answer["state"] not in ("prepared", "discarded")
        if not self.committed:
            warn_of_unknown_types(answer)
        self._transport = transport
        self._database = database
        self._execute_key = answer.get("execute_key", "")
        self._depth_max = min(DEPTH_MAX, answer.get("json_depth_max", 100) - 1)
        self._written = False
        self._output: bytes | None = None
        self._mark: bytes | None = None  # tells this run's pending row from another run's

    def write_row(self, connection: Any, output: Any = None) -> None:
        """Writes the job's row in the open transaction. If this raises, you must roll back.

        `connection` is as for `Client.transaction`, or a function that runs a statement without
        parameters in that transaction and returns the number of changed rows.

        The job's steps find `output`, up to 64 KiB of JSON, at /steps/transaction/output.
        """
        with self._writing(database_of(connection)) as database:
            self._insert(database, output)

    def write_output(self, connection: Any, output: Any) -> None:
        """Adds the output to a row that this transaction wrote without one."""
        with self._writing(database_of(connection)) as database:
            self._update(database, output)

    def submit(self) -> bool:
        """Makes stepd start the job if the database has its row. Call it after the commit.

        Returns False if the row was rolled back, or if stepd did not answer and will check later.
        `check` tells which.
        """
        return self._submit(confirm=True)

    def check(self, wait: float = 5) -> Decision:
        """Makes stepd ask the database now, and waits up to `wait` seconds for the answer.

        Use it after a rollback, or if the outcome of a commit is unknown.
        """
        decision = _check(self._transport, self.id, wait)
        self.committed |= decision == "committed"
        return decision

    @contextmanager
    def _writing(self, database: Database) -> Iterator[Database]:
        try:
            with database.translating(self._database):
                database.require_transaction()
                yield database
        except errors.Error as error:
            error.job = self.id
            self._written = False
            # Otherwise the next run would find this job still prepared, until `check_after`.
            _check(self._transport, self.id, 0)
            raise

    def _insert(self, database: Database, output: Any, state: str = "done") -> None:
        if self.committed:
            raise errors.WrongState("an earlier run has committed: write nothing if `committed` "
                                    "is true", "committed")
        created = int(self.id.replace("-", "")[:12], 16) / 1000  # RFC 9562, section 5.7
        if time.time() - created > PREPARED_SECONDS_MAX:
            raise errors.WrongState("the job was prepared more than a day ago: prepare it again",
                                    "prepared_too_long_ago")
        text = _output_text(output, self._depth_max)
        if not database.insert_barrier(self._database, self._execute_key, self.id, state, text):
            raise errors.DatabaseFailed(
                f'stepd_once does not say that this database is "{self._database}": connect to '
                "that database, or correct the name", "wrong_database")
        self._written = True
        self._output = text

    def _update(self, database: Database, output: Any) -> None:
        text = _output_text(output, self._depth_max)
        if not database.set_output(self._execute_key, text):
            raise _no_row()
        self._output = text or self._output

    def _insert_pending(self, database: Database) -> None:
        """A login that could not decide a pending row writes the row as done."""
        if not database.may_update():
            return self._insert(database, None)
        self._insert(database, uuid.uuid4().hex, PENDING)
        self._mark = self._output

    def _mark_done(self, database: Database, output: Any) -> bool:
        self._output = _output_text(output, self._depth_max)
        if self._mark is None:
            return database.set_output(self._execute_key, self._output)
        return database.decide_row(self._execute_key, self._mark, "done", self._output)

    def _submit(self, confirm: bool, verified: bool = False) -> bool:
        if self.committed or not self._written:
            return self.committed
        # The daemon reads the output from the row, which knows of savepoints that were rolled back.
        fields = b""
        if verified:
            fields = b',"verified":true' + (b',"output":' + self._output if self._output else b"")
        try:
            answer = self._transport.call("POST", job_path(self.id) + ":submit",
                                          b'{"confirm":%b%b}' % (encode(confirm), fields),
                                          key=self.id, timeout=min(self._transport.timeout, 5))
        except errors.Error:
            return False
        self.committed = verified or "accepted" in answer
        return True


def _no_row() -> errors.DatabaseFailed:
    return errors.DatabaseFailed("the transaction does not hold the job's row: write the row "
                                 "first, and do not commit or roll back in between", "no_row")


def _prepare(transport: Caller, name: str, job: Mapping[str, Any]) -> PreparedJob:
    """Also takes over the key of a job with other content, if its transaction did not commit."""
    try:
        return PreparedJob(transport, name, job)
    except errors.KeyTaken as taken:
        if not taken.job or _check(transport, taken.job, 5) != "discarded":
            raise
    return PreparedJob(transport, name, job)


def _void_pending_row(database: Database, start: PreparedJob, mark: bytes) -> None:
    """Discards the job if the function committed the row before it failed."""
    try:
        database.begin()
        if database.decide_row(start._execute_key, mark, "void", None):
            database.commit()
            logging.getLogger("stepd").warning(
                "job %s: the function committed by itself and then failed; the job is discarded, "
                "but what the function committed stays", start.id)
    finally:
        database.rollback()


@contextmanager
def _rolling_back(database: Database, start: PreparedJob) -> Iterator[None]:
    try:
        yield
    except BaseException:
        # A broken connection has rolled back by itself. A row that stays pending gets attention.
        with suppress(Exception):
            database.rollback()
            if start._mark:
                _void_pending_row(database, start, start._mark)
        start.check(0)
        raise


def _commit(database: Database, start: PreparedJob) -> None:
    try:
        database.commit()
    except Exception as error:
        if database.has_committed():
            raise
        if database.proves_rollback(error):
            # The job's row was checked when it was written, so this key is the application's.
            if (code := database.code_of(error)) in _DUPLICATE_KEY_CODES:
                raise errors.DatabaseFailed(str(error).strip(), code) from error
            raise database.failure(error, start._database) from error
        with suppress(Exception):
            database.rollback()
        decision = start.check()
        if decision == "discarded":
            raise errors.DatabaseFailed(f"COMMIT failed, and nothing is committed: {error}",
                                        "commit_lost", job=start.id) from error
        if decision == "open":
            raise errors.CommitUnknown(
                f"the outcome of COMMIT is unknown ({error}); if it succeeded, job {start.id} "
                "will run", "commit_unknown", job=start.id) from error


def _finish(database: Database, start: PreparedJob, output: Any) -> None:
    database.flush()
    with database.translating(start._database):
        if not database.in_transaction():
            # The function has returned, so the job runs if the function has committed the row.
            database.begin()
            if start._mark_done(database, output):
                database.commit()
            raise errors.DatabaseFailed(
                "the function has ended the transaction, and the job runs if it committed: remove "
                "COMMIT, ROLLBACK and statements that commit implicitly", "transaction_ended",
                job=start.id)
        if not start._mark_done(database, output):
            raise _no_row()
    _commit(database, start)


def transact(transport: Caller, connection: Any, name: str, job: Mapping[str, Any],
             function: Callable[[Any], Any]) -> Transacted:
    database = database_of(connection)
    if isinstance(database, SqlFunction):
        raise errors.Refused("a function that runs SQL cannot begin a transaction: use prepare(), "
                             "write_row() and submit()", "unsupported_connection")
    with database.translating(name):
        if database.in_transaction():
            raise errors.DatabaseFailed(
                "the connection is already in a transaction: commit or roll back first, or use "
                "prepare(), write_row() and submit()", "transaction_open")
    job = with_key(job)
    attempts_left = ATTEMPTS_MAX
    while not (start := _prepare(transport, name, job)).committed:
        attempts_left -= 1
        try:
            with _rolling_back(database, start), database.translating(name):
                database.begin()
                start._insert_pending(database)
        except errors.RowTaken:
            # Another run or a check-back was faster. The next prepare tells which.
            decision = start.check()
            if decision == "open" or decision == "discarded" and not attempts_left:
                raise
            if decision == "committed":
                break
            continue
        with _rolling_back(database, start):
            output = function(connection[0] if isinstance(connection, tuple) else connection)
            _finish(database, start, output)
        confirmed = start._submit(confirm=False, verified=database.proves_commit)
        return Transacted(start.id, repeated=False, confirmed=confirmed)
    return Transacted(start.id, repeated=True, confirmed=True)


class Outbox:
    """Writes jobs and messages to `stepd_outbox` in the open transaction; stepd may be down.

    `connection` is as for `PreparedJob.write_row`.

    stepd later fetches each committed row once. If several tenants share the database, `tenant`
    names the owner; the default is the first in stepd's configuration.
    """

    def __init__(self, connection: Any, *, tenant: str | None = None) -> None:
        self._database = database_of(connection)
        self._tenant = tenant

    def submit(self, job: Mapping[str, Any], *, id: uuid.UUID | None = None) -> str:
        """Returns the id of the row, and of the message that carries the job.

        Pass a new `id` if the job must contain it. If the job's `key` names a job already, the row
        starts none.
        """
        for field in ("on_settled", "transaction"):
            if field in job:
                raise errors.Refused(f"a job in an outbox cannot have `{field}`: remove it",
                                     "not_in_outbox")
        job = job if isinstance(job, Mapping) else json.loads(encode(job))
        return self._write(as_sent(job) if isinstance(job, Mapping) else job, id, kind="job",
                           type=None, correlation=None)

    @typed_start
    def start(self, target: object, /, *values: Any, **args: Any) -> str:
        """Submits a step or a workflow as `Client.start` does. For a key, use `submit`."""
        return self.submit(job_of(target, values, args))

    def publish(self, type: str, body: Any = None, *,
                correlation: str | None = None) -> str:
        """Returns the message's id."""
        if not type:
            raise errors.Refused("a message needs a type", "not_in_outbox")
        return self._write({} if body is None else body, None, kind="message", type=type,
                           correlation=correlation)

    def _write(self, content: Any, id: uuid.UUID | None, **fields: str | None) -> str:
        fields = {name: value or None for name, value in {"tenant": self._tenant, **fields}.items()}
        for name, value in fields.items():
            if value and (not isinstance(value, str) or len(value.encode()) > 200):
                raise errors.Refused(f"the {name} must be a string of at most 200 bytes",
                                     "not_in_outbox")
            if value and "\0" in value:
                raise errors.Refused(f"the {name} has a NUL character, which a database cannot "
                                     "store: remove it", "not_in_outbox")
        if not isinstance(content, Mapping):
            content = json.loads(encode(content))
        if not isinstance(content, Mapping):
            raise errors.Refused("a job or a message's body must be a dict, a dataclass or a "
                                 "model", "not_in_outbox")
        _require_acceptable(dict(content))
        text = encode(dict(content))
        if len(text) > OUTBOX_BYTES_MAX:
            raise errors.Refused(f"the {fields['kind']} has {len(text)} bytes: an outbox takes at "
                                 f"most {OUTBOX_BYTES_MAX}", "not_in_outbox")
        row_id = str(id or new_id())
        with self._database.translating():
            self._database.require_transaction()
            if not self._database.insert_outbox(row_id, fields, text):
                raise errors.DatabaseFailed("stepd_outbox did not take the row: check its "
                                            "triggers and rules", "not_written")
        if capture := _capture.current():
            capture.add_row(self._database, row_id, fields, json.loads(text))
        return row_id
