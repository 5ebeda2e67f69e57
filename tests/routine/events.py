"""The routine events. Each is judged by the partner's records, through its story's `check`."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from case import SETTLED, require, shown, wait_for, wait_for_state


class Event:
    """The runs of one story meet an event side by side, each at another of its requests."""

    is_for_every_story = True  # Otherwise only a recipe's first story meets it.
    keeps_writes = True  # The partner gets as many writes as without it.

    def __init__(self, recipe):
        self.recipe, self.daemon = recipe, recipe.daemon
        self.met = []
        self.begun, self.over = threading.Event(), threading.Event()

    def places(self, plain):
        """Returns the numbers of the requests at which it happens, given an undisturbed run."""
        return range(1, plain.requests + 1)

    def meet(self, run, connection):
        """Holds the run's chosen request. Returns a status with which it fails, or None."""
        self.met.append(run)
        if connection:
            self.begun.wait()
            run.take_time(connection)
        else:
            self.over.wait()

    def later_status(self, _run):
        """Returns a status with which the requests after the chosen one fail, or None."""

    def happen(self, runs):
        """This is called once all runs have met the event."""

    def follow(self, _run):
        """This is called on the run's own thread, before it waits for its job's end."""
        self.over.wait()

    def jobs(self, *filters):
        return set(self.daemon.stepctl("-q", "job", "list", "--all", *filters).stdout.split())

    def play(self, runs):
        with ThreadPoolExecutor(len(runs)) as threads:
            results = [threads.submit(run.play) for run in runs]
            try:
                wait_for(f"all runs meet {type(self).__name__}", lambda: all(
                    not run.at or run in self.met or result.done()
                    for run, result in zip(runs, results)))
                self.happen(runs)
                self.recipe.check()
            finally:
                self.begun.set()
                self.over.set()
        faults = "".join(result.result() for result in results)
        require(not faults, faults)
        log = self.recipe.logs().splitlines()
        notices = [line for line in log if "job has a notice" in line]
        require(not notices or any(type(self) in run.doubts_after for run in runs),
                f"{type(self).__name__} gave notices: {notices}")


class Nothing(Event):
    pass


class Restart(Event):
    """stepd gets SIGTERM. The requests end within its grace, unless the set-up has long calls."""

    def happen(self, _runs):
        self.recipe.restart(self.begun.set)


class Absence(Event):
    """stepd or its database is away for longer than every lease.

    Two runs wait at each request. One is answered when the absence begins. The other is answered
    once stepd is back and the first one's job has ended.
    """

    def __init__(self, recipe):
        super().__init__(recipe)
        self._early = {}  # This has the run that is answered first, for each request's number.

    def places(self, plain):
        return [*super().places(plain)] * 2 if self.recipe.absence_seconds else []

    def meet(self, run, connection):
        is_early = self._early.setdefault(run.at, run) is run
        self.met.append(run)
        (self.begun if is_early else self.over).wait()
        run.take_time(connection)

    def happen(self, _runs):
        def has_lasted():
            self.recipe.check()
            return time.monotonic() > end

        with self.recipe.absence():
            end = time.monotonic() + self.recipe.absence_seconds
            self.begun.set()
            wait_for("the set-up has outlasted the absence", has_lasted,
                     patience=self.recipe.absence_seconds + 60, interval=0.5)
        wait_for("the results of the absence count", lambda: all(
            shown(self.daemon, run.job)["state"] in SETTLED for run in self._early.values()),
            interval=0.1)


class Deploy(Event):
    """The plugins and the worker are replaced, with other texts, timeouts and arguments."""

    def happen(self, _runs):
        self.recipe.deploy(self.begun.set)


class Rotation(Event):
    """Each credential's file gets a new value, and the old value is withdrawn at once."""

    is_for_every_story = False

    def places(self, plain):
        return super().places(plain) if self.recipe.rotations else []

    def happen(self, _runs):
        for rotate in self.recipe.rotations:
            rotate()


class Outage(Event):
    """The partner answers 503 until one command has listed the jobs concerned."""

    is_for_every_story = False
    keeps_writes = False  # A step that is refused after a 503 gets an undo.

    def meet(self, run, _connection):
        self.met.append(run)
        return 503

    def later_status(self, _run):
        return None if self.over.is_set() else 503

    def happen(self, runs):
        wait_for("the jobs are listed as retrying",
                 lambda: {run.job for run in runs} <= self.jobs("--retrying"), interval=0.1)
        for run in runs:
            for reason in self.daemon.get(f"/v1/jobs/{run.job}/why")["reasons"]:
                end = reason.get("gives_up_at")
                require(not end or datetime.fromisoformat(end).timestamp() > time.time() + 120,
                        f"the recipe would not outlast an outage of two minutes: {reason}")

    def play(self, runs):
        super().play(runs)
        require(not {run.job for run in runs} & self.jobs("--retrying"), "a settled job retries")


class LongOutage(Event):
    """The partner answers 503 to as many attempts as the default backoff makes in two minutes.

    These start after 0, 1, 3, 7, 15, 31, 63 and, with the least jitter, 102 s.
    """

    ATTEMPTS = 8
    #: It shortens only the waits, and leaves the number of attempts to the recipe.
    CONFIG = '\n[retry.plain]\ninitial = "2ms"\n[retry.saga]\ninitial = "2ms"\n'

    def meet(self, run, _connection):
        self.met.append(run)
        return 503

    def later_status(self, run):
        return 503 if run.requests < run.at + self.ATTEMPTS else None


class Resume(Event):
    """The partner refuses a request. The recipe is changed, and the failed job is resumed."""

    keeps_writes = False

    def places(self, plain):
        return [plain.fails_at] if plain.fails_at else []

    def meet(self, run, _connection):
        self.met.append(run)
        return 403

    def follow(self, run):
        # The correction replaces the worker, so it must not begin while the set-up is checked.
        super().follow(run)
        wait_for_state(self.daemon, run.job, "failed", "compensated")
        self.recipe.correct()
        run.history.append("RESUME")
        workflow = shown(self.daemon, run.job).get("workflow")
        resumed = self.daemon.stepctl("-q", "job", "rerun", run.job, "--failed", "--yes",
                                      *["--latest"] * bool(workflow))
        run.failed_job, run.job = run.job, resumed.stdout.strip()
        if any(file.endswith(".yaml") for file, _, _ in self.recipe.changes):
            require(shown(self.daemon, run.job)["workflow"] != workflow, "it has the old version")


class Hang(Event):
    """One job's first request hangs until two other jobs have ended."""

    is_for_every_story = False

    def places(self, _plain):
        return [1]

    def happen(self, runs):
        nothing = Nothing(self.recipe)
        nothing.play([type(runs[0])(self.recipe, runs[0].partner, nothing) for _ in range(2)])


class Cancel(Event):
    """The request is held until after the answer to the cancel."""

    keeps_writes = False

    def meet(self, run, connection):
        self.met.append(run)
        run.cancel_at = run.at
        run.cancel_status, _ = self.daemon.ask("POST", f"/v1/jobs/{run.job}:cancel", "{}")
        run.history.append(f"CANCEL ({run.cancel_status})")
        if connection:
            run.take_time(connection)


def outlast_long_outage(recipe, partner, story):
    """The daemon must have `LongOutage.CONFIG`. The outage begins at each request in turn."""
    nothing, outage = Nothing(recipe), LongOutage(recipe)
    plain = story(recipe, partner, nothing)
    nothing.play([plain])
    runs = [story(recipe, partner, outage, at) for at in outage.places(plain)]
    outage.play(runs)
    for run in runs:
        require(run.requests >= plain.requests + outage.ATTEMPTS,
                f"a step has given up in the outage at request {run.at}: {run.history}")


def go_through_routine(recipe, partner, *stories):
    """Each story is a subclass of Run."""
    nothing = Nothing(recipe)
    undisturbed = [story(recipe, partner, nothing) for story in stories]
    nothing.play(undisturbed)
    require(all(plain.requests for plain in undisturbed), "a story has made no request")
    for kind in (Restart, Absence, Deploy, Rotation, Outage, Resume, Hang, Cancel):
        for plain in undisturbed if kind.is_for_every_story else undisturbed[:1]:
            if kind in plain.skips:
                continue
            event = kind(recipe)
            runs = [type(plain)(recipe, partner, event, at) for at in event.places(plain)]
            if not runs:
                continue
            if recipe.takes_work_at_any_time and kind.keeps_writes:
                runs.append(type(plain)(recipe, partner, event))  # It begins during the event.
            event.play(runs)
            for run in runs if kind.keeps_writes else ():
                require(run.writes == plain.writes,
                        f"{kind.__name__} at request {run.at} of job {run.job} gave {run.writes} "
                        f"writes, and not {plain.writes}: {run.history}")
            print(f"{type(plain).__name__}: {kind.__name__} in {len(runs)} runs")
